/**
 * Tampers with objects as an attacker would, so that all CRCs stay valid.
 *
 * @module
 */

import { crc32cByTables } from "../../../storage/common/crc32c.ts";
import { ByteReader, getU32, putU32, SHA256_BYTES, sha256Of } from "../../../world/mod.ts";

/**
 * The CRC-32C polynomial as bytes. XOR with it at any position preserves every CRC that covers all
 * five bytes.
 */
const POLYNOMIAL = [0xf1, 0x76, 0xec, 0x05, 0x01] as const;
/** Size of an entry in a segment's index, and the position of its length field, in bytes. */
const ENTRY_BYTES = 88;
const ENTRY_PLACE_AT = 32;

/**
 * Returns a copy of a segment object with five modified bytes at the end of its first block.
 *
 * @param options.withIndex Also updates the block's SHA-256 in the index, so that the object is
 * self-consistent.
 */
export function forgedSegment(object: Uint8Array, { withIndex = false } = {}): Uint8Array {
  const bytes = object.slice();
  const indexEnd = bytes.length - 8;
  const indexAt = indexEnd - getU32(bytes, indexEnd);
  const entryAt = indexAt + 4;
  const place = new ByteReader(bytes.subarray(entryAt + ENTRY_PLACE_AT));
  const start = place.u64();
  const end = start + place.u32();
  xorPolynomial(bytes, end - POLYNOMIAL.length);
  if (!withIndex) return bytes;
  const digest = Uint8Array.fromHex(sha256Of(bytes.subarray(start, end)));
  bytes.set(digest, entryAt + ENTRY_BYTES - SHA256_BYTES);
  putU32(bytes, indexEnd + 4, crc32cByTables(bytes, indexAt, indexEnd, 0));
  return bytes;
}

/** Modifies five bytes starting at `at`, without changing any CRC-32C that covers them. */
export function xorPolynomial(bytes: Uint8Array, at: number): void {
  for (const [i, byte] of POLYNOMIAL.entries()) bytes[at + i]! ^= byte;
}

/** Recomputes the trailing digest of a restore point or a snapshot, in place. */
export function renewDigest(object: Uint8Array): void {
  const end = object.length - SHA256_BYTES;
  object.set(Uint8Array.fromHex(sha256Of(object.subarray(0, end))), end);
}
