/**
 * Briefly delays a large commit so that it includes the next appends of just-acknowledged producers.
 *
 * A producer with five requests in flight sends five more as soon as it receives the responses. If the first of them
 * started a commit, the others would need a second commit of the same duration. Waiting is cheaper if they arrive
 * within one commit's latency. If they do not, the next commits are not delayed. This is an adaptive version of
 * PostgreSQL's `commit_delay`.
 *
 * @module
 */

import type { Clock, Timer } from "../../world/mod.ts";
import type { StorageLimits } from "../layout/mod.ts";

/** Maximum delay regardless of disk latency, in milliseconds. */
const DELAY_MS_MAX = 5;
/** Fraction of the expected bytes that ends the delay. It is below 1 because batch sizes vary. */
const TARGET_FRACTION = 7 / 8;
/** Maximum number of commits that skip the delay. The number doubles after each delay that times out. */
const SKIPPED_MAX = 512;
/** Decay of the skip count per successful delay. Timers fire milliseconds late, so nine in ten delays must succeed. */
const SKIPPED_DECAY = 15 / 16;

/** Decides whether the next commit waits for more appends. Owned by the group commit. */
export class CommitDelay {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  readonly #bytesMin: number;
  /** The target size of the next commit, and the deadline for reaching it. */
  #enoughBytes = 0;
  #untilMs = 0;
  #waiting: { resolve: () => void; timer: Timer } | null = null;
  #backOff = 0;
  #toSkip = 0;

  constructor(
    clock: Pick<Clock, "after" | "nowMs">,
    { delayedCycleBytesMin }: Pick<StorageLimits, "delayedCycleBytesMin">,
  ) {
    this.#clock = clock;
    this.#bytesMin = delayedCycleBytesMin;
  }

  /** Called after each commit that synced. `bytes` counts its appends and those waiting for the next commit. */
  recordCommit({ bytes, endMs, startMs }: { bytes: number; startMs: number; endMs: number }): void {
    this.#enoughBytes = bytes < this.#bytesMin ? 0 : TARGET_FRACTION * bytes;
    this.#untilMs = endMs + Math.min(DELAY_MS_MAX, endMs - startMs);
  }

  /** Resolves when the next commit should start, given its current size. Returns `undefined` to start immediately. */
  wait(pendingBytes: number): Promise<void> | undefined {
    if (pendingBytes >= this.#enoughBytes) return undefined;
    const leftMs = this.#untilMs - this.#clock.nowMs();
    if (leftMs <= 0 || this.#toSkip-- > 0) return undefined;
    const timer = this.#clock.after(leftMs, () => this.#end({ hasSucceeded: false }));
    return new Promise((resolve) => this.#waiting = { resolve, timer });
  }

  /** Called after each append with the current size of the next commit. */
  recordAppend(pendingBytes: number): void {
    if (this.#waiting === null || pendingBytes < this.#enoughBytes) return;
    this.#end({ hasSucceeded: this.#clock.nowMs() <= this.#untilMs });
  }

  #end({ hasSucceeded }: { hasSucceeded: boolean }): void {
    const { resolve, timer } = this.#waiting!;
    this.#backOff = hasSucceeded
      ? SKIPPED_DECAY * this.#backOff
      : Math.min(SKIPPED_MAX, 2 * this.#backOff + 1);
    this.#toSkip = hasSucceeded ? 0 : this.#backOff;
    this.#enoughBytes = 0;
    this.#waiting = null;
    timer.cancel();
    resolve();
  }
}
