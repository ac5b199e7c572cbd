/**
 * An idempotent producer over HTTP. Like a Kafka producer, it selects partitions, accumulates
 * messages while a batch is in flight, and assigns sequence numbers. It can therefore safely retry
 * a batch whose response was lost.
 *
 * @module
 */

import { BatchSender, type BatchSenderDeps } from "./batch_sender.ts";
import {
  BufferFullError,
  InvalidRequestError,
  OutcomeUnknownError,
  PartialProduceError,
  ServerError,
  UnavailableError,
} from "./errors.ts";
import { isRetriable } from "./http_transport.ts";
import { parseTopicPartition, recordOf } from "./message.ts";
import type { Bytes, MessageInput, MessagePosition, NewRecord } from "./message_types.ts";
import { encodeBatch, recordsBytesMax } from "./record_batch.ts";
import { retry } from "./retry.ts";
import { partitionOfKey } from "./wire/key_partition.ts";

/** Maximum size of a batch that combines several calls. */
const BATCH_BYTES_MAX = 512 * 1024;
/** Keyless messages switch to the next partition after this many bytes (KIP-794). */
const STICKY_BYTES = 16 * 1024;
/** Maximum age of a cached partition count. */
const METADATA_AGE_MS_MAX = 5000;
/** An idle producer discards its partition state if it tracks more partitions than this. */
const IDLE_PARTITIONS_MAX = 10_000;
const SEQUENCE_MODULUS = 2 ** 31;
/** Highest epoch that a client may use. The next one is reserved for the server. */
const EPOCH_MAX = 32_766;
/**
 * A batch combines several `produce()` calls. These errors may be due to only one of them, or to
 * their total size. The batch is then split and retried, so that the other calls succeed.
 */
const SPLITTABLE_ERROR_CODES: readonly (string | null)[] = [
  "invalidRequest",
  "conflict",
  "tooLarge",
];

/** Dependencies of a {@link Producer}. See `ClientOptions`. */
export interface ProducerDeps extends BatchSenderDeps {
  readonly maxFrameBytes: number;
  readonly maxWaiting: number;
}

interface TopicMetadata {
  readonly response: Promise<
    { producerId: string; partitionCount: number; leaders?: (number | null)[] }
  >;
  /**
   * Infinite while the request is in flight. With a second request, later calls could overtake
   * earlier calls.
   */
  expiresMs: number;
}

/** A pending `produce` call. It resolves to the offset of its first message. */
interface Call {
  readonly records: readonly NewRecord[];
  readonly lengthBytes: number;
  readonly leader: number | null;
  readonly resolve: (offset: number) => void;
  readonly reject: (error: unknown) => void;
}

/** Owns a client's producer ids and sequence numbers. `WalrusClient.produce` calls it. */
export class Producer {
  readonly #deps: ProducerDeps;
  readonly #sender: BatchSender;
  readonly #topics: Map<string, TopicMetadata> = new Map();
  readonly #partitions: Map<string, PartitionProducer> = new Map();
  #calls = 0;
  #keylessBytes = 0;
  #onIdle = (): void => {};

  constructor(deps: ProducerDeps) {
    this.#deps = deps;
    this.#sender = new BatchSender(deps);
  }

