/**
 * SCRAM (RFC 5802, RFC 7677): a client proves that it knows a password, and the server never sees it. This is the
 * server's side. Nothing here waits or knows who the users are.
 *
 * | message | from | content |
 * | --- | --- | --- |
 * | client-first | client | `n,,n=NAME,r=NONCE` |
 * | server-first | server | `r=NONCE,s=SALT,i=ITERATIONS`: the client's nonce with the server's behind it |
 * | client-final | client | `c=biws,r=NONCE,p=PROOF` |
 * | server-final | server | `v=SIGNATURE`: the server has the user's keys |
 *
 * Salt, proof and signature are in Base64.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash, createHmac, pbkdf2, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";
import {
  SCRAM_ITERATIONS,
  SCRAM_SALT_BYTES,
  scramKeys,
  type ScramMechanism,
} from "../common/mod.ts";
import type { ScramCredential } from "../metadata/mod.ts";

/** What each mechanism computes with. */
const HASHES = { "SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512" } as const;
const NONCE_LENGTH_MAX = 1024;
const DECODER = new TextDecoder();
const ENCODER = new TextEncoder();

/** The client's message is no valid SCRAM, or its proof is wrong. */
export class ScramError extends Error {
  override readonly name = "ScramError";
}

/** Computes the keys from a password that the client has salted itself, as Kafka's tools do. */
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

/** Whether the credential is that of this password. This takes milliseconds, but not on this thread. */
export async function isPasswordOf(
  credential: ScramCredential,
  password: Uint8Array,
): Promise<boolean> {
  const { storedKey } = await scramKeys(credential.mechanism, password, credential);
  return isSame(storedKey, credential.storedKey);
}

/** Computes the key with which a client proves its password. This takes milliseconds, but not on this thread. */
export async function clientKeyOf(
  { iterations, mechanism, salt, storedKey }: ScramCredential,
  password: Uint8Array,
): Promise<Uint8Array> {
  const hashName = HASHES[mechanism];
  const salted = await promisify(pbkdf2)(password, salt, iterations, storedKey.length, hashName);
  return hmac(mechanism, salted, "Client Key");
}

/** What a client sends to prove its password, together with the signed text. It tells nobody the key. */
export function proofOf(
  { mechanism, storedKey }: ScramCredential,
  clientKey: Uint8Array,
  signed: string,
): Uint8Array {
  return hmac(mechanism, storedKey, signed).map((byte, i) => byte ^ clientKey[i]!);
}

/** Whether whoever made the proof knew the password, for this text. */
export function isProof(
  { mechanism, storedKey }: ScramCredential,
  proof: Uint8Array,
  signed: string,
): boolean {
  const signature = hmac(mechanism, storedKey, signed);
  const clientKey = signature.map((byte, i) => byte ^ (proof[i] ?? 0));
  return isSame(hash(mechanism, clientKey), storedKey) && proof.length === signature.length;
}

/**
 * A credential for a user that doesn't exist, so that a client can't tell it from others. It is always the same for one
 * name and secret, and no password fits.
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

/** Hashes a password together with what it belongs to, quickly: for memory only. */
export function keyedHash(key: Uint8Array, owner: Uint8Array, password: Uint8Array): string {
  return createHmac("sha256", key).update(owner).update(password).digest("base64");
}

/** What a login needs. */
export interface ScramServerParts {
  readonly mechanism: ScramMechanism;
  /** The server's part of the nonce: random, of printable ASCII without commas. */
  readonly nonce: string;
  /** Finds a user's credential. It returns {@link unknownUserCredential} if there is none. */
  readonly find: (user: string) => ScramCredential;
}

/** The server's side of one login. Give {@link next} what the client sends, and send what it returns, until {@link isDone}. */
export class ScramServer {
  readonly #parts: ScramServerParts;
  #first: FirstMessages | null = null;
  #isDone = false;

  constructor(parts: ScramServerParts) {
    this.#parts = parts;
  }

