/**
 * The zigzag varints in Kafka records. See server/records/records.ts for the layout.
 *
 * @module
 */

/** Returns the encoded size of a key, value or header field, including its length prefix. */
export function fieldBytes(value: Uint8Array | null): number {
  return value === null ? 1 : signedBytes(value.length) + value.length;
}

/** Writes a zigzag varint, and returns the position after it. */
export function putSigned(bytes: Uint8Array, at: number, value: number): number {
  let rest = unsignedOf(value);
  while (rest >= 128) {
    bytes[at++] = rest % 128 + 128;
    rest = Math.floor(rest / 128);
  }
  bytes[at++] = rest;
  return at;
}

/** Returns the encoded size of a zigzag varint. */
export function signedBytes(value: number): number {
  let bytes = 1;
  for (let rest = unsignedOf(value); rest >= 128; rest /= 128) bytes++;
  return bytes;
}

function unsignedOf(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}
