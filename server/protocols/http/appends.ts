/**
 * Appends the messages of HTTP requests, as record batches: one for each partition of a request, so its messages are
 * stored all or not at all; or many of them for a stream of lines.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type Crc32c, TooLargeError } from "../../../storage/mod.ts";
import { type Clock, readLines } from "../../../world/mod.ts";
import type { Broker, OrderedAppends } from "../../broker/mod.ts";
import { errorCodeOf, explicitValueOf, UnknownTopicError } from "../../common/mod.ts";
import { type BatchProducer, BatchWriter, type Message } from "../../records/mod.ts";
import { parsePartitionName, partitionName, TOPIC_SETTINGS } from "../../metadata/mod.ts";
import { problemWithHeaders } from "../../features/queues/mod.ts";
import { explained, HttpError, problemOf } from "./problems.ts";
import type { LinesPosition, MessagePosition } from "./schemas.ts";
import { type RoutedMessage, tombstoneCopies, type TombstoneCopy } from "./tombstone_copies.ts";

/** A request may be longer than its batch, by its other fields, bytes. */
const BATCH_HEAD_BYTES = 64 * 1024;
/** A batch of lines is sent when it has so many bytes, or when nothing more has arrived. */
const LINES_BATCH_BYTES = 256 * 1024;
/** ⛔ Each line has taken a line feed, too. An endless stream of lines would seem to fill the memory with them. */
const LINE_END_BYTES = 1;
/** Batches of lines that are on their way. */
const LINES_BATCHES_MAX = 8;
/** What a line takes in its batch besides its own bytes, at most. */
const LINE_HEAD_BYTES_MAX = 24;

/** The code if an `Idempotency-Key` came with other messages before. */
const KEY_REUSED = "idempotencyKeyReused";

/** What appends need. */
export interface AppendParts {
  readonly broker: Broker;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  readonly maxFrameBytes: number;
  /** Differs from connection to connection: see `PartitionChooser.forConnection`. */
  readonly connection: number;
}

/** A message to append. */
export interface MessageToAppend extends Pick<Message, "headers" | "key" | "value"> {
  /** Default: that of the key. */
  readonly partition?: number | undefined;
}

/**
 * Appends messages, and returns the place of each.
 *
 * @throws the partitions' error if nothing was stored; {@link HttpError} if some of them were.
 */
export async function appendMessages(
  parts: AppendParts,
  topic: string,
  { idempotencyKey, messages }: {
    /** With the `Access.keyScope` of its user. */
    idempotencyKey: string | undefined;
    messages: readonly MessageToAppend[];
  },
): Promise<MessagePosition[]> {
  const { broker, clock } = parts;
  const timestampMs = Math.round(clock.wallMs());
  const batches = new Map<string, { message: Message; index: number }[]>();
  const routed: RoutedMessage[] = [];
  for (const [index, { headers, key, partition, value }] of messages.entries()) {
    mustHaveValidHeaders(headers, { dateMs: timestampMs, index });
    // The next attempt may come from another connection. It must find the same partition.
    const chosenBy = key ??
      (idempotencyKey ? new TextEncoder().encode(idempotencyKey) : null);
    const name = await partitionFor(parts, topic, { key: chosenBy, partition });
    const batch = batches.get(name) ?? [];
    batch.push({ message: { offset: batch.length, timestampMs, key, value, headers }, index });
    batches.set(name, batch);
    routed.push({ key, value, partition: name, isPinned: partition !== undefined });
  }
  const copies = await tombstoneCopies(parts, routed);
  const appends = broker.openAppends();
  const places: MessagePosition[] = new Array(messages.length);
  let stored = 0;
  const results = await Promise.allSettled([...batches].map(async ([partition, batch]) => {
    const writer = new BatchWriter();
    for (const { message } of batch) writer.add(message);
    const producer = idempotencyKey === undefined
      ? undefined
      : producerOf(idempotencyKey, batch.map(({ message }) => message));
    const firstOffset = await appendBatch(parts, { appends, partition, producer, writer });
    stored += batch.length;
    for (const { index, message } of batch) {
      places[index] = {
        partition: parsePartitionName(partition).index,
        offset: firstOffset + message.offset,
      };
    }
  }));
  const errors = results.flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  if (errors.length > 0) throw errorOf(errors, { stored, all: messages.length });
  if (copies.length > 0) await appendCopies(parts, { appends, copies, timestampMs });
  return places;
}

/** @throws {HttpError} if a header that steers queues is invalid. `index`: the message's place in the request. */
export function mustHaveValidHeaders(
  headers: Message["headers"],
  { dateMs, index }: { dateMs: number; index: number },
): void {
  const problem = problemWithHeaders(headers, dateMs);
  if (problem === null) return;
  throw new HttpError(
    400,
    "invalidRequest",
    `message ${index + 1}: ${problem}. Nothing was stored`,
  );
}

/**
 * ⛔ After the originals, which hide older values meanwhile. And without the `Idempotency-Key`: a repeated request needs only
 * the copies that are still missing, so its batches differ.
 */
