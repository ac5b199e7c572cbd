/**
 * What a running node does at SIGHUP: it reads its certificates and passwords again, and reopens its log files.
 *
 * @module
 */

import type { BackgroundJob, JobDefinition } from "../server/common/mod.ts";
import type { Logger } from "../world/mod.ts";

/** One of these files. If the new file is not usable, `read` throws and changes nothing. */
export interface ReloadedFile {
  name: "log file" | "audit log" | "certificates" | "passwords";
  read: () => void;
}

/** A file that can't be reloaded would also make the next start fail. So one failure makes `check` fail. */
export const RELOAD_JOB: JobDefinition = {
  name: "file-reload",
  impact: "the node uses an old file, and may not start again",
  advice: "Fix the file, then send SIGHUP to the node",
  graceMs: 0,
};

/** Reads all files again. If one fails, the others are still read. `job`: `null` while the node starts. */
export function reloadFiles(
  files: readonly ReloadedFile[],
  { job, logger }: { job: BackgroundJob | null; logger: Logger },
): void {
  const done: string[] = [];
  const failures: { name: string; reason: string }[] = [];
  for (const { name, read } of files) {
    try {
      read();
      done.push(name);
      job?.succeeded(name);
    } catch (error) {
      failures.push({ name, reason: (error as Error).message });
    }
  }
  // Logged last, so that it goes to the new log file.
  logger.log("info", "reloaded (SIGHUP)", { files: done.join(", ") || "none" });
  for (const { name, reason } of failures) {
    logger.log("error", `can't reload the ${name}: the old ones stay in use`, { reason });
  }
  for (const { name, reason } of failures) job?.failed(reason, name);
}
