/**
 * Decides whether the main thread blocks until an inline commit completes, instead of returning to
 * the event loop. An inline commit is one small write and its sync, which the main thread submits
 * itself.
 *
 * Blocking makes a single writer 25% faster, but is harmful if the disk is slow or the event loop
 * has other work. Both conditions are detected from earlier waits.
 *
 * @module
 */

import { type Clock, nextTurn } from "../../world/mod.ts";

/**
 * Maximum number of consecutive waits before yielding to the event loop. Bounds the delay of other
 * work.
 */
const WAITS_PER_TURN_MAX = 8;
/** An event loop turn that takes longer than this, in milliseconds, is considered busy. */
const IDLE_TURN_MS_MAX = 0.2;
/** Number of inline commits that do not block after a busy turn or a timed-out wait. */
const COMMITS_SKIPPED = 16;

/** Tracks the recent waits of one `NativeDisk`. */
export class AdaptiveWait {
  #commitsToSkip = 0;
  #waits = 0;
  /** Resolves in the next event loop turn. `null` if no turn is being measured. */
  #turn: Promise<void> | null = null;
  #waitedMs = 0;
  readonly #clock: Pick<Clock, "nowMs" | "soon">;

  constructor(clock: Pick<Clock, "nowMs" | "soon">) {
    this.#clock = clock;
  }

  /** Returns whether the main thread may block on this inline commit. Call it once per commit. */
  mayWait(): boolean {
    if (this.#commitsToSkip === 0) return true;
    this.#commitsToSkip--;
    return false;
  }

  /**
   * Records that the main thread has blocked on a commit, and whether the commit completed in time.
   * Usually returns `null`. After `WAITS_PER_TURN_MAX` successful waits in one event loop turn, it
   * returns a promise for the next turn. The commit must await it, so that other work can run.
   */
  recordWait(hasCompleted: boolean): Promise<void> | null {
    this.#waitedMs = this.#clock.nowMs();
    if (!hasCompleted) {
      this.#commitsToSkip = COMMITS_SKIPPED;
      return null;
    }
    this.#turn ??= this.#nextTurn();
    return ++this.#waits < WAITS_PER_TURN_MAX ? null : this.#turn;
  }

  async #nextTurn(): Promise<void> {
    await nextTurn(this.#clock);
    this.#turn = null;
    this.#waits = 0;
    if (this.#clock.nowMs() - this.#waitedMs > IDLE_TURN_MS_MAX) {
      this.#commitsToSkip = COMMITS_SKIPPED;
    }
  }
}
