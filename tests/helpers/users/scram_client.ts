/**
 * The client side of SCRAM.
 *
 * @module
 */

import assert from "node:assert/strict";
import { createHash, createHmac, pbkdf2Sync } from "node:crypto";
import type { ScramMechanism } from "../../../client/scram_keys.ts";

/** One SCRAM exchange. */
export class ScramClient {
  readonly #hash: string;
  readonly #password: string;
  readonly #firstBare: string;
  readonly #nonce: string;
  #signature = "";

  constructor(
    mechanism: ScramMechanism,
    { nonce = "fyko+d2lbbFgONRv9qkxdawL", password, user }: {
      user: string;
      password: string;
      nonce?: string;
    },
  ) {
    this.#hash = mechanism === "SCRAM-SHA-256" ? "sha256" : "sha512";
    this.#password = password;
    this.#nonce = nonce;
    this.#firstBare = `n=${user.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=${nonce}`;
  }

  /** Returns the client-first message. */
  first(): string {
    return `n,,${this.#firstBare}`;
  }

  /** Returns the client-final message. `repeatsNonce` duplicates the nonce, as librdkafka did before 2.6.1. */
  final(serverFirst: string, { repeatsNonce = false } = {}): string {
    const [, nonce, salt, iterations] = /^r=([^,]+),s=([^,]+),i=(\d+)$/.exec(serverFirst)!;
    assert.ok(nonce!.startsWith(this.#nonce) && nonce!.length > this.#nonce.length);
    const saltBytes = Buffer.from(salt!, "base64");
    const keyBytes = createHash(this.#hash).digest().length;
    const count = Number(iterations);
    const salted = pbkdf2Sync(this.#password, saltBytes, count, keyBytes, this.#hash);
    const hmac = (key: Uint8Array, text: string) =>
      createHmac(this.#hash, key).update(text).digest();
    const withoutProof = `c=biws,r=${repeatsNonce ? this.#nonce : ""}${nonce}`;
    const signed = `${this.#firstBare},${serverFirst},${withoutProof}`;
    const clientKey = hmac(salted, "Client Key");
    const signature = hmac(createHash(this.#hash).update(clientKey).digest(), signed);
    this.#signature = hmac(hmac(salted, "Server Key"), signed).toString("base64");
    const proof = Buffer.from(clientKey.map((byte, i) => byte ^ signature[i]!));
    return `${withoutProof},p=${proof.toString("base64")}`;
  }

  /** Verifies the server signature. */
  mustBeServer(serverFinal: string): void {
    assert.equal(serverFinal, `v=${this.#signature}`);
  }
}
