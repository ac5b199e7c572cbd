/**
 * Follows the partitions of a topic. `TopicPoller` fetches them. With a group, `GroupConsumer`
 * selects and commits them.
 *
 * @module
 */

import { Backoff } from "../../world/backoff.ts";
import { type Clock, sleep } from "../../world/clock.ts";
import { untilReturned } from "../../world/until_returned.ts";
import { type Consumer, type ListedOffsets, requireLastStableOffset } from "./consumer.ts";
import { InvalidRequestError, UnknownTopicError } from "../common/errors.ts";
import { FetchBuffer } from "./fetch_buffer.ts";
import { makeObservable, requireChoice } from "../calls/iteration.ts";
import { parseTopicPartition } from "../common/message.ts";
import type { MessagePosition, OffsetRange } from "../common/message_types.ts";
import { decodeBatches, type DecodedRange } from "../common/record_batch.ts";
import { GroupConsumer } from "./group_consumer.ts";
import {
  handlerError,
  LoopErrors,
  type Phase,
  trimmedError,
  unreadableError,
} from "../calls/loop_errors.ts";
import type { Loop, RunningWorkers } from "../calls/running_workers.ts";
import { settledOffsets, untilOf } from "./settled_offsets.ts";
import { LOOP } from "../calls/signatures.ts";
import { startOffsetsOf, type TailStart } from "./start_offsets.ts";
import { type Delivery, type Position, TopicPoller } from "./topic_poller.ts";
import type { ReceivedMessage } from "../common/received_message.ts";

/** The default of Kafka's `max.poll.interval.ms`. */
const PROCESSING_MS_DEFAULT = 300_000;
/** The default of Kafka's `max.poll.records`. */
const BATCH_MESSAGES_DEFAULT = 500;
/** Maximum time that `WalrusClient.close` waits for the current message of a group's loop. */
const DRAIN_MS = 30_000;
/** An outage that is shorter than this is not reported. */
const FAILOVER_MS = 3000;
/** The pauses of `each()` after a failed handler. */
const HANDLER_BACKOFF: Readonly<Backoff> = new Backoff({ minMs: 100, maxMs: 30_000 });
/** Interval at which `each()` looks for a topic that doesn't exist yet. */
const TOPIC_CHECK_MS = 1000;

/** Options of `WalrusClient.tail`. */
export interface TailOptions {
  /**
   * Where to start. Ignored if the group has any committed offset in the topic. Default:
   * `"latest"` for a loop that follows the topic without a group, and otherwise `"earliest"`.
   */
  from?: TailStart;
  /**
   * The consumer group to join. Its members share the partitions, and resume at its offsets.
   * Default: none.
   */
  group?: string | undefined;
  /**
   * Required to iterate over a loop with a group. If `true`, a message counts as processed when you
   * ask for the next one. If `false`, only {@link ConsumerLoop.commit} marks it. Use `false` if you
   * collect messages in a buffer or a stream, or commit only some of them.
   * {@link ConsumerLoop.each} doesn't need the option.
   */
  autoCommit?: boolean;
  /**
   * Time limit for processing one message or batch, in milliseconds. A group member that exceeds it
   * gives up its partitions. Default: 300,000.
   */
  maxProcessingMs?: number;
  /**
   * Receives the errors after which the loop continues: an outage, a lost partition, deleted
   * messages (`OffsetOutOfRangeError`), and a failed handler of {@link ConsumerLoop.each}. If it
   * throws, the loop ends with that error. Default: logs a warning.
   *
   * Only the error of a failed handler has a position, which is that of its first message.
   */
  onError?: (
    error: Error & {
      readonly topic?: string;
      readonly partition?: number;
      readonly offset?: number;
    },
  ) => void;
  /**
   * If `false`, the loop stops at the current end of the topic. It first waits for the open
   * transactions before that end. After the request timeout, it throws `OpenTransactionError`.
   * During an outage, it also fails after that time instead of retrying forever. Default: `true`.
   */
  follow?: boolean;
  /** The offset before which to stop, or one for each partition. It implies `follow: false`. */
  until?: number | readonly number[] | undefined;
  /** Expected topic id for the offsets in `from`. See `FetchOptions.topicId`. */
  topicId?: string;
  /** Maximum size of one fetch, in bytes. Default and maximum: 1 MiB. */
  maxBytes?: number;
  /** Ends the loop after the current message, without an error. */
  signal?: AbortSignal;
  /** Called before each retry while the cluster is unavailable. Throw an error to stop the tail. */
  onRetry?: (error: Error, failingMs: number) => void;
  /** Called for messages that were deleted before they were read. Default: calls `onError`. */
  onTrimmed?: (range: OffsetRange) => void;
  /**
   * Called for messages that are skipped because their batch is corrupt. Default: calls `onError`.
   */
  onUnreadable?: (range: OffsetRange) => void;
}

