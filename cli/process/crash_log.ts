/**
 * Writes fatal errors to the node's log. The runtime reports them only on stderr.
 *
 * @module
 */

import { type Logger, onBrokenInvariant } from "../../world/mod.ts";

/**
 * Logs unhandled errors before they terminate the process. A failed assertion also terminates the
 * process.
 */
export function logCrashes(logger: Logger): void {
  const log = (error: unknown) =>
    logger.log("error", "unhandled error; the process is exiting", {
      error: error instanceof Error ? error.stack ?? error.message : String(error),
    });
  globalThis.addEventListener("unhandledrejection", ({ reason }) => log(reason));
  globalThis.addEventListener("error", ({ error }) => log(error));
  // ⛔ Report a failed assertion as unhandled. Otherwise the request or job that triggered it would
  // catch it.
  onBrokenInvariant((error) => reportError(error));
}
