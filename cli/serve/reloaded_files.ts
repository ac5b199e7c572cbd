/**
 * A running node reloads its certificates and passwords when their files change. SIGHUP reloads
 * them immediately, and also reopens the log files.
 *
 * @module
 */

import type { BackgroundJob, JobDefinition } from "../../server/common/mod.ts";
import type { Clock, Logger, Timer } from "../../world/mod.ts";

/**
 * Interval between checks for changed files, in milliseconds. inotify misses changes on network
 * file systems.
 */
const POLL_MS = 2000;
/** Number of checks after which a failed reload is retried. */
const RETRY_POLLS = 15;

/** A file that is reloaded. If the new file is invalid, `read` throws and has no effect. */
export interface ReloadedFile {
  name: "log file" | "audit log" | "certificates" | "passwords";
  read: () => void;
  /** Without it, only SIGHUP reloads the file. */
  changes?: FileChanges;
}

/**
 * A file that fails to reload would also fail the next startup, so `walrus cli check` reports it
 * immediately.
 */
export const RELOAD_JOB: JobDefinition = {
  name: "file-reload",
  impact: "the node still uses the previous file, and may fail to restart",
  advice: "Fix the file. For a log file, also send SIGHUP to the node",
  graceMs: 0,
};

/** Detects changes of files that belong together, such as a certificate and its key. */
export class FileChanges {
  readonly #paths: readonly string[];
  #reported: string;
  #seen: string;
  #pollsUntilRetry = Infinity;

  private constructor(paths: readonly string[], state: string) {
    this.#paths = paths;
    this.#reported = state;
    this.#seen = state;
  }

  /** Call it before the files are first read, so that no change is missed. */
  static async of(paths: readonly (string | null)[]): Promise<FileChanges> {
    const given = paths.filter((path) => path !== null);
    return new FileChanges(given, await stateOf(given));
  }

  /**
   * Checks whether the files have changed. Returns true once for each change, but only when they
   * are the same in two consecutive calls, so that a half-written file isn't loaded.
   */
  async poll(): Promise<boolean> {
    const previous = this.#seen;
    this.#seen = await stateOf(this.#paths);
    if (this.#seen !== previous) return false;
    if (this.#seen === this.#reported && --this.#pollsUntilRetry > 0) return false;
    this.#reported = this.#seen;
    this.#pollsUntilRetry = Infinity;
    return true;
  }

  /**
   * Makes {@link poll} report the last change again after a while. Even a valid file can fail to
   * load, for example if the process has no free file descriptor.
   */
  retryLater(): void {
    this.#pollsUntilRetry = RETRY_POLLS;
  }
}

/**
 * Follows symbolic links, which Kubernetes and certbot replace. Ignores a pipe, which can be read
 * only once.
 */
async function stateOf(paths: readonly string[]): Promise<string> {
  const states = paths.map((path) =>
    Deno.stat(path).then(
      ({ ctime, ino, isFile, mtime, size }) => isFile && [ino, size, mtime, ctime],
      (error) => error.name,
    )
  );
  return JSON.stringify(await Promise.all(states));
}

/** Calls `reload` for each file that has changed, until it is cancelled. */
export function watchFiles(
  files: readonly ReloadedFile[],
  { clock, reload }: { clock: Pick<Clock, "after">; reload: (file: ReloadedFile) => void },
): Timer {
  let isCancelled = false;
  const poll = async () => {
    for (const file of files) if (await file.changes?.poll() && !isCancelled) reload(file);
    if (!isCancelled) timer = clock.after(POLL_MS, poll);
  };
  let timer = clock.after(POLL_MS, poll);
  return {
    cancel() {
      isCancelled = true;
      timer.cancel();
    },
  };
}

/**
 * Reloads all files. One failure doesn't prevent the other reloads. `job` is `null` during startup.
 */
export function reloadFiles(
  files: readonly ReloadedFile[],
  { cause, job, logger }: {
    cause: "SIGHUP" | "file changed";
    job: BackgroundJob | null;
    logger: Logger;
  },
): void {
  const reloadedNames: string[] = [];
  const failures: { name: string; reason: string }[] = [];
  for (const { changes, name, read } of files) {
    try {
      read();
      reloadedNames.push(name);
      job?.succeeded(name);
    } catch (error) {
      // SIGHUP also reads pipes, and a retry would block on them.
      if (cause === "file changed") changes?.retryLater();
      failures.push({ name, reason: (error as Error).message });
    }
  }
  // Log after reloading, so that the line goes to the new log file.
  logger.log("info", `reloaded (${cause})`, { files: reloadedNames.join(", ") || "none" });
  for (const { name, reason } of failures) {
    logger.log("error", `failed to reload the ${name}; keeping the previous version`, { reason });
  }
  for (const { name, reason } of failures) job?.failed(reason, name);
}
