/**
 * Shares the node's time between busy sessions. All of them together work for a few milliseconds. Then the rest of the
 * node has its turn, including calls from other nodes.
 *
 * @module
 */

import { type Clock, nextTurn } from "../../world/mod.ts";

/** How long all sessions together may work in one round of the event loop, milliseconds. */
export const WORK_MS = 2;

/** One per node. */
export class TurnScheduler {
  readonly #clock: Pick<Clock, "nowMs" | "soon">;
  readonly #waiting: (() => void)[] = [];
  readonly #resting: (() => void)[] = [];
  #isGiving = false;
  /** When the sessions' work in this round of the event loop began; `null`: not yet. */
  #startMs: number | null = null;
  /** Number of this round. */
  #round = 0;

  constructor(clock: Pick<Clock, "nowMs" | "soon">) {
    this.#clock = clock;
  }

  /** Whether the sessions' time in this round is used up. Then a session with more to do waits for `next`. */
  get isTimeUp(): boolean {
    const nowMs = this.#clock.nowMs();
    if (this.#startMs === null) {
      this.#startMs = nowMs;
      const round = this.#round;
      this.#clock.soon(() => round === this.#round && this.#beginRound());
    }
    return nowMs - this.#startMs >= WORK_MS;
  }

  #beginRound(): void {
    this.#round++;
    this.#startMs = null;
  }

  /** For a session with more to do: resolves when it is its turn, in the order of the calls. */
  next(): Promise<void> {
    return this.#added(this.#waiting);
  }

  /** For a session that has finished its work: resolves after other work had its time. */
  rest(): Promise<void> {
    return this.#added(this.#resting);
  }

  #added(list: (() => void)[]): Promise<void> {
    const turn = new Promise<void>((resolve) => list.push(resolve));
    if (!this.#isGiving) this.#giveAll();
    return turn;
  }

  async #giveAll(): Promise<void> {
    this.#isGiving = true;
    while (this.#waiting.length + this.#resting.length > 0) {
      await nextTurn(this.#clock);
      // Otherwise the next session could find the time used up by the last one. With two, that would always be the same.
      this.#beginRound();
      for (const resolve of this.#resting.splice(0)) resolve();
      this.#waiting.shift()?.();
    }
    this.#isGiving = false;
  }
}
