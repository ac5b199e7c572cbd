/**
 * Messages as an application writes and reads them.
 *
 * @module
 */

/** A message in a topic, whoever wrote it: a client like this one, or a Kafka client. */
export interface Message {
  /** Number of its partition, from 0. */
  partition: number;
  /** Its place in the partition, counted from 0. */
  offset: number;
  /** When it was written, milliseconds since 1970; `null`: its producer gave it no valid timestamp. */
  timestampMs: number | null;
  key: Uint8Array | null;
  /** In the order in which they were written. Names may repeat. */
  headers: readonly MessageHeader[];
  /** `null` only if a producer chose that: in Kafka it means that the key is deleted. Bytes are a view of a larger buffer. */
  value: Uint8Array | null;
}

/** One of a message's headers. Names may repeat. */
export interface MessageHeader {
  readonly name: string;
  readonly value: Uint8Array | null;
}

/** A message as it is encoded. */
export interface NewRecord {
  readonly timestampMs: number;
  /** Key, value, and then name and value of each header. */
  readonly fields: readonly (Uint8Array | null)[];
}

/** Bytes, or text, which is sent as UTF-8. */
export type Bytes = Uint8Array | string;

/** A message to append, with more than its value. A {@link Message} is one, too. */
export interface NewMessage {
  value: Bytes | null;
  /** Messages with the same key go to the same partition, as with Kafka clients. Default: none. */
  key?: Bytes | null;
  headers?: readonly { name: string; value: Bytes | null }[];
  /** Milliseconds since 1970. Default: now. */
  timestampMs?: number | null;
}

/** Where a message is. */
export interface MessagePosition {
  /** Number of the partition, from 0. */
  partition: number;
  offset: number;
}

/** Adjacent offsets of one partition, from `offset` on. */
export interface OffsetRange extends MessagePosition {
  count: number;
}
