/**
 * Appends the messages of HTTP requests as record batches. A request becomes one batch per
 * partition, so the append to each partition is atomic. A line stream becomes a sequence of
 * batches.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { partitionOfKey } from "../../../../wire/mod.ts";
import { type Crc32c, TooLargeError } from "../../../../storage/mod.ts";
import { type Clock, LineReader, NotTextError } from "../../../../world/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { errorCodeOf, explicitValueOf, UnknownTopicError } from "../../../common/mod.ts";
import {
  type BatchProducer,
  BatchWriter,
  type Message,
  RecordBatchError,
  setSequenceHint,
} from "../../../records/mod.ts";
import { parsePartitionName, partitionName, TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import { type OrderedAppends, ruleViolationOf } from "../../../partitions/mod.ts";
import { problemWithHeaders } from "../../../features/queues/mod.ts";
import { HttpError, invalidRequest, problemOf, withDetail } from "./problems.ts";
import type { RouteCall } from "./routes.ts";
import type { LinesPosition, MessagePosition } from "./schemas.ts";
import { type RoutedMessage, tombstoneCopies, type TombstoneCopy } from "./tombstone_copies.ts";

/**
 * Headroom between the maximum batch size and the frame limit, for the request's other fields, in
 * bytes.
 */
const BATCH_HEAD_BYTES = 64 * 1024;
/**
 * Target size of a batch of lines, in bytes. A smaller batch is sent if no more input is available.
 */
const LINES_BATCH_BYTES = 256 * 1024;
/** Maximum number of in-flight batches per line stream. */
const LINES_BATCHES_MAX = 8;
/** Maximum record overhead per line, in bytes. */
const LINE_HEAD_BYTES_MAX = 24;

/** Error code for an `Idempotency-Key` that was already used with different messages. */
const KEY_REUSED = "idempotencyKeyReused";

/** Dependencies of the append functions. */
export interface AppendDeps {
  readonly broker: Broker;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  readonly maxFrameBytes: number;
  /** A number that identifies the connection. See `PartitionChooser.forConnection`. */
  readonly connection: number;
}

/** Returns the dependencies of a request's appends. */
export function appendDepsOf({ broker, deps, session }: RouteCall): AppendDeps {
  return { ...deps, broker, clock: session.client.clock, connection: session.number };
}

/** A message to append. */
export interface MessageToAppend extends Pick<Message, "headers" | "key" | "value"> {
  /** Default: chosen by key. */
  readonly partition?: number | undefined;
  /** Default: the time of the request. */
  readonly timestampMs?: number;
}

/**
 * Appends messages and returns the partition and offset of each.
 *
 * @throws the partition's error if nothing was stored, or {@link HttpError} after a partial write.
 */
export async function appendMessages(
  deps: AppendDeps,
  topic: string,
  { idempotencyKey, messages }: {
    /** Already qualified with the user's `Access.keyScope`. */
    idempotencyKey: string | undefined;
    messages: readonly MessageToAppend[];
  },
): Promise<MessagePosition[]> {
  const { broker, clock } = deps;
  const timestampMs = Math.round(clock.wallMs());
  const routed: RoutedMessage[] = [];
  const keyBytes = idempotencyKey === undefined ? null : new TextEncoder().encode(idempotencyKey);
  for (const [index, { headers, key, partition, value }] of messages.entries()) {
    if (clock.scheduler.isTimeUp) await clock.scheduler.next("request");
    validateHeaders(headers, { dateMs: timestampMs, index });
    // A retry may arrive on another connection and must choose the same partition.
    const name = await partitionFor(deps, topic, { key: key ?? keyBytes, partition });
    routed.push({ key, value, partition: name, isPinned: partition !== undefined });
  }
  const request = { topic, idempotencyKey, messages, timestampMs };
  await validateForTopic(broker, request);
  const routing = await routingOf(deps, request, routed);
  const copies = await tombstoneCopies(deps, routing.routed);
  const appends = broker.openAppends();
  const positions: MessagePosition[] = new Array(messages.length);
  let stored = 0;
  const results = await Promise.allSettled(
    batchesOf(request, routing).map(async ({ indexes, ...batch }) => {
      const firstOffset = await appendBatch(deps, { appends, ...batch });
      stored += indexes.length;
      const { index: partition } = parsePartitionName(batch.partition);
      indexes.forEach((index, at) => positions[index] = { partition, offset: firstOffset + at });
    }),
  );
  const errors = results.flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  if (errors.length > 0) throw errorOf(errors, { stored, all: messages.length });
  if (copies.length > 0) await appendCopies(deps, { appends, copies, timestampMs });
  return positions;
}

