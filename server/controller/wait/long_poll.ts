/**
 * The long poll for all protocols. It reads partitions, and reads them again on new data until the
 * request is satisfied.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { Isolation } from "../routing/messages.ts";

/**
 * Minimum delay between two unsatisfied polls, in milliseconds. It prevents a busy loop on spurious
 * wakeups.
 */
const PAUSE_MS = 10;

/** A partition and the offset at which the caller is waiting for data. */
export interface DataWaitTarget extends Isolation {
  readonly partition: string;
  readonly offset: number;
}

/** A cancelable wait for new data. */
export interface DataWait {
  /** Resolves on new data, a metadata change, the timeout or `cancel()`. Never rejects. */
  readonly done: Promise<void>;
  cancel(): void;
  /**
   * Whether this is the request's last wait. If it is true when `done` resolves, the long poll
   * reads once more and then responds, even without data. The client can then send an updated
   * request, for example after a failover.
   */
  readonly isLast?: boolean;
}

/**
 * The state of a {@link DataWaitTarget}. `readable` means that a fetch probably returns messages or
 * an offset error.
 */
export type Readiness = "idle" | "readable" | "unavailable";

/** Options for a {@link DataWait}. */
export interface DataWaitOptions {
  /** Whether the client sends one request per leader, as Kafka clients do. See `takeovers.ts`. */
  readonly followsLeaders?: boolean;
  /**
   * Called when one of the awaited partitions changes between `idle`, `readable` and `unavailable`.
   * `index` is its position in the list of awaited partitions, which must be distinct partitions of
   * one topic. Each starts as `idle`. If this callback is set, new data doesn't end the wait. It
   * runs in the commit path, and must not throw.
   */
  readonly onReadiness?: (index: number, readiness: Readiness) => void;
}

/** The result of one poll. */
export interface PollResult {
  /** Whether there is enough data, or nothing to wait for. */
  readonly isSatisfied: boolean;
  /** Whether the poll found some data, but not enough. */
  readonly hasData: boolean;
  /** The offsets at which to wait for more data. */
  readonly targets: readonly DataWaitTarget[];
  /** Releases the result's memory. Called before the next poll. */
  readonly release?: (() => void) | undefined;
}

/** The memory of a request that alternates between reading and waiting. */
export interface PollMemory {
  /**
   * Releases the working memory before a wait of `waitMs`. Returns false if the request must not
   * wait.
   */
  suspend(waitMs: number): boolean;
  /** Reserves the working memory again. Returns `undefined` if that needs no wait. */
  resume(): Promise<void> | undefined;
}

/** Options for {@link longPoll}. */
export interface PollOptions {
  readonly clock: Clock;
  readonly memory: PollMemory;
  /** Maximum total wait, in milliseconds. */
  readonly waitMs: number;
  /** Starts a wait for new data. */
  readonly startWait: (targets: readonly DataWaitTarget[], waitMs: number) => DataWait;
  /** Blocks until the given wait ends. The implementation may cancel the wait. */
  readonly wait: (dataWait: DataWait) => Promise<void>;
  /** Whether to stop waiting. */
  readonly shouldStop: () => boolean;
}

/**
 * Polls until satisfied or timed out, and returns the last result. It holds no working memory while
 * it waits.
 */
export async function longPoll<Result extends PollResult>(
  poll: () => Promise<Result>,
  { clock, memory, startWait, shouldStop, wait, waitMs }: PollOptions,
): Promise<Result> {
  let deadlineMs = clock.nowMs() + waitMs;
  /** Time at which data was first found. */
  let firstDataMs = Infinity;
  for (let rounds = 0;; rounds++) {
    const result = await poll();
    const nowMs = clock.nowMs();
    if (result.isSatisfied || nowMs >= deadlineMs || shouldStop()) return result;
    if (!memory.suspend(deadlineMs - nowMs)) return result;
    result.release?.();
    // A wait may end without new data, for example on a leader change.
    if (result.hasData || rounds > 0) {
      // Pause before polling again. If there is data, but less than the request's minimum, each
      // poll reads all of it again, up to 100 times per second. So the pause equals the time since
      // data first appeared, which doubles it with each round.
      if (result.hasData) firstDataMs = Math.min(firstDataMs, nowMs);
      const pauseMs = Math.max(PAUSE_MS, nowMs - firstDataMs);
      await wait(pause(clock, Math.min(deadlineMs - nowMs, pauseMs)));
    }
    const next = startWait(result.targets, Math.max(0, deadlineMs - clock.nowMs()));
    await wait(next);
    if (next.isLast) deadlineMs = -Infinity;
    const resuming = memory.resume();
    if (resuming !== undefined) await resuming;
  }
}

/** Makes the wait also end when any of the promises resolves. */
export function endOnArrival(dataWait: DataWait, arrivals: Iterable<Promise<void>>): DataWait {
  for (const arrival of arrivals) arrival.then(() => dataWait.cancel());
  return dataWait;
}

/** Returns a wait that ends only by timeout or cancellation. */
function pause(clock: Clock, ms: number): DataWait {
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const timer = clock.after(ms, resolve);
  const cancel = () => {
    timer.cancel();
    resolve();
  };
  return { done, cancel };
}
