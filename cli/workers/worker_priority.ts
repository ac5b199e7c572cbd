/**
 * Gives worker threads a lower CPU priority than the thread that serves clients.
 *
 * @module
 */

import { setPriority } from "node:os";

/** The nice value of workers. On Linux it applies per thread. */
const NICENESS = 10;

/** Lowers the priority of the calling thread, and of any threads that it starts. */
export function lowerPriority(): void {
  try {
    if (Deno.build.os === "linux") setPriority(NICENESS);
  } catch {
    // The process already has a higher nice value.
  }
}
