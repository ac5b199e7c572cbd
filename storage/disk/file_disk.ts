/**
 * The fallback disk backend, based on positional reads and writes. Used if native I/O is
 * unavailable or disabled.
 *
 * @module
 */

import * as fs from "node:fs";
import {
  assert,
  type Disk,
  type DiskFile,
  type DiskRead,
  type DiskWrite,
} from "../../world/mod.ts";
import { settle } from "./calls.ts";
import { DirectoryDisk } from "./directory.ts";
import { diskErrorFrom } from "./disk_errors.ts";
import { onCommitEnded, onCommitStarted, release } from "./open_file.ts";

/** Maximum number of concurrent reads in the thread pool, per call. */
const READ_CONCURRENCY = 8;

/** A {@link Disk} based on `node:fs`. Created by `openDisk`. */
export class FileDisk extends DirectoryDisk implements Disk {
  override readonly backend = "file";
  #committing = false;

  newBuffer(lengthBytes: number): Uint8Array {
    return new Uint8Array(lengthBytes);
  }

  async commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    assert(!this.#committing, "only one commit may be in flight");
    this.assertWritable();
    const opening = this.descriptors.acquire(writes, syncs);
    this.#committing = true;
    if (opening !== undefined) {
      await opening.catch((error) => {
        this.#committing = false;
        throw error;
      });
    }
    let hasSucceeded = false;
    onCommitStarted(syncs);
    try {
      for (const write of writes) this.writeOnMainThread(write);
      // Wait for all syncs even if one fails, so that none is still in flight when the commit
      // returns.
      const syncResults = await Promise.allSettled(
        syncs.map((file) => settle((done) => fs.fdatasync(file.handle, done))),
      );
      for (const [index, result] of syncResults.entries()) {
        if (result.status === "rejected") {
          throw this.recordFailure(diskErrorFrom(result.reason, "sync", syncs[index]!.name));
        }
      }
      hasSucceeded = true;
    } finally {
      onCommitEnded(writes, hasSucceeded ? syncs : []);
      release(writes, syncs);
      this.#committing = false;
    }
  }

  override async read(reads: readonly DiskRead[]): Promise<void> {
    const opening = this.descriptors.acquire(reads, []);
    if (opening !== undefined) await opening;
    try {
      let next = 0;
      let firstError: unknown = null;
      const work = async () => {
        while (next < reads.length && firstError === null) {
          const read = reads[next++]!;
          try {
            read.got = await readFully(read);
          } catch (error) {
            firstError ??= diskErrorFrom(error, "read", read.file.name);
          }
        }
      };
      await Promise.all(Array.from({ length: Math.min(READ_CONCURRENCY, reads.length) }, work));
      if (firstError !== null) throw firstError;
    } finally {
      release(reads, []);
    }
  }
}

async function readFully(read: DiskRead): Promise<number> {
  let got = 0;
  while (got < read.length) {
    const count = await new Promise<number>((resolve, reject) =>
      fs.read(
        read.file.handle,
        read.buffer,
        read.bufferOffset + got,
        read.length - got,
        read.fileOffset + got,
        (error, count) => error ? reject(error) : resolve(count),
      )
    );
    if (count === 0) break;
    got += count;
  }
  return got;
}