/** The input of {@link appendMessages}. */
interface MessagesRequest {
  readonly topic: string;
  readonly idempotencyKey: string | undefined;
  readonly messages: readonly MessageToAppend[];
  readonly timestampMs: number;
}

/**
 * Checks the timestamps and keys of a request's messages against the topic's settings, before any
 * is appended. Each partition checks them too, but by the time that one rejects its messages, other
 * partitions may have stored theirs.
 *
 * @throws {HttpError | RecordBatchError}
 */
async function validateForTopic(
  broker: Broker,
  { messages, timestampMs: nowMs, topic }: MessagesRequest,
): Promise<void> {
  const hasMixedKeys = messages.some(({ key }) => (key === null) !== (messages[0]!.key === null));
  // Otherwise all partitions come to the same verdict.
  if (!hasMixedKeys && messages.every(({ timestampMs }) => timestampMs === undefined)) return;
  const { settings = {} } = await broker.describeTopic(topic) ?? {};
  const context = { topic: { name: topic, settings }, time: { lastMs: nowMs, nowMs: () => nowMs } };
  for (const [index, { key, timestampMs = nowMs }] of messages.entries()) {
    const error = ruleViolationOf({
      batchBytes: 0, // not known before the messages are routed and encoded
      keyless: key === null ? [index] : [],
      oldestMs: timestampMs,
      newestMs: timestampMs,
    }, context);
    if (error === null) continue;
    const text = `message ${index + 1}: ${error.message}. Nothing was stored`;
    const isInvalidRecord = error instanceof RecordBatchError && error.code === "INVALID_RECORD";
    throw isInvalidRecord ? new RecordBatchError(error.code, text) : invalidRequest(text);
  }
}

/** The partitions of a request's messages. */
interface Routing {
  readonly routed: readonly RoutedMessage[];
  /**
   * The partition count that determined the partitions of a request with an idempotency key, or
   * else 0.
   */
  readonly count: number;
}

/**
 * Chooses the partitions for a request's messages. A retry with an `Idempotency-Key` must go to the
 * same partitions as the first attempt, because only they can deduplicate it. If partitions were
 * added in between, hashing gives another result. So for each recent earlier partition count, this
 * function computes the routing, and asks those partitions whether they have stored the request. If
 * none has, it uses the current count.
 */
async function routingOf(
  deps: AppendDeps,
  request: MessagesRequest,
  routed: readonly RoutedMessage[],
): Promise<Routing> {
  const { idempotencyKey, topic } = request;
  if (idempotencyKey === undefined || routed.every(({ isPinned }) => isPinned)) {
    return { routed, count: 0 };
  }
  const keyBytes = new TextEncoder().encode(idempotencyKey);
  const routingFor = (count: number): Routing => ({
    count,
    routed: routed.map((message) =>
      message.isPinned ? message : {
        ...message,
        partition: partitionName(topic, partitionOfKey(message.key ?? keyBytes, count)),
      }
    ),
  });
  const [current, ...earlier] = await deps.broker.partitions.recentCounts(topic);
  for (const count of earlier) {
    const routing = routingFor(count);
    const appends = deps.broker.openAppends();
    const found = await Promise.all(
      batchesOf(request, routing).map(async ({ partition, producer, writer }) => {
        try {
          const batch = encodeHttpBatch(deps, writer, producer);
          setSequenceHint(batch, "isLookup");
          await appends.append(partition, batch);
          return true;
        } catch (error) {
          // With fewer partitions, a batch may be too large. It was then never stored.
          if (["outOfOrderSequence", "tooLarge"].includes(errorCodeOf(error))) return false;
          throw error;
        }
      }),
    );
    if (found.includes(true)) return routing;
  }
  return current === undefined ? { routed, count: 0 } : routingFor(current);
}

/**
 * Returns one batch for each partition. `indexes` are the positions of its messages in the request.
 */
function batchesOf(
  { idempotencyKey, messages, timestampMs }: MessagesRequest,
  { count, routed }: Routing,
): {
  partition: string;
  indexes: number[];
  writer: BatchWriter;
  producer: BatchProducer | undefined;
}[] {
  return Array.from(
    Map.groupBy(routed.keys(), (index) => routed[index]!.partition),
    ([partition, indexes]) => {
      const batch = indexes.map((index) => messages[index]!);
      const writer = new BatchWriter();
      batch.forEach((message, offset) => writer.add({ timestampMs, ...message, offset }));
      const producer = idempotencyKey === undefined
        ? undefined
        : producerOf(idempotencyKey, { batch, count });
      return { partition, indexes, writer, producer };
    },
  );
}

