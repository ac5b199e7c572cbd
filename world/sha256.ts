/**
 * SHA-256 digests as lower-case hex. Unlike a CRC, a digest also detects a deliberate change.
 *
 * @module
 */

import type { Hash } from "node:crypto";
import type { Field } from "./fields.ts";

/** Size of a digest, in bytes. */
export const SHA256_BYTES = 32;

/** A digest as a field of a format: 32 bytes. */
export const sha256Field: Field<string> = {
  write: (writer, digest) => writer.raw(Uint8Array.fromHex(digest)),
  read: (reader) => reader.raw(SHA256_BYTES).toHex(),
};

/** The state of a digest whose input comes in parts. */
export type Sha256 = Hash;

/** Begins a digest. `node:crypto` is loaded here, because an import would delay the start of every command and worker. */
export function newSha256(): Sha256 {
  return process.getBuiltinModule("node:crypto").createHash("sha256");
}

/** Computes a digest on the calling thread. That takes 1 to 3 ms for each MiB. */
export function sha256Of(bytes: Uint8Array): string {
  return newSha256().update(bytes).digest("hex");
}
