/**
 * Appends individual messages for a protocol whose clients don't build record batches. It chooses
 * their partitions, applies an idempotency key, and copies tombstones. A request becomes one batch
 * per partition, so the append to each partition is atomic.
 *
 * It takes the caller's `Broker`, so that ACLs, quotas and memory limits apply to each step.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { partitionOfKey } from "../../wire/mod.ts";
import { type Crc32c, TooLargeError } from "../../storage/mod.ts";
import { type Clock, retry } from "../../world/mod.ts";
import {
  errorCodeOf,
  OutcomeUnknownError,
  PARTITIONS_ADDED,
  TOO_MANY_PRODUCERS,
  UnavailableError,
  UnknownTopicError,
  wireMessage,
} from "../common/mod.ts";
import {
  type BatchProducer,
  BatchWriter,
  type Message,
  RecordBatchError,
  type SequenceHint,
  setSequenceHint,
} from "../records/mod.ts";
import { parsePartitionName, partitionName } from "../metadata/mod.ts";
import { type OrderedAppends, ruleViolationOf } from "../controller/mod.ts";
import { DELIVER_AFTER, problemWithHeaders } from "../features/queues/mod.ts";
import type { Broker } from "./broker.ts";
import { type RoutedMessage, tombstoneCopies, type TombstoneCopy } from "./tombstone_copies.ts";

/**
 * Headroom between the maximum batch size and the frame limit, for the request's other fields, in
 * bytes.
 */
export const BATCH_HEAD_BYTES: number = 64 * 1024;
/** Number of messages between two checks of the event loop's time budget. */
const MESSAGES_PER_CHECK = 32;
/** Number of appends that one request starts in an event loop turn. */
const BATCHES_PER_TURN = 256;
/**
 * How a new idempotency key waits if the leader slows keys down. The wait ends before a client's
 * usual timeout. The pause between attempts shrinks with the time left, from 1 s to 20 ms, so that
 * the oldest request usually gets the next admission.
 */
const SLOWED_KEY = { waitMsMax: 8000, pauseMsMin: 20, pauseDivisor: 8 } as const;
/** Pause before a lookup asks a leader again that doesn't know of the added partitions yet. */
const LOOKUP_PAUSE_MS = 20;

/** A message breaks a rule of its topic or of queues. Nothing was stored. */
export class InvalidMessageError extends Error {
  override readonly name = "InvalidMessageError";
}

/** An idempotency key was already used with different messages. */
export class KeyReusedError extends Error {
  override readonly name = "KeyReusedError";
  constructor(more = "") {
    super(`this Idempotency-Key was already used with different messages: use a new key${more}`);
  }
}

/** Where a message was stored. */
interface MessagePosition {
  partition: number;
  offset: number;
}

/** Dependencies of the append functions. */
export interface AppendDeps {
  readonly broker: Broker;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  readonly maxFrameBytes: number;
  /** A number that identifies the connection. See `PartitionChooser.forConnection`. */
  readonly connection: number;
}

/** A message to append. */
export interface MessageToAppend extends Pick<Message, "headers" | "key" | "value"> {
  /** Default: chosen by key. */
  readonly partition?: number | undefined;
  /** Default: the time of the request. */
  readonly timestampMs?: number;
  /** The time until queues deliver it, from the time of the request. Default: none. */
  readonly delayMs?: number | undefined;
}

/** Returns the headers that a message gets if it is appended at `nowMs`. */
export function headersAt(
  { delayMs, headers }: MessageToAppend,
  nowMs: number,
): Message["headers"] {
  if (delayMs === undefined) return headers;
  const due = { name: DELIVER_AFTER, value: new TextEncoder().encode(`${nowMs + delayMs}`) };
  return [...headers.filter(({ name }) => name !== DELIVER_AFTER), due];
}

