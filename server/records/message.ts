/**
 * The protocol-independent representation of a message.
 *
 * @module
 */

/** A message header. */
export interface MessageHeader {
  readonly name: string;
  readonly value: Uint8Array | null;
}

/** Timestamp of a message that has none. */
export const NO_TIMESTAMP = -1;
/** Bytes that size limits add per message to its key, value and headers. */
export const MESSAGE_OVERHEAD_BYTES = 20;

/** A message, as all protocols use it. */
export interface Message {
  readonly offset: number;
  /** Milliseconds since the Unix epoch, or {@link NO_TIMESTAMP}. */
  readonly timestampMs: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly MessageHeader[];
}