  /** See `WalrusClient.produce`. */
  produce(name: string, messages: readonly (Bytes | MessageInput)[]): Promise<MessagePosition> {
    try {
      return this.#append(name, this.#recordsOf(messages));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** See `WalrusClient.produceMany`. */
  async produceMany(
    name: string,
    messages: readonly (Bytes | MessageInput)[],
  ): Promise<MessagePosition[]> {
    const records = this.#recordsOf(messages);
    for (const record of records) this.#measure(name, [record]);
    if (this.#calls + records.length > this.#deps.maxWaiting) {
      if (records.length <= this.#deps.maxWaiting) throw new BufferFullError(this.#deps.maxWaiting);
      throw new InvalidRequestError(
        `${records.length} messages exceed maxWaiting (${this.#deps.maxWaiting}): send them in several calls.`,
      );
    }
    const results = await Promise.all(
      records.map((each) => this.#append(name, [each]).catch((error: Error) => error)),
    );
    const errors = results.filter((each) => each instanceof Error);
    if (errors.length === 0) return results as MessagePosition[];
    const isUnwritten = errors.length === results.length &&
      !errors.some((each) => each instanceof OutcomeUnknownError);
    throw isUnwritten ? errors[0] : new PartialProduceError(results);
  }

  #recordsOf(messages: readonly (Bytes | MessageInput)[]): NewRecord[] {
    const nowMs = Math.round(this.#deps.clock.wallMs());
    return messages.map((message) => recordOf(message, nowMs));
  }

  /** Returns the size of a batch. @throws {InvalidRequestError} if it is empty or too large. */
  #measure(name: string, records: readonly NewRecord[]): number {
    const { maxFrameBytes } = this.#deps;
    const lengthBytes = recordsBytesMax(records);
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

  async #append(name: string, records: readonly NewRecord[]): Promise<MessagePosition> {
    const { maxWaiting } = this.#deps;
    const { partition: explicitPartition, topic } = parseTopicPartition(name);
    const lengthBytes = this.#measure(name, records);
    if (this.#calls >= maxWaiting) throw new BufferFullError(maxWaiting);
    this.#calls++;
    try {
      const { leaders, partitionCount, producerId } = await this.#metadataOf(topic);
      const partition = explicitPartition ??
        this.#choosePartition({ records, lengthBytes }, { partitionCount, producerId });
      const key = `${topic}/${partition}`;
      const leader = leaders?.[partition] ?? null;
      if (!this.#partitions.has(key)) {
        const options = { sender: this.#sender, topic, partition, producerId };
        this.#partitions.set(key, new PartitionProducer(this.#deps, options));
      }
      const offset = await new Promise<number>((resolve, reject) =>
        this.#partitions.get(key)!.add({ records, lengthBytes, leader, resolve, reject })
      );
      return { partition, offset };
    } catch (error) {
      this.expire(topic);
      throw error;
    } finally {
      if (--this.#calls === 0) this.#becomeIdle();
    }
  }

  /** Invalidates the cached partition count of a topic. */
  expire(topic: string): void {
    if (this.#topics.get(topic)?.expiresMs !== Infinity) this.#topics.delete(topic);
  }

  /** Resolves when all pending calls have completed. Call it only once. */
  async close(): Promise<void> {
    if (this.#calls > 0) await new Promise<void>((resolve) => this.#onIdle = resolve);
  }

  #becomeIdle(): void {
    this.#onIdle();
    if (this.#partitions.size <= IDLE_PARTITIONS_MAX) return;
    // ⛔ Clear both maps. Sequence numbers may restart at 0 only with new producer ids.
    this.#partitions.clear();
    this.#topics.clear();
  }

  #metadataOf(topic: string): TopicMetadata["response"] {
    const { clock, transport } = this.#deps;
    const cached = this.#topics.get(topic);
    if (cached !== undefined && clock.nowMs() < cached.expiresMs) return cached.response;
    const metadata: TopicMetadata = {
      expiresMs: Infinity,
      response: retry(
        () => transport.send(`POST /v1/topics/${topic}/producers`, { isIdempotent: true }),
        this.#deps,
      ),
    };
    const onSettled = () => metadata.expiresMs = clock.nowMs() + METADATA_AGE_MS_MAX;
    metadata.response.then(onSettled, onSettled);
    this.#topics.set(topic, metadata);
    return metadata.response;
  }

  #choosePartition(
    { lengthBytes, records }: Pick<Call, "lengthBytes" | "records">,
    { partitionCount, producerId }: Awaited<TopicMetadata["response"]>,
  ): number {
    let chosen: number | null = null;
    for (const { fields: [key] } of records) {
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

interface Target {
  readonly sender: BatchSender;
  readonly topic: string;
  readonly partition: number;
}

/** Sends the calls for one partition in order, with one batch in flight at a time. */
class PartitionProducer {
  readonly #deps: ProducerDeps;
  readonly #target: Target;
  readonly #waiting: Call[] = [];
  readonly #next: { producerId: bigint; epoch: number; sequence: number };
  #isSending = false;

  constructor(deps: ProducerDeps, options: Target & { producerId: string }) {
    this.#deps = deps;
    this.#target = options;
    this.#next = { producerId: BigInt(options.producerId), epoch: 0, sequence: 0 };
  }

  add(call: Call): void {
    this.#waiting.push(call);
    // Defer to a microtask, so that calls from the same event loop turn share a batch.
    if (!this.#isSending) void Promise.resolve().then(() => this.#sendAll());
    this.#isSending = true;
  }

  async #sendAll(): Promise<void> {
    const waiting = this.#waiting;
    while (waiting.length > 0) {
      let bytes = 0;
      const overflowIndex = waiting.findIndex(({ lengthBytes }) => {
        bytes += lengthBytes;
        return bytes > BATCH_BYTES_MAX;
      });
      const calls = waiting.splice(
        0,
        overflowIndex < 0 ? waiting.length : Math.max(overflowIndex, 1),
      );
      await this.#send(calls).catch((cause) => {
        // Fail the queued calls too. Otherwise each later batch would wait for a full timeout.
        const error = new UnavailableError(
          `message not sent because an earlier send failed: ${cause.message}`,
        );
        for (const { reject } of [...calls, ...waiting.splice(0)]) reject(error);
      });
    }
    this.#isSending = false;
  }

  /**
   * Sends a batch and settles its calls.
   * @throws if the partition is unavailable. Unsettled calls were not sent.
   */
  async #send(calls: readonly Call[]): Promise<void> {
    const records = calls.flatMap(({ records }) => records);
    const next = this.#next;
    const bytes = encodeBatch(records, next);
    const { partition, sender, topic } = this.#target;
    let attempts = 0;
    const send = () =>
      sender.send({ topic, partition, bytes, leader: attempts++ === 0 ? calls[0]!.leader : null });
    try {
      let offset = await retry(send, this.#deps);
      next.sequence = (next.sequence + records.length) % SEQUENCE_MODULUS;
      for (const call of calls) {
        call.resolve(offset);
        offset += call.records.length;
      }
    } catch (error) {
      this.#bumpEpoch();
      const code = error instanceof ServerError ? error.code : null;
      if (code === "outOfOrderSequence") return await this.#send(calls);
      if (calls.length > 1 && SPLITTABLE_ERROR_CODES.includes(code)) {
        await this.#send(calls.slice(0, calls.length >> 1));
        return await this.#send(calls.slice(calls.length >> 1));
      }
      for (const { reject } of calls) reject(error);
      if (isRetriable(error)) throw error;
    }
  }

  /**
   * ⛔ Bump the epoch after every failure (KIP-360). The failed batch may still have been written.
   * If the next batch reused its sequence number, the leader would acknowledge it as a duplicate
   * without writing it.
   */
  #bumpEpoch(): void {
    const next = this.#next;
    next.sequence = 0;
    next.epoch = next.epoch === EPOCH_MAX ? 0 : next.epoch + 1;
    if (next.epoch === 0) next.producerId = BigInt.asUintN(63, next.producerId + 1n);
  }
}
