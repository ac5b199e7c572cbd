/**
 * Detects a client's protocol from its first bytes.
 *
 * | protocol | bytes 0–3                                   | byte 4              | byte 5 |
 * | -------- | ------------------------------------------- | ------------------- | ------ |
 * | TLS      | 22, 3, minor version, record length (high)  | record length (low) | 1      |
 * | HTTP     | an uppercase method name                    |                     |        |
 * | Kafka    | request length, big-endian                  | 0                   |        |
 * | text     | frame length, little-endian                 | a letter            |        |
 *
 * An HTTP method, read as a length, exceeds the maximum frame size. Kafka's fifth byte is 0 because
 * all API keys are below 256.
 *
 * @module
 */

import { isHttpRequest, isTlsHello } from "../../world/mod.ts";

/** A protocol that the client port accepts. */
export type Protocol = "tls" | "http" | "kafka" | "text";

/** Size of the length prefix in the Kafka and text protocols, in bytes. */
const LENGTH_BYTES = 4;
/** Number of bytes needed to recognize a TLS ClientHello. */
const TLS_BYTES = 6;
const TLS_FIRST: readonly number[] = [22, 3];

/**
 * Returns the protocol, or `null` if more bytes are needed. Six bytes always suffice.
 *
 * @param maxFrameBytes Maximum size of a Kafka or text request.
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
 * Whether a text client may have stopped sending after these first bytes, and be waiting for a
 * response. That is the case if they are the length prefix of an oversized text frame, which is
 * rejected without its body. Protocol detection must then not wait forever for a fifth byte.
 */
export function mayAwaitResponse(first: Uint8Array, maxFrameBytes: number): boolean {
  return first.length >= LENGTH_BYTES && lengthIn(first, { littleEndian: true }) > maxFrameBytes;
}

function lengthIn(first: Uint8Array, { littleEndian }: { littleEndian: boolean }): number {
  return new DataView(first.buffer, first.byteOffset).getUint32(0, littleEndian);
}
