/**
 * Both sides of SCRAM (RFC 5802, RFC 7677), in which a client proves that it knows a password
 * without sending it. This module does no I/O and has no access to the user table.
 *
 * | message | from | content |
 * | --- | --- | --- |
 * | client-first | client | `n,,n=NAME,r=NONCE` |
 * | server-first | server | `r=NONCE,s=SALT,i=ITERATIONS`: the client's nonce followed by the server's |
 * | client-final | client | `c=biws,r=NONCE,p=PROOF` |
 * | server-final | server | `v=SIGNATURE`: proves that the server has the user's keys |
 *
 * Salt, proof and signature are in Base64.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash, createHmac, timingSafeEqual } from "node:crypto";

import {
  saltedPassword,
  SCRAM_ITERATIONS,
  SCRAM_SALT_BYTES,
  scramKeys,
  type ScramMechanism,
  UnauthenticatedError,
} from "../common/mod.ts";
import type { ScramCredential } from "../metadata/mod.ts";

/** The hash function of each mechanism. */
const HASHES = { "SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512" } as const;
const NONCE_LENGTH_MAX = 1024;
/** Maximum iteration count that a client accepts. Kafka allows 16,384. */
const CLIENT_ITERATIONS_MAX = 100_000;
const DECODER = new TextDecoder();
const ENCODER = new TextEncoder();

/** The peer's SCRAM message is malformed, or its proof is invalid. */
export class ScramError extends UnauthenticatedError {}

/** Derives a credential from a salted password, which is what Kafka's admin tools send. */
export function credentialOfSalted(
  saltedPassword: Uint8Array,
  { iterations, mechanism, salt }: Pick<ScramCredential, "iterations" | "mechanism" | "salt">,
): ScramCredential {
  return {
    mechanism,
    iterations,
    salt,
    storedKey: hash(mechanism, hmac(mechanism, saltedPassword, "Client Key")),
    serverKey: hmac(mechanism, saltedPassword, "Server Key"),
  };
}

/** Whether the password matches the credential. Takes milliseconds, off the main thread. */
export async function isPasswordOf(
  credential: ScramCredential,
  password: Uint8Array,
): Promise<boolean> {
  const { storedKey } = await scramKeys(credential.mechanism, password, credential);
  return isSame(storedKey, credential.storedKey);
}

/** Derives the `ClientKey` from a password. Takes milliseconds, off the main thread. */
export async function clientKeyOf(
  { iterations, mechanism, salt }: ScramCredential,
  password: Uint8Array,
): Promise<Uint8Array> {
  const salted = await saltedPassword(mechanism, password, { iterations, salt });
  return hmac(mechanism, salted, "Client Key");
}

/** Computes the `ClientProof` for an `AuthMessage`. The proof doesn't reveal the key. */
export function proofOf(
  { mechanism, storedKey }: ScramCredential,
  clientKey: Uint8Array,
  authMessage: string,
): Uint8Array {
  return hmac(mechanism, storedKey, authMessage).map((byte, i) => byte ^ clientKey[i]!);
}

/** Verifies a `ClientProof` for an `AuthMessage`. */
export function isProof(
  { mechanism, storedKey }: ScramCredential,
  proof: Uint8Array,
  authMessage: string,
): boolean {
  const signature = hmac(mechanism, storedKey, authMessage);
  const clientKey = signature.map((byte, i) => byte ^ (proof[i] ?? 0));
  return isSame(hash(mechanism, clientKey), storedKey) && proof.length === signature.length;
}

/**
 * Returns a dummy credential for an unknown user, so that a client cannot tell whether the user
 * exists. It is deterministic for a name and secret, and matches no password.
 */
export function unknownUserCredential(
  name: string,
  { mechanism, secret }: { mechanism: ScramMechanism; secret: Uint8Array },
): ScramCredential {
  const derive = (what: string) => hmac(mechanism, secret, `${what} ${mechanism} ${name}`);
  return {
    mechanism,
    iterations: SCRAM_ITERATIONS,
    salt: derive("salt").subarray(0, SCRAM_SALT_BYTES),
    storedKey: derive("stored key"),
    serverKey: derive("server key"),
  };
}

