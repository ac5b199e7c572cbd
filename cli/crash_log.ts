/**
 * Writes errors that end the process to the node's log. The runtime itself writes them only to stderr.
 *
 * @module
 */

import { type Logger, onBrokenInvariant } from "../world/mod.ts";

/** Logs each unhandled error. The process still ends because of it, and also because of each broken invariant. */
export function logCrashes(logger: Logger): void {
  const log = (error: unknown) =>
    logger.log("error", "the process ends with an error that nobody handled", {
      error: error instanceof Error ? error.stack ?? error.message : String(error),
    });
  globalThis.addEventListener("unhandledrejection", ({ reason }) => log(reason));
  globalThis.addEventListener("error", ({ error }) => log(error));
  // ⛔ As an unhandled error, although the request or job that has hit it would catch it.
  onBrokenInvariant((error) => reportError(error));
}
