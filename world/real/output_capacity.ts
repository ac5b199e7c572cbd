/**
 * Tells whether a write to a pipe would wait for its reader.
 *
 * @module
 */

import { openLibc } from "./libc.ts";

// Values on Linux, for every architecture that Deno supports.
const POLLOUT = 4;
/** Bytes that a pipe or socket with any room takes without a wait (`PIPE_BUF`). */
export const NON_BLOCKING_WRITE_BYTES = 4096;

const SYMBOLS = {
  poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
} as const;

/** How long we wait for a reader that is a little late, milliseconds. */
const BLOCKING_BUDGET_MS_MAX = 100;
/** So much of that comes back in each millisecond: a reader that is always late costs 1% of the time. */
const BLOCKING_BUDGET_REFILL = 0.01;

/**
 * Returns a function that says whether {@link NON_BLOCKING_WRITE_BYTES} can be written now. Deno can't write to stderr without a wait, so
 * we ask the C library. If glibc is missing, the answer is always yes.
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
 * Makes a function that waits a little for room. ⛔ Without that, lines would be lost whenever many come at once, though
 * their reader is there: it only begins to read after it was woken up.
 *
 * @param awaitCapacity Returns whether there is room, as soon as there is, or after that time.
 */
export function withBlockingBudget(
  awaitCapacity: (waitMs: number) => boolean,
  nowMs: () => number,
): () => boolean {
  let patienceMs = BLOCKING_BUDGET_MS_MAX;
  let lastMs = nowMs();
  return () => {
    const startMs = nowMs();
    const regainedMs = (startMs - lastMs) * BLOCKING_BUDGET_REFILL;
    patienceMs = Math.min(BLOCKING_BUDGET_MS_MAX, patienceMs + regainedMs);
    const hasCapacity = awaitCapacity(Math.floor(patienceMs));
    lastMs = nowMs();
    patienceMs = Math.max(0, patienceMs - (lastMs - startMs));
    return hasCapacity;
  };
}
