/**
 * Waiting, for all protocols. `long_poll.ts` repeats a fetch until it has enough, and `watermark_watcher.ts` wakes it when a
 * high watermark or a last stable offset moves. `takeovers.ts` holds clients until a partition has a new leader. Uses `read/`
 * and `routing/`.
 *
 * @module
 */

export * from "./long_poll.ts";
export * from "./takeovers.ts";
export * from "./watermark_watcher.ts";
