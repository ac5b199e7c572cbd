/**
 * Detects that a handler has blocked the event loop, and with it a member's heartbeats.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";

const CHECK_INTERVAL_MS = 500;
/** A longer gap between two checks counts as a block. */
const BLOCK_MS_MIN = 1500;

/** Owns a timer, and measures its delay. */
export class BlockDetector {
  /** The longest block so far. */
  longestMs = 0;
  readonly #clock: Clock;
  readonly #onBlock: () => void;
  #checkedMs: number;
  #timer: Timer;

  constructor(clock: Clock, onBlock: () => void) {
    this.#clock = clock;
    this.#onBlock = onBlock;
    this.#checkedMs = clock.nowMs();
    this.#timer = this.#schedule();
  }

  /** Checks now. After a block, the timer may not have fired yet. */
  check(): void {
    const gapMs = this.#clock.nowMs() - this.#checkedMs;
    this.#checkedMs += gapMs;
    if (gapMs < BLOCK_MS_MIN) return;
    this.longestMs = Math.max(this.longestMs, gapMs);
    this.#onBlock();
  }

  stop(): void {
    this.#timer.cancel();
  }

  #schedule(): Timer {
    return this.#clock.after(CHECK_INTERVAL_MS, () => {
      this.check();
      this.#timer = this.#schedule();
    });
  }
}