/**
 * Appends messages and returns the partition and offset of each.
 *
 * @throws the partition's error if nothing was stored, or else `OutcomeUnknownError`.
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
  for (const [index, message] of messages.entries()) {
    const { key, partition, value } = message;
    const headers = headersAt(message, timestampMs);
    if (clock.scheduler.isTimeUp) await clock.scheduler.next("request");
    // A retry may arrive on another connection and must choose the same partition.
    const name = await partitionFor(deps, topic, { key: key ?? keyBytes, partition });
    validateHeaders(headers, { broker, dateMs: timestampMs, index, partition: name });
    routed.push({ key, value, partition: name, isPinned: partition !== undefined });
  }
  const request = { topic, idempotencyKey, messages, timestampMs };
  await validateForTopic(broker, request);
  const routing = await routingOf(deps, request, routed);
  const copies = await tombstoneCopies(deps, routing.routed);
  const appends = broker.openAppends();
  const positions: MessagePosition[] = new Array(messages.length);
  let stored = 0;
  const errors: unknown[] = [];
  const sent: Promise<unknown>[] = [];
  const hint = { kind: "isOldest", partitionCount: routing.countMax } as const;
  for (const { indexes, ...batch } of await batchesOf(deps, request, routing)) {
    if (sent.length % BATCHES_PER_TURN === BATCHES_PER_TURN - 1) await clock.scheduler.rest();
    const onStored = (firstOffset: number) => {
      stored += indexes.length;
      const { index: partition } = parsePartitionName(batch.partition);
      indexes.forEach((index, at) => positions[index] = { partition, offset: firstOffset + at });
    };
    sent.push(
      appendBatch(deps, { appends, hint, ...batch }).then(onStored, (error) => errors.push(error)),
    );
  }
  await Promise.all(sent);
  // Each repetition has a higher partition count. It finds the batches that are stored already.
  if (errors.length > 0 && errors.every(isAfterGrowth)) {
    return await appendMessages(deps, topic, { idempotencyKey, messages }).catch((error) => {
      throw errorOf([error], { stored, all: messages.length });
    });
  }
  if (errors.length > 0) throw errorOf(errors, { stored, all: messages.length });
  if (copies.length > 0) await appendCopies(deps, { appends, copies, timestampMs });
  return positions;
}

function isAfterGrowth(error: unknown): boolean {
  return (error as Error).message.includes(PARTITIONS_ADDED);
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
 * @throws {InvalidMessageError | RecordBatchError}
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
    throw isInvalidRecord ? new RecordBatchError(error.code, text) : new InvalidMessageError(text);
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
  /** A leader that knows more partitions refuses a new batch. 0 for no limit. */
  readonly countMax: number;
}

/**
 * Chooses the partitions for a request's messages. A retry with an `Idempotency-Key` must go to the
 * same partitions as the first attempt, because only they can deduplicate it. If partitions were
 * added in between, hashing gives another result. So for each recent earlier partition count, this
 * function computes the routing, and asks those partitions whether they have stored the request. If
 * none has, it uses the current count. The leaders that were asked refuse a first attempt that is
 * still in flight (`validatePartitionCount()`).
 */
async function routingOf(
  deps: AppendDeps,
  request: MessagesRequest,
  routed: readonly RoutedMessage[],
): Promise<Routing> {
  const { idempotencyKey, topic } = request;
  const unchanged = { routed, count: 0, countMax: 0 };
  if (idempotencyKey === undefined || routed.every(({ isPinned }) => isPinned)) return unchanged;
  const keyBytes = new TextEncoder().encode(idempotencyKey);
  const routingFor = (count: number): Routing => ({
    count,
    countMax: 0,
    routed: routed.map((message) =>
      message.isPinned ? message : {
        ...message,
        partition: partitionName(topic, partitionOfKey(message.key ?? keyBytes, count)),
      }
    ),
  });
  const counts = await deps.broker.partitions.recentCounts(topic);
  if (counts === null) return unchanged;
  const partitionCount = counts.isCompared ? counts.current : 0;
  const hint = { kind: "isLookup", partitionCount } as const;
  for (const count of counts.earlier) {
    const routing = routingFor(count);
    const appends = deps.broker.openAppends();
    const found = await Promise.all(
      (await batchesOf(deps, request, routing)).map((batch) =>
        appendBatch(deps, { appends, hint, ...batch }).then(() => true, (error) => {
          // With fewer partitions, a batch may be too large. It was then never stored.
          if (error instanceof KeyReusedError || errorCodeOf(error) === "tooLarge") return false;
          throw error;
        })
      ),
    );
    if (found.includes(true)) return routing;
  }
  return { ...routingFor(counts.current), countMax: partitionCount };
}

/** The messages of a request for one partition. */
interface PartitionBatch {
  readonly partition: string;
  /** The positions of its messages in the request. */
  readonly indexes: number[];
  readonly writer: BatchWriter;
  readonly producer: BatchProducer | undefined;
}

