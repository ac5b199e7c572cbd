/**
 * An `DecompressionBudget` with a tiny share, so that readers are cut between small batches.
 *
 * @module
 */

import { DecompressionBudget } from "../../../server/records/mod.ts";
import type { Clock } from "../../../world/mod.ts";

/** Its share in one turn is `turnBytes`, and it has no reserve for small work. */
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