/** Computes a fast keyed hash of a password and its owner. ⛔ Only for in-memory caches. */
export function keyedHash(key: Uint8Array, owner: Uint8Array, password: Uint8Array): string {
  return createHmac("sha256", key).update(owner).update(password).digest("base64");
}

/** Dependencies of {@link ScramServer}. */
export interface ScramServerDeps {
  readonly mechanism: ScramMechanism;
  /** The server's half of the nonce: random printable ASCII without commas. */
  readonly nonce: string;
  /**
   * Returns a user's credentials, which have the same salt, or else an
   * {@link unknownUserCredential}.
   */
  readonly find: (user: string) => readonly ScramCredential[];
}

/**
 * The server side of one exchange. Pass each client message to {@link next} until {@link isDone}.
 */
export class ScramServer {
  readonly #deps: ScramServerDeps;
  #first: FirstMessages | null = null;
  #verified: ScramCredential | null = null;

  constructor(deps: ScramServerDeps) {
    this.#deps = deps;
  }

  /**
   * The username that the client sent, or `null` before its first message. Unverified until
   * {@link isDone}.
   */
  get user(): string | null {
    return this.#first?.user ?? null;
  }

  /** Whether the client's proof has been verified. */
  get isDone(): boolean {
    return this.#verified !== null;
  }

  /** The credential that the client's proof matches, once {@link isDone}. */
  get verified(): ScramCredential | null {
    return this.#verified;
  }

  /**
   * Processes a client message and returns the server's.
   * @throws {ScramError} if the exchange fails.
   */
  next(message: Uint8Array): Uint8Array {
    const text = DECODER.decode(message);
    return ENCODER.encode(this.#first === null ? this.#begin(text) : this.#end(text, this.#first));
  }

  #begin(clientFirst: string): string {
    const { bare, clientNonce, header, user } = parseFirst(clientFirst);
    const credentials = this.#deps.find(user);
    const { iterations, salt } = credentials[0]!;
    const nonce = clientNonce + this.#deps.nonce;
    const serverFirst = `r=${nonce},s=${salt.toBase64()},i=${iterations}`;
    const authPrefix = `${bare},${serverFirst}`;
    this.#first = { user, credentials, header, clientNonce, nonce, authPrefix };
    return serverFirst;
  }

  #end(clientFinal: string, first: FirstMessages): string {
    const match = /^c=([^,]*),r=([^,]*)(?:,[^,]*)*,p=([^,]*)$/.exec(clientFinal);
    if (this.isDone || match === null) throw new ScramError("invalid SCRAM client-final message");
    const [, header, nonce, proof = ""] = match;
    if (header !== ENCODER.encode(first.header).toBase64()) {
      throw new ScramError("channel binding is not supported");
    }
    // librdkafka before 2.6.1 prepends the client's nonce a second time.
    if (nonce !== first.nonce && nonce !== first.clientNonce + first.nonce) {
      throw new ScramError("SCRAM nonce mismatch");
    }
    const withoutProof = clientFinal.slice(0, clientFinal.lastIndexOf(",p="));
    const authMessage = `${first.authPrefix},${withoutProof}`;
    const proofBytes = Buffer.from(proof, "base64");
    const matching = first.credentials.find((each) => isProof(each, proofBytes, authMessage));
    if (matching === undefined) throw new ScramError("invalid password");
    this.#verified = matching;
    const { mechanism, serverKey } = this.#verified;
    return `v=${hmac(mechanism, serverKey, authMessage).toBase64()}`;
  }
}

/** Options of {@link ScramClient}. */
export interface ScramClientOptions {
  readonly user: string;
  readonly password: string;
  /** Random printable ASCII without commas. */
  readonly nonce: string;
  /**
   * Default: 4096. With a low count, a false server could guess the password from the proof
   * cheaply.
   */
  readonly iterationsMin?: number;
}

/** The client side of one exchange. A mirror uses it to log in to its source. */
export class ScramClient {
  readonly #mechanism: ScramMechanism;
  readonly #options: ScramClientOptions;
  readonly #firstBare: string;
  #serverFinal: string | null = null;

