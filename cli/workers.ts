/**
 * The threads beside the one that serves clients.
 *
 * @module
 */

/** The program of each. The executable has them as texts. */
export const WORKERS = {
  cleaner: new URL("./cleaner_worker.ts", import.meta.url),
  bucket: new URL("./bucket_worker.ts", import.meta.url),
} as const;
/** One of {@link WORKERS}. */
export type WorkerName = keyof typeof WORKERS;

/** Returns the address of a worker's program. */
export type WorkerSource = (name: WorkerName) => Promise<string>;

/** Where the program runs from its source. */
export function workerInSource(name: WorkerName): Promise<string> {
  return Promise.resolve(WORKERS[name].href);
}