/**
 * @throws {HttpError} if a queue control header is invalid. `index` is the message's index in the
 * request.
 */
export function validateHeaders(
  headers: Message["headers"],
  { dateMs, index }: { dateMs: number; index: number },
): void {
  const problem = problemWithHeaders(headers, dateMs);
  if (problem === null) return;
  throw invalidRequest(`message ${index + 1}: ${problem}. Nothing was stored`);
}

/**
 * Appends copies of a request's tombstones to the other partitions that contain the deleted keys
 * (`tombstone_copies.ts`). Call it after the request's own tombstones are stored, so that key
 * lookups already treat the keys as deleted. The copies don't use the `Idempotency-Key`. A retry
 * writes only the missing copies, and would be rejected for reusing that header with other content.
 */
async function appendCopies(
  deps: AppendDeps,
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
    return appendBatch(deps, { appends, partition, writer });
  })).catch((cause) => {
    const detail = "the messages were stored, but a deleted key may still have a value in " +
      `another partition (${problemOf(cause).detail}): retry the delete`;
    throw new HttpError(504, "outcomeUnknown", detail, { cause });
  });
}

/**
 * Reports a partial write as `outcomeUnknown`. Any other error code implies that nothing was
 * written, so the client would retry and create duplicates.
 */
function errorOf(
  errors: readonly unknown[],
  { all, stored }: { all: number; stored: number },
): unknown {
  const unknown = errors.find((error) => errorCodeOf(error) === "outcomeUnknown");
  if (unknown !== undefined || stored === 0) return unknown ?? errors[0];
  // The key was already used with different messages, so a retry cannot succeed.
  const conflict = errors.find((error) => problemOf(error).code === KEY_REUSED);
  if (conflict !== undefined) {
    return withDetail(conflict, `stored ${stored} of ${all} messages`);
  }
  const { detail } = problemOf(errors[0]);
  return new HttpError(
    504,
    "outcomeUnknown",
    `stored ${stored} of ${all} messages; other partitions failed (${detail}): ` +
      "retry only if the request has an Idempotency-Key",
    { cause: errors[0] },
  );
}

/**
 * Appends each line of a stream as a message.
 * @throws {HttpError} with the number of lines that were stored.
 */
export async function appendLines(
  deps: AppendDeps,
  topic: string,
  { lines, onStored, partition: index }: {
    lines: AsyncIterable<Uint8Array>;
    /** Called with the number of body bytes that have been released. */
    onStored: (bytes: number) => void;
    partition: number | undefined;
  },
): Promise<LinesPosition> {
  const partition = await partitionFor(deps, topic, { key: null, partition: index });
  const { settings = {} } = await deps.broker.describeTopic(topic) ?? {};
  const batchBytesMax = Math.min(
    explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings) ?? Infinity,
    deps.maxFrameBytes - BATCH_HEAD_BYTES,
  );
  const appender = new LineAppender(deps, { batchBytesMax, onStored, partition });
  const reader = new LineReader({ lengthBytesMax: deps.maxFrameBytes });
  const addLines = async () => {
    for (let restBytes = reader.restBytes; reader.next(); restBytes = reader.restBytes) {
      const line = reader.bytes.subarray(reader.start, reader.end);
      if (!appender.hasRoomFor(line)) await appender.sendInOrder();
      appender.add(line, restBytes - reader.restBytes);
    }
  };
  try {
    for await (const chunk of lines) {
      reader.push(chunk);
      await addLines();
    }
    reader.finish();
    await addLines();
    await appender.end();
  } catch (error) {
    await appender.end().catch(() => {});
    const cause = error instanceof RangeError
      ? new TooLargeError(`a line exceeds ${deps.maxFrameBytes} bytes`)
      : error instanceof NotTextError
      ? invalidRequest(error.message)
      : error;
    throw appender.errorFor(cause);
  }
  return appender.position;
}

/** Accumulates the lines of one stream into batches and pipelines their appends. */
class LineAppender {
  readonly #deps: AppendDeps;
  readonly #partition: string;
  readonly #batchBytesMax: number;
  readonly #onStored: (bytes: number) => void;
  readonly #appends: OrderedAppends;
  readonly #inFlight: Set<Promise<void>> = new Set();
  #writer = new BatchWriter();
  #timestampMs = 0;
  #bytes = 0;
  #failure: { error: unknown } | null = null;
  /** Resolves when all batches sent so far have completed. */
  #settled: Promise<void> = Promise.resolve();
  /** The offset range of the lines that were stored before the first failure. */
  position: LinesPosition = { count: 0, partition: null, firstOffset: null, lastOffset: null };
  /** Number of lines that were in flight when an earlier batch failed, and were stored anyway. */
  #storedAfterFailure = 0;
  /** Whether a batch that failed may have been stored. It need not be the first one that failed. */
  #isOutcomeUnknown = false;

