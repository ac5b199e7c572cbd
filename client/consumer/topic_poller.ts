/**
 * Polls a set of partitions. They are divided among a few fetchers, each with one long poll in
 * flight. The next poll runs while the caller processes the previous one.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/clock.ts";
import type { Consumer } from "./consumer.ts";
import { isRetriable } from "../transport/http_transport.ts";
import type { PolledBatches, PollResponse } from "../../wire/poll_response.ts";

/**
 * Duration of a long poll. The client can detect a dead host only after this time. It deliberately
 * differs from 5 s, the time after which a node stops watching a partition that no request is
 * waiting for.
 */
const WAIT_MS = 4_700;
/**
 * Number of regular fetchers. Each needs a connection, and the cost of a poll grows with its
 * partition count.
 */
const FETCHERS = 8;
/** Maximum number of slow partitions that have a fetcher of their own. */
const SLOW_FETCHERS_MAX = 4;
/** Minimum interval between two probes of unavailable partitions. */
const PROBE_INTERVAL_MS = 1000;
const ORDERED_WIDTH_MAX = 256;
const FETCH_BYTES_MAX = 1024 * 1024;

/** The consumer position in one partition. */
export interface Position {
  readonly partition: number;
  /** Offset at which the tail stops. Infinite with `follow`, and while it is unknown. */
  endOffset: number;
  fetchOffset: number;
  /** The caller has received all messages before this offset. */
  offset: number;
  /** The offset that a commit may send. See `GroupOffsets`. */
  processedOffset: number;
  committedOffset: number | null;
  /**
   * The offset at which the loop was told to start, if it lies outside the partition's log. It is
   * never committed. A committed offset takes precedence over the option `from`, so the user could
   * then no longer fix the mistake by changing that option.
   */
  readonly invalidOffset?: number;
}

/** A set of partitions that share one poll. */
interface Fetcher {
  /**
   * The positions by partition. The least recently served is first, so that no partition starves.
   */
  readonly positions: Map<number, Position>;
  /** Cancels the poll. Set until the loop consumes the poll's result. */
  poll: AbortController | null;
  /** With `isOrdered`: the number of partitions in the next poll. */
  width: number;
}

/** A completed poll. `response` is `null` if it was canceled. */
interface CompletedPoll {
  readonly fetcher: Fetcher;
  readonly response: PollResponse | null;
}

/** The batches of one partition, or a range of trimmed messages if there are no `bytes`. */
export type Delivery = Pick<PolledBatches, "nextOffset"> & {
  position: Position;
  /** The offset that the poll asked for. */
  fetchOffset: number;
  bytes?: Uint8Array;
};

/** Repeats a request until it succeeds, the tail gives up, or the signal aborts. */
export type Retry = <T>(send: () => Promise<T>, signal: AbortSignal) => Promise<T>;

/** Options of a {@link TopicPoller}. */
export interface PollerOptions {
  readonly consumer: Pick<Consumer, "fetch" | "poll">;
  readonly clock: Clock;
  readonly retry: Retry;
  readonly topic: string;
  readonly topicId: string;
  readonly maxBytes: number | undefined;
  /** Whether a partition is delivered only after those that were added before it have ended. */
  readonly isOrdered: boolean;
  /** Cancels all requests. */
  readonly signal: AbortSignal;
  /** Called for each response. */
  readonly onResponse: (partitionCount: number) => void;
}

