/**
 * Limits open-ended tests (random operations, simulated clusters, corrupted input) by time instead of by count, because
 * the speed of test hosts varies by a factor of eight.
 *
 * @module
 */

/** The time budget of a test. */
export interface TimeBudget {
  /** The name of the cases in the output, such as "Raft groups". */
  what: string;
  /** Minimum number of cases to run, regardless of time. */
  atLeast: number;
  /** Further cases run until this time, multiplied by {@link testEffort}, has elapsed. */
  seconds: number;
}

/** Returns `WALRUS_TEST_EFFORT`, the multiplier for all time budgets. */
export function testEffort(): number {
  const effort = Number(Deno.env.get("WALRUS_TEST_EFFORT") ?? 1);
  if (effort > 0) return effort;
  throw new Error("WALRUS_TEST_EFFORT must be a number above 0, like 1 or 10");
}

/** Yields from `cases` until the budget is exhausted, and then prints the number of cases. */
export function* withinTime<T>(cases: Iterable<T>, budget: TimeBudget): Generator<T> {
  const endMs = performance.now() + budget.seconds * testEffort() * 1000;
  let count = 0;
  for (const item of cases) {
    if (count >= budget.atLeast && performance.now() >= endMs) break;
    yield item;
    count++;
  }
  // deno-lint-ignore no-console -- the number is a result of the test
  console.log(`${count} ${budget.what} tried`);
}

/** Yields `first`, `first + 1`, and so on indefinitely. */
export function* seedsFrom(first = 1): Generator<number> {
  for (let seed = first;; seed++) yield seed;
}
