/**
 * The producer behind `produce()` and `produceMany()`. It validates messages, selects their
 * partitions, and passes them to a `PartitionProducer` for each.
 *
 * @module
 */

import { BatchSender, type BatchSenderDeps } from "./batch_sender.ts";
import {
  BufferFullError,
  InvalidRequestError,
  OutcomeUnknownError,
  PartialProduceError,
} from "../common/errors.ts";
import { parseTopicPartition, recordOf, validateHeaders } from "../common/message.ts";
import type {
  Bytes,
  MessageInput,
  MessagePosition,
  NewRecord,
  StoredPosition,
} from "../common/message_types.ts";
import { appendRequest, keyedOptions, messageJsonOf, requireOneKey } from "./keyed_produce.ts";
import { PartitionProducer, type Waiter } from "./partition_producer.ts";
import { retry, type RetryOptions } from "../transport/retry.ts";
import { partitionOfKey } from "../../wire/key_partition.ts";
import { recordBytesMax, type RecordFields } from "../../wire/record_writer.ts";

/** Keyless messages switch to the next partition after this many bytes (KIP-794). */
const STICKY_BYTES = 16 * 1024;
/** Maximum age of a cached partition count. */
export const METADATA_AGE_MS_MAX = 5000;
/** An idle producer discards its partition state if it tracks more partitions than this. */
const IDLE_PARTITIONS_MAX = 10_000;

/** Dependencies of a {@link Producer}. See `ClientOptions`. */
export interface ProducerDeps extends BatchSenderDeps {
  readonly maxFrameBytes: number;
  readonly maxWaiting: number;
}

/** A new producer id, and the partitions of a topic. */
export interface ProducerInit {
  readonly producerId: string;
  readonly topicId: string;
  readonly hasConnectionQuota: boolean;
  readonly isCompacted: boolean;
  readonly batchBytesMax: number | null;
  readonly retentionMs: number | null;
  /** The partition counts that a compacted topic has had before. */
  readonly earlierCounts: readonly number[];
  readonly partitionCount: number;
  readonly leaders: readonly (number | null)[];
}

/** Requests a {@link ProducerInit}, with retries. */
export async function initProducer(
  topic: string,
  deps: Pick<BatchSenderDeps, "kafka" | "transport"> & RetryOptions,
): Promise<ProducerInit> {
  const request = `POST /v1/topics/${topic}/producers` as const;
  const send = () => deps.transport.send<ProducerInit>(request, { isIdempotent: true });
  const init = await retry(send, deps);
  // Kafka's protocol needs further connections, which the user's other clients may need.
  if (init.hasConnectionQuota) deps.kafka.isAllowed = false;
  return init;
}

/** See `NewRecord.earlierCounts`. It applies only if the key chooses the record's partition. */
export function earlierCountsOf(
  fields: RecordFields,
  { earlierCounts }: ProducerInit,
): readonly number[] | null {
  const isTombstone = fields[0] !== null && fields[1] === null;
  return isTombstone && earlierCounts.length > 0 ? earlierCounts : null;
}

interface TopicMetadata {
  readonly response: Promise<ProducerInit>;
  /**
   * Infinite while the request is in flight. With a second request, later calls could overtake
   * earlier calls.
   */
  expiresMs: number;
}

/** Owns a client's producer ids and sequence numbers. `WalrusClient.produce` calls it. */
export class Producer {
  readonly #deps: ProducerDeps;
  readonly #sender: BatchSender;
  readonly #topics: Map<string, TopicMetadata> = new Map();
  readonly #partitions: Map<string, PartitionProducer> = new Map();
  /** The pending calls that have deletions, with the metadata that has routed them. */
  readonly #deletions: Map<Promise<unknown>, ProducerInit> = new Map();
  #calls = 0;
  #keylessBytes = 0;
  #onIdle = (): void => {};

  constructor(deps: ProducerDeps) {
    this.#deps = deps;
    this.#sender = new BatchSender(deps);
  }

