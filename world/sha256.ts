/**
 * SHA-256 digests as lowercase hex. Unlike a CRC, a digest also detects tampering.
 *
 * @module
 */

import type { Hash } from "node:crypto";
import type { Field } from "./fields.ts";

/** Size of a digest, in bytes. */
export const SHA256_BYTES = 32;

/** The codec for a 32-byte digest. */
export const sha256Field: Field<string> = {
  write: (writer, digest) => writer.raw(Uint8Array.fromHex(digest)),
  read: (reader) => reader.raw(SHA256_BYTES).toHex(),
};

/** The state of an incremental digest. */
export type Sha256 = Hash;

/**
 * Starts a digest. `node:crypto` is loaded lazily, because an import would slow down every command
 * and worker.
 */
export function newSha256(): Sha256 {
  return process.getBuiltinModule("node:crypto").createHash("sha256");
}

/** Computes a digest on the calling thread, which takes 1 to 3 ms per MiB. */
export function sha256Of(bytes: Uint8Array): string {
  return newSha256().update(bytes).digest("hex");
}
