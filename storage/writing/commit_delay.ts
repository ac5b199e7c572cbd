/**
 * Briefly delays a large commit so that it includes the next appends of just-acknowledged
 * producers. This is an adaptive version of PostgreSQL's `commit_delay`.
 *
 * A producer with five requests in flight sends five more as soon as it receives the responses.
 * They arrive one by one. If the first of them started a commit, the other four would wait for it,
 * and then need a second commit. Waiting for all five is faster, if they arrive within the duration
 * of one commit.
 *
 * After each synced commit, {@link CommitDelay} therefore *expects* as many bytes as that commit
 * had, plus those that are already waiting. If that is at least 192 KiB (`delayedCycleBytesMin`),
 * the next commit waits until it has 7/8 of the expected bytes. It waits at most as long as the
 * last commit took, and at most 10 ms.
 *
 * If the bytes don't arrive in time, the delay was wasted, and the next commits skip it: 1 commit
 * after the first timeout, then 3, 7 and so on. Each successful delay shrinks that number a little.
 *
 * For example, a commit of five requests of 64 KiB takes 3 ms. The next commit waits up to 3 ms for
 * 280 KiB. If the fifth request arrives after 1 ms, all five are acknowledged after 4 ms. Two
 * commits would have taken about 6 ms.
 *
 * @module
 */

import type { Clock, Timer } from "../../world/mod.ts";
import type { StorageLimits } from "../layout/mod.ts";

/** Maximum delay regardless of disk latency, in milliseconds. */
const DELAY_MS_MAX = 10;
/** Fraction of the expected bytes that ends the delay. It is below 1 because batch sizes vary. */
const TARGET_FRACTION = 7 / 8;
/**
 * A commit may wait briefly for more appends. If that delay times out, the next commits skip it.
 * Their number doubles with each timeout, up to this limit.
 */
const SKIP_COUNT_MAX = 512;
/**
 * Factor by which each successful delay shrinks the number of commits that skip the delay after a
 * timeout. A timeout doubles that number, so it takes about ten successes to offset one. That
 * matches their costs: a timeout loses far more time than a success saves, because timers fire
 * milliseconds late.
 */
const SKIP_COUNT_DECAY = 15 / 16;
/**
 * A commit counts as slow if it takes at least `min` milliseconds, plus `perByte` for each of its
 * bytes. That is 1 ms, plus 1 ms per 500 kB.
 */
const SLOW_COMMIT_MS = { min: 1, perByte: 1 / 500_000 } as const;
/**
 * A commit waits for more appends only if it expects at least `delayedCycleBytesMin`. After a slow
 * commit that bypassed the journal, that threshold shrinks to this fraction. That is 48 KiB by
 * default, so five batches of 16 KiB qualify.
 */
const SLOW_COMMIT_FRACTION = 1 / 4;
/**
 * Replaces {@link SKIP_COUNT_MAX} after a slow commit. When waiting for more appends has timed out,
 * at most this many commits then start without waiting. It is lower, because a wasted wait costs
 * little compared with a slow commit.
 */
const SLOW_SKIP_COUNT_MAX = 32;
/** Replaces {@link SKIP_COUNT_DECAY} after a slow commit. */
const SLOW_SKIP_COUNT_DECAY = 3 / 4;

/** A completed commit that synced. */
interface SyncedCommit {
  /** Size of its appends, and of those that wait for the next commit. */
  bytes: number;
  startMs: number;
  /** When its appends can be acknowledged. */
  endMs: number;
  /** Whether all of its logs bypassed the journal. */
  hasOnlyBusyLogs: boolean;
}

/** Decides whether the next commit waits for more appends. Owned by the group commit. */
export class CommitDelay {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  readonly #bytesMin: number;
  /** The target size of the next commit, and the deadline for reaching it. */
  #targetBytes = 0;
  #deadlineMs = 0;
  #waiting: { resolve: () => void; timer: Timer } | null = null;
  #isSlow = false;
  #backOff = 0;
  #commitsToSkip = 0;

  constructor(
    clock: Pick<Clock, "after" | "nowMs">,
    { delayedCycleBytesMin }: Pick<StorageLimits, "delayedCycleBytesMin">,
  ) {
    this.#clock = clock;
    this.#bytesMin = delayedCycleBytesMin;
  }

  /** Called after each commit that synced. */
  recordCommit({ bytes, endMs, hasOnlyBusyLogs, startMs }: SyncedCommit): void {
    this.#isSlow = endMs - startMs >= SLOW_COMMIT_MS.min + SLOW_COMMIT_MS.perByte * bytes;
    const bytesMin = this.#bytesMin * (this.#isSlow && hasOnlyBusyLogs ? SLOW_COMMIT_FRACTION : 1);
    this.#targetBytes = bytes < bytesMin ? 0 : TARGET_FRACTION * bytes;
    this.#deadlineMs = endMs + Math.min(DELAY_MS_MAX, endMs - startMs);
  }

  /**
   * Resolves when the next commit should start, given its current size. Returns `undefined` to
   * start immediately.
   */
  wait(pendingBytes: number): Promise<void> | undefined {
    if (pendingBytes >= this.#targetBytes) return undefined;
    const leftMs = this.#deadlineMs - this.#clock.nowMs();
    if (leftMs <= 0 || this.#commitsToSkip-- > 0) return undefined;
    const timer = this.#clock.after(leftMs, () => this.#end({ hasSucceeded: false }));
    return new Promise((resolve) => this.#waiting = { resolve, timer });
  }

  /** Called after each append with the current size of the next commit. */
  recordAppend(pendingBytes: number): void {
    if (this.#waiting === null || pendingBytes < this.#targetBytes) return;
    this.#end({ hasSucceeded: this.#clock.nowMs() <= this.#deadlineMs });
  }

  #end({ hasSucceeded }: { hasSucceeded: boolean }): void {
    const { resolve, timer } = this.#waiting!;
    this.#backOff = hasSucceeded
      ? (this.#isSlow ? SLOW_SKIP_COUNT_DECAY : SKIP_COUNT_DECAY) * this.#backOff
      : Math.min(this.#isSlow ? SLOW_SKIP_COUNT_MAX : SKIP_COUNT_MAX, 2 * this.#backOff + 1);
    this.#commitsToSkip = hasSucceeded ? 0 : this.#backOff;
    this.#targetBytes = 0;
    this.#waiting = null;
    timer.cancel();
    resolve();
  }
}
