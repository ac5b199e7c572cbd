/**
 * Follows the partitions of a topic. They are divided among a few fetchers, each with one long poll in flight. The next
 * poll runs while the caller processes the previous one. With a group, a background loop commits the processed offsets.
 *
 * @module
 */

import { type Clock, sleep } from "../world/clock.ts";
import { untilReturned } from "../world/until_returned.ts";
import { type Consumer, type ListedOffsets, requireLastStableOffset } from "./consumer.ts";
import { OffsetOutOfRangeError } from "./errors.ts";
import { isRetriable } from "./http_transport.ts";
import { parseTopicPartition } from "./message.ts";
import type { Message, OffsetRange } from "./message_types.ts";
import { decodeBatches } from "./record_batch.ts";
import { retry } from "./retry.ts";
import type { PolledBatches, PollResponse } from "./wire/poll_response.ts";

/**
 * Duration of a long poll. The client can detect a dead host only after this time. It differs from the 5 s after which
 * a node stops watching a partition that no request is waiting for.
 */
const WAIT_MS = 4_700;
/** Auto-commit interval. After a crash, the messages of the last interval are redelivered. */
const COMMIT_INTERVAL_MS = 1000;
/** Number of regular fetchers. Each needs a connection, and the cost of a poll grows with its partition count. */
const FETCHERS = 8;
/** Maximum number of slow partitions that have a fetcher of their own. */
const SLOW_FETCHERS_MAX = 4;
/** Minimum interval between two probes of unavailable partitions. */
const PROBE_INTERVAL_MS = 1000;
const FETCH_BYTES_MAX = 1024 * 1024;

/** The start in each partition: an offset, −n for the last n messages, or an array with one offset per partition. */
export type TailStart = "earliest" | "latest" | number | readonly number[];

/** Options of `WalrusClient.tail`. */
export interface TailOptions {
  /** Where to start. Ignored if the group has any committed offset in the topic. Default: `"latest"`. */
  from?: TailStart;
  /** The group whose offsets the tail reads and commits. It must have no active members. Default: none. */
  group?: string | undefined;
  /** If `false`, stops at the current end of the topic, and fails after the request timeout. Default: `true`. */
  follow?: boolean;
  /** Expected topic id for the offsets in `from`. See `FetchOptions.topicId`. */
  topicId?: string;
  /** Maximum size of one fetch, in bytes. Default and maximum: 1 MiB. */
  maxBytes?: number;
  /** Ends the loop without an error. */
  signal?: AbortSignal;
  /** Called before each retry while the cluster is unavailable. Throw an error to stop the tail. */
  onRetry?: (error: Error, failingMs: number) => void;
  /** Called for messages that were deleted before they were read. Default: reject with `OffsetOutOfRangeError`. */
  onTrimmed?: (range: OffsetRange) => void;
  /** Called for messages that are skipped because their batch is corrupt. */
  onUnreadable?: (range: OffsetRange) => void;
}

/** Dependencies of a tail. */
export interface TailDeps {
  readonly consumer: Pick<Consumer, keyof Consumer>;
  readonly clock: Clock;
  readonly timeoutMs: number;
}

/** The consumer position in one partition. */
interface Position {
  readonly partition: number;
  /** Offset at which the tail stops. Infinite with `follow`, and while it is unknown. */
  endOffset: number;
  fetchOffset: number;
  /** The offset after the last message that the caller has processed. */
  offset: number;
  committedOffset: number | null;
}

/** A set of partitions that share one poll. */
interface Fetcher {
  /** The positions by partition. The least recently served is first, so that no partition starves. */
  readonly positions: Map<number, Position>;
  /** Cancels the poll. Set until the loop consumes the poll's result. */
  poll: AbortController | null;
}

/** A completed poll. `response` is `null` if it was canceled. */
interface CompletedPoll {
  readonly fetcher: Fetcher;
  readonly response: PollResponse | null;
}

/** The batches of one partition, or a range of trimmed messages if there are no `bytes`. */
type Delivery = Pick<PolledBatches, "nextOffset"> & { position: Position; bytes?: Uint8Array };

