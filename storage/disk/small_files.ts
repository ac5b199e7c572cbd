/**
 * Small files that are replaced as a whole. Those that this process wrote stay open, so that it can restore
 * them if somebody deletes them. Otherwise no later process could read the data.
 *
 * @module
 */

import fs from "node:fs";
import type { DiskError } from "../../world/mod.ts";
import { closeDescriptor, openDescriptor, settle, writeWhole } from "./calls.ts";
import { diskErrorFrom } from "./disk_errors.ts";

/** The end of the name of a file that is not complete yet. */
export const TEMPORARY_SUFFIX = ".tmp";

/** Longer files are written by another thread. For shorter ones the handover takes longer than the write. */
const WRITE_HERE_BYTES_MAX = 64 * 1024;

/** What the disk of these files knows. */
export interface SmallFilesOwner {
  /** Throws if another process uses the directory by now, or if a sync has failed. */
  mustTakeChanges(): void;
  /** Is told of every failure. Returns what to throw. */
  recordFailure(error: DiskError): DiskError;
}

/** The small files of one directory. */
export class SmallFiles {
  readonly #directory: string;
  readonly #owner: SmallFilesOwner;
  /** Descriptors by name. */
  readonly #written = new Map<string, number>();
  /** Writes run one at a time, so that none closes a descriptor that another one reads from. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(directory: string, owner: SmallFilesOwner) {
    this.#directory = directory;
    this.#owner = owner;
  }

  /** Replaces a file, atomically and durably. @throws {DiskError} */
  write(name: string, bytes: Uint8Array): Promise<void> {
    return this.#inTurn(() => this.#write(name, bytes));
  }

  /** Writes files again that somebody has deleted. After a failure the next check tries again. */
  async restore(): Promise<void> {
    for (const name of [...this.#written.keys()]) {
      if (await this.#isThere(name)) continue;
      await this.#inTurn(async () => {
        const fd = this.#written.get(name);
        if (fd !== undefined) await this.#write(name, readWhole(fd));
      }).catch(() => {});
    }
  }

  /** Deletes any file of the directory. One of these files is restored until its deletion has succeeded. */
  remove(name: string): Promise<void> {
    const unlink = () => fs.promises.rm(`${this.#directory}/${name}`, { force: true });
    if (!this.#written.has(name)) return unlink();
    return this.#inTurn(() => unlink().then(() => this.#keep(name, null)));
  }

  async close(): Promise<void> {
    await this.#last;
    for (const name of [...this.#written.keys()]) this.#keep(name, null);
  }

  /** If that can't be determined, the file counts as existing, and is not written again. */
  #isThere(name: string): Promise<boolean> {
    return fs.promises.stat(`${this.#directory}/${name}`)
      .then(() => true, (error) => error.code !== "ENOENT");
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => {});
    return done;
  }

  async #write(name: string, bytes: Uint8Array): Promise<void> {
    const path = `${this.#directory}/${name}`;
    const temporary = path + TEMPORARY_SUFFIX;
    let op: DiskError["op"] = "write";
    let fd: number | null = null;
    let directory: number | null = null;
    try {
      this.#owner.mustTakeChanges();
      const { O_RDONLY, O_RDWR, O_CREAT, O_TRUNC } = fs.constants;
      const opened = fd = await openDescriptor(temporary, O_RDWR | O_CREAT | O_TRUNC);
      // `fs.write` would run on this thread, too.
      if (bytes.length > WRITE_HERE_BYTES_MAX) {
        await Deno.writeFile(temporary, bytes, { create: false });
      } else writeWhole(opened, { bytes, start: 0, end: bytes.length, fileOffset: 0 });
      // If this fails, nothing is lost: the former file is still there. Some file systems say only now that they are full.
      await settle((done) => fs.fsync(opened, done));
      // ⛔ Before the rename: a failed sync is final, and a missing descriptor must not look like one.
      const parent = directory = await openDescriptor(this.#directory, O_RDONLY);
      await fs.promises.rename(temporary, path);
      this.#keep(name, opened);
      fd = null;
      op = "sync";
      await settle((done) => fs.fsync(parent, done));
    } catch (error) {
      // If this process has not opened it, it may belong to another one, which has replaced the directory.
      const isOurs = fd !== null;
      if (isOurs) await fs.promises.rm(temporary, { force: true }).catch(() => {});
      throw this.#owner.recordFailure(diskErrorFrom(error, op, name));
    } finally {
      for (const open of [fd, directory]) if (open !== null) closeDescriptor(open);
    }
  }

  #keep(name: string, fd: number | null): void {
    const former = this.#written.get(name);
    if (fd === null) this.#written.delete(name);
    else this.#written.set(name, fd);
    if (former !== undefined) closeDescriptor(former);
  }
}

function readWhole(fd: number): Uint8Array {
  const bytes = new Uint8Array(fs.fstatSync(fd).size);
  for (let at = 0; at < bytes.length;) {
    const got = fs.readSync(fd, bytes, at, bytes.length - at, at);
    if (got === 0) throw new Error("the file ends before its size");
    at += got;
  }
  return bytes;
}
