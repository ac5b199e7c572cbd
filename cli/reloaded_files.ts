/**
 * SIGHUP handling: a running node reloads its certificates and passwords, and reopens its log files.
 *
 * @module
 */

import type { BackgroundJob, JobDefinition } from "../server/common/mod.ts";
import type { Logger } from "../world/mod.ts";

/** A file that is reloaded on SIGHUP. If the new file is invalid, `read` throws and has no effect. */
export interface ReloadedFile {
  name: "log file" | "audit log" | "certificates" | "passwords";
  read: () => void;
}

/** A file that fails to reload would also fail the next startup, so `walrus cli check` reports it immediately. */
export const RELOAD_JOB: JobDefinition = {
  name: "file-reload",
  impact: "the node still uses the previous file, and may fail to restart",
  advice: "Fix the file, then send SIGHUP to the node",
  graceMs: 0,
};

/** Reloads all files. One failure doesn't prevent the other reloads. `job` is `null` during startup. */
export function reloadFiles(
  files: readonly ReloadedFile[],
  { job, logger }: { job: BackgroundJob | null; logger: Logger },
): void {
  const reloadedNames: string[] = [];
  const failures: { name: string; reason: string }[] = [];
  for (const { name, read } of files) {
    try {
      read();
      reloadedNames.push(name);
      job?.succeeded(name);
    } catch (error) {
      failures.push({ name, reason: (error as Error).message });
    }
  }
  // Log after reloading, so that the line goes to the new log file.
  logger.log("info", "reloaded (SIGHUP)", { files: reloadedNames.join(", ") || "none" });
  for (const { name, reason } of failures) {
    logger.log("error", `failed to reload the ${name}; keeping the previous version`, { reason });
  }
  for (const { name, reason } of failures) job?.failed(reason, name);
}
