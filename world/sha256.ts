/**
 * SHA-256 digests as lower-case hex. Unlike a CRC, a digest also detects a deliberate change.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Field } from "./fields.ts";

/** Size of a digest, in bytes. */
export const SHA256_BYTES = 32;

/** A digest as a field of a format: 32 bytes. */
export const sha256Field: Field<string> = {
  write: (writer, digest) => writer.raw(Uint8Array.fromHex(digest)),
  read: (reader) => reader.raw(SHA256_BYTES).toHex(),
};

/** Computes a digest on the calling thread. That takes 1 to 3 ms for each MiB. */
export function sha256Of(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

/** Computes a digest on the runtime's thread pool. A simulation can't use it: its timing isn't deterministic. */
export async function sha256InBackground(bytes: Uint8Array): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", bytes as Uint8Array<ArrayBuffer>);
  return new Uint8Array(digest).toHex();
}