/** Options of `WalrusClient.batches`. */
export interface BatchOptions extends TailOptions {
  /** Maximum number of messages in a batch. A batch also ends at 64 MiB. Default: 500. */
  maxMessages?: number;
  /** Maximum time that a message waits for its batch to fill, in milliseconds. Default: 0. */
  maxWaitMs?: number;
}

/** The result of `WalrusClient.tail` and `WalrusClient.batches`. */
export interface ConsumerLoop<T> extends AsyncGenerator<T, void, undefined> {
  /**
   * Commits messages of this loop, **and all earlier ones of their partitions**. Use it with
   * `autoCommit: false`. It retries during an outage, and also works just after the loop has ended.
   *
   * @returns `false` if a partition has moved. Its new owner receives the uncommitted messages, and
   * `onError` is called. The other partitions are committed.
   * @throws {InvalidRequestError} if the loop has no group, or has not started.
   */
  commit(messages: MessagePosition | readonly MessagePosition[]): Promise<boolean>;
  /**
   * Calls `handle` for each message or batch, one call at a time, instead of a `for await` loop. It
   * requires a group. A message counts as processed when `handle` has returned.
   *
   * If `handle` throws, **the message is never skipped**. `onError` gets a `ClientError` with the
   * `cause`, and the `topic`, `partition` and `offset` of the first message. `handle` is called
   * again after a pause, which doubles from 100 ms to 30 s. The member's other partitions wait too.
   * To give up on a message, catch the error in `handle`. A retry leaves out the messages that
   * `handle` has committed, directly or in a transaction. A commit includes all earlier messages of
   * its partition, so don't commit past a message that has failed.
   *
   * If the topic doesn't exist, it tells `onError` once, and waits.
   *
   * @returns Resolves after `client.close()` or `signal`, when the running call has ended.
   * @throws {InvalidRequestError} if the loop has no group, or has started.
   * @throws {ServerError} if no retry can succeed, for example because the topic was deleted.
   * @example
   * ```ts ignore
   * await client.tail("orders", { group: "billing" }).each((message) => bill(message.json()));
   * ```
   */
  each(handle: (value: T) => unknown): Promise<void>;
}

/** Dependencies of a tail. */
export interface TailDeps {
  readonly consumer: Pick<Consumer, keyof Consumer>;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly clientId: string;
  readonly newId: () => string;
  readonly workers: RunningWorkers;
  /** The running loops that have a group. */
  readonly groups: Set<GroupConsumer>;
}

/** See `WalrusClient.tail`. */
export function tail(
  deps: TailDeps,
  name: string,
  options: TailOptions,
): ConsumerLoop<ReceivedMessage> {
  const single = { ...options, name, hasBatches: false, maxMessages: 1, decode: decodeBatches };
  return new Tail(deps, single).loop((messages) => messages[0]!);
}

/** See `WalrusClient.batches`. */
export function batches(
  deps: TailDeps,
  name: string,
  options: BatchOptions,
): ConsumerLoop<ReceivedMessage[]> {
  const loop = new Tail(deps, { ...options, name, hasBatches: true, decode: decodeBatches });
  // ⛔ Yield a copy, because the caller may empty its array. `GroupConsumer` needs the original to
  // know which messages are still being processed, and must not be committed.
  return loop.loop((messages) => [...messages]);
}

/** The record batches that one response has for a partition. */
export type FetchedBatches = DecodedRange & { readonly bytes: Uint8Array };

/**
 * Like {@link tail}, but leaves the decoding to the caller, who uses a `MessageCursor`. Without a
 * group and `follow`, it reads one partition after another.
 */
