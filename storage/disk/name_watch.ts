/**
 * Checks that open files still exist under their names.
 *
 * When a directory is deleted, moved or replaced by a copy, or a volume is mounted over it, a process can write
 * on. Each sync succeeds, and the next process finds nothing of it.
 *
 * @module
 */

import fs from "node:fs";
import { DiskError } from "../../world/mod.ts";
import type { FileId, OpenFile } from "./open_file.ts";

/** Time between two checks, in milliseconds. */
const LOOK_EVERY_MS = 2000;
/** Number of files per check. A large store has more; the others follow in the next checks. */
const FILES_PER_CHECK = 100;
/** Errors that mean that the name leads nowhere. ESTALE: the server of a network file system has deleted it. */
const GONE_ERRORS = ["ENOENT", "ENOTDIR", "ESTALE"];

/** The id of an open file; `null` if the file system gives another one each time. */
export async function fileIdOf(fd: number, path: string): Promise<FileId | null> {
  const id = fs.fstatSync(fd);
  return isSame(id, await fs.promises.stat(path)) ? { dev: id.dev, ino: id.ino } : null;
}

/** Checks a disk's open files regularly. Does not keep the process alive. */
export class NameWatch {
  /** Resolves when a file no longer exists under its name. */
  readonly lost: Promise<DiskError>;
  readonly #directory: string;
  readonly #files: ReadonlySet<OpenFile>;
  readonly #afterCheck: () => Promise<void>;
  readonly #timer: ReturnType<typeof setInterval>;
  #onLost!: (error: DiskError) => void;
  #looking: Promise<void> | null = null;
  /** Where the next check continues. Idle files take their own turns, so that they don't delay those in use. */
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
      this.#looking ??= this.#check().finally(() => this.#looking = null);
    }, LOOK_EVERY_MS);
    this.#timer.unref();
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await this.#looking;
  }

  async #check(): Promise<void> {
    for (const file of [...this.#nextFiles("used"), ...this.#nextFiles("idle")]) {
      // The store itself may have closed and deleted the file meanwhile.
      if (await this.#isThere(file) || file.closed) continue;
      clearInterval(this.#timer);
      return this.#onLost(
        new DiskError(
          "open",
          "NotFound",
          file.name,
          `${file.name} is not in ${this.#directory} any more: it was deleted, moved or replaced while it was in use.`,
        ),
      );
    }
    await this.#afterCheck();
  }

  #nextFiles(kind: "used" | "idle"): OpenFile[] {
    const files = [...this.#files].filter(({ isIdle }) => isIdle === (kind === "idle"));
    if (this.#next[kind] >= files.length) this.#next[kind] = 0;
    return files.slice(this.#next[kind], this.#next[kind] += FILES_PER_CHECK);
  }

  async #isThere({ id, name }: OpenFile): Promise<boolean> {
    try {
      const found = await fs.promises.stat(`${this.#directory}/${name}`);
      return id === null || isSame(id, found);
    } catch (error) {
      return !GONE_ERRORS.includes((error as NodeJS.ErrnoException).code ?? "");
    }
  }
}

function isSame(a: FileId, b: FileId): boolean {
  return a.dev === b.dev && a.ino === b.ino;
}
