/**
 * Checks whether a write to a pipe would block.
 *
 * @module
 */

import { openLibc } from "./libc.ts";

// The value on Linux, for every architecture that Deno supports.
const POLLOUT = 4;
/** Number of bytes that a writable pipe or socket accepts without blocking (`PIPE_BUF`). */
export const NON_BLOCKING_WRITE_BYTES = 4096;

const SYMBOLS = {
  poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
} as const;

/** Maximum time to block for a slow reader, in milliseconds. */
const BLOCKING_BUDGET_MS_MAX = 100;
/**
 * Refill rate of that budget per millisecond. A reader that is always slow costs 1% of the time.
 */
const BLOCKING_BUDGET_REFILL = 0.01;

/**
 * Returns a function that checks whether {@link NON_BLOCKING_WRITE_BYTES} can be written to
 * `descriptor` without blocking. The check may wait briefly for a slow reader. It calls poll(2),
 * because Deno has no non-blocking write to stderr. Without glibc, the function always returns
 * true.
 */
export function openOutputCapacity(descriptor: number): () => boolean {
  const library = openLibc(SYMBOLS);
  if (library === null) return () => true;
  const request = new Uint8Array(new Int32Array([descriptor, POLLOUT]).buffer);
  return withBlockingBudget(
    (waitMs) => library.symbols.poll(request, 1n, waitMs) !== 0,
    () => performance.now(),
  );
}

/**
 * Returns a function that waits briefly for a pipe to become writable, and returns whether it is.
 * The waits are limited to 100 ms at once, and 1% of the time overall. Without them, a burst of log
 * lines would be dropped even with a healthy reader, which needs time to wake up.
 *
 * @param awaitCapacity Waits up to `waitMs` for the pipe to become writable, and returns whether it
 * is.
 */
export function withBlockingBudget(
  awaitCapacity: (waitMs: number) => boolean,
  nowMs: () => number,
): () => boolean {
  let budgetMs = BLOCKING_BUDGET_MS_MAX;
  let lastMs = nowMs();
  return () => {
    const startMs = nowMs();
    const regainedMs = (startMs - lastMs) * BLOCKING_BUDGET_REFILL;
    budgetMs = Math.min(BLOCKING_BUDGET_MS_MAX, budgetMs + regainedMs);
    const hasCapacity = awaitCapacity(Math.floor(budgetMs));
    lastMs = nowMs();
    budgetMs = Math.max(0, budgetMs - (lastMs - startMs));
    return hasCapacity;
  };
}
