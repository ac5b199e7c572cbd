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
 * A node keeps accepting those tokens if it has already seen them. ⛔ It must not accept just any
 * token without the secret, because anyone can compute one for a guessed password.
 *
 * @module
 */

import { UnauthenticatedError } from "../common/mod.ts";
import type { ScramCredential, SessionId } from "../metadata/mod.ts";
import { clientKeyOf, isProof, proofOf } from "./scram.ts";

const BASE64_URL = { alphabet: "base64url", omitPadding: true } as const;
const TOKEN = /^(\d{1,12})\.([\w-]{1,200})\.([\w-]{1,100})$/;
/** Maximum number of tokens that stay valid when the secret is created. */
const EARLY_TOKENS_MAX = 1000;

/** Dependencies of {@link SessionTokens}. */
export interface SessionTokensDeps {
  /** Returns the user's current credentials, or none if the user doesn't exist. */
  readonly credentialsOf: (name: string) => Promise<readonly ScramCredential[]>;
  /** Returns a secret that only the nodes have. */
  readonly secret: () => Uint8Array;
}

/** Issues and verifies session tokens for `AccessControl`. */
export class SessionTokens {
  readonly #deps: SessionTokensDeps;
  /** The valid tokens that this node saw while the secret was empty, oldest first. */
  readonly #earlyTokens = new Set<string>();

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
      const message = messageToSign(payload, this.#deps.secret());
      const proof = proofOf(credential, clientKey, message);
      if (!isProof(credential, proof, message)) continue;
      return `${payload}.${proof.toBase64(BASE64_URL)}`;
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
    const [, end, encodedName, encodedProof] = TOKEN.exec(token) ?? [];
    if (encodedProof === undefined || Number(end) * 1000 <= nowMs) return null;
    const name = new TextDecoder().decode(bytesOf(encodedName!));
    const proof = bytesOf(encodedProof);
    const secret = this.#earlyTokens.has(token) ? new Uint8Array(0) : this.#deps.secret();
    const message = messageToSign(`${end}.${encodedName}`, secret);
    const credentials = await this.#deps.credentialsOf(name);
    const credential = credentials.find((each) => isProof(each, proof, message));
    if (credential === undefined) return null;
    if (secret.length === 0) this.#addEarlyToken(token);
    return { name, endS: Number(end), credential };
  }

  #addEarlyToken(token: string): void {
    const tokens = this.#earlyTokens.add(token);
    if (tokens.size > EARLY_TOKENS_MAX) tokens.delete(tokens.values().next().value!);
  }
}

/**
 * Returns the message to sign. SCRAM's messages start with `n=`, so a proof is never valid for
 * both uses.
 */
function messageToSign(payload: string, secret: Uint8Array): string {
  return `session ${payload} ${secret.toBase64()}`;
}

/** Decodes Base64url. Malformed input yields an empty array, which matches no name or proof. */
function bytesOf(text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text, BASE64_URL);
  } catch {
    return new Uint8Array(0);
  }
}
