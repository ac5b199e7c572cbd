/**
 * Follows the partitions of a topic, with one long poll in flight per partition. The next fetch runs while the caller
 * processes the previous one. With a group, a background loop commits the processed offsets.
 *
 * @module
 */

import { type Clock, sleep } from "../world/clock.ts";
import { untilReturned } from "../world/until_returned.ts";
import { type Consumer, type Fetched, type ListedOffsets, requireEndOffset } from "./consumer.ts";
import { OffsetOutOfRangeError, TopicRecreatedError } from "./errors.ts";
import { parseTopicPartition } from "./message.ts";
import type { Message, OffsetRange } from "./message_types.ts";
import { retry } from "./retry.ts";

/** Long-poll time of a fetch. The client can detect a dead host only after this time. */
const WAIT_MS = 5_000;
/** Auto-commit interval. After a crash, the messages of the last interval are redelivered. */
const COMMIT_INTERVAL_MS = 1000;
/** Maximum number of fetches in flight, each with its own connection. Further partitions are fetched round-robin. */
export const FETCHES_MAX = 1024;
/** Total memory for the fetches of one tail. */
const TOTAL_FETCH_BYTES = 128 * 1024 * 1024;
const FETCH_BYTES_MAX = 1024 * 1024;

/** The start in each partition: an offset, −n for the last n messages, or an array with one offset per partition. */
export type TailStart = "beginning" | "end" | number | readonly number[];

/** Options of `WalrusClient.tail`. */
export interface TailOptions {
  /** Where to start. Ignored if the group has any committed offset in the topic. Default: `"beginning"`. */
  from?: TailStart;
  /** The group whose offsets the tail reads and commits. It must have no active members. Default: none. */
  group?: string | undefined;
  /** If `false`, stops at the current end of the topic, and fails after the request timeout. Default: `true`. */
  follow?: boolean;
  /** Expected topic id for the offsets in `from`. See `FetchOptions.topicId`. */
  topicId?: string;
  /** Maximum size of one fetch, in bytes. Default: 1 MiB, or less with more than 128 partitions. */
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
  /** Offset at which the tail stops. Infinite with `follow`. */
  readonly endOffset: number;
  fetchOffset: number;
  /** The offset after the last message that the caller has processed. */
  offset: number;
  committedOffset: number | null;
}

