/**
 * A search runs consecutive seeds until its time budget ends.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import type { Step } from "./step.ts";

/** The definition of a search. */
export interface Search {
  readonly name: string;
  /** No step starts after this time. The steps in progress finish, so they should be short. */
  readonly minutes: number;
  /** Enough seeds that starting the step's process takes a small part of its time. */
  readonly seedsPerStep: number;
  readonly stepOf: (seeds: readonly number[]) => Step;
}

/** What a {@link SearchRun} depends on. */
export interface SearchOptions {
  readonly clock: Pick<Clock, "nowMs">;
  /** Multiplies the time budget. */
  readonly effort: number;
  readonly firstSeed: number;
  readonly signal: AbortSignal;
}

/** Produces the steps of one search, and counts their seeds. */
export class SearchRun {
  readonly #search: Search;
  readonly #options: SearchOptions;
  #seedCount = 0;

  constructor(search: Search, options: SearchOptions) {
    this.#search = search;
    this.#options = options;
  }

  /** A line such as `overload: 24 seeds`. */
  get coverage(): string {
    return `${this.#search.name}: ${this.#seedCount} ${this.#seedCount === 1 ? "seed" : "seeds"}`;
  }

  /** Yields at least one step. The budget begins when the first step is taken. */
  *steps(): Generator<Step> {
    const { minutes, name, seedsPerStep: length, stepOf } = this.#search;
    const { clock, effort, firstSeed, signal } = this.#options;
    const endMs = clock.nowMs() + effort * minutes * 60_000;
    do {
      const seeds = Array.from({ length }, (_, i) => firstSeed + this.#seedCount + i);
      this.#seedCount += length;
      yield { ...stepOf(seeds), name: `${name}, seeds ${seeds[0]} to ${seeds.at(-1)}` };
    } while (clock.nowMs() < endMs && !signal.aborted);
  }
}
