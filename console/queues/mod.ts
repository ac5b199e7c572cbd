/**
 * Queue pages: backlog, workers, jobs and dead letters.
 *
 * @module
 */

export * from "./queue_page.tsx";
export * from "./queues_page.tsx";
