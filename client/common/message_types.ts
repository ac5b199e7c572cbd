/**
 * The message types of the client API.
 *
 * @module
 */

/** A consumed message. It may have been produced through any protocol. */
export interface Message {
  /** Partition number, starting at 0. */
  partition: number;
  /** Offset within the partition, starting at 0. */
  offset: number;
  /**
   * Timestamp in milliseconds since the Unix epoch, or `null` if the producer set no valid
   * timestamp.
   */
  timestampMs: number | null;
  key: Uint8Array | null;
  /** Headers in their original order. Names may repeat. */
  headers: readonly MessageHeader[];
  /** The value, as a view of a larger buffer. `null` is a tombstone, as in Kafka. */
  value: Uint8Array | null;
}

/** A message header. */
export interface MessageHeader {
  readonly name: string;
  readonly value: Uint8Array | null;
}

/** A message that is ready to be encoded into a record batch. */
export interface NewRecord {
  readonly timestampMs: number;
  /** The key, the value, and then the name and value of each header. */
  readonly fields: readonly (Uint8Array | null)[];
  /** If it is a tombstone that must reach its key's earlier partitions: their counts. */
  earlierCounts: readonly number[] | null;
}

/** One attempt to send a batch. */
export interface BatchAttempt {
  readonly topic: string;
  readonly partition: number;
  /**
   * A batch waits only for others of the same *lane*. Each leader has its own for first attempts,
   * and for retries. An unavailable partition therefore doesn't delay those of other leaders.
   */
  readonly lane: string;
  readonly bytes: Uint8Array;
}

/** Bytes, or a string to send as UTF-8. */
export type Bytes = Uint8Array | string;

/**
 * A message to produce, with an optional key, headers and timestamp. A {@link Message} is also
 * accepted.
 */
export interface NewMessage {
  /** `null` is a tombstone. `undefined` is an error. */
  value: Bytes | null;
  /**
   * Messages with the same key go to the same partition, while the number of partitions and the
   * partitioner stay the same. See `partitionOfKey`. Default: none.
   */
  key?: Bytes | null;
  headers?: readonly { name: string; value: Bytes | null }[];
  /** Milliseconds since the Unix epoch. Default: the current time. */
  timestampMs?: number | null;
}

/** A {@link NewMessage} that may have a JSON value, headers by name, and a delay. */
export interface MessageInput extends Omit<NewMessage, "headers" | "value"> {
  /**
   * Bytes and strings are sent as they are, and `null` is a tombstone. Anything else is sent as
   * JSON, with a `bigint` as digits. A part that JSON would drop or change, such as a `Map`, a
   * promise or `NaN`, is refused with a `TypeError`. A property that is `undefined` is left out.
   */
  value: Bytes | null | object | number | bigint | boolean;
  headers?: Required<NewMessage>["headers"] | Readonly<Record<string, Bytes | null>>;
  /**
   * Delays the delivery by queues, in milliseconds. The delivery time is computed from this host's
   * clock. Consumers other than queues receive the message immediately.
   */
  delayMs?: number | undefined;
}

/** The partition and offset of a message. */
export interface MessagePosition {
  /** Partition number, starting at 0. */
  partition: number;
  offset: number;
}

/** Where a message was stored. Keep all three fields if you want to cancel it as a job later. */
export interface StoredPosition extends MessagePosition {
  /**
   * It changes if the topic is deleted and created again, which reuses the offsets. If another
   * client does that, this one reports the old id for up to five seconds. Cancel such a job by key.
   */
  topicId: string;
}

/** Options of `WalrusClient.produce`. */
export interface ProduceOptions {
  /**
   * Stores the messages once, also if another process of this user repeats the call. The repeated
   * call must have the same messages, and returns the first call's position. A key lasts for at
   * least five minutes, and for up to a day (docs/reference/limits.md). The call is a request of
   * its own, so it is not ordered with calls that you haven't awaited. The messages of an array
   * need the same key or none, unless the call names a partition.
   */
  idempotencyKey?: string | undefined;
}

/** A range of consecutive offsets in one partition, starting at `offset`. */
export interface OffsetRange extends MessagePosition {
  count: number;
}
