/**
 * Session tokens, which let a logged-in client authenticate on any node. They are stateless, so a
 * load balancer can send each browser request to a different node.
 *
 * A token is `EXPIRY.NAME.PROOF`: the expiry in Unix seconds, the username, and a SCRAM client
 * proof (scram.ts) over the first two fields. Name and proof are in Base64url. As a result:
 *
 * - Changing the password or deleting the user invalidates the token on all nodes. A logout does
 *   that through metadata/ended_secrets.ts.
 * - A token cannot be forged from data that nodes store, such as a stolen backup.
 * - The holder cannot change the expiry or the name. It also cannot brute-force the password
 *   offline, because the signed message includes a cluster-wide secret.
 *
 * That secret is empty until the first user is created, but the cluster password can log in before.
 * Such a token ends with `~` and a second proof, whose message has the cluster secret instead. That
 * one stays valid on all nodes when the first user is created. ⛔ The first one must not, because
 * anyone can compute it for a guessed password.
 *
 * @module
 */

import { UnauthenticatedError } from "../common/mod.ts";
import type { ScramCredential, SessionId } from "../metadata/mod.ts";
import { clientKeyOf, isProof, proofOf } from "./scram.ts";

const BASE64_URL = { alphabet: "base64url", omitPadding: true } as const;
const TOKEN = /^(\d{1,12})\.([\w-]{1,200})\.([\w-]{1,100})(?:~([\w-]{1,100}))?$/;

/** Dependencies of {@link SessionTokens}. */
export interface SessionTokensDeps {
  /** Returns the user's current credentials, or none if the user doesn't exist. */
  readonly credentialsOf: (name: string) => Promise<readonly ScramCredential[]>;
  /** Returns a secret that only the nodes have. */
  readonly secret: () => Uint8Array;
  /** Returns the cluster secret, which is empty until the node belongs to a cluster. */
  readonly clusterSecret: () => string;
}

/** Issues and verifies session tokens for `AccessControl`. */
export class SessionTokens {
  readonly #deps: SessionTokensDeps;

  constructor(deps: SessionTokensDeps) {
    this.#deps = deps;
  }

  /** Issues a token. @throws {UnauthenticatedError} if the password doesn't match. */
  async issue(
    name: string,
    { endS, password }: { endS: number; password: Uint8Array },
  ): Promise<string> {
    const encodedName = new TextEncoder().encode(name).toBase64(BASE64_URL);
    const payload = `${endS}.${encodedName}`;
    for (const credential of await this.#deps.credentialsOf(name)) {
      const clientKey = await clientKeyOf(credential, password);
      const messages = this.#messagesToSign(payload);
      const proofs = messages.slice(0, this.#deps.secret().length === 0 ? 2 : 1)
        .map((message) => proofOf(credential, clientKey, message));
      if (!isProof(credential, proofs[0]!, messages[0]!)) continue;
      return `${payload}.${proofs.map((proof) => proof.toBase64(BASE64_URL)).join("~")}`;
    }
    throw new UnauthenticatedError("the password has changed: log in again");
  }

  /**
   * Returns the token's username and the credential that signed it, or `null` if the token is
   * invalid or expired.
   */
  async verify(
    token: string,
    nowMs: number,
  ): Promise<SessionId & { credential: ScramCredential } | null> {
    const [, end, encodedName, encodedProof, secondProof = ""] = TOKEN.exec(token) ?? [];
    if (encodedProof === undefined || Number(end) * 1000 <= nowMs) return null;
    const name = new TextDecoder().decode(bytesOf(encodedName!));
    const proofs = [encodedProof, secondProof].map(bytesOf);
    const messages = this.#messagesToSign(`${end}.${encodedName}`);
    const credentials = await this.#deps.credentialsOf(name);
    const credential = credentials.find((each) =>
      messages.some((message, at) => isProof(each, proofs[at]!, message))
    );
    return credential === undefined ? null : { name, endS: Number(end), credential };
  }

  /**
   * Returns the message of each proof. SCRAM's messages start with `n=`, so a proof is never valid
   * for both uses.
   */
  #messagesToSign(payload: string): string[] {
    const { clusterSecret, secret } = this.#deps;
    const secrets = [secret().toBase64(), ...clusterSecret() === "" ? [] : [clusterSecret()]];
    return secrets.map((each) => `session ${payload} ${each}`);
  }
}

/** Decodes Base64url. Malformed input yields an empty array, which matches no name or proof. */
function bytesOf(text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text, BASE64_URL);
  } catch {
    return new Uint8Array(0);
  }
}
