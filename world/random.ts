/**
 * The injectable source of randomness.
 *
 * @module
 */

/**
 * The only source of randomness in Walrus. Implementations: `RealRandom`, and `SeededRandom` for
 * simulations.
 */
export interface Random {
  /** A uniform integer in [0, 2^32). */
  nextU32(): number;
  /** A uniform integer in [0, bound); `bound` is 1 to 2^32. */
  below(bound: number): number;
  /** A random (version 4) UUID string. */
  uuid(): string;
}