/** Owns the requests of one assignment of a tail. */
export class TopicPoller {
  readonly #options: PollerOptions;
  readonly #signal: AbortSignal;
  readonly #fetchers: Fetcher[] = Array.from(
    { length: FETCHERS },
    () => ({ positions: new Map(), poll: null, width: 1 }),
  );
  /** Each of these polls one slow partition once, and then returns it to its regular fetcher. */
  readonly #slowFetchers: Set<Fetcher> = new Set();
  /** Settled polls and background errors that the loop hasn't consumed yet. */
  readonly #completedPolls: Promise<CompletedPoll>[] = [];
  #isProbing = false;
  #wake = (): void => {};

  constructor(options: PollerOptions) {
    this.#options = options;
    this.#signal = options.signal;
    this.#signal.addEventListener("abort", () => {
      for (const { poll } of [...this.#fetchers, ...this.#slowFetchers]) poll?.abort();
    });
  }

  /** Starts to poll a partition after its last yielded message. */
  add(position: Position): void {
    position.fetchOffset = position.offset;
    this.#assign(position);
  }

  /** Restarts a partition's poll after its end offset has changed. */
  refresh(position: Position): void {
    this.#fetcherOf(position).poll?.abort();
  }

  /** Adds a partition to its regular fetcher, and restarts that fetcher's poll. */
  #assign(position: Position): void {
    const { poll, positions } = this.#fetcherOf(position);
    positions.set(position.partition, position);
    poll?.abort();
  }

  #fetcherOf({ partition }: Position): Fetcher {
    return this.#fetchers[this.#options.isOrdered ? 0 : partition % FETCHERS]!;
  }

  /** Whether {@link next} would return without waiting. */
  get hasResult(): boolean {
    return this.#completedPolls.length > 0;
  }

  /**
   * Returns the results of the next completed poll, or none after at most `waitMs`. Returns `null`
   * if all partitions have reached their end.
   */
  async next(waitMs: number): Promise<Delivery[] | null> {
    this.#signal.throwIfAborted();
    if (!this.#beginPolls()) return null;
    if (!this.hasResult) {
      const timer = waitMs === Infinity
        ? null
        : this.#options.clock.after(Math.min(waitMs, WAIT_MS), () => this.#wake());
      await new Promise<void>((resolve) => this.#wake = resolve);
      timer?.cancel();
    }
    if (!this.hasResult) return [];
    const { fetcher, response } = await this.#completedPolls.shift()!;
    this.#signal.throwIfAborted();
    fetcher.poll = null;
    const deliveries = response === null ? [] : this.#handleResponse(fetcher, response);
    if (this.#slowFetchers.delete(fetcher)) fetcher.positions.forEach((each) => this.#assign(each));
    this.#beginPolls();
    return deliveries;
  }

  #handleResponse(fetcher: Fetcher, response: PollResponse): Delivery[] {
    const { positions } = fetcher;
    const { partitionCount, partitions, slow, trimmed, unavailable } = response;
    if (unavailable.length > 0) {
      this.#maybeProbe(positions.get(unavailable[0]!)!).catch((error) => this.#fail(error));
    }
    const skips = trimmed.map(({ partition, logStartOffset }) => ({
      partition,
      nextOffset: logStartOffset,
    }));
    this.#options.onResponse(partitionCount);
    if (this.#options.isOrdered) return inOrder(fetcher, [...partitions, ...skips]);
    const deliveries = [...partitions, ...skips].map((result) => {
      const { nextOffset, partition } = result;
      const position = positions.get(partition)!;
      const { fetchOffset } = position;
      position.fetchOffset = nextOffset;
      moveToBack(fetcher, partition);
      return { ...result, fetchOffset, position };
    });
    for (const partition of unavailable) moveToBack(fetcher, partition);
    if (slow !== null) this.#isolate(fetcher, positions.get(slow)!);
    return deliveries;
  }

  /**
   * Gives a slow partition its own fetcher. If none is free, moves it behind the other partitions.
   */
  #isolate(fetcher: Fetcher, position: Position): void {
    const { partition } = position;
    if (this.#slowFetchers.size === SLOW_FETCHERS_MAX) return moveToBack(fetcher, partition);
    fetcher.positions.delete(partition);
    this.#slowFetchers.add({ positions: new Map([[partition, position]]), poll: null, width: 1 });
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
      if (this.#options.isOrdered && positions.length === fetcher.width) break;
    }
    if (positions.length === 0) return;
    fetcher.poll = new AbortController();
    const { signal } = fetcher.poll;
    const { maxBytes = FETCH_BYTES_MAX } = this.#options;
    const options = {
      maxBytes,
      positions,
      signal,
      topicId: this.#options.topicId,
      waitMs: WAIT_MS,
    };
    const { consumer, retry, topic } = this.#options;
    const result = retry(() => consumer.poll(topic, options), signal).catch((error) => {
      if (!signal.aborted) throw error;
      return null;
    });
    this.#deliver(result.then((response) => ({ fetcher, response })));
  }

  /**
   * Fetches one partition that a poll has listed as unavailable, until a node serves it. The poll
   * itself has succeeded, so without this request nothing would report the outage, or try another
   * node. The fetched messages are discarded, because the regular poll still reads the partition.
   */
  async #maybeProbe(position: Position): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    await this.#retry(() =>
      this.#probe(position).catch((error) => {
        if (isRetriable(error)) throw error; // The poll reports all other errors.
      })
    );
    await sleep(this.#options.clock, PROBE_INTERVAL_MS, this.#signal);
    this.#isProbing = false;
  }

  #probe({ fetchOffset, partition }: Position): Promise<unknown> {
    const options = {
      isProbe: true,
      maxBytes: 1,
      signal: this.#signal,
      topicId: this.#options.topicId,
    };
    return this.#options.consumer.fetch(
      `${this.#options.topic}/${partition}`,
      fetchOffset,
      options,
    );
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

  #retry<T>(send: () => Promise<T>): Promise<T> {
    return this.#options.retry(send, this.#signal);
  }
}

/**
 * Takes the results up to the first partition that has not ended, and discards the others. Polls
 * widen while they finish all their partitions, so that small ones share a request.
 */
function inOrder(
  fetcher: Fetcher,
  results: readonly (Pick<Delivery, "bytes" | "nextOffset"> & { partition: number })[],
): Delivery[] {
  const deliveries: Delivery[] = [];
  let endedCount = 0;
  for (const position of fetcher.positions.values()) {
    const { fetchOffset, partition } = position;
    const result = results.find((each) => each.partition === partition);
    if (result !== undefined) deliveries.push({ ...result, fetchOffset, position });
    position.fetchOffset = result?.nextOffset ?? fetchOffset;
    if (position.fetchOffset < position.endOffset) break;
    fetcher.positions.delete(partition);
    endedCount++;
  }
  fetcher.width = Math.min(ORDERED_WIDTH_MAX, Math.max(1, 2 * endedCount));
  return deliveries;
}

function moveToBack({ positions }: Fetcher, partition: number): void {
  const position = positions.get(partition)!;
  positions.delete(partition);
  positions.set(partition, position);
}