  /** The name that the client has given; `null` before its first message. Trust it only when {@link isDone}. */
  get user(): string | null {
    return this.#first?.user ?? null;
  }

  /** Whether the client has proved that it knows the password. */
  get isDone(): boolean {
    return this.#isDone;
  }

  /** Takes the client's message, and returns the server's. @throws {ScramError} The exchange has failed then. */
  next(message: Uint8Array): Uint8Array {
    const text = DECODER.decode(message);
    return ENCODER.encode(this.#first === null ? this.#begin(text) : this.#end(text, this.#first));
  }

  #begin(clientFirst: string): string {
    const { bare, clientNonce, header, user } = parseFirst(clientFirst);
    const credential = this.#parts.find(user);
    const nonce = clientNonce + this.#parts.nonce;
    const serverFirst = `r=${nonce},s=${base64(credential.salt)},i=${credential.iterations}`;
    const signed = `${bare},${serverFirst}`;
    this.#first = { user, credential, header, clientNonce, nonce, signed };
    return serverFirst;
  }

  #end(clientFinal: string, first: FirstMessages): string {
    const match = /^c=([^,]*),r=([^,]*)(?:,[^,]*)*,p=([^,]*)$/.exec(clientFinal);
    if (this.#isDone || match === null) throw new ScramError("this is no final message of SCRAM");
    const [, header, nonce, proof = ""] = match;
    if (header !== base64(ENCODER.encode(first.header))) {
      throw new ScramError("channel binding is not supported");
    }
    // librdkafka before 2.6.1 puts the client's nonce in front once more.
    if (nonce !== first.nonce && nonce !== first.clientNonce + first.nonce) {
      throw new ScramError("the nonce is not the one of this exchange");
    }
    const withoutProof = clientFinal.slice(0, clientFinal.lastIndexOf(",p="));
    const signed = `${first.signed},${withoutProof}`;
    const { mechanism, serverKey } = first.credential;
    if (!isProof(first.credential, Buffer.from(proof, "base64"), signed)) {
      throw new ScramError("wrong password");
    }
    this.#isDone = true;
    return `v=${base64(hmac(mechanism, serverKey, signed))}`;
  }
}

/** What is remembered of an exchange's first two messages. */
interface FirstMessages {
  readonly user: string;
  readonly credential: ScramCredential;
  readonly header: string;
  readonly clientNonce: string;
  readonly nonce: string;
  /** The beginning of what both sides sign. */
  readonly signed: string;
}

/** The header says that there is no channel binding, and may name who to act for: only the user itself. */
const FIRST_MESSAGE = /^([ny],(?:a=([^,]*))?,)(n=([^,]*),r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?)$/s;

function parseFirst(message: string) {
  const match = FIRST_MESSAGE.exec(message);
  if (match === null) throw new ScramError("this is no first message of SCRAM");
  const [, header, actFor, bare, name, clientNonce] = match;
  const user = decodeName(name!);
  if (actFor && decodeName(actFor) !== user) {
    throw new ScramError("a user can't act for another one");
  }
  if (clientNonce!.length > NONCE_LENGTH_MAX) throw new ScramError("the nonce is too long");
  return { header: header!, bare: bare!, user, clientNonce: clientNonce! };
}

/** In a name, `,` is written as `=2C`, and `=` as `=3D`. */
function decodeName(text: string): string {
  if (/=(?!2C|3D)/.test(text)) throw new ScramError("the user's name is not encoded as in SCRAM");
  return text.replaceAll("=2C", ",").replaceAll("=3D", "=");
}

function hmac(mechanism: ScramMechanism, key: Uint8Array, text: string): Uint8Array {
  return new Uint8Array(createHmac(HASHES[mechanism], key).update(text).digest());
}

function hash(mechanism: ScramMechanism, bytes: Uint8Array): Uint8Array {
  return new Uint8Array(createHash(HASHES[mechanism]).update(bytes).digest());
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("base64");
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}