  /** See `WalrusClient.produce`. */
  produce(name: string, messages: readonly (Bytes | MessageInput)[]): Promise<StoredPosition> {
    try {
      return this.#append(name, this.#recordsOf(messages));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** See `ProduceOptions.idempotencyKey`. */
  async produceOnce(
    name: string,
    messages: readonly (Bytes | MessageInput)[],
    idempotencyKey: string,
  ): Promise<StoredPosition> {
    const { clock, transport } = this.#deps;
    const { partition, topic } = parseTopicPartition(name);
    const records = this.#recordsOf(messages);
    this.#measure(name, records);
    if (partition === null) requireOneKey(records);
    const options = { isRepeatable: true, nowMs: clock.wallMs() };
    const body = messages.map((message) => messageJsonOf(message, options));
    return await this.#whilePending({ topic, count: 1, routed: [] }, (init, resolve, reject) => {
      const request = appendRequest(topic, partition);
      const send = () =>
        transport.send<MessagePosition[]>(request, { ...keyedOptions(idempotencyKey), body });
      retry(send, this.#deps)
        .then(([first]) => resolve({ ...first!, topicId: init.topicId }), reject);
    });
  }

  /** See `WalrusClient.produceMany`. */
  async produceMany(
    name: string,
    messages: readonly (Bytes | MessageInput)[],
  ): Promise<StoredPosition[]> {
    const { maxWaiting } = this.#deps;
    const { partition: explicitPartition, topic } = parseTopicPartition(name);
    const records = this.#recordsOf(messages);
    const lengths = records.map((record) => this.#measure(name, [record]));
    if (records.length > maxWaiting) {
      throw new InvalidRequestError(
        `${records.length} messages exceed maxWaiting (${maxWaiting}): send them in several calls.`,
      );
    }
    if (records.length === 0) return [];
    const results: (StoredPosition | Error)[] = new Array(records.length);
    const call = {
      topic,
      count: records.length,
      routed: explicitPartition === null ? records : [],
    };
    await this.#whilePending(call, (init, resolve: (value: void) => void) => {
      this.#validateDelays(records, init);
      let pending = records.length;
      const targets = new Map<number, { producer: PartitionProducer; waiter: IndexedWaiter }>();
      const targetOf = (partition: number) => {
        const waiter = new IndexedWaiter({ partition, topicId: init.topicId }, results, (count) => {
          pending -= count;
          if (pending === 0) resolve();
        });
        const target = { producer: this.#producerOf(topic, partition, init), waiter };
        targets.set(partition, target);
        return target;
      };
      for (const [index, record] of records.entries()) {
        const lengthBytes = lengths[index]!;
        const partition = explicitPartition ?? this.#choosePartition([record], lengthBytes, init);
        const { producer, waiter } = targets.get(partition) ?? targetOf(partition);
        waiter.indexes.push(index);
        producer.add(waiter, record, lengthBytes);
      }
    });
    const errors = results.filter((each) => each instanceof Error);
    if (errors.length === 0) return results as StoredPosition[];
    this.expire(topic);
    const isUnwritten = errors.length === results.length &&
      !errors.some((each) => each instanceof OutcomeUnknownError);
    throw isUnwritten ? errors[0] : new PartialProduceError(results);
  }

  #recordsOf(messages: readonly (Bytes | MessageInput)[]): NewRecord[] {
    const nowMs = Math.round(this.#deps.clock.wallMs());
    return messages.map((message) => recordOf(message, nowMs));
  }

  /** Validates a batch, and returns its size. @throws {InvalidRequestError | ServerError} */
  #measure(name: string, records: readonly NewRecord[]): number {
    const { maxFrameBytes } = this.#deps;
    let lengthBytes = 0;
    let hasHeaders = false;
    for (const { fields } of records) {
      lengthBytes += recordBytesMax(fields);
      hasHeaders ||= fields.length > 2;
    }
    if (hasHeaders) validateHeaders(records, { dateMs: this.#deps.clock.wallMs() });
    if (records.length === 0) {
      throw new InvalidRequestError(`The batch for ${name} is empty: pass at least one message.`);
    }
    if (lengthBytes > maxFrameBytes) {
      throw new InvalidRequestError(
        `The batch for ${name} has ${lengthBytes} bytes, but the limit is ${maxFrameBytes} bytes.`,
      );
    }
    return lengthBytes;
  }

  /** @throws {ServerError} if the topic would delete a delayed job before it is due. */
  #validateDelays(records: readonly NewRecord[], { retentionMs = null }: ProducerInit): void {
    if (retentionMs === null) return;
    for (const record of records) {
      if (record.fields.length === 2) continue;
      validateHeaders([record], { dateMs: this.#deps.clock.wallMs(), retentionMs });
    }
  }

  #append(name: string, records: readonly NewRecord[]): Promise<StoredPosition> {
    const { partition: explicitPartition, topic } = parseTopicPartition(name);
    const lengthBytes = this.#measure(name, records);
    const call = { topic, count: 1, routed: explicitPartition === null ? records : [] };
    return this.#whilePending(call, (init, resolve, reject) => {
      this.#validateDelays(records, init);
      const partition = explicitPartition ?? this.#choosePartition(records, lengthBytes, init);
      const onSettled = (_count: number, result: number | Error) =>
        typeof result === "number"
          ? resolve({ partition, offset: result, topicId: init.topicId })
          : reject(result);
      this.#producerOf(topic, partition, init)
        .addAll({ isAtomic: true, onSettled }, records, lengthBytes);
    });
  }