async function appendCopies(
  parts: AppendParts,
  { appends, copies, timestampMs }: {
    appends: OrderedAppends;
    copies: readonly TombstoneCopy[];
    timestampMs: number;
  },
): Promise<void> {
  const batches = Map.groupBy(copies, ({ partition }) => partition);
  await Promise.all([...batches].map(([partition, batch]) => {
    const writer = new BatchWriter();
    for (const [offset, copy] of batch.entries()) writer.add({ ...copy, offset, timestampMs });
    return appendBatch(parts, { appends, partition, writer });
  })).catch((cause) => {
    const detail = "the messages are stored, but a deleted key may still have a value in another " +
      `partition (${problemOf(cause).detail}): repeat the deletion`;
    throw new HttpError(504, "outcomeUnknown", detail, { cause });
  });
}

/** ⛔ Most errors say that nothing was done, and clients repeat the request. They would store the rest twice. */
function errorOf(
  errors: readonly unknown[],
  { all, stored }: { all: number; stored: number },
): unknown {
  const unknown = errors.find((error) => errorCodeOf(error) === "outcomeUnknown");
  if (unknown !== undefined || stored === 0) return unknown ?? errors[0];
  // The key was used for other messages. Repeating the request changes nothing.
  const conflict = errors.find((error) => problemOf(error).code === KEY_REUSED);
  if (conflict !== undefined) {
    return explained(conflict, `stored ${stored} of ${all} messages`);
  }
  const { code, detail } = problemOf(errors[0]);
  return new HttpError(
    504,
    "outcomeUnknown",
    `stored ${stored} of ${all} messages, but not those for other partitions (${code}: ${detail}): ` +
      "repeat the request only if it has an Idempotency-Key",
    { cause: errors[0] },
  );
}

/** Appends each line as a message, while the lines arrive. @throws {HttpError} that says how many were stored. */
export async function appendLines(
  parts: AppendParts,
  topic: string,
  { lines, onStored, partition: index }: {
    lines: AsyncIterable<Uint8Array>;
    /** Called with the number of bytes that no longer take memory. */
    onStored: (bytes: number) => void;
    partition: number | undefined;
  },
): Promise<LinesPosition> {
  const partition = await partitionFor(parts, topic, { key: null, partition: index });
  const { settings = {} } = await parts.broker.describeTopic(topic) ?? {};
  const batchBytesMax = Math.min(
    explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings) ?? Infinity,
    parts.maxFrameBytes - BATCH_HEAD_BYTES,
  );
  const appender = new LineAppender(parts, { batchBytesMax, onStored, partition });
  try {
    for await (const line of readLines(lines, { lengthBytesMax: parts.maxFrameBytes })) {
      await appender.add(line);
    }
    await appender.end();
  } catch (error) {
    await appender.end().catch(() => {});
    const cause = error instanceof RangeError
      ? new TooLargeError(`a line has more than ${parts.maxFrameBytes} bytes`)
      : error;
    const { place: { count }, storedBehind } = appender;
    const more = storedBehind === 0 ? "" : `, and ${storedBehind} of those behind it`;
    throw explained(cause, `${count} lines were stored before that${more}`);
  }
  return appender.place;
}

/** Collects lines that arrive together. */
class LineAppender {
  readonly #parts: AppendParts;
  readonly #partition: string;
  readonly #batchBytesMax: number;
  readonly #onStored: (bytes: number) => void;
  readonly #appends: OrderedAppends;
  readonly #inFlight: Set<Promise<void>> = new Set();
  #writer = new BatchWriter();
  #lines = 0;
  #bytes = 0;
  #failure: { error: unknown } | null = null;
  /** Resolves when the last batch has its result, and all before it. */
  #counted: Promise<void> = Promise.resolve();
  /** Where lines were stored until now, without a gap. */
  place: LinesPosition = { count: 0, partition: null, firstOffset: null, lastOffset: null };
  /** Lines that were on their way when others before them were refused, and were stored. */
  storedBehind = 0;

  constructor(
    parts: AppendParts,
    { batchBytesMax, onStored, partition }: {
      /** Larger batches are refused: only a line that is too long by itself may become one. */
      batchBytesMax: number;
      onStored: (bytes: number) => void;
      partition: string;
    },
  ) {
    this.#parts = parts;
    this.#partition = partition;
    this.#batchBytesMax = batchBytesMax;
    this.#onStored = onStored;
    this.#appends = parts.broker.openAppends();
  }

