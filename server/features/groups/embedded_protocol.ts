/**
 * The subscriptions and assignments that classic consumers embed in JoinGroup and SyncGroup. The
 * formats are Kafka's `ConsumerProtocolSubscription` and `ConsumerProtocolAssignment`.
 *
 * | bytes | subscription | assignment |
 * | ----- | ------------ | ---------- |
 * | 2 | version | version |
 * | 4, n | array of topic names | array of partitions by topic |
 * | 4, n | user data; length -1 for none | user data; length -1 for none |
 * | 4, n | since version 1: array of owned partitions by topic | |
 * | remainder | fields of later versions | |
 *
 * A name has a 2-byte length. "Partitions by topic" is a name and an array of 4-byte indexes.
 *
 * @module
 */

const DECODER = new TextDecoder();
const ENCODER = new TextEncoder();
const NO_USER_DATA = -1;

/** Maximum number of topics and partitions that one JoinGroup decodes. Decoding blocks the node. */
export const JOIN_ELEMENTS_MAX = 100_000;

/**
 * Partition indexes grouped by topic. Full partition names would make an RPC ten times as large.
 */
export type TopicPartitions = readonly (readonly [topic: string, partitions: readonly number[]])[];

/** A decoded subscription. */
export interface EmbeddedSubscription {
  readonly topics: readonly string[];
  /**
   * The partitions that a cooperative member keeps while it rejoins (KIP-429). An eager member
   * keeps none.
   */
  readonly owned: TopicPartitions;
}

/** A decoded assignment. */
export interface EmbeddedAssignment {
  readonly partitions: TopicPartitions;
  readonly hasUserData: boolean;
}

/** Bounds the work of several decodings. Each array element counts. */
export interface DecodingBudget {
  elementsLeft: number;
}

/**
 * Returns an assignment's partitions, or none if they are malformed. A classic group relays any
 * bytes.
 */
export function assignedPartitions(assignment: Uint8Array): TopicPartitions {
  return decode(new Reader(assignment), (reader) => reader.partitions()) ?? [];
}

/** Returns a subscription's topics, or none if they are malformed. */
export function subscribedTopics(subscription: Uint8Array): string[] {
  return decode(new Reader(subscription), (reader) => reader.names()) ?? [];
}

/** Returns `null` if the subscription is malformed, or exceeds the budget. */
export function decodeSubscription(
  bytes: Uint8Array,
  budget?: DecodingBudget,
): EmbeddedSubscription | null {
  return decode(new Reader(bytes, budget), (reader, version) => {
    const topics = reader.names();
    reader.userData();
    // kafka-go sends version 1 without the owned partitions.
    return { topics, owned: version >= 1 && !reader.isAtEnd ? reader.partitions() : [] };
  });
}

/**
 * Returns `null` if the assignment is malformed, or exceeds the budget. No bytes mean that the
 * leader assigned nothing.
 */
export function decodeAssignment(
  bytes: Uint8Array,
  budget?: DecodingBudget,
): EmbeddedAssignment | null {
  if (bytes.length === 0) return { partitions: [], hasUserData: false };
  return decode(new Reader(bytes, budget), (reader) => {
    const partitions = reader.partitions();
    return { partitions, hasUserData: reader.userData().length > 0 };
  });
}

/**
 * Whether the assignment lacks a partition that the subscription owns. False if either can't be
 * decoded.
 */
export function revokesPartitions(assignment: Uint8Array, subscription: Uint8Array): boolean {
  const budget = { elementsLeft: JOIN_ELEMENTS_MAX };
  const owned = decodeSubscription(subscription, budget)?.owned;
  const assigned = decodeAssignment(assignment, budget)?.partitions;
  if (owned === undefined || assigned === undefined) return false;
  const kept = new Map(assigned.map(([topic, indexes]) => [topic, new Set(indexes)]));
  return owned.some(([topic, indexes]) => indexes.some((index) => !kept.get(topic)?.has(index)));
}

/** Encodes version 1, without user data. */
export function encodeSubscription({ owned, topics }: EmbeddedSubscription): Uint8Array {
  const writer = new Writer();
  writer.int16(1);
  writer.int32(topics.length);
  for (const topic of topics) writer.name(topic);
  writer.int32(NO_USER_DATA);
  writer.partitions(owned);
  return writer.finish();
}

/** Encodes version 0, without user data. Later versions have the same fields. */
export function encodeAssignment(partitions: TopicPartitions): Uint8Array {
  const writer = new Writer();
  writer.int16(0);
  writer.partitions(partitions);
  writer.int32(NO_USER_DATA);
  return writer.finish();
}

function decode<T>(reader: Reader, read: (reader: Reader, version: number) => T): T | null {
  try {
    return read(reader, reader.int16());
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}

/** Reads untrusted bytes. Each element advances the position, or throws a `RangeError`. */
class Reader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #budget: DecodingBudget;
  #position = 0;

  constructor(bytes: Uint8Array, budget: DecodingBudget = { elementsLeft: Infinity }) {
    this.#budget = budget;
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get isAtEnd(): boolean {
    return this.#position === this.#bytes.length;
  }

  int16(): number {
    return this.#view.getInt16(this.#advance(2));
  }

  names(): string[] {
    return this.#array(() => this.#name());
  }

  partitions(): TopicPartitions {
    return this.#array(() => [this.#name(), this.#array(() => this.#int32())] as const);
  }

  userData(): Uint8Array {
    return this.#take(Math.max(0, this.#int32()));
  }

  #int32(): number {
    return this.#view.getInt32(this.#advance(4));
  }

  #name(): string {
    const lengthBytes = this.int16();
    if (lengthBytes <= 0) throw new RangeError("invalid length of a topic name");
    return DECODER.decode(this.#take(lengthBytes));
  }

  #array<T>(readElement: () => T): T[] {
    const elements: T[] = [];
    const count = Math.max(0, this.#int32());
    this.#budget.elementsLeft -= count;
    if (this.#budget.elementsLeft < 0) throw new RangeError("too many elements");
    for (let left = count; left > 0; left--) elements.push(readElement());
    return elements;
  }

  #take(lengthBytes: number): Uint8Array {
    const start = this.#advance(lengthBytes);
    return this.#bytes.subarray(start, this.#position);
  }

  /** Returns the previous position. */
  #advance(lengthBytes: number): number {
    const start = this.#position;
    this.#position += lengthBytes;
    if (this.#position > this.#bytes.length) throw new RangeError("truncated input");
    return start;
  }
}

class Writer {
  readonly #bytes: number[] = [];

  int16(value: number): void {
    this.#bytes.push((value >> 8) & 0xff, value & 0xff);
  }

  int32(value: number): void {
    this.int16(value >> 16);
    this.int16(value);
  }

  name(name: string): void {
    const encoded = ENCODER.encode(name);
    this.int16(encoded.length);
    for (const byte of encoded) this.#bytes.push(byte);
  }

  partitions(topics: TopicPartitions): void {
    this.int32(topics.length);
    for (const [topic, indexes] of topics) {
      this.name(topic);
      this.int32(indexes.length);
      for (const index of indexes) this.int32(index);
    }
  }

  finish(): Uint8Array {
    return new Uint8Array(this.#bytes);
  }
}
