/**
 * Starts a worker thread without risking the process.
 *
 * @module
 */

import { closeSync, openSync } from "node:fs";

/** A worker's runtime needs about ten descriptors, and loading its modules needs a few more. */
const WORKER_DESCRIPTORS = 32;

/**
 * Starts a worker. Deno ends the process with a panic if it lacks the file descriptors for a
 * worker's runtime, so this first opens and closes that many. No connection can take them in
 * between, because the constructor blocks this thread until the runtime exists.
 *
 * @throws {Error} if too few descriptors are free. The caller's job tries again later.
 */
export function startWorker(address: string): Worker {
  const descriptors: number[] = [];
  try {
    while (descriptors.length < WORKER_DESCRIPTORS) descriptors.push(openSync("/dev/null", "r"));
  } catch (cause) {
    const text = "too many open files to start a thread (EMFILE): raise the limit (ulimit -Hn)";
    throw new Error(text, { cause });
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor);
  }
  return new Worker(address, { type: "module" });
}
