/**
 * Protects the copies of a repair from garbage collection until metadata lists them.
 *
 * @module
 */

import { bisect, type Clock } from "../../../world/mod.ts";
import { COMPLETE_TIMEOUT_MS, REQUEST_TIMEOUT_MS } from "../../common/mod.ts";

/**
 * How long a node retains a replica that a repair has copied to it, but that metadata doesn't list
 * yet, in milliseconds. Within this time, the repair either verifies and registers the copy, or
 * fails. If the copy were deleted earlier, metadata could list a replica that doesn't exist.
 */
const RETENTION_MS = COMPLETE_TIMEOUT_MS + 2 * REQUEST_TIMEOUT_MS;

/**
 * Tracks copies of sealed segments that metadata doesn't assign to this node yet. `Replicas`
 * excludes them from garbage collection, because a repair may be about to register them.
 */
export class UnregisteredCopies {
  readonly #clock: Pick<Clock, "nowMs">;
  /**
   * By log name: the number of copies in progress, and the expiry time after the last one has
   * finished.
   */
  readonly #copies: Map<string, { running: number; untilMs: number }> = new Map();
  /**
   * ⛔ All logs of the previous process: any of them may be a copy that is about to be registered.
   */
  #startupLogs: readonly string[];
  readonly #startupExpiryMs: number;

  /** @param logNames The names of all logs that exist at startup. */
  constructor(clock: Pick<Clock, "nowMs">, logNames: readonly string[]) {
    this.#clock = clock;
    this.#startupLogs = logNames.toSorted(); // A set would use five times the memory.
    this.#startupExpiryMs = clock.nowMs() + RETENTION_MS;
  }

  /** Protects a log during a copy. Call the returned function when the copy has finished. */
  begin(name: string): () => void {
    const copy = this.#copies.get(name) ?? { running: 0, untilMs: 0 };
    this.#copies.set(name, copy);
    copy.running++;
    return () => {
      copy.running--;
      copy.untilMs = this.#clock.nowMs() + RETENTION_MS;
    };
  }

  has(name: string): boolean {
    const names = this.#startupLogs;
    return this.#copies.has(name) ||
      names[bisect(names.length, (at) => names[at]! < name)] === name;
  }

  /** Removes expired entries. */
  expire(): void {
    const nowMs = this.#clock.nowMs();
    for (const [name, { running, untilMs }] of this.#copies) {
      if (running === 0 && untilMs <= nowMs) this.#copies.delete(name);
    }
    if (this.#startupExpiryMs <= nowMs) this.#startupLogs = [];
  }
}