/** Returns one batch for each partition. */
async function batchesOf(
  { clock: { scheduler } }: AppendDeps,
  { idempotencyKey, messages, timestampMs }: MessagesRequest,
  { count, routed }: Routing,
): Promise<PartitionBatch[]> {
  const batches: PartitionBatch[] = [];
  for (const [partition, indexes] of Map.groupBy(routed.keys(), (at) => routed[at]!.partition)) {
    const writer = new BatchWriter();
    const identity = idempotencyKey === undefined ? null : new KeyedBatch(idempotencyKey, count);
    for (const index of indexes) {
      if (index % MESSAGES_PER_CHECK === MESSAGES_PER_CHECK - 1 && scheduler.isTimeUp) {
        await scheduler.next("request");
      }
      const { key, value, timestampMs: ownMs = timestampMs } = messages[index]!;
      const headers = headersAt(messages[index]!, timestampMs);
      writer.add({ offset: writer.count, timestampMs: ownMs, key, value, headers });
      identity?.add(messages[index]!);
    }
    batches.push({ partition, indexes, writer, producer: identity?.finish() });
  }
  return batches;
}

/**
 * @throws {InvalidMessageError} if a queue control header is invalid. `index` is the message's
 * index in the request.
 */
export function validateHeaders(
  headers: Message["headers"],
  { broker, dateMs, index, partition }: {
    broker: Broker;
    dateMs: number;
    index: number;
    partition: string;
  },
): void {
  if (headers.length === 0) return;
  const retentionMs = broker.partitions.retentionMsOf(partition);
  const problem = problemWithHeaders(headers, { dateMs, retentionMs });
  if (problem === null) return;
  throw new InvalidMessageError(`message ${index + 1}: ${problem}. Nothing was stored`);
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
      `another partition (${wireMessage(cause)}): retry the delete`;
    throw new OutcomeUnknownError(detail, { cause });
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
  const part = `stored ${stored} of ${all} messages`;
  if (errors.some((error) => error instanceof KeyReusedError)) {
    return new KeyReusedError(`: ${part}`);
  }
  return new OutcomeUnknownError(
    `${part}; other partitions failed (${wireMessage(errors[0])}): ` +
      "retry only if the request has an Idempotency-Key",
    { cause: errors[0] },
  );
}

/** Appends one batch, and returns the offset of its first message. */
export async function appendBatch(
  deps: AppendDeps,
  { appends, hint, partition, producer, writer }: {
    appends: OrderedAppends;
    /** Needed with `producer`. An idempotency key has only one batch in a partition. */
    hint?: SequenceHint;
    partition: string;
    producer?: BatchProducer | undefined;
    writer: BatchWriter;
  },
): Promise<number> {
  const { clock } = deps;
  const batch = encodeBatch(deps, writer, producer);
  if (producer === undefined) return await appends.append(partition, batch);
  const untilMs = clock.nowMs() + SLOWED_KEY.waitMsMax;
  const delayMs = (error: unknown) => {
    if (errorCodeOf(error) === "outOfOrderSequence") throw new KeyReusedError();
    const { message } = error as Error;
    const leftMs = untilMs - clock.nowMs();
    // The leader's metadata is about to catch up.
    if (hint!.kind === "isLookup" && isAfterGrowth(error) && leftMs > 0) return LOOKUP_PAUSE_MS;
    if (!message.includes(TOO_MANY_PRODUCERS)) throw error;
    if (leftMs > 0) return SLOWED_KEY.pauseMsMin + leftMs / SLOWED_KEY.pauseDivisor;
    const { topic } = parsePartitionName(partition);
    throw new UnavailableError(`topic ${topic}: ${message.replace(/^unavailable: /, "")}`);
  };
  return await retry(() => {
    setSequenceHint(batch, hint!);
    return appends.append(partition, batch);
  }, { clock, delayMs });
}

/** Encodes a batch. @throws {TooLargeError} if it exceeds the frame limit. */
export function encodeBatch(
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
class KeyedBatch {
  readonly #key: string;
  readonly #content: ReturnType<typeof createHash>;

  constructor(idempotencyKey: string, count: number) {
    this.#key = idempotencyKey;
    this.#content = createHash("sha256").update(`${count};`);
  }

  add({ delayMs, headers, key, timestampMs, value }: MessageToAppend): void {
    const content = this.#content;
    for (const field of [key, value, ...headers.flatMap(({ name, value }) => [name, value])]) {
      content.update(`${field?.length ?? -1} `);
      if (field !== null) content.update(field);
    }
    if (delayMs !== undefined) content.update(`+${delayMs}`);
    // Only an explicit timestamp counts, because the default differs on each retry.
    content.update(timestampMs === undefined ? ";" : `@${timestampMs};`);
  }

  finish(): BatchProducer {
    return {
      producerId: hashOf(createHash("sha256").update(this.#key)) >> 1n,
      producerEpoch: 0,
      baseSequence: Number(hashOf(this.#content) >> 33n),
    };
  }
}

/** Returns the first 64 bits of the digest. */
function hashOf(hash: ReturnType<typeof createHash>): bigint {
  return hash.digest().readBigUInt64BE();
}