  async add(line: Uint8Array): Promise<void> {
    const withLine = this.#writer.lengthBytes + line.length + LINE_HEAD_BYTES_MAX;
    if (this.#lines > 0 && withLine > this.#batchBytesMax) await this.#sendInTurn();
    if (this.#failure !== null) throw this.#failure.error;
    const { clock } = this.#parts;
    // Lines that have arrived together are here before that.
    if (this.#lines === 0) clock.soon(() => this.#send());
    const place = { offset: this.#lines++, timestampMs: Math.round(clock.wallMs()) };
    this.#writer.addFields(place, [null, line]);
    this.#bytes += line.length + LINE_END_BYTES;
    if (this.#bytes >= LINES_BATCH_BYTES) await this.#sendInTurn();
  }

  /** Resolves when all lines are stored. */
  async end(): Promise<void> {
    this.#send();
    await Promise.all(this.#inFlight);
    if (this.#failure !== null) throw this.#failure.error;
  }

  /** Resolves when another batch may follow. */
  async #sendInTurn(): Promise<void> {
    this.#send();
    while (this.#inFlight.size >= LINES_BATCHES_MAX) await Promise.race(this.#inFlight);
  }

  /** ⛔ After a failure nothing more: whoever goes on behind the stored lines would have these twice. */
  #send(): void {
    if (this.#lines === 0 || this.#failure !== null) return;
    const [writer, count, bytes] = [this.#writer, this.#lines, this.#bytes];
    this.#writer = new BatchWriter();
    this.#lines = this.#bytes = 0;
    const batch = { appends: this.#appends, partition: this.#partition, writer };
    const sent = appendBatch(this.#parts, batch);
    sent.catch(() => {}); // when it is its turn
    const counted = this.#counted = this.#counted.then(() => sent).then((offset) => {
      if (this.#failure !== null) {
        this.storedBehind += count;
        return;
      }
      this.place = {
        count: this.place.count + count,
        partition: parsePartitionName(this.#partition).index,
        firstOffset: this.place.firstOffset ?? offset,
        lastOffset: offset + count - 1,
      };
    }).catch((error) => {
      this.#failure ??= { error };
    }).finally(() => {
      this.#onStored(bytes);
      this.#inFlight.delete(counted);
    });
    this.#inFlight.add(counted);
  }
}

/** Returns the offset of the first message. */
async function appendBatch(
  parts: AppendParts,
  { appends, partition, producer, writer }: {
    appends: OrderedAppends;
    partition: string;
    producer?: BatchProducer | undefined;
    writer: BatchWriter;
  },
): Promise<number> {
  const batch = encodeHttpBatch(parts, writer, producer);
  try {
    return await appends.append(partition, batch);
  } catch (error) {
    if (producer === undefined || errorCodeOf(error) !== "outOfOrderSequence") throw error;
    throw keyReusedError();
  }
}

/** Finishes a batch. @throws {TooLargeError} if no node would take it. */
export function encodeHttpBatch(
  parts: AppendParts,
  writer: BatchWriter,
  producer: BatchProducer | undefined,
): Uint8Array {
  return mustFit(writer.finish({ leaderEpoch: 0, crc32c: parts.crc32c, producer }), parts);
}

/** Returns the batch. @throws {TooLargeError} if no node would take it. */
export function mustFit(
  batch: Uint8Array,
  { maxFrameBytes }: { maxFrameBytes: number },
): Uint8Array {
  const limitBytes = maxFrameBytes - BATCH_HEAD_BYTES;
  if (batch.length <= limitBytes) return batch;
  throw new TooLargeError(
    `the messages have ${batch.length} bytes, and the limit is ${limitBytes}`,
  );
}

/** The error for a request whose `Idempotency-Key` came with another one before. */
export function keyReusedError(): HttpError {
  const detail = "this Idempotency-Key came with other messages before: use a new one for these";
  return new HttpError(409, KEY_REUSED, detail);
}

/** The name of the partition for a message. Creates the topic, if the node's settings allow that. */
export async function partitionFor(
  { broker, connection }: AppendParts,
  topic: string,
  { key, partition }: { key: Uint8Array | null; partition: number | undefined },
): Promise<string> {
  if (partition === undefined) {
    return await broker.partitions.forKey(topic, { key, connection });
  }
  const found = await broker.describeTopic(topic, { create: true });
  const name = partitionName(topic, partition);
  if (found?.partitions[partition] === undefined) throw new UnknownTopicError(name);
  return name;
}

/**
 * Makes a producer of its own for each key. Its leader recognizes a batch by its sequence number, so that follows from the
 * messages: others with the same key are refused.
 */
function producerOf(idempotencyKey: string, messages: readonly Message[]): BatchProducer {
  const content = createHash("sha256");
  for (const { headers, key, value } of messages) {
    const fields = [key, value, ...headers.flatMap(({ name, value }) => [name, value])];
    for (const field of fields) {
      content.update(`${field?.length ?? -1} `);
      if (field !== null) content.update(field);
    }
    content.update(";");
  }
  return {
    producerId: hashOf(createHash("sha256").update(idempotencyKey)) >> 1n,
    producerEpoch: 0,
    baseSequence: Number(hashOf(content) >> 33n),
  };
}

/** The first 64 bits. */
function hashOf(hash: ReturnType<typeof createHash>): bigint {
  return hash.digest().readBigUInt64BE();
}