  /**
   * Calls `send` with the topic's metadata, and counts `count` calls as pending until it settles.
   * It first marks the deletions among `routed`, the records without an explicit partition.
   */
  async #whilePending<T>(
    { count: calls, routed, topic }: { topic: string; count: number; routed: readonly NewRecord[] },
    send: (init: ProducerInit, resolve: (value: T) => void, reject: (error: Error) => void) => void,
  ): Promise<T> {
    const { maxWaiting } = this.#deps;
    if (this.#calls + calls > maxWaiting) throw new BufferFullError(maxWaiting);
    this.#calls += calls;
    try {
      const init = await this.#metadataOf(topic);
      for (const record of routed) record.earlierCounts = earlierCountsOf(record.fields, init);
      const call = new Promise<T>((resolve, reject) => send(init, resolve, reject));
      if (routed.every((record) => record.earlierCounts === null)) return await call;
      this.#deletions.set(call, init);
      return await call.finally(() => this.#deletions.delete(call));
    } catch (error) {
      this.expire(topic);
      throw error;
    } finally {
      this.#calls -= calls;
      if (this.#calls === 0) this.#becomeIdle();
    }
  }

  #producerOf(topic: string, partition: number, init: ProducerInit): PartitionProducer {
    const key = `${topic}/${partition}`;
    let producer = this.#partitions.get(key);
    if (producer === undefined) {
      const options = { sender: this.#sender, retry: this.#deps, topic, partition };
      producer = new PartitionProducer({
        ...options,
        batchBytesMax: init.batchBytesMax,
        producerId: BigInt(init.producerId),
      });
      this.#partitions.set(key, producer);
    }
    producer.leader = init.leaders[partition] ?? null;
    return producer;
  }

  /** Invalidates the cached partition count of a topic. */
  expire(topic: string): void {
    if (this.#topics.get(topic)?.expiresMs !== Infinity) this.#topics.delete(topic);
  }

  /** Resolves when all pending calls have completed. Call it only once. */
  async close(): Promise<void> {
    if (this.#calls > 0) await new Promise<void>((resolve) => this.#onIdle = resolve);
    this.#deps.kafka.disconnect();
  }

  #becomeIdle(): void {
    this.#onIdle();
    if (this.#partitions.size <= IDLE_PARTITIONS_MAX) return;
    // ⛔ Clear both maps. Sequence numbers may restart at 0 only with new producer ids.
    this.#partitions.clear();
    this.#topics.clear();
  }

  #metadataOf(topic: string): TopicMetadata["response"] {
    const { clock } = this.#deps;
    const cached = this.#topics.get(topic);
    if (cached !== undefined && clock.nowMs() < cached.expiresMs) return cached.response;
    const metadata = { expiresMs: Infinity, response: this.#refresh(topic) };
    const onSettled = () => metadata.expiresMs = clock.nowMs() + METADATA_AGE_MS_MAX;
    metadata.response.then(onSettled, onSettled);
    this.#topics.set(topic, metadata);
    return metadata.response;
  }

  /**
   * ⛔ If partitions were added, it waits for the earlier deletions. A key may have moved to another
   * partition, where a late copy of its tombstone would erase its next value.
   */
  async #refresh(topic: string): Promise<ProducerInit> {
    const init = await initProducer(topic, this.#deps);
    const earlier = [...this.#deletions].filter(([, each]) =>
      each.topicId === init.topicId && each.partitionCount !== init.partitionCount
    );
    await Promise.allSettled(earlier.map(([call]) => call));
    return init;
  }

  #choosePartition(
    records: readonly NewRecord[],
    lengthBytes: number,
    { partitionCount, producerId }: ProducerInit,
  ): number {
    let chosen: number | null = null;
    for (const { fields } of records) {
      const key = fields[0];
      const keyPartition: number | null = key ? partitionOfKey(key, partitionCount) : chosen;
      if (keyPartition !== (chosen ??= keyPartition)) {
        const text =
          `The keys map to partitions ${chosen} and ${keyPartition}: use produceMany(), or transaction() to write them atomically.`;
        throw new InvalidRequestError(text);
      }
    }
    if (chosen !== null) return chosen;
    // Seed with the random producer id, so that short-lived clients don't all start with
    // partition 0.
    this.#keylessBytes ||= STICKY_BYTES * Number(producerId.slice(-6));
    const stickyIndex = Math.floor(this.#keylessBytes / STICKY_BYTES);
    this.#keylessBytes += Math.min(lengthBytes, STICKY_BYTES);
    return stickyIndex % partitionCount;
  }
}

/** Records the outcomes of one partition's messages in the results of a `produceMany` call. */
class IndexedWaiter implements Waiter {
  readonly isAtomic = false;
  /** The place of each message in the results. */
  readonly indexes: number[] = [];
  #settled = 0;

  constructor(
    readonly target: Omit<StoredPosition, "offset">,
    readonly results: (StoredPosition | Error)[],
    readonly onCount: (count: number) => void,
  ) {}

  onSettled(count: number, result: number | Error): void {
    const { indexes, results, target: { partition, topicId } } = this;
    for (let at = 0; at < count; at++) {
      const index = indexes[this.#settled++]!;
      results[index] = typeof result === "number"
        ? { partition, offset: result + at, topicId }
        : result;
    }
    this.onCount(count);
  }
}
