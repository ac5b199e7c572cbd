/**
 * The worker threads of a node, and the child process that decodes and encodes messages by their
 * schemas. Each has an entry point, such as `bucket_worker.ts`, and a file that starts and calls
 * it, such as `bucket_thread.ts`.
 *
 * @module
 */

/** Entry module of each worker. The executable embeds them as strings. */
export const WORKERS = {
  cleaner: new URL("./cleaner_worker.ts", import.meta.url),
  bucket: new URL("./bucket_worker.ts", import.meta.url),
  schemas: new URL("./schema_worker.ts", import.meta.url),
} as const;

/** The internal command that runs the worker `schemas`, which is a process of its own. */
export const SANDBOX_COMMAND = "schema-sandbox";
/** A key of {@link WORKERS}. */
export type WorkerName = keyof typeof WORKERS;

/** Returns the URL of a worker's code. */
export type WorkerSource = (name: WorkerName) => Promise<string>;

/** The {@link WorkerSource} for running from source. */
export function workerInSource(name: WorkerName): Promise<string> {
  return Promise.resolve(WORKERS[name].href);
}