  constructor(mechanism: ScramMechanism, options: ScramClientOptions) {
    this.#mechanism = mechanism;
    this.#options = options;
    const name = options.user.replaceAll("=", "=3D").replaceAll(",", "=2C");
    this.#firstBare = `n=${name},r=${options.nonce}`;
  }

  /** Returns the client-first message. */
  first(): string {
    return `n,,${this.#firstBare}`;
  }

  /**
   * Returns the client-final message. Takes milliseconds, off the main thread.
   * @throws {ScramError}
   */
  async final(serverFirst: string): Promise<string> {
    const mechanism = this.#mechanism;
    const { password } = this.#options;
    const { iterations, nonce, salt } = this.#parse(serverFirst);
    const salted = await saltedPassword(mechanism, new TextEncoder().encode(password), {
      iterations,
      salt,
    });
    const credential = credentialOfSalted(salted, { iterations, mechanism, salt });
    const withoutProof = `c=biws,r=${nonce}`;
    const authMessage = `${this.#firstBare},${serverFirst},${withoutProof}`;
    this.#serverFinal = `v=${hmac(mechanism, credential.serverKey, authMessage).toBase64()}`;
    const proof = proofOf(credential, hmac(mechanism, salted, "Client Key"), authMessage);
    return `${withoutProof},p=${proof.toBase64()}`;
  }

  /** Verifies that the server has the user's keys. @throws {ScramError} */
  mustBeServer(serverFinal: string): void {
    if (serverFinal.split(",", 1)[0] === this.#serverFinal) return;
    throw new ScramError("invalid SCRAM server signature");
  }

  #parse(serverFirst: string) {
    const { iterationsMin = SCRAM_ITERATIONS, nonce: clientNonce } = this.#options;
    const [, nonce, salt, count] = /^r=([^,]+),s=([^,]+),i=(\d+)(?:,|$)/.exec(serverFirst) ?? [];
    if (!nonce?.startsWith(clientNonce) || nonce === clientNonce) {
      throw new ScramError("invalid SCRAM server-first message");
    }
    const iterations = Number(count);
    if (iterations < iterationsMin || iterations > CLIENT_ITERATIONS_MAX) {
      throw new ScramError(
        `SCRAM iteration count ${iterations} is outside ${iterationsMin} to ${CLIENT_ITERATIONS_MAX}`,
      );
    }
    return { iterations, nonce, salt: Buffer.from(salt!, "base64") };
  }
}

/** State from the first two messages of an exchange. */
interface FirstMessages {
  readonly user: string;
  readonly credentials: readonly ScramCredential[];
  readonly header: string;
  readonly clientNonce: string;
  readonly nonce: string;
  /** The prefix of the `AuthMessage`, which both sides sign. */
  readonly authPrefix: string;
}

/**
 * The GS2 header must specify no channel binding. An authorization id, if present, must equal the
 * username.
 */
const FIRST_MESSAGE = /^([ny],(?:a=([^,]*))?,)(n=([^,]*),r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?)$/s;

function parseFirst(message: string) {
  const match = FIRST_MESSAGE.exec(message);
  if (match === null) throw new ScramError("invalid SCRAM client-first message");
  const [, header, authzId, bare, name, clientNonce] = match;
  const user = decodeName(name!);
  if (authzId && decodeName(authzId) !== user) {
    throw new ScramError("the authorization id must match the username");
  }
  if (clientNonce!.length > NONCE_LENGTH_MAX) {
    throw new ScramError(`SCRAM client nonce exceeds ${NONCE_LENGTH_MAX} characters`);
  }
  return { header: header!, bare: bare!, user, clientNonce: clientNonce! };
}

/** Decodes a username, in which `,` is escaped as `=2C` and `=` as `=3D`. */
function decodeName(text: string): string {
  if (/=(?!2C|3D)/.test(text)) throw new ScramError("invalid escape sequence in SCRAM username");
  return text.replaceAll("=2C", ",").replaceAll("=3D", "=");
}

function hmac(mechanism: ScramMechanism, key: Uint8Array, text: string): Uint8Array {
  return new Uint8Array(createHmac(HASHES[mechanism], key).update(text).digest());
}

function hash(mechanism: ScramMechanism, bytes: Uint8Array): Uint8Array {
  return new Uint8Array(createHash(HASHES[mechanism]).update(bytes).digest());
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}
