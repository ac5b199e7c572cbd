/**
 * The open files of the real disks, with the number of operations that use them.
 *
 * @module
 */

import { assert, type DiskFile, type DiskRead, type DiskWrite } from "../../world/mod.ts";
import type { FileId } from "./name_watch.ts";

/** An open file of a real disk: `handle` is its descriptor. */
export class OpenFile implements DiskFile {
  readonly name: string;
  readonly handle: number;
  /** A second descriptor, for writes that bypass the page cache; `null` if the file system has no direct writes. */
  readonly directFd: number | null;
  /**
   * The second descriptor in any case; `null` if the disk is only read. ⛔ It is opened together with the first one: the
   * system tells each descriptor once of a write that it has lost, and none that is opened later.
   */
  readonly syncFd: number | null;
  /** See {@link FileId}. */
  readonly id: FileId | null;
  sizeBytes: number;
  readonly isSparse: boolean;
  /** Operations in flight. The descriptor stays open until they are done: the system would reuse its number. */
  users = 0;
  closed = false;
  onIdle: (() => void) | null = null;
  /** Whether the directory entry was synced since this process opened the file. */
  entrySynced = false;

  constructor(
    name: string,
    opened: Pick<OpenFile, "handle" | "directFd" | "syncFd" | "id" | "sizeBytes"> & {
      isSparse?: boolean;
    },
  ) {
    this.name = name;
    this.handle = opened.handle;
    this.directFd = opened.directFd;
    this.syncFd = opened.syncFd;
    this.id = opened.id;
    this.sizeBytes = opened.sizeBytes;
    this.isSparse = opened.isSparse ?? false;
  }
}

/** Counts an operation on each file. Checks all files first. */
export function acquire(
  transfers: readonly (DiskWrite | DiskRead)[],
  files: readonly DiskFile[],
): void {
  for (const { file, fileOffset, buffer, bufferOffset, length } of transfers) {
    checkOpen(file);
    assert(
      fileOffset >= 0 && bufferOffset >= 0 && length >= 0 && bufferOffset + length <= buffer.length,
      "a transfer is within its buffer",
    );
  }
  for (const file of files) checkOpen(file);
  for (const { file } of transfers) (file as OpenFile).users++;
  for (const file of files) (file as OpenFile).users++;
}

/** Undoes `acquire`. Afterwards a file that is waiting for it can be closed. */
export function release(
  transfers: readonly (DiskWrite | DiskRead)[],
  files: readonly DiskFile[],
): void {
  for (const { file } of transfers) releaseOne(file as OpenFile);
  for (const file of files) releaseOne(file as OpenFile);
}

function checkOpen(file: DiskFile): void {
  assert(!(file as OpenFile).closed, `file ${file.name} is still open`);
}

function releaseOne(file: OpenFile): void {
  if (--file.users === 0 && file.onIdle !== null) file.onIdle();
}
