/**
 * The seeds and counts of randomized tests. They never depend on the clock, so a test gives the
 * same result on every host. Two variables change them, and `deno task nightly` sets both:
 *
 * | variable | default | meaning |
 * | -------- | ------- | ------- |
 * | `WALRUS_TEST_SEED` | 1 | the first seed |
 * | `WALRUS_TEST_EFFORT` | 1 | the multiplier for the number of cases |
 *
 * @module
 */

/** Returns `WALRUS_TEST_EFFORT`. @throws {Error} if it is not a positive number. */
export function testEffort(): number {
  const effort = Number(Deno.env.get("WALRUS_TEST_EFFORT") ?? 1);
  if (effort > 0) return effort;
  throw new Error("WALRUS_TEST_EFFORT must be a number above 0, like 1 or 10");
}

/** Returns `WALRUS_TEST_SEED`. @throws {Error} if it is not a natural number. */
export function firstTestSeed(): number {
  const text = Deno.env.get("WALRUS_TEST_SEED") ?? "1";
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new Error(`WALRUS_TEST_SEED is "${text}", but must be a number of at most nine digits`);
}

/** Returns 0, 1, 2 and so on: `count` numbers at the default effort. */
export function testRounds(count: number): number[] {
  return Array.from({ length: Math.ceil(count * testEffort()) }, (_, round) => round);
}

/** Returns consecutive seeds: `count` of them at the default effort. */
export function testSeeds(count: number): number[] {
  const first = firstTestSeed();
  return testRounds(count).map((round) => first + round);
}
