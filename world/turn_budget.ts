/**
 * Limits how many pieces of work begin in one turn of the event loop.
 *
 * @module
 */

import type { Clock } from "./clock.ts";

/**
 * For work that many may want to begin at the same moment. A limit on time doesn't help there: all of them look at the clock
 * before any of them has taken time.
 */
export class TurnBudget {
  readonly #clock: Pick<Clock, "soon">;
  readonly #perTurn: number;
  readonly #waiting: (() => void)[] = [];
  #begun = 0;

  constructor(clock: Pick<Clock, "soon">, perTurn: number) {
    this.#clock = clock;
    this.#perTurn = perTurn;
  }

  /** `undefined`: begin now. Otherwise it resolves in a later turn, in the order of the calls. */
  take(): Promise<void> | undefined {
    if (this.#begun === this.#perTurn) return new Promise((resolve) => this.#waiting.push(resolve));
    if (this.#begun++ === 0) this.#clock.soon(this.#beginTurn);
    return undefined;
  }

  readonly #beginTurn = (): void => {
    const admitted = this.#waiting.splice(0, this.#perTurn);
    this.#begun = admitted.length;
    if (admitted.length > 0) this.#clock.soon(this.#beginTurn);
    for (const resolve of admitted) resolve();
  };
}
