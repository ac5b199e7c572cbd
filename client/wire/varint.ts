/**
 * The signed numbers inside Kafka's records (layout: server/records/records.ts).
 *
 * @module
 */

/** The length of a key, a value or a part of a header, with the number before it. */
export function fieldBytes(value: Uint8Array | null): number {
  return value === null ? 1 : signedBytes(value.length) + value.length;
}

/** Writes a signed number of a record, and returns where it ends. */
export function putSigned(bytes: Uint8Array, at: number, value: number): number {
  let rest = unsignedOf(value);
  while (rest >= 128) {
    bytes[at++] = rest % 128 + 128;
    rest = Math.floor(rest / 128);
  }
  bytes[at++] = rest;
  return at;
}

/** The length of a signed number. */
export function signedBytes(value: number): number {
  let bytes = 1;
  for (let rest = unsignedOf(value); rest >= 128; rest /= 128) bytes++;
  return bytes;
}

function unsignedOf(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}
