/**
 * Encrypts the cluster secret for individual nodes, so that it can pass through the Raft log, the
 * backup and plain TCP.
 *
 * Each node has an X25519 key pair (RFC 7748). The sender generates an ephemeral pair for each
 * message, derives a key for each recipient with HKDF-SHA-256 (RFC 5869), and encrypts with
 * AES-256-GCM. Each key is used once, so the nonce is zero.
 *
 * A sealed secret:
 *
 * | field | type | |
 * | ----- | ---- | - |
 * | sender | string | the sender's public key |
 * | boxes | list of string, bytes | a recipient's public key, and the secret encrypted for that key |
 *
 * A rotation:
 *
 * | field | type | |
 * | ----- | ---- | - |
 * | generation | u32 | 1 for the cluster's first rotation |
 * | sealed | as above | the new secret |
 * | history | bytes | {@link SecretHistory}, encrypted under the new secret; authenticates the fields above |
 *
 * @module
 */

import { Buffer } from "node:buffer";
import {
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  hkdfSync,
  type KeyObject,
} from "node:crypto";
import {
  bytes,
  ByteWriter,
  concatBytes,
  decodeField,
  encodeField,
  type Field,
  list,
  type Random,
  string,
  struct,
  u32,
} from "../../../world/mod.ts";
import { isSameProof } from "../../rpc/proof.ts";

/**
 * Maximum number of earlier secrets in a rotation. A node that has missed more rotations must be
 * replaced.
 */
export const EARLIER_SECRETS_MAX = 64;

const KEY_BYTES = 32;
const TAG_BYTES = 16;
const CIPHER = "aes-256-gcm";
const NOTHING = new Uint8Array(0);
/** DER prefixes of a 32-byte X25519 key (RFC 8410). */
const PRIVATE_KEY_PREFIX = "302e020100300506032b656e04220420";
const PUBLIC_KEY_PREFIX = "302a300506032b656e032100";
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** A secret that only its recipients can decrypt. It does not authenticate the sender. */
export interface SealedSecret {
  readonly sender: string;
  readonly boxes: readonly { readonly recipient: string; readonly box: Uint8Array }[];
}

/** The history of a cluster secret. Only nodes that have the secret can decrypt it. */
export interface SecretHistory {
  /** The previous secrets, newest first. */
  readonly earlier: readonly string[];
  /** Fingerprints of the cluster passwords that were exposed to a removed node. */
  readonly exposedPasswords: readonly string[];
}

/** The encoding of a {@link SealedSecret}. */
export const sealedSecret: Field<SealedSecret> = struct<SealedSecret>({
  sender: string,
  boxes: list(struct({ recipient: string, box: bytes })),
});
const HEAD = struct({ generation: u32, sealed: sealedSecret });
const ROTATION = struct({ generation: u32, sealed: sealedSecret, history: bytes });
const HISTORY = struct<SecretHistory>({ earlier: list(string), exposedPasswords: list(string) });

/** Returns 32 random bytes in hex, for use as a secret or a private key. */
export function newKey(random: Pick<Random, "nextU32">): string {
  const writer = new ByteWriter();
  while (writer.lengthBytes < KEY_BYTES) writer.u32(random.nextU32());
  return writer.view.toHex();
}

/** Derives the public key from a private key. Both are in hex. */
export function publicKeyOf(privateKey: string): string {
  const der = createPublicKey(privateKeyObject(privateKey)).export({ type: "spki", format: "der" });
  return der.subarray(-KEY_BYTES).toString("hex");
}

/**
 * Whether `text` is a usable public key. Low-order points are rejected, because they yield a
 * predictable key.
 */
export function isPublicKey(text: string): boolean {
  const shared = /^[\da-f]{64}$/.test(text) ? unlessInvalid(() => sharedBytes(text, text)) : null;
  return shared?.some((byte) => byte !== 0) ?? false;
}

/** Encrypts a secret for the given public keys. @throws if a key is invalid. */
export function sealSecret(
  secret: string,
  { random, recipients }: { recipients: readonly string[]; random: Pick<Random, "nextU32"> },
): SealedSecret {
  const own = newKey(random);
  const sender = publicKeyOf(own);
  const boxes = recipients.map((recipient) => {
    const key = keyFrom(sharedBytes(own, recipient), `box ${sender} ${recipient}`);
    return { recipient, box: encrypt(key, ENCODER.encode(secret), NOTHING) };
  });
  return { sender, boxes };
}

