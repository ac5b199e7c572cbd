/**
 * Finds the boundaries of characters in UTF-8.
 *
 * @module
 */

/** Maximum number of continuation bytes in a UTF-8 character. */
const CONTINUATION_BYTES_MAX = 3;

/**
 * Moves a position back to the first byte of its UTF-8 character, or to the end if it is beyond the
 * end.
 */
export function characterStart(bytes: Uint8Array, position: number): number {
  if (position >= bytes.length) return bytes.length;
  let at = position;
  while (position - at < CONTINUATION_BYTES_MAX && (bytes[at]! & 0xc0) === 0x80) at--;
  return at;
}
