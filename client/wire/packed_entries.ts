/**
 * Packed entries, as in an `APPEND` and in the answer to a `FETCH`. The log has the same format, so a node passes entries on
 * without handling each one.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | little-endian: n, the entry's length in bytes |
 * | n | the entry |
 *
 * … repeated, without padding.
 *
 * @module
 */

import { getU32 } from "../../world/bytes.ts";

/** Bytes before each entry. */
const ENTRY_HEADER_BYTES = 4;

/** Returns why `bytes[start, end)` are not `count` packed entries, or `null` if they are. */
export function packedEntriesProblem(
  bytes: Uint8Array,
  start: number,
  end: number,
  count: number,
): string | null {
  let at = start;
  for (let index = 1; index <= count; index++) {
    if (end - at < ENTRY_HEADER_BYTES) {
      return `entry ${index} of ${count} has no length: ${end - at} bytes are left, ` +
        `each entry is 4 bytes of little-endian length and then its bytes`;
    }
    const length = lengthAt(bytes, at);
    at += ENTRY_HEADER_BYTES;
    if (length > end - at) {
      return `entry ${index} of ${count} has a length of ${length} bytes, but only ${
        end - at
      } are left`;
    }
    at += length;
  }
  return at === end ? null : `${end - at} bytes are left after the last of ${count} entries`;
}

/** Returns the entries as views of `packed`. @throws {RangeError} if these are not exactly `count` entries. */
export function unpackEntries(packed: Uint8Array, count: number): Uint8Array[] {
  const problem = packedEntriesProblem(packed, 0, packed.length, count);
  if (problem !== null) throw new RangeError(`Not packed entries: ${problem}.`);
  const entries: Uint8Array[] = [];
  for (let at = 0; entries.length < count;) {
    const start = at + ENTRY_HEADER_BYTES;
    at = start + lengthAt(packed, at);
    entries.push(packed.subarray(start, at));
  }
  return entries;
}

/** Returns the packed length of entries, bytes. `null` has only a length (packed_messages.ts). */
export function packedBytes(entries: readonly (Uint8Array | null)[]): number {
  let bytes = ENTRY_HEADER_BYTES * entries.length;
  for (const entry of entries) bytes += entry?.length ?? 0;
  return bytes;
}

/** Returns the length in the 4 bytes at `at`. */
export function lengthAt(bytes: Uint8Array, at: number): number {
  return getU32(bytes, at);
}