/** A completed fetch that the caller hasn't consumed yet. */
type Delivery = Fetched & { position: Position; trimmed?: OffsetRange };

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
  /** Partitions that are waiting for their next fetch. */
  readonly #fetchQueue: Position[] = [];
  /** Settled fetches that the loop hasn't consumed yet. */
  readonly #completedFetches: Promise<Delivery>[] = [];
  /** Number of fetches that are in flight or ready. */
  #fetches = 0;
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
    const { ending, signal: callerSignal } = this.#options, signal = this.#signal;
    let autoCommit = Promise.resolve(), hasFailed = false;
    try {
      await this.#begin();
      autoCommit = this.#autoCommit();
      for (let delivery; (delivery = await this.#next()) !== null;) {
        for (const message of delivery.messages) {
          signal.throwIfAborted();
          yield message;
          delivery.position.offset = message.offset + 1;
        }
        delivery.position.offset = delivery.nextOffset;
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
    const { follow = true, from = "beginning", group, name, topicId } = this.#options;
    const positions = await this.#retry(async () => {
      const all = await this.#deps.consumer.offsets(name, group);
      this.#topicId = topicId ?? all[0]!.topicId;
      // ⛔ Apply `from` only to a new group. Otherwise it would skip messages in a partition added between two runs.
      const start = all.some((each) => each.committedOffset !== null) ? "beginning" : from;
      return all.map((listed) => {
        const { partition } = listed, offset = listed.committedOffset ?? startOf(start, listed);
        // ⛔ Don't commit an out-of-range start offset: mark it as already committed. A committed offset would take
        // precedence over a corrected `from` on the next run.
        const isInRange = offset >= listed.startOffset &&
          offset <= (listed.endOffset ?? listed.startOffset);
        const committedOffset = isInRange ? listed.committedOffset : offset;
        const endOffset = follow ? Infinity : listed.endOffset ?? Infinity;
        return { partition, endOffset, fetchOffset: offset, offset, committedOffset };
      });
    });
    for (const position of positions) this.#add(position);
    // ⛔ Commit the start now. Otherwise a new group that starts at the end would miss messages if it restarts early.
    await this.#retry(() => this.#commit());
  }

  #add(position: Position): void {
    this.#positions.push(position);
    // Fetch even beyond the end, so that the node reports the error.
    if (position.offset !== position.endOffset) this.#fetchQueue.push(position);
  }

  /** Returns the next completed fetch, or `null` if all partitions have reached their end. */
  async #next(): Promise<Delivery | null> {
    const { follow = true, name, onTrimmed, onUnreadable } = this.#options;
    this.#beginFetches();
    if (this.#fetches === 0) return null;
    if (this.#completedFetches.length === 0) {
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const delivery = await this.#completedFetches.shift()!,
      { nextOffset, position, trimmed } = delivery;
    this.#signal.throwIfAborted();
    this.#fetches--;
    const hasMore = nextOffset > position.fetchOffset && nextOffset < position.endOffset;
    position.fetchOffset = nextOffset;
    if (follow || hasMore) this.#fetchQueue.push(position);
    // Read added partitions from offset 0, because all their messages are new.
    const initialPosition = {
      endOffset: Infinity,
      fetchOffset: 0,
      offset: 0,
      committedOffset: null,
    };
    while (follow && name === this.#topic && this.#positions.length < delivery.partitionCount) {
      this.#add({ partition: this.#positions.length, ...initialPosition });
    }
    this.#beginFetches();
    if (trimmed !== undefined) onTrimmed!(trimmed);
    for (const range of delivery.unreadable) onUnreadable?.(range);
    return delivery;
  }

  #beginFetches(): void {
    for (; this.#fetches < FETCHES_MAX && this.#fetchQueue.length > 0; this.#fetches++) {
      const position = this.#fetchQueue.shift()!;
      this.#deliver(this.#retry(() => this.#fetch(position)));
    }
  }

  /** Queues the result or error for the loop once it settles. */
  #deliver(result: Promise<Delivery>): void {
    const onSettled = () => {
      this.#completedFetches.push(result);
      this.#wake();
    };
    result.then(onSettled, onSettled);
  }

  async #fetch(position: Position): Promise<Delivery> {
    const { consumer } = this.#deps, { follow = true, onTrimmed } = this.#options;
    const { fetchOffset: offset, partition } = position, name = `${this.#topic}/${partition}`;
    const bytesPerFetch = Math.floor(
      TOTAL_FETCH_BYTES / Math.min(this.#positions.length, FETCHES_MAX),
    );
    const { maxBytes = Math.min(bytesPerFetch, FETCH_BYTES_MAX) } = this.#options,
      topicId = this.#topicId;
    try {
      const options = { maxBytes, topicId, waitMs: follow ? WAIT_MS : 0, signal: this.#signal };
      return { ...await consumer.fetch(name, offset, options), position };
    } catch (error) {
      const isOutOfRange = error instanceof OffsetOutOfRangeError &&
        !(error instanceof TopicRecreatedError);
      if (!isOutOfRange || onTrimmed === undefined) throw error;
      const { startOffset: nextOffset, ...current } = (await consumer.offsets(name, undefined))[0]!;
      if (nextOffset <= offset || current.topicId !== topicId) throw error;
      const trimmed = { partition, offset, count: nextOffset - offset };
      const emptyFetch = { messages: [], unreadable: [], partitionCount: 0 };
      return { ...emptyFetch, nextOffset, topicId, position, trimmed };
    }
  }

  /** Commits periodically. Never rejects: a failed commit is delivered to the loop as an error. */
  async #autoCommit(): Promise<void> {
    try {
      while (this.#options.group !== undefined) {
        await sleep(this.#deps.clock, COMMIT_INTERVAL_MS, this.#signal);
        await this.#retry(() => this.#commit());
      }
    } catch (error) {
      this.#deliver(Promise.reject(error));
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
    const { follow = true, onRetry } = this.#options, { clock, timeoutMs } = this.#deps;
    const signal = this.#signal;
    return retry(send, { clock, onRetry, signal, timeoutMs: follow ? Infinity : timeoutMs });
  }
}

function startOf(from: TailStart, listed: ListedOffsets): number {
  if (from === "beginning") return listed.startOffset;
  if (typeof from === "object") return from[listed.partition] ?? listed.startOffset;
  if (from !== "end" && from >= 0) return from;
  return Math.max(
    listed.startOffset,
    requireEndOffset(listed).endOffset + (from === "end" ? 0 : from),
  );
}
