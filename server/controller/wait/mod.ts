/**
 * Long polling for all protocols. `long_poll.ts` repeats a fetch until it is satisfied, and
 * `watermark_watcher.ts` wakes it when a high watermark or last stable offset advances.
 * `takeovers.ts` shortens the failover time for Kafka clients. Uses `fetch/` and `routing/`.
 *
 * @module
 */

export * from "./long_poll.ts";
export * from "./takeovers.ts";
export * from "./watermark_watcher.ts";
