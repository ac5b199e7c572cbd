/**
 * A value that is computed at most once per event loop turn.
 *
 * @module
 */

import type { Clock } from "./clock.ts";

/**
 * Caches a value until the end of the current event loop turn. Use it for slowly changing values
 * that are read for each of thousands of partitions, such as the wall-clock time or the set of
 * reachable nodes.
 */
export class OncePerTurn<T> {
  readonly #clock: Pick<Clock, "soon">;
  readonly #compute: () => T;
  #cached: { readonly value: T } | null = null;

  constructor(clock: Pick<Clock, "soon">, compute: () => T) {
    this.#clock = clock;
    this.#compute = compute;
  }

  get value(): T {
    if (this.#cached === null) {
      this.#cached = { value: this.#compute() };
      this.#clock.soon(() => this.#cached = null);
    }
    return this.#cached.value;
  }
}
