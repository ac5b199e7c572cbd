/**
 * Texts with which a client that has logged in can do so again, at any node. No node remembers them, so a load balancer may
 * send each request of a browser to another one.
 *
 * A token is `END.NAME.PROOF`: when it ends, in seconds since 1970; who it is for; and what SCRAM's client sends to prove
 * its password (scram.ts), with end and name as the signed text. The last two are in Base64url. So
 *
 * - another password ends it everywhere, and so does the removal of the user;
 * - nobody can make one from what nodes store, for instance from a stolen backup;
 * - its holder can change neither end nor name, and can't try passwords on it: the signed text has a secret of the nodes.
 *
 * @module
 */

import { UnauthenticatedError } from "../common/mod.ts";
import type { ScramCredential } from "../metadata/mod.ts";
import { clientKeyOf, isProof, proofOf } from "./scram.ts";

const BASE64_URL = { alphabet: "base64url", omitPadding: true } as const;
const TOKEN = /^(\d{1,12})\.([\w-]{1,200})\.([\w-]{1,100})$/;
/** What {@link SessionTokens} needs. */
export interface SessionTokensParts {
  /** The present credentials. None if there is nobody of that name. */
  readonly credentialsOf: (name: string) => Promise<readonly ScramCredential[]>;
  /** Known to the nodes only. */
  readonly secret: () => Uint8Array;
}

/** One per node. */
export class SessionTokens {
  readonly #parts: SessionTokensParts;

  constructor(parts: SessionTokensParts) {
    this.#parts = parts;
  }

  /** Makes a token. @throws {UnauthenticatedError} if this isn't the password. */
  async issue(
    name: string,
    { endMs, password }: { endMs: number; password: Uint8Array },
  ): Promise<string> {
    const encodedName = new TextEncoder().encode(name).toBase64(BASE64_URL);
    const place = `${Math.floor(endMs / 1000)}.${encodedName}`;
    for (const credential of await this.#parts.credentialsOf(name)) {
      const clientKey = await clientKeyOf(credential, password);
      const proof = proofOf(credential, clientKey, this.#signed(place));
      if (!isProof(credential, proof, this.#signed(place))) continue;
      return `${place}.${proof.toBase64(BASE64_URL)}`;
    }
    throw new UnauthenticatedError("the password has changed: log in again");
  }

  /** Returns who the token is for; `null` if it isn't valid. */
  async nameIn(token: string, nowMs: number): Promise<string | null> {
    const [, end, encodedName, encodedProof] = TOKEN.exec(token) ?? [];
    if (encodedProof === undefined || Number(end) * 1000 <= nowMs) return null;
    const name = new TextDecoder().decode(bytesOf(encodedName!));
    const proof = bytesOf(encodedProof);
    const signed = this.#signed(`${end}.${encodedName}`);
    const credentials = await this.#parts.credentialsOf(name);
    return credentials.some((credential) => isProof(credential, proof, signed)) ? name : null;
  }

  /** SCRAM signs texts that begin with `n=`, so that no proof serves for both. */
  #signed(place: string): string {
    return `session ${place} ${this.#parts.secret().toBase64()}`;
  }
}

/** Returns nothing for what isn't Base64url: nobody has such a name or proof. */
function bytesOf(text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text, BASE64_URL);
  } catch {
    return new Uint8Array(0);
  }
}
