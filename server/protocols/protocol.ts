/**
 * Tells what protocol a client speaks by its first bytes.
 *
 * | protocol | bytes 0–3                                     | byte 4        | byte 5 |
 * | -------- | --------------------------------------------- | ------------- | ------ |
 * | TLS      | 22, 3, then the minor version and the length  | of the record | 1      |
 * | HTTP     | a method, in capitals                         |               |        |
 * | Kafka    | length of the request, big-endian             | 0             |        |
 * | text     | length of the frame, little-endian            | a letter      |        |
 *
 * A method is longer than any frame if it is read as a length. Kafka's fifth byte is 0 because the numbers of its APIs
 * are below 256.
 *
 * @module
 */

import { isHttpRequest, isTlsHello } from "../../world/mod.ts";

/** What a client may speak. */
export type Protocol = "tls" | "http" | "kafka" | "text";

/** Length of the length field, in both protocols that have one. */
const LENGTH_BYTES = 4;
/** So many bytes are enough to tell a TLS ClientHello from everything else. */
const TLS_BYTES = 6;
const TLS_FIRST: readonly number[] = [22, 3];

/**
 * Returns the protocol, or `null` if more bytes are needed: at most six.
 *
 * @param maxFrameBytes Largest request, of Kafka and text clients.
 */
export function protocolOf(first: Uint8Array, maxFrameBytes: number): Protocol | null {
  if (first.length < LENGTH_BYTES) return null;
  if (TLS_FIRST.every((byte, at) => first[at] === byte)) {
    if (first.length < TLS_BYTES) return null;
    return isTlsHello(first) ? "tls" : "text";
  }
  if (isHttpRequest(first)) return "http";
  const kafkaBytes = lengthIn(first, { littleEndian: false });
  if (kafkaBytes === 0 || kafkaBytes > maxFrameBytes) return "text";
  if (first.length === LENGTH_BYTES) return null;
  return first[LENGTH_BYTES] === 0 ? "kafka" : "text";
}

/**
 * Whether a text client could have sent these bytes and wait for the response. It is the response to a frame that is
 * too long: the length alone is enough to refuse it.
 */
export function mayAwaitResponse(first: Uint8Array, maxFrameBytes: number): boolean {
  return first.length >= LENGTH_BYTES && lengthIn(first, { littleEndian: true }) > maxFrameBytes;
}

function lengthIn(first: Uint8Array, { littleEndian }: { littleEndian: boolean }): number {
  return new DataView(first.buffer, first.byteOffset).getUint32(0, littleEndian);
}
