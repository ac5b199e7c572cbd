/**
 * The system's random number generator.
 *
 * @module
 */

import { assertLocal } from "../assert.ts";
import type { Random } from "../random.ts";

/** Number of 32-bit words to fetch from the system in one call. */
const POOL_WORDS = 1024;
const TWO_POW_32 = 2 ** 32;

/** {@link Random} based on the system's cryptographic generator. */
export class RealRandom implements Random {
  #pool = new Uint32Array(POOL_WORDS);
  #used = POOL_WORDS;

  nextU32(): number {
    if (this.#used === POOL_WORDS) {
      crypto.getRandomValues(this.#pool);
      this.#used = 0;
    }
    return this.#pool[this.#used++]!;
  }

  below(bound: number): number {
    assertLocal(
      Number.isInteger(bound) && bound >= 1 && bound <= TWO_POW_32,
      `bound ${bound} is valid`,
    );
    // Use rejection sampling to avoid modulo bias, since 2^32 is not always a multiple of `bound`.
    const limit = TWO_POW_32 - TWO_POW_32 % bound;
    let value = this.nextU32();
    while (value >= limit) value = this.nextU32();
    return value % bound;
  }

  uuid(): string {
    return crypto.randomUUID();
  }
}