/** See `WalrusClient.tail`. */
export function tail(
  deps: TailDeps,
  name: string,
  options: TailOptions,
): AsyncGenerator<Message, void, undefined> {
  return untilReturned((ending) => new Tail(deps, { ...options, ending, name }).messages());
}

/** Owns the positions and fetches of one `tail()` loop. */
class Tail {
  readonly #deps: TailDeps;
  readonly #options: TailOptions & { name: string; ending: AbortController };
  readonly #topic: string;
  /** Aborts when the loop ends for any reason. */
  readonly #signal: AbortSignal;
  readonly #positions: Position[] = [];
  readonly #fetchers: Fetcher[] = Array.from(
    { length: FETCHERS },
    () => ({ positions: new Map(), poll: null }),
  );
  /** Each of these polls one slow partition once, and then returns it to its regular fetcher. */
  readonly #slowFetchers: Set<Fetcher> = new Set();
  /** Settled polls and background errors that the loop hasn't consumed yet. */
  readonly #completedPolls: Promise<CompletedPoll>[] = [];
  #isProbing = false;
  #topicId = "";
  #wake = (): void => {};

  constructor(deps: TailDeps, options: TailOptions & { name: string; ending: AbortController }) {
    this.#deps = deps;
    this.#options = options;
    this.#topic = parseTopicPartition(options.name).topic;
    const signals = [options.ending.signal, deps.consumer.closed, options.signal ?? []];
    this.#signal = AbortSignal.any(signals.flat());
  }

  async *messages(): AsyncGenerator<Message, void, undefined> {
    const { ending, signal: callerSignal } = this.#options;
    const signal = this.#signal;
    let autoCommit = Promise.resolve();
    let hasFailed = false;
    try {
      await this.#begin();
      autoCommit = this.#autoCommit();
      while (true) {
        const deliveries = await this.#next();
        if (deliveries === null) break;
        for (const delivery of deliveries) {
          signal.throwIfAborted();
          for (const message of this.#messagesOf(delivery)) {
            signal.throwIfAborted();
            yield message;
            delivery.position.offset = message.offset + 1;
          }
          delivery.position.offset = delivery.nextOffset;
        }
      }
    } catch (error) {
      hasFailed = !ending.signal.aborted && !callerSignal?.aborted;
      if (hasFailed) throw error;
    } finally {
      ending.abort();
      await autoCommit;
      await retry(() => this.#commit(), this.#deps).catch((error) => {
        if (!hasFailed) throw error; // Otherwise the first error takes precedence.
      });
    }
  }

  async #begin(): Promise<void> {
    const { follow = true, from = "latest", group, name, topicId } = this.#options;
    const positions = await this.#retry(async () => {
      const all = await this.#deps.consumer.offsets(name, group);
      this.#topicId = topicId ?? all[0]!.topicId;
      // ⛔ Apply `from` only to a new group. Otherwise it would skip messages in a partition added between two runs.
      const start = all.some((each) => each.committedOffset !== null) ? "earliest" : from;
      return all.map((listed) => {
        const { partition } = listed;
        const offset = listed.committedOffset ?? startOf(start, listed);
        // Don't commit an out-of-range start offset: mark it as already committed. A committed offset would take
        // precedence over a corrected `from` on the next run.
        const isInRange = offset >= listed.logStartOffset &&
          offset <= (listed.lastStableOffset ?? listed.logStartOffset);
        const committedOffset = isInRange ? listed.committedOffset : offset;
        const endOffset = follow ? Infinity : listed.lastStableOffset ?? Infinity;
        return { partition, endOffset, fetchOffset: offset, offset, committedOffset };
      });
    });
    for (const position of positions) this.#add(position);
    // ⛔ Commit the start now. Otherwise a new group that starts at the end would miss messages if it restarts early.
    await this.#retry(() => this.#commit());
    if (follow) return;
    // Fetch a start offset that is beyond the end, so that the node reports the error.
    for (const position of positions) {
      if (position.offset > position.endOffset) await this.#retry(() => this.#probe(position));
    }
    this.#findEndOffsets().catch((error) => this.#fail(error));
  }

  /** Looks up the end offsets of the partitions that were unavailable at the start. */
  async #findEndOffsets(): Promise<void> {
    if (this.#positions.every(({ endOffset }) => endOffset < Infinity)) return;
    await this.#retry(async () => {
      const listed = await this.#deps.consumer.offsets(this.#options.name, undefined);
      for (const [i, position] of this.#positions.entries()) {
        if (position.endOffset < Infinity || listed[i] === undefined) continue;
        position.endOffset = requireLastStableOffset(listed[i]).lastStableOffset;
        this.#fetcherOf(position).poll?.abort();
      }
    });
  }

  #add(position: Position): void {
    this.#positions.push(position);
    this.#assign(position);
  }

  /** Adds a partition to its regular fetcher, and restarts that fetcher's poll. */
  #assign(position: Position): void {
    const { poll, positions } = this.#fetcherOf(position);
    positions.set(position.partition, position);
    poll?.abort();
  }

  #fetcherOf({ partition }: Position): Fetcher {
    return this.#fetchers[partition % FETCHERS]!;
  }

  /** Returns the results of the next completed poll, or `null` if all partitions have reached their end. */
  async #next(): Promise<Delivery[] | null> {
    if (!this.#beginPolls()) return null;
    if (this.#completedPolls.length === 0) {
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const { fetcher, response } = await this.#completedPolls.shift()!;
    this.#signal.throwIfAborted();
    fetcher.poll = null;
    const deliveries = response === null ? [] : this.#handleResponse(fetcher, response);
    if (this.#slowFetchers.delete(fetcher)) fetcher.positions.forEach((each) => this.#assign(each));
    this.#beginPolls();
    return deliveries;
  }

  #handleResponse(fetcher: Fetcher, response: PollResponse): Delivery[] {
    const { follow = true, name } = this.#options;
    const { positions } = fetcher;
    const { partitionCount, partitions, slow, trimmed, unavailable } = response;
    if (unavailable.length > 0) {
      this.#maybeProbe(positions.get(unavailable[0]!)!).catch((error) => this.#fail(error));
    }
    const skips = trimmed.map(({ partition, logStartOffset }) => ({
      partition,
      nextOffset: logStartOffset,
    }));
    const deliveries = [...partitions, ...skips].map((result) => {
      const { nextOffset, partition } = result;
      const position = positions.get(partition)!;
      position.fetchOffset = nextOffset;
      moveToBack(fetcher, partition);
      return { ...result, position };
    });
    for (const partition of unavailable) moveToBack(fetcher, partition);
    if (slow !== null) this.#isolate(fetcher, positions.get(slow)!);
    // Read added partitions from offset 0, because all their messages are new.
    const initial = { endOffset: Infinity, fetchOffset: 0, offset: 0, committedOffset: null };
    while (follow && name === this.#topic && this.#positions.length < partitionCount) {
      this.#add({ partition: this.#positions.length, ...initial });
    }
    return deliveries;
  }

  /** Gives a slow partition its own fetcher. If none is free, moves it behind the other partitions. */
  #isolate(fetcher: Fetcher, position: Position): void {
    const { partition } = position;
    if (this.#slowFetchers.size === SLOW_FETCHERS_MAX) return moveToBack(fetcher, partition);
    fetcher.positions.delete(partition);
    this.#slowFetchers.add({ positions: new Map([[partition, position]]), poll: null });
  }

  /** Starts a poll for each fetcher that needs one. Returns whether any fetcher has a poll. */
  #beginPolls(): boolean {
    const fetchers = [...this.#fetchers, ...this.#slowFetchers];
    for (const fetcher of fetchers) if (fetcher.poll === null) this.#maybePoll(fetcher);
    return fetchers.some(({ poll }) => poll !== null);
  }

  #maybePoll(fetcher: Fetcher): void {
    const positions = [];
    for (const { endOffset, fetchOffset: offset, partition } of fetcher.positions.values()) {
      if (offset < endOffset) positions.push({ partition, offset });
    }
    if (positions.length === 0) return;
    fetcher.poll = new AbortController();
    const { signal: canceled } = fetcher.poll;
    const { maxBytes = FETCH_BYTES_MAX } = this.#options;
    const signal = AbortSignal.any([canceled, this.#signal]);
    const options = { maxBytes, positions, signal, topicId: this.#topicId, waitMs: WAIT_MS };
    const result = this.#retry(() => this.#deps.consumer.poll(this.#topic, options)).catch(
      (error) => {
        if (error !== canceled.reason) throw error;
        return null;
      },
    );
    this.#deliver(result.then((response) => ({ fetcher, response })));
  }

  /**
   * Fetches one unavailable partition until a node serves it. This reports the outage, and fails over if only the
   * current node is affected. The result is discarded, because the partition stays in its poll.
   */
  async #maybeProbe(position: Position): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    await this.#retry(() =>
      this.#probe(position).catch((error) => {
        if (isRetriable(error)) throw error; // The poll reports all other errors.
      })
    );
    await sleep(this.#deps.clock, PROBE_INTERVAL_MS, this.#signal);
    this.#isProbing = false;
  }

  #probe({ fetchOffset, partition }: Position): Promise<unknown> {
    const options = { isProbe: true, maxBytes: 1, signal: this.#signal, topicId: this.#topicId };
    return this.#deps.consumer.fetch(`${this.#topic}/${partition}`, fetchOffset, options);
  }

  /** Queues the result or error for the loop once it settles. */
  #deliver(result: Promise<CompletedPoll>): void {
    const onSettled = () => {
      this.#completedPolls.push(result);
      this.#wake();
    };
    result.then(onSettled, onSettled);
  }

  #fail(error: unknown): void {
    this.#deliver(Promise.reject(error));
  }

  /** Decodes a delivery, and reports the messages that it skips. */
  #messagesOf({ bytes, nextOffset, position: { offset, partition } }: Delivery): Message[] {
    const { onTrimmed, onUnreadable } = this.#options;
    if (bytes !== undefined) {
      const { messages, unreadable } = decodeBatches(bytes, { offset, partition });
      for (const range of unreadable) onUnreadable?.(range);
      return messages;
    }
    if (onTrimmed === undefined) {
      const text =
        `offset out of range: offset ${offset} of ${this.#topic}/${partition} was deleted; ` +
        `the log start offset is ${nextOffset}`;
      throw Object.assign(new OffsetOutOfRangeError(text), { code: "offsetOutOfRange" });
    }
    onTrimmed({ partition, offset, count: nextOffset - offset });
    return [];
  }

  /** Commits periodically. Never rejects: a failed commit is delivered to the loop as an error. */
  async #autoCommit(): Promise<void> {
    try {
      while (this.#options.group !== undefined) {
        await sleep(this.#deps.clock, COMMIT_INTERVAL_MS, this.#signal);
        await this.#retry(() => this.#commit());
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  async #commit(): Promise<void> {
    const { group } = this.#options;
    const uncommitted = this.#positions.filter((each) => each.offset !== each.committedOffset);
    if (group === undefined || uncommitted.length === 0) return;
    const offsets = uncommitted.map(({ offset, partition }) => ({ partition, offset }));
    await this.#deps.consumer.commit(group, {
      topic: this.#topic,
      topicId: this.#topicId,
      offsets,
    });
    for (const [i, position] of uncommitted.entries()) {
      position.committedOffset = offsets[i]!.offset;
    }
  }

  #retry<T>(send: () => Promise<T>): Promise<T> {
    const { follow = true, onRetry } = this.#options;
    const { clock, timeoutMs } = this.#deps;
    const signal = this.#signal;
    return retry(send, { clock, onRetry, signal, timeoutMs: follow ? Infinity : timeoutMs });
  }
}

function moveToBack({ positions }: Fetcher, partition: number): void {
  const position = positions.get(partition)!;
  positions.delete(partition);
  positions.set(partition, position);
}

function startOf(from: TailStart, listed: ListedOffsets): number {
  if (from === "earliest") return listed.logStartOffset;
  if (typeof from === "object") return from[listed.partition] ?? listed.logStartOffset;
  if (from !== "latest" && from >= 0) return from;
  return Math.max(
    listed.logStartOffset,
    requireLastStableOffset(listed).lastStableOffset + (from === "latest" ? 0 : from),
  );
}