  constructor(
    deps: AppendDeps,
    { batchBytesMax, onStored, partition }: {
      /**
       * Maximum batch size. Only a single oversized line can exceed it, and its batch is then
       * rejected.
       */
      batchBytesMax: number;
      onStored: (bytes: number) => void;
      partition: string;
    },
  ) {
    this.#deps = deps;
    this.#partition = partition;
    this.#batchBytesMax = batchBytesMax;
    this.#onStored = onStored;
    this.#appends = deps.broker.openAppends();
  }

  /** Whether the line fits into the current batch. */
  hasRoomFor(line: Uint8Array): boolean {
    const grownBytes = this.#writer.lengthBytes + line.length + LINE_HEAD_BYTES_MAX;
    return this.#writer.count === 0 ||
      (this.#bytes < LINES_BATCH_BYTES && grownBytes <= this.#batchBytesMax);
  }

  /** @param bodyBytes The size of the line in the body, with its line ending. */
  add(line: Uint8Array, bodyBytes: number): void {
    if (this.#failure !== null) throw this.#failure.error;
    const offset = this.#writer.count;
    if (offset === 0) {
      const { clock } = this.#deps;
      // Lines that arrived in the same read are added before this callback runs.
      clock.soon(() => this.#send());
      this.#timestampMs = Math.round(clock.wallMs());
    }
    this.#writer.addFields({ offset, timestampMs: this.#timestampMs }, [null, line]);
    this.#bytes += bodyBytes;
  }

  /** Resolves when all lines are stored. */
  async end(): Promise<void> {
    this.#send();
    await Promise.all(this.#inFlight);
    if (this.#failure !== null) throw this.#failure.error;
  }

  /**
   * Returns the error response for a streamed append that has failed with `cause`. Clients repeat a
   * request after a 5xx or a 401, which would duplicate the lines that are already stored. So if
   * any are stored, those errors become `outcomeUnknown`. Any error does if an append's outcome is
   * unknown.
   */
  errorFor(cause: unknown): HttpError {
    const storedLines = this.position.count;
    const later = this.#storedAfterFailure;
    const more = later === 0 ? "" : `, and ${later} after it`;
    const error = withDetail(cause, `${storedLines} lines were stored before the error${more}`);
    // After a 401, clients repeat the request with a new token.
    const isRetried = error.status >= 500 || error.status === 401;
    const isUnknown = this.#isOutcomeUnknown || (storedLines + later > 0 && isRetried);
    return Object.assign(
      isUnknown ? new HttpError(504, "outcomeUnknown", error.message, { cause }) : error,
      { storedLines },
    );
  }

  /** Sends the current batch and waits until another batch may be in flight. */
  async sendInOrder(): Promise<void> {
    this.#send();
    while (this.#inFlight.size >= LINES_BATCHES_MAX) await Promise.race(this.#inFlight);
  }

  /**
   * Sends nothing after a failure. Otherwise a client that resumes after the stored lines would
   * create duplicates.
   */
  #send(): void {
    const [writer, count, bytes] = [this.#writer, this.#writer.count, this.#bytes];
    if (count === 0 || this.#failure !== null) return;
    this.#writer = new BatchWriter(Math.min(writer.lengthBytes, LINES_BATCH_BYTES));
    this.#bytes = 0;
    const batch = { appends: this.#appends, partition: this.#partition, writer };
    const sent = appendBatch(this.#deps, batch);
    sent.catch(() => {}); // handled below, in order
    const settled = this.#settled.then(() => sent).then((offset) => {
      if (this.#failure !== null) {
        this.#storedAfterFailure += count;
        return;
      }
      this.position = {
        count: this.position.count + count,
        partition: parsePartitionName(this.#partition).index,
        firstOffset: this.position.firstOffset ?? offset,
        lastOffset: offset + count - 1,
      };
    }).catch((error) => {
      this.#failure ??= { error };
      this.#isOutcomeUnknown ||= errorCodeOf(error) === "outcomeUnknown";
    }).finally(() => {
      this.#onStored(bytes);
      this.#inFlight.delete(settled);
    });
    this.#settled = settled;
    this.#inFlight.add(settled);
  }
}

/** Returns the offset of the first message. */
async function appendBatch(
  deps: AppendDeps,
  { appends, partition, producer, writer }: {
    appends: OrderedAppends;
    partition: string;
    producer?: BatchProducer | undefined;
    writer: BatchWriter;
  },
): Promise<number> {
  const batch = encodeHttpBatch(deps, writer, producer);
  // An idempotency key has only this batch in the partition.
  if (producer !== undefined) setSequenceHint(batch, "isOldest");
  try {
    return await appends.append(partition, batch);
  } catch (error) {
    if (producer === undefined || errorCodeOf(error) !== "outOfOrderSequence") throw error;
    throw keyReusedError();
  }
}

/** Encodes a batch. @throws {TooLargeError} if it exceeds the frame limit. */
export function encodeHttpBatch(
  deps: AppendDeps,
  writer: BatchWriter,
  producer: BatchProducer | undefined,
): Uint8Array {
  return checkBatchSize(writer.finish({ leaderEpoch: 0, crc32c: deps.crc32c, producer }), deps);
}

/** Returns the batch. @throws {TooLargeError} if it exceeds the frame limit. */
export function checkBatchSize(
  batch: Uint8Array,
  { maxFrameBytes }: { maxFrameBytes: number },
): Uint8Array {
  const limitBytes = maxFrameBytes - BATCH_HEAD_BYTES;
  if (batch.length <= limitBytes) return batch;
  throw new TooLargeError(
    `batch of ${batch.length} bytes exceeds the limit of ${limitBytes} bytes`,
  );
}

/** Returns the error for an `Idempotency-Key` that was already used with a different request. */
export function keyReusedError(): HttpError {
  const detail = "this Idempotency-Key was already used with different messages: use a new key";
  return new HttpError(409, KEY_REUSED, detail);
}

/**
 * Checks the `write` ACL, and returns the name of a partition, which may not exist. Like every
 * write over HTTP, it leaves the creation of a missing topic to `PartitionChooser.forKey`.
 */
export async function writablePartition(
  { partitions }: Broker,
  { index, topic }: { topic: string; index: number },
): Promise<string> {
  const noKey = { key: null, connection: 0 };
  if (!partitions.isKnown(topic)) await partitions.forKey(topic, noKey);
  return await partitions.forKey(`${topic}/${index}`, noKey);
}

/** Chooses the partition for a message. With `--dev`, creates a missing topic. */
export async function partitionFor(
  { broker, connection }: AppendDeps,
  topic: string,
  { key, partition }: { key: Uint8Array | null; partition: number | undefined },
): Promise<string> {
  if (partition === undefined) {
    return await broker.partitions.forKey(topic, { key, connection });
  }
  const name = await writablePartition(broker, { topic, index: partition });
  // A description costs as much as the topic has partitions.
  if (broker.partitions.isKnown(name)) return name;
  const found = await broker.describeTopic(topic);
  if (found === null) throw new UnknownTopicError(topic);
  if (found.partitions[partition] === undefined) throw new UnknownTopicError(name);
  return name;
}

/**
 * Derives a batch's producer id from the idempotency key, and its sequence number from a hash of
 * the messages. The partition leader then deduplicates a retry, and rejects different messages with
 * the same key as out of order.
 *
 * The hash includes `count`, the number of partitions over which the request was spread. If
 * partitions were added, a retry tries each earlier count to find its first attempt
 * ({@link routingOf}). Only the count that the first attempt used may match.
 */
function producerOf(
  idempotencyKey: string,
  { batch, count }: { batch: readonly MessageToAppend[]; count: number },
): BatchProducer {
  const content = createHash("sha256").update(`${count};`);
  for (const { headers, key, timestampMs, value } of batch) {
    const fields = [key, value, ...headers.flatMap(({ name, value }) => [name, value])];
    for (const field of fields) {
      content.update(`${field?.length ?? -1} `);
      if (field !== null) content.update(field);
    }
    // Only an explicit timestamp counts, because the default differs on each retry.
    content.update(timestampMs === undefined ? ";" : `@${timestampMs};`);
  }
  return {
    producerId: hashOf(createHash("sha256").update(idempotencyKey)) >> 1n,
    producerEpoch: 0,
    baseSequence: Number(hashOf(content) >> 33n),
  };
}

/** Returns the first 64 bits of the digest. */
function hashOf(hash: ReturnType<typeof createHash>): bigint {
  return hash.digest().readBigUInt64BE();
}
