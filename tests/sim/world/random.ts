/**
 * Random numbers from a seed.
 *
 * @module
 */

import { assert } from "../../../world/assert.ts";
import type { Random } from "../../../world/random.ts";

const TWO_POW_32 = 2 ** 32;
/** Number of initial outputs to discard, so that every bit of the seed affects the entire state. */
const WARM_UP_DRAWS = 12;

/**
 * {@link Random} as sfc32, Chris Doty-Humphrey's "small fast counting" generator from PractRand.
 *
 * `fork(name)` depends only on the seed and the name, not on earlier draws. An additional draw in
 * one component therefore does not change the numbers of another.
 */
export class SeededRandom implements Random {
  readonly seed: string;
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  constructor(seed: string | number) {
    this.seed = String(seed);
    this.#a = hash(this.seed, 0x9e3779b9);
    this.#b = hash(this.seed, 0x85ebca6b);
    this.#c = hash(this.seed, 0xc2b2ae35);
    for (let i = 0; i < WARM_UP_DRAWS; i++) this.nextU32();
  }

  nextU32(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }

  below(bound: number): number {
    assert(Number.isInteger(bound) && bound >= 1 && bound <= TWO_POW_32, `bound ${bound} is valid`);
    const limit = TWO_POW_32 - TWO_POW_32 % bound;
    let value = this.nextU32();
    while (value >= limit) value = this.nextU32();
    return value % bound;
  }

  uuid(): string {
    let digits = "";
    for (let i = 0; i < 4; i++) digits += this.nextU32().toString(16).padStart(8, "0");
    const variant = "89ab"[this.below(4)]!;
    return `${digits.slice(0, 8)}-${digits.slice(8, 12)}-4${digits.slice(13, 16)}-` +
      `${variant}${digits.slice(17, 20)}-${digits.slice(20, 32)}`;
  }

  /**
   * Returns an independent generator for one component. The same seed and name produce the same
   * numbers.
   */
  fork(name: string): SeededRandom {
    return new SeededRandom(`${this.seed}/${name}`);
  }

  /**
   * True with the given probability (0 to 1). Always draws one number, even if the result is
   * certain.
   */
  chance(probability: number): boolean {
    return this.nextU32() < probability * TWO_POW_32;
  }

  /** Returns a uniformly distributed floating-point number in [min, max). */
  between(min: number, max: number): number {
    return min + (max - min) * (this.nextU32() / TWO_POW_32);
  }

  /** A random element of a list, which must not be empty. */
  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)]!;
  }

  /** Returns the items in a random order. */
  shuffled<T>(list: readonly T[]): T[] {
    const rest = [...list];
    return list.map(() => rest.splice(this.below(rest.length), 1)[0]!);
  }
}

/**
 * MurmurHash3's mixing over UTF-16 units. Seeds that differ in one character give very different
 * results.
 */
function hash(text: string, salt: number): number {
  let h = salt ^ text.length;
  for (let i = 0; i < text.length; i++) {
    h = Math.imul(h ^ text.charCodeAt(i), 0xcc9e2d51);
    h = (h << 13) | (h >>> 19);
  }
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return h ^ (h >>> 16);
}
