/**
 * A tiny `DecompressionBudget`, which forces reads to yield even between small batches.
 *
 * @module
 */

import { DecompressionBudget } from "../../../server/records/mod.ts";
import type { Clock } from "../../../world/mod.ts";

/** Allows `turnBytes` per event loop turn, and has no reserve for small batches. */
export class TightDecompression extends DecompressionBudget {
  readonly #turnBytes: number;
  #spentBytes = 0;

  constructor(clock: Clock, turnBytes: number) {
    super(clock);
    this.#turnBytes = turnBytes;
  }

  override get isSpent(): boolean {
    return this.#spentBytes >= this.#turnBytes;
  }

  override mayPass(): boolean {
    return false;
  }

  override spend(bytes: number, _elements: number): void {
    this.#spentBytes += bytes;
  }

  override async next(): Promise<void> {
    await super.next();
    this.#spentBytes = 0;
  }
}
