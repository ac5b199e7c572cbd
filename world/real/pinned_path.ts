/**
 * Walks a directory tree that other processes can modify, without following symbolic links.
 *
 * Checking a path before using it is a TOCTOU race:
 *
 * 1. The node checks that `a` is a directory.
 * 2. An attacker replaces `a` with a link to the data directory.
 * 3. The node deletes `a/b`.
 *
 * Each component is therefore opened with `O_PATH | O_NOFOLLOW`, and the next call refers to it as
 * `/proc/self/fd/N`. The kernel resolves that to the opened inode, like `openat(2)`. `O_PATH` does
 * not open the file itself, so a FIFO cannot block and no device driver runs. Without `/proc`
 * (macOS), links are still rejected, but the race remains.
 *
 * @module
 */

import { constants, existsSync } from "node:fs";
import { type FileHandle, lstat, open, stat } from "node:fs/promises";

/** From `<fcntl.h>`, on x86-64 and arm64. */
const O_PATH = 0o10000000;
const DESCRIPTORS = "/proc/self/fd";
const HAS_DESCRIPTORS = Deno.build.os === "linux" && existsSync(DESCRIPTORS);

/** An entry that should be a directory is a symbolic link. */
export class LinkedDirectoryError extends Error {}

/**
 * An entry that should be a regular file is a symbolic link, a directory, a FIFO, a socket or a
 * device.
 */
export class IrregularFileError extends Error {}

/** An open directory. Its methods throw system errors that have a `code`. */
export class PinnedDirectory implements AsyncDisposable {
  /**
   * Refers to this directory until it is closed, even if the original path is renamed or replaced.
   */
  readonly path: string;
  readonly #handle: FileHandle | null;

  private constructor(path: string, handle: FileHandle | null) {
    this.path = handle === null ? path : `${DESCRIPTORS}/${handle.fd}`;
    this.#handle = handle;
  }

  /** Opens a path that the operator configured. It may contain symbolic links. */
  static async openRoot(path: string): Promise<PinnedDirectory> {
    if (HAS_DESCRIPTORS) {
      return new PinnedDirectory(path, await open(path, O_PATH | constants.O_DIRECTORY));
    }
    await stat(`${path}/.`);
    return new PinnedDirectory(path, null);
  }

  /**
   * Returns an entry's path. ⛔ Use it only in calls that follow no link: lstat, mkdir, rename,
   * unlink, `O_EXCL`.
   */
  pathOf(entry: string): string {
    return `${this.path}/${entry}`;
  }

  /** Opens a subdirectory. @throws {LinkedDirectoryError} */
  async openDirectory(entry: string): Promise<PinnedDirectory> {
    const path = this.pathOf(entry);
    if (!HAS_DESCRIPTORS) {
      await rejectSymlink(path, entry);
      return await PinnedDirectory.openRoot(path);
    }
    try {
      return new PinnedDirectory(
        path,
        await open(path, O_PATH | constants.O_DIRECTORY | constants.O_NOFOLLOW),
      );
    } catch (error) {
      if ((error as { code?: string }).code === "ENOTDIR") await rejectSymlink(path, entry);
      throw error;
    }
  }

  /** Opens a regular file for reading. @throws {IrregularFileError} */
  async openFile(entry: string): Promise<Deno.FsFile> {
    const path = this.pathOf(entry);
    await using handle = HAS_DESCRIPTORS ? await open(path, O_PATH | constants.O_NOFOLLOW) : null;
    const info = await (handle?.stat() ?? lstat(path));
    if (!info.isFile()) throw new IrregularFileError("not a regular file");
    return await Deno.open(handle === null ? path : `${DESCRIPTORS}/${handle.fd}`);
  }

  /** Makes the directory's entries durable. */
  async sync(): Promise<void> {
    using opened = await Deno.open(this.path);
    await opened.sync();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#handle?.close();
  }
}

async function rejectSymlink(path: string, entry: string): Promise<void> {
  if (!(await lstat(path)).isSymbolicLink()) return;
  throw new LinkedDirectoryError(
    `${entry} is a symbolic link, which Walrus does not follow inside a bucket. Remove it, or use a bind mount`,
  );
}
