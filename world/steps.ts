/**
 * Computations that can run at once, or in slices between other work.
 *
 * @module
 */

/** A computation that yields wherever it can be suspended to let other work run. */
export type Steps<T> = Generator<void, T, void>;

/** Runs all steps synchronously and returns the result. */
export function runSync<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
