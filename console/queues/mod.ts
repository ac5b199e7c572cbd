/**
 * Queues: what waits, who works on what, and what to do with dead letters.
 *
 * @module
 */

export * from "./queue_page.tsx";
export * from "./queues_page.tsx";
