/**
 * Small files, such as checkpoints, that are replaced atomically. The store is unreadable after a
 * restart without them. This process therefore keeps the files that it wrote open, in order to
 * restore them if they are deleted externally.
 *
 * @module
 */

import fs from "node:fs";
import type { DiskError } from "../../world/mod.ts";
import { IS_NODE } from "../../world/real/mod.ts";
import { closeDescriptor, openDescriptor, settle, writeFully } from "./calls.ts";
import { diskErrorFrom } from "./disk_errors.ts";

/** File name suffix of a file that is still being written. */
export const TEMPORARY_SUFFIX = ".tmp";

/**
 * Larger files are written on another thread. For smaller ones, dispatching takes longer than the
 * write.
 */
const INLINE_WRITE_BYTES_MAX = 64 * 1024;

/** Callbacks of the disk that owns the files. */
export interface SmallFilesOwner {
  /** Throws if the directory was replaced or a sync has failed. */
  assertWritable(): void;
  /** Called for every failure. Returns the error to throw. */
  recordFailure(error: DiskError): DiskError;
}

/**
 * Writes and restores the small files of one directory, and owns their descriptors. Used by
 * `DirectoryDisk`.
 */
export class SmallFiles {
  readonly #directory: string;
  readonly #owner: SmallFilesOwner;
  /** Descriptors by name. */
  readonly #descriptors = new Map<string, number>();
  /**
   * Tail of the write queue. Writes are serialized, so that none closes a descriptor that another
   * is reading.
   */
  #queueTail: Promise<unknown> = Promise.resolve();

  constructor(directory: string, owner: SmallFilesOwner) {
    this.#directory = directory;
    this.#owner = owner;
  }

  /** Replaces a file, atomically and durably. @throws {DiskError} */
  write(name: string, bytes: Uint8Array): Promise<void> {
    return this.#enqueue(() => this.#write(name, bytes));
  }

  /** Rewrites files that were deleted externally. After a failure, the next check retries. */
  async restore(): Promise<void> {
    for (const name of [...this.#descriptors.keys()]) {
      if (await this.#exists(name)) continue;
      await this.#enqueue(async () => {
        const fd = this.#descriptors.get(name);
        if (fd !== undefined) await this.#write(name, readFully(fd));
      }).catch(() => {});
    }
  }

  /**
   * Deletes any file in the directory. A small file remains subject to `restore` until its deletion
   * succeeds.
   */
  remove(name: string): Promise<void> {
    const unlink = () => fs.promises.rm(`${this.#directory}/${name}`, { force: true });
    if (!this.#descriptors.has(name)) return unlink();
    return this.#enqueue(() => unlink().then(() => this.#setDescriptor(name, null)));
  }

  async close(): Promise<void> {
    await this.#queueTail;
    for (const name of [...this.#descriptors.keys()]) this.#setDescriptor(name, null);
  }

  /** Returns true unless the file is known to be missing, so that other errors cause no rewrite. */
  #exists(name: string): Promise<boolean> {
    return fs.promises.stat(`${this.#directory}/${name}`)
      .then(() => true, (error) => error.code !== "ENOENT");
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    const done = this.#queueTail.then(work);
    this.#queueTail = done.catch(() => {});
    return done;
  }

  async #write(name: string, bytes: Uint8Array): Promise<void> {
    const path = `${this.#directory}/${name}`;
    const temporary = path + TEMPORARY_SUFFIX;
    let op: DiskError["op"] = "write";
    let fd: number | null = null;
    let directory: number | null = null;
    try {
      this.#owner.assertWritable();
      const { O_RDONLY, O_RDWR, O_CREAT, O_TRUNC } = fs.constants;
      const temporaryFd = await openDescriptor(temporary, O_RDWR | O_CREAT | O_TRUNC);
      fd = temporaryFd;
      // Use `Deno.writeFile`, because `fs.write` would also run on this thread.
      if (!IS_NODE && bytes.length > INLINE_WRITE_BYTES_MAX) {
        await Deno.writeFile(temporary, bytes, { create: false });
      } else writeFully(temporaryFd, { bytes, start: 0, end: bytes.length, fileOffset: 0 });
      // A failure here loses nothing, because the old file still exists. Some file systems report
      // ENOSPC only now.
      await settle((done) => fs.fsync(temporaryFd, done));
      // Open the directory before the rename. A failed sync is fatal, and EMFILE must not be
      // mistaken for one.
      const parent = await openDescriptor(this.#directory, O_RDONLY);
      directory = parent;
      await fs.promises.rename(temporary, path);
      this.#setDescriptor(name, temporaryFd);
      fd = null;
      op = "sync";
      await settle((done) => fs.fsync(parent, done));
    } catch (error) {
      // Delete the temporary file only if we opened it. It may belong to a process that replaced
      // the directory.
      const isOwnFile = fd !== null;
      if (isOwnFile) await fs.promises.rm(temporary, { force: true }).catch(() => {});
      throw this.#owner.recordFailure(diskErrorFrom(error, op, name));
    } finally {
      for (const open of [fd, directory]) if (open !== null) closeDescriptor(open);
    }
  }

  #setDescriptor(name: string, fd: number | null): void {
    const previousFd = this.#descriptors.get(name);
    if (fd === null) this.#descriptors.delete(name);
    else this.#descriptors.set(name, fd);
    if (previousFd !== undefined) closeDescriptor(previousFd);
  }
}

function readFully(fd: number): Uint8Array {
  const bytes = new Uint8Array(fs.fstatSync(fd).size);
  for (let at = 0; at < bytes.length;) {
    const got = fs.readSync(fd, bytes, at, bytes.length - at, at);
    if (got === 0) throw new Error("unexpected end of file");
    at += got;
  }
  return bytes;
}
