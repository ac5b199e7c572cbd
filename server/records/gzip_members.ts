/**
 * Finds gzip data with several members (RFC 1952). librdkafka reads only the first member, and
 * aborts its process if that is empty. A member has this layout:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 3     | 0x1f, 0x8b, and 8 for the deflate method |
 * | 1     | flags: bit 1 header checksum, 2 extra field, 3 name, 4 comment |
 * | 6     | time, level and operating system |
 * | 0..   | the extra field, after its length in 2 bytes. All numbers are little-endian |
 * | 0..   | the name and the comment, each ended by a zero byte |
 * | 0, 2  | header checksum |
 * | n     | deflate data |
 * | 8     | CRC-32 and length of the member's content |
 *
 * @module
 */

import { inflateRawSync } from "node:zlib";

const FLAGS_AT = 3;
const FIXED_HEADER_BYTES = 10;
const HAS_HEADER_CHECKSUM = 2;
const HAS_EXTRA_FIELD = 4;
const HAS_NAME = 8;
const HAS_COMMENT = 16;

/** Whether a later position looks like a member's start. Compressed data does once in 16 MB. */
export function mayHaveSecondMember(compressed: Uint8Array): boolean {
  for (let at = compressed.indexOf(0x1f, 1); at >= 0; at = compressed.indexOf(0x1f, at + 1)) {
    if (compressed[at + 1] === 0x8b && compressed[at + 2] === 8) return true;
  }
  return false;
}

/**
 * Whether valid gzip data has content after its first member. The length at the end of the data
 * doesn't tell: the first member may be empty, or other bytes may follow the last one.
 *
 * @param contentBytes The decompressed size of all members.
 */
export function hasContentInLaterMember(compressed: Uint8Array, contentBytes: number): boolean {
  if (!mayHaveSecondMember(compressed)) return false;
  const flags = compressed[FLAGS_AT]!;
  let at = FIXED_HEADER_BYTES;
  if (flags & HAS_EXTRA_FIELD) at += 2 + (compressed[at]! | compressed[at + 1]! << 8);
  if (flags & HAS_NAME) at = compressed.indexOf(0, at) + 1;
  if (flags & HAS_COMMENT) at = compressed.indexOf(0, at) + 1;
  if (flags & HAS_HEADER_CHECKSUM) at += 2;
  const options = { maxOutputLength: contentBytes + 1, chunkSize: contentBytes + 64 };
  return inflateRawSync(compressed.subarray(at), options).length < contentBytes;
}
