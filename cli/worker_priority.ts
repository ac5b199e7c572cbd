/**
 * Lets the thread that serves clients go before a worker.
 *
 * @module
 */

import { setPriority } from "node:os";

/** As for `nice`. On Linux it belongs to the thread. */
const NICENESS = 10;

/** Lowers the priority of the calling thread, and of those that it starts. */
export function lowerPriority(): void {
  try {
    if (Deno.build.os === "linux") setPriority(NICENESS);
  } catch {
    // The process is nicer already.
  }
}