export function ranges(
  deps: TailDeps,
  name: string,
  options: TailOptions,
): ConsumerLoop<FetchedBatches> {
  const decode = (bytes: Uint8Array, range: DecodedRange) => (
    { messages: [{ ...range, bytes }], unreadable: [] }
  );
  const isOrdered = options.follow === false && options.group === undefined;
  const single = { ...options, name, hasBatches: false, isOrdered, maxMessages: 1, decode };
  return new Tail(deps, single).loop(([range]) => range!);
}

type LoopOptions<M> = BatchOptions & {
  name: string;
  hasBatches: boolean;
  isOrdered?: boolean;
  decode(bytes: Uint8Array, range: DecodedRange): { messages: M[]; unreadable: OffsetRange[] };
};

/** The last value of the loop. `signal` aborts when the assignment changes, or the loop ends. */
interface Yielded<M> {
  readonly messages: M[];
  readonly signal: AbortSignal;
}

/** Owns the positions of one loop. */
class Tail<M extends MessagePosition> implements Loop {
  readonly #deps: TailDeps;
  readonly #options: LoopOptions<M>;
  readonly #topic: string;
  readonly #errors: LoopErrors;
  /** Aborts when the loop is to end, for any reason. */
  readonly #ending = new AbortController();
  readonly #signal: AbortSignal = this.#ending.signal;
  /** Set if an error was that reason. */
  #failure: { error: unknown } | null = null;
  /** By partition, including those of other members. */
  readonly #positions: Map<number, Position> = new Map();
  #group: GroupConsumer | null = null;
  #poller: TopicPoller | null = null;
  /** How the program consumes the loop. `null` until it has started. */
  #mode: "iterator" | "each" | null = null;
  #yielded: Yielded<M> | null = null;
  #isClosed = false;
  #topicId = "";
  #finishing: Promise<void> | null = null;
  #onDrained = (): void => {};
  readonly drained: Promise<void> = new Promise((resolve) => this.#onDrained = resolve);

  constructor(deps: TailDeps, options: LoopOptions<M>) {
    this.#deps = deps;
    this.#options = { ...options, ...options.until !== undefined && { follow: false } };
    this.#topic = parseTopicPartition(options.name).topic;
    this.#errors = new LoopErrors("consumerStart", {
      clock: deps.clock,
      name: `consumer of ${options.name}`,
      quietMs: FAILOVER_MS,
      onError: options.onError,
      fail: this.#fail,
    });
  }

  /** Returns the loop. It yields `valueOf` each batch. */
  loop<T>(valueOf: (messages: M[]) => T): ConsumerLoop<T> {
    const commit: ConsumerLoop<T>["commit"] = async (...args) => {
      LOOP.commit.validate(args);
      if (this.#group !== null) return await this.#group.commitMessages(args.flat());
      throw new InvalidRequestError("commit() requires a loop that has a group, and has started.");
    };
    const values = untilReturned(() => this.#run(valueOf), this.#ending);
    const each: ConsumerLoop<T>["each"] = async (...args) => {
      LOOP.each.validate(args);
      const [handle] = args;
      await this.#each(values, (messages) => handle(valueOf(messages)));
    };
    makeObservable(values, { isRestartable: false });
    return Object.assign(values, { commit, each });
  }

  /** See {@link ConsumerLoop.each}. */
  async #each(
    values: AsyncIterable<unknown>,
    handle: (messages: M[]) => unknown,
  ): Promise<void> {
    if (this.#options.group === undefined || this.#mode !== null) {
      throw new InvalidRequestError(
        "each() requires a loop that has a group, and has not started.",
      );
    }
    this.#mode = "each";
    if (this.#deps.consumer.closed.aborted) return;
    // A rebalance can interrupt the attempts, so only a success resets this count.
    let failures = 0;
    /** Returns the messages that need another attempt. */
    const attempt = async ({ messages, signal }: Yielded<M>): Promise<M[]> => {
      try {
        await handle(messages);
        failures = 0;
        return [];
      } catch (cause) {
        this.#errors.report(handlerError(this.#topic, { cause, messages }));
        failures++;
        const pauseMs = HANDLER_BACKOFF.ceilingMs(failures);
        return await this.#group!.awaitRetry(messages, { pauseMs, signal });
      }
    };
    try {
      for await (const _ of values) {
        let { messages } = this.#yielded!;
        while (messages.length > 0) messages = await attempt({ ...this.#yielded!, messages });
      }
    } catch (error) {
      const wasStopped = this.#isClosed || this.#options.signal?.aborted;
      if (this.#failure !== null || !wasStopped) throw error;
      // Only the last commit has failed, so the next member repeats some messages.
      this.#errors.report(error as Error);
    }
  }

  stop(): void {
    this.#ending.abort();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.stop();
    if (this.#group === null) return;
    this.#group.endFlush(); // A program that closes after its loop has nothing more to commit.
    // If the handler ever returns, the loop throws the error of this commit.
    const timer = this.#deps.clock.after(DRAIN_MS, () => this.#finish().catch(() => {}));
    await this.drained;
    timer.cancel();
  }

  async *#run<T>(valueOf: (messages: M[]) => T): AsyncGenerator<T, void, undefined> {
    const { maxMessages = BATCH_MESSAGES_DEFAULT } = this.#options;
    const { closed, links } = this.#deps.consumer;
    this.#mode ??= "iterator";
    const { autoCommit, group: name } = this.#options;
    if (this.#mode === "iterator" && name !== undefined) requireChoice("autoCommit", autoCommit);
    closed.throwIfAborted();
    this.#deps.workers.add(this);
    const unlinkCaller = links.link(this.#ending, [this.#options.signal]);
    try {
      await this.#begin();
      const group = this.#group;
      while (true) {
        const assignment = await group?.rebalance();
        if (group?.isSpare) this.#errors.phase = "running";
        const polling = new AbortController();
        const { signal } = polling;
        const unlink = links.link(polling, [this.#signal, assignment?.changed]);
        const poller = this.#poll(assignment?.positions ?? this.#positions.values(), signal);
        const buffer = new FetchBuffer<M>(maxMessages);
        try {
          while (buffer.isFull || await this.#fill(buffer, poller)) {
            signal.throwIfAborted();
            const nowMs = group === null ? 0 : this.#deps.clock.nowMs();
            if (group?.needsPause(nowMs)) {
              await group.pause(signal);
              continue;
            }
            const messages = buffer.take();
            if (messages.length === 0) continue;
            group?.becomeProcessing(messages, nowMs);
            if (this.#mode === "each") this.#yielded = { messages, signal };
            yield valueOf(messages);
            group?.becomeFetching();
          }
          return await this.#awaitEnd(signal);
        } catch (error) {
          this.#signal.throwIfAborted();
          if (!signal.aborted) throw error; // Otherwise the assignment has changed.
        } finally {
          polling.abort();
          unlink();
        }
      }
    } catch (error) {
      this.#fail(error);
      if (this.#failure !== null) throw this.#failure.error;
    } finally {
      this.stop();
      unlinkCaller();
      const hasFailed = this.#failure !== null;
      const flushed = hasFailed ? null : this.#group?.maybeAwaitFlush();
      // The caller flushes its buffer only after the loop, so the loop can't wait for that.
      if (flushed) flushed.then(() => this.#finish()).catch(this.#errors.report);
      else {
        await this.#finish().catch((error) => {
          if (!hasFailed) throw error; // Otherwise the first error takes precedence.
        });
      }
    }
  }

  /** Polls until a batch is due. Returns `false` if no message is left. */
  async #fill(buffer: FetchBuffer<M>, poller: TopicPoller): Promise<boolean> {
    const { maxWaitMs = 0 } = this.#options;
    const { clock } = this.#deps;
    while (!buffer.isFull) {
      const waitMs = buffer.oldestMs + maxWaitMs - clock.nowMs();
      if (waitMs <= 0 && !poller.hasResult) break;
      const deliveries = await poller.next(waitMs);
      if (deliveries === null) break;
      for (const delivery of deliveries) {
        const { bytes, position } = delivery;
        // A response may reach beyond the end of a loop that doesn't follow the topic.
        const nextOffset = Math.min(
          delivery.nextOffset,
          position.endOffset,
          this.#untilOf(position),
        );
        const messages = this.#messagesOf({ ...delivery, nextOffset });
        // ⛔ If a report of skipped messages has stopped the loop, its position stays before them.
        this.#signal.throwIfAborted();
        buffer.add({
          position,
          messages,
          nextOffset,
          sizeBytes: bytes?.length ?? 0,
          receivedMs: clock.nowMs(),
        });
      }
    }
    return !buffer.isEmpty;
  }

  /** Starts to poll the loop's partitions. `signal` aborts when they change, or the loop ends. */
  #poll(positions: Iterable<Position>, signal: AbortSignal): TopicPoller {
    const { follow = true, maxBytes, name } = this.#options;
    const takesAdded = follow && name === this.#topic && this.#group === null;
    const poller: TopicPoller = new TopicPoller({
      ...this.#deps,
      retry: this.#retry,
      topic: this.#topic,
      topicId: this.#topicId,
      maxBytes,
      signal,
      isOrdered: this.#options.isOrdered ?? false,
      onResponse: (count) => {
        this.#errors.phase = "running";
        while (takesAdded && this.#positions.size < count) {
          poller.add(this.#positionOf(this.#positions.size));
        }
      },
    });
    for (const position of positions) poller.add(position);
    this.#poller = poller;
    return poller;
  }

  /** Called when no partition is left to poll. Rejects if the signal aborts first. */
  async #awaitEnd(signal: AbortSignal): Promise<void> {
    if (this.#options.follow === false) await this.#group?.awaitOthers(signal);
    else if (!signal.aborted) {
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    }
    signal.throwIfAborted();
  }

  /** Commits and leaves the group, once. */
  #finish(): Promise<void> {
    return this.#finishing ??= Promise.resolve(this.#group?.close()).finally(() => {
      if (this.#group !== null) this.#deps.groups.delete(this.#group);
      this.#onDrained();
    });
  }

  async #begin(): Promise<void> {
    const { follow = true, group, name, topicId } = this.#options;
    const { from = follow && group === undefined ? "latest" : "earliest" } = this.#options;
    const isNewTopic = this.#mode === "each" && follow && await this.#awaitTopic();
    const positions = await this.#retry(async () => {
      const all = await (follow ? this.#deps.consumer.offsets(name, group) : this.#settled(group));
      this.#topicId = topicId ?? all[0]!.topicId;
      // ⛔ Apply `from` only if the group has no committed offset in any partition. Otherwise, a
      // partition without one was probably added since the group's last run. Read it from its
      // start, because `"latest"` would skip its messages. The same goes for a topic that was
      // created while the loop waited for it.
      const hasCommits = all.some((each) => each.committedOffset !== null);
      const starts = await startOffsetsOf(all, {
        consumer: this.#deps.consumer,
        topic: this.#topic,
        from: hasCommits || isNewTopic ? "earliest" : from,
        signal: this.#signal,
      });
      return all.map((listed, index) => {
        const { committedOffset, partition } = listed;
        const offset = committedOffset ?? starts[index]!;
        const isInRange = offset >= listed.logStartOffset &&
          offset <= (listed.lastStableOffset ?? listed.logStartOffset);
        const endOffset = follow || listed.lastStableOffset === null
          ? Infinity
          : Math.min(listed.lastStableOffset, this.#untilOf(listed));
        return {
          partition,
          endOffset,
          fetchOffset: offset,
          offset,
          processedOffset: offset,
          committedOffset,
          ...!isInRange && { invalidOffset: offset },
        };
      });
    });
    for (const position of positions) this.#positions.set(position.partition, position);
    // Fetch a start offset that is beyond the end, so that the node reports the error.
    for (const { endOffset, offset, partition } of positions) {
      if (offset <= endOffset) continue;
      const options = { maxBytes: 1, signal: this.#signal, topicId: this.#topicId };
      await this.#retry(() =>
        this.#deps.consumer.fetch(`${this.#topic}/${partition}`, offset, options)
      );
    }
    this.#signal.throwIfAborted();
    if (group !== undefined) this.#group = this.#openGroup(group);
    if (!follow) this.#findEndOffsets(positions).catch(this.#fail);
  }

  /** Waits until the topic exists. Returns whether it was missing. */
  async #awaitTopic(): Promise<boolean> {
    const { clock, consumer } = this.#deps;
    const exists = () =>
      consumer.offsets(this.#topic, undefined).then(() => true, (error) => {
        if (error instanceof UnknownTopicError) return false;
        throw error;
      });
    if (await this.#retry(exists)) return false;
    this.#signal.throwIfAborted();
    const text = `The consumer of ${this.#topic} waits for that topic, which doesn't exist yet.`;
    this.#errors.report(Object.assign(new UnknownTopicError(text), { code: "unknownTopic" }));
    while (!await this.#retry(exists)) await sleep(clock, TOPIC_CHECK_MS, this.#signal);
    return true;
  }

  #openGroup(group: string): GroupConsumer {
    const { maxProcessingMs = PROCESSING_MS_DEFAULT, name } = this.#options;
    const topic = this.#topic;
    const consumer = new GroupConsumer({
      ...this.#deps,
      group,
      topic,
      topicId: this.#topicId,
      fixedPartition: name === topic ? null : name,
      autoCommit: this.#options.autoCommit,
      hasBatches: this.#options.hasBatches,
      maxProcessingMs,
      onError: this.#errors.report,
      signal: this.#signal,
      retry: this.#retry,
      retryCommit: this.#retryCommit,
      positionOf: this.#positionOf,
      fail: this.#fail,
    });
    this.#deps.groups.add(consumer);
    return consumer;
  }

  /** Looks up the end offsets of the partitions that were unavailable at the start. */
  async #findEndOffsets(positions: readonly Position[]): Promise<void> {
    if (positions.every(({ endOffset }) => endOffset < Infinity)) return;
    await this.#retry(async () => {
      const listed = await this.#settled(undefined);
      for (const [i, position] of positions.entries()) {
        if (position.endOffset < Infinity || listed[i] === undefined) continue;
        position.endOffset = Math.min(
          requireLastStableOffset(listed[i]).lastStableOffset,
          this.#untilOf(position),
        );
        this.#poller?.refresh(position);
      }
    });
  }

  #settled(group: string | undefined): Promise<ListedOffsets[]> {
    const { name, until } = this.#options;
    return settledOffsets(name, { ...this.#deps, group, signal: this.#signal, until });
  }

  #untilOf({ partition }: { partition: number }): number {
    return untilOf(this.#options.until, partition);
  }

  /** An added partition starts at offset 0, because all its messages are new. */
  readonly #positionOf = (partition: number): Position => {
    const endOffset = this.#options.follow === false ? 0 : Infinity;
    const position = this.#positions.get(partition) ??
      {
        partition,
        endOffset,
        fetchOffset: 0,
        offset: 0,
        processedOffset: 0,
        committedOffset: null,
      };
    this.#positions.set(partition, position);
    return position;
  };

  readonly #fail = (error: unknown): void => {
    if (this.#signal.aborted) return;
    this.#failure = { error };
    this.#ending.abort(error);
  };

  /** Decodes a delivery, and reports the messages that it skips. */
  #messagesOf({ bytes, fetchOffset, nextOffset, position }: Delivery): M[] {
    const { partition } = position;
    const offset = Math.max(fetchOffset, position.offset);
    const {
      onTrimmed = (range) => this.#errors.report(trimmedError(this.#topic, range)),
      onUnreadable = (range) => this.#errors.report(unreadableError(this.#topic, range)),
    } = this.#options;
    if (nextOffset <= offset) return [];
    if (bytes !== undefined) {
      const range = { partition, offset, endOffset: nextOffset };
      const { messages, unreadable } = this.#options.decode(bytes, range);
      for (const range of unreadable) onUnreadable(range);
      return messages;
    }
    onTrimmed({ partition, offset, count: nextOffset - offset });
    return [];
  }

  readonly #retry = <T>(send: () => Promise<T>, signal: AbortSignal = this.#signal): Promise<T> => {
    const { follow = true, onRetry } = this.#options;
    const timeoutMs = follow ? Infinity : this.#deps.timeoutMs;
    return this.#errors.retry(send, { onRetry, signal, timeoutMs });
  };

  /**
   * Retries a commit. Unlike `#retry`, it continues for a limited time after the loop has ended, so
   * that the last processed messages are still committed.
   */
  readonly #retryCommit = <T>(send: () => Promise<T>, phase?: Phase): Promise<T> => {
    const { follow = true } = this.#options;
    const graceMs = phase === "transaction" ? DRAIN_MS : this.#deps.timeoutMs;
    const timeoutMs = () => follow && !this.#signal.aborted ? Infinity : graceMs;
    return this.#errors.retry(send, { timeoutMs, ...phase && { phase } });
  };
}
