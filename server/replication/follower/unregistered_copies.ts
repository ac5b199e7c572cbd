/**
 * Protects the copies of a repair from garbage collection until metadata lists them.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { bisect, COMPLETE_TIMEOUT_MS, REQUEST_TIMEOUT_MS } from "../../common/mod.ts";

/**
 * How long a copy that metadata doesn't assign to this node is kept, milliseconds. By then the repair has compared and registered it, or has given up. If
 * it were deleted earlier, metadata could name a replica that is gone.
 */
const KEPT_MS = COMPLETE_TIMEOUT_MS + 2 * REQUEST_TIMEOUT_MS;

/**
 * Remembers copies of sealed segments that metadata doesn't assign to this node yet: their logs must not be deleted as
 * garbage. A repair may have asked for them, and may be about to register them.
 */
export class UnregisteredCopies {
  readonly #clock: Pick<Clock, "nowMs">;
  /** For each log: how many calls copy to it now, and until when it is kept after the last of them. */
  readonly #copies: Map<string, { running: number; untilMs: number }> = new Map();
  /** ⛔ All logs of the previous process: any of them may be a copy that is about to be registered. */
  #old: readonly string[];
  readonly #oldUntilMs: number;

  /** `held`: the names of all logs that the previous process has left. */
  constructor(clock: Pick<Clock, "nowMs">, held: readonly string[]) {
    this.#clock = clock;
    this.#old = held.toSorted(); // A set would use five times the memory.
    this.#oldUntilMs = clock.nowMs() + KEPT_MS;
  }

  /** Call this before copying. Call the returned function after it. */
  begin(name: string): () => void {
    const copy = this.#copies.get(name) ?? { running: 0, untilMs: 0 };
    this.#copies.set(name, copy);
    copy.running++;
    return () => {
      copy.running--;
      copy.untilMs = this.#clock.nowMs() + KEPT_MS;
    };
  }

  has(name: string): boolean {
    const old = this.#old;
    return this.#copies.has(name) || old[bisect(old.length, (at) => old[at]! < name)] === name;
  }

  /** Forgets the copies whose time is over. */
  expire(): void {
    const nowMs = this.#clock.nowMs();
    for (const [name, { running, untilMs }] of this.#copies) {
      if (running === 0 && untilMs <= nowMs) this.#copies.delete(name);
    }
    if (this.#oldUntilMs <= nowMs) this.#old = [];
  }
}
