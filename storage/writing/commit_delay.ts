/**
 * Delays a large commit for the appends of those who were just answered.
 *
 * A client with five requests in flight sends the next ones as soon as it has its answers. If the first of them began a
 * commit, the others would need a second one, which takes as long. Waiting for them is cheaper, if they come within the time
 * of a commit. If they don't, the next commits aren't delayed. PostgreSQL's `commit_delay` is the same, set by hand.
 *
 * @module
 */

import type { Clock, Timer } from "../../world/mod.ts";
import type { StorageLimits } from "../layout/mod.ts";

/** The longest delay, however slow the disk is, milliseconds. */
const DELAY_MS_MAX = 5;
/** So much of what is expected is enough: batches differ a little in their length. */
const ENOUGH_SHARE = 7 / 8;
/** After each wait in vain, twice as many commits begin at once, up to so many. */
const SKIPPED_MAX = 512;
/** Each wait that pays leaves so much of that number. A timer is late by milliseconds, so nine in ten must pay. */
const SKIPPED_DECAY = 15 / 16;

/** One per store. */
export class CommitDelay {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  readonly #bytesMin: number;
  /** What the next commit should have, and until when it may wait for that. */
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

  /** Call it when a commit that synced has ended. `bytes`: its appends, and those that wait for the next one. */
  recordCommit({ bytes, endMs, startMs }: { bytes: number; startMs: number; endMs: number }): void {
    this.#enoughBytes = bytes < this.#bytesMin ? 0 : ENOUGH_SHARE * bytes;
    this.#untilMs = endMs + Math.min(DELAY_MS_MAX, endMs - startMs);
  }

  /** Resolves when the next commit, which has so many bytes, should begin. `undefined`: now. */
  wait(pendingBytes: number): Promise<void> | undefined {
    if (pendingBytes >= this.#enoughBytes) return undefined;
    const leftMs = this.#untilMs - this.#clock.nowMs();
    if (leftMs <= 0 || this.#toSkip-- > 0) return undefined;
    const timer = this.#clock.after(leftMs, () => this.#end({ hasPaid: false }));
    return new Promise((resolve) => this.#waiting = { resolve, timer });
  }

  /** Call it after each append, with the bytes of the next commit. */
  recordAppend(pendingBytes: number): void {
    if (this.#waiting === null || pendingBytes < this.#enoughBytes) return;
    this.#end({ hasPaid: this.#clock.nowMs() <= this.#untilMs });
  }

  #end({ hasPaid }: { hasPaid: boolean }): void {
    const { resolve, timer } = this.#waiting!;
    this.#backOff = hasPaid
      ? SKIPPED_DECAY * this.#backOff
      : Math.min(SKIPPED_MAX, 2 * this.#backOff + 1);
    this.#toSkip = hasPaid ? 0 : this.#backOff;
    this.#enoughBytes = 0;
    this.#waiting = null;
    timer.cancel();
    resolve();
  }
}