/**
 * Decrypts a secret. Returns `null` if none of the private keys is a recipient, or if it was
 * tampered with.
 */
export function openSecret(
  { boxes, sender }: SealedSecret,
  privateKeys: readonly string[],
): string | null {
  for (const privateKey of privateKeys) {
    const own = publicKeyOf(privateKey);
    const box = boxes.find(({ recipient }) => recipient === own)?.box;
    if (box === undefined) continue;
    return unlessInvalid(() => {
      const key = keyFrom(sharedBytes(privateKey, sender), `box ${sender} ${own}`);
      return DECODER.decode(decrypt(key, box, NOTHING));
    });
  }
  return null;
}

/** Encodes a rotation that introduces `secret`. */
export function encodeRotation(
  secret: string,
  { history, ...head }: { generation: number; sealed: SealedSecret; history: SecretHistory },
): Uint8Array {
  const plain = encodeField(HISTORY, history);
  const encrypted = encrypt(historyKey(secret), plain, encodeField(HEAD, head));
  return encodeField(ROTATION, { ...head, history: encrypted });
}

/** Returns a rotation's unauthenticated generation number, or 0 if the input is too short. */
export function generationOf(rotation: Uint8Array): number {
  return rotation.length < 4 ? 0 : decodeField(u32, rotation.subarray(0, 4));
}

/**
 * Decrypts a rotation's history. Returns `null` if the rotation is for another secret or was
 * tampered with.
 */
export function historyIn(rotation: Uint8Array, secret: string): SecretHistory | null {
  return unlessInvalid(() => {
    const { history, ...head } = decodeField(ROTATION, rotation);
    return decodeField(HISTORY, decrypt(historyKey(secret), history, encodeField(HEAD, head)));
  });
}

/**
 * Decrypts the secret of a newer rotation. Returns `null` if the rotation is not for this node or
 * not from its cluster.
 *
 * ⛔ Anyone can encrypt for a public key. A rotation is valid only if its history contains this
 * node's current secret, which a node removed before that generation does not have.
 */
export function openRotation(
  rotation: Uint8Array,
  own: { generation: number; secret: string; privateKeys: readonly string[] },
): string | null {
  const missed = generationOf(rotation) - own.generation;
  const sealed = missed > 0 ? unlessInvalid(() => decodeField(ROTATION, rotation).sealed) : null;
  const secret = sealed && openSecret(sealed, own.privateKeys);
  if (secret === null) return null;
  const ancestor = historyIn(rotation, secret)?.earlier[missed - 1] ?? "";
  return isSameProof(ENCODER.encode(ancestor), ENCODER.encode(own.secret)) ? secret : null;
}

/**
 * Returns `null` on any error. The input is untrusted, and the runtime has no error class for a bad
 * key or tag.
 */
function unlessInvalid<T>(decode: () => T): T | null {
  try {
    return decode();
  } catch {
    return null;
  }
}

function privateKeyObject(hex: string): KeyObject {
  const key = Buffer.from(PRIVATE_KEY_PREFIX + hex, "hex");
  return createPrivateKey({ key, type: "pkcs8", format: "der" });
}

function sharedBytes(own: string, other: string): Uint8Array {
  const key = Buffer.from(PUBLIC_KEY_PREFIX + other, "hex");
  const publicKey = createPublicKey({ key, type: "spki", format: "der" });
  return diffieHellman({ privateKey: privateKeyObject(own), publicKey });
}

function historyKey(secret: string): Uint8Array {
  return keyFrom(ENCODER.encode(secret), "history");
}

function keyFrom(material: Uint8Array, purpose: string): Uint8Array {
  const info = `walrus secret ${purpose}`;
  return new Uint8Array(hkdfSync("sha256", material, NOTHING, info, KEY_BYTES));
}

function encrypt(key: Uint8Array, plain: Uint8Array, additionalData: Uint8Array): Uint8Array {
  const cipher = createCipheriv(CIPHER, key, new Uint8Array(12)).setAAD(additionalData);
  return concatBytes([cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

function decrypt(key: Uint8Array, encrypted: Uint8Array, additionalData: Uint8Array): Uint8Array {
  const options = { authTagLength: TAG_BYTES };
  const cipher = createDecipheriv(CIPHER, key, new Uint8Array(12), options).setAAD(additionalData);
  cipher.setAuthTag(encrypted.subarray(-TAG_BYTES));
  return concatBytes([cipher.update(encrypted.subarray(0, -TAG_BYTES)), cipher.final()]);
}
