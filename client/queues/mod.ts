/**
 * Queue workers. `queue.ts` is the API, and `queue_worker.ts` runs one loop.
 *
 * @module
 */

export { Queue } from "./queue.ts";
