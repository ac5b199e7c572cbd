/**
 * Briefly delays a large commit so that it includes the next appends of just-acknowledged
 * producers.
 *
 * A producer with five requests in flight sends five more as soon as it receives the responses. If
 * the first of them started a commit, the others would need a second commit of the same duration.
 * Waiting is cheaper if they arrive within one commit's latency. If they do not, the next commits
 * are not delayed. This is an adaptive version of PostgreSQL's `commit_delay`.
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
 * Maximum number of commits that skip the delay. The number doubles after each delay that times
 * out.
 */
const SKIP_COUNT_MAX = 512;
/**
 * Decay of the skip count per successful delay. A delay that times out is costly, because timers
 * fire milliseconds late. Delaying therefore pays off only if nine in ten delays succeed.
 */
const SKIP_COUNT_DECAY = 15 / 16;
/** A disk is slow if its commits take this long, in milliseconds, plus this much for each byte. */
const SLOW_COMMIT_MS = { min: 1, perByte: 1 / 500_000 } as const;
/** There, busy logs are delayed from this fraction of the usual size: five batches of 16 KiB. */
const SLOW_COMMIT_FRACTION = 1 / 4;
/** The backoff is milder, because a late timer costs little compared with a slow commit. */
const SLOW_SKIP_COUNT_MAX = 32;
const SLOW_SKIP_COUNT_DECAY = 3 / 4;

/** A completed commit that synced. */
interface SyncedCommit {
  /** Size of its appends, and of those that wait for the next commit. */
  bytes: number;
  startMs: number;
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
