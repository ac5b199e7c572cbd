/**
 * Periodically checks that open files are still reachable by their paths.
 *
 * If the directory is deleted, moved, replaced by a copy or hidden by a mount, the process can keep
 * writing to its open files. Every sync succeeds, but the data is missing after a restart.
 *
 * @module
 */

import fs from "node:fs";
import { DiskError } from "../../world/mod.ts";
import { clearInterval, setInterval } from "../../world/real/timers.ts";
import type { FileId, OpenFile } from "./open_file.ts";

/** Interval between checks, in milliseconds. */
const CHECK_INTERVAL_MS = 2000;
/** Maximum number of files per check. A large store is covered over several checks. */
const FILES_PER_CHECK = 100;
/**
 * Errors that indicate a missing file. ESTALE means that it was deleted on a network file system's
 * server.
 */
const MISSING_FILE_ERRORS = ["ENOENT", "ENOTDIR", "ESTALE"];

/** Returns the id of an open file, or `null` if the file system has no stable inode numbers. */
export async function fileIdOf(fd: number, path: string): Promise<FileId | null> {
  const id = fs.fstatSync(fd);
  return isSameFile(id, await fs.promises.stat(path)) ? { dev: id.dev, ino: id.ino } : null;
}

/** Owns the timer that checks a disk's open files. The timer does not keep the process alive. */
export class NameWatch {
  /** Resolves when an open file is no longer at its path. */
  readonly lost: Promise<DiskError>;
  readonly #directory: string;
  readonly #files: ReadonlySet<OpenFile>;
  readonly #afterCheck: () => Promise<void>;
  readonly #timer: ReturnType<typeof setInterval>;
  #onLost!: (error: DiskError) => void;
  #checking: Promise<void> | null = null;
  /**
   * Start index of the next check. Idle files rotate separately, so that they don't delay checks of
   * active files.
   */
  readonly #next = { used: 0, idle: 0 };

  /** `afterCheck` is called after each check that found all files. */
  constructor(
    directory: string,
    files: ReadonlySet<OpenFile>,
    afterCheck: () => Promise<void>,
  ) {
    this.#directory = directory;
    this.#files = files;
    this.#afterCheck = afterCheck;
    this.lost = new Promise((resolve) => this.#onLost = resolve);
    this.#timer = setInterval(() => {
      this.#checking ??= this.#check().finally(() => this.#checking = null);
    }, CHECK_INTERVAL_MS);
    this.#timer.unref();
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await this.#checking;
  }

  async #check(): Promise<void> {
    for (const file of [...this.#nextFiles("used"), ...this.#nextFiles("idle")]) {
      // The store itself may have closed and deleted the file during the check.
      if (await this.#isAtPath(file) || file.closed) continue;
      clearInterval(this.#timer);
      return this.#onLost(
        new DiskError(
          "open",
          "NotFound",
          file.name,
          `${file.name} is no longer in ${this.#directory}: it was deleted, moved or replaced while in use.`,
        ),
      );
    }
    await this.#afterCheck();
  }

  #nextFiles(kind: "used" | "idle"): OpenFile[] {
    const files = [...this.#files].filter(({ isIdle }) => isIdle === (kind === "idle"));
    if (this.#next[kind] >= files.length) this.#next[kind] = 0;
    const first = this.#next[kind];
    this.#next[kind] += FILES_PER_CHECK;
    return files.slice(first, first + FILES_PER_CHECK);
  }

  async #isAtPath({ id, name }: OpenFile): Promise<boolean> {
    try {
      const currentId = await fs.promises.stat(`${this.#directory}/${name}`);
      return id === null || isSameFile(id, currentId);
    } catch (error) {
      return !MISSING_FILE_ERRORS.includes((error as NodeJS.ErrnoException).code ?? "");
    }
  }
}

function isSameFile(a: FileId, b: FileId): boolean {
  return a.dev === b.dev && a.ino === b.ino;
}
