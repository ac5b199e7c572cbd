/**
 * The open files of the real disks, with the number of operations that use them.
 *
 * @module
 */

import { assert, type DiskFile, type DiskRead, type DiskWrite } from "../../world/mod.ts";

/** What the system has given for a file. */
export type Descriptors = Pick<OpenFile, "handle" | "directFd" | "syncFd" | "id">;

const NO_DESCRIPTORS: Descriptors = { handle: -1, directFd: null, syncFd: null, id: null };

/** Identifies a file independently of its name. */
export interface FileId {
  dev: number;
  ino: number;
}

/** An open file of a real disk: `handle` is its descriptor. An *idle* one has none until its next use. */
export class OpenFile implements DiskFile {
  readonly name: string;
  handle = -1;
  /** A second descriptor, for writes that bypass the page cache; `null` if the file system has no direct writes. */
  directFd: number | null = null;
  /**
   * The second descriptor in any case; `null` if the disk is only read. ⛔ It is opened together with the first one: the
   * system tells each descriptor once of a write that it has lost, and none that is opened later.
   */
  syncFd: number | null = null;
  /** See {@link FileId}. An idle file has none: some file systems keep an id only while the file is open. */
  id: FileId | null = null;
  sizeBytes: number;
  readonly isSparse: boolean;
  /** Operations in flight. The descriptor stays open until they are done: the system would reuse its number. */
  users = 0;
  /** An operation has begun since the pool last considered closing it. */
  wasUsed = true;
  /** Number of changes that have ended, well or not, and how many of them a sync has covered. */
  changes = 0;
  syncedChanges = 0;
  /** The value of `changes` when the commit in flight began. */
  commitChanges = 0;
  closed = false;
  onIdle: (() => void) | null = null;
  /** Whether the directory entry was synced since this process opened the file. */
  entrySynced = false;

  constructor(
    name: string,
    opened: Partial<Descriptors> & { sizeBytes: number; isSparse?: boolean },
  ) {
    this.name = name;
    this.sizeBytes = opened.sizeBytes;
    this.isSparse = opened.isSparse ?? false;
    if (opened.handle !== undefined) this.setDescriptors({ ...NO_DESCRIPTORS, ...opened });
  }

  get isIdle(): boolean {
    return this.handle < 0;
  }

  /** `null` makes it idle. */
  setDescriptors(descriptors: Descriptors | null): void {
    const { directFd, handle, id, syncFd } = descriptors ?? NO_DESCRIPTORS;
    this.handle = handle;
    this.directFd = directFd;
    this.syncFd = syncFd;
    this.id = id;
  }
}

/** Call it when writes beside commits have ended, well or not. */
export function markWritten(writes: readonly DiskWrite[]): void {
  for (const { file } of writes) (file as OpenFile).changes++;
}

/** Call it before a commit's first write. */
export function onCommitStarted(syncs: readonly DiskFile[]): void {
  for (const file of syncs as readonly OpenFile[]) file.commitChanges = file.changes;
}

/** Call it when a commit has ended. `synced`: its files, if it has succeeded. */
export function onCommitEnded(writes: readonly DiskWrite[], synced: readonly DiskFile[]): void {
  // Its syncs cover its own writes, but none that has ended meanwhile.
  for (const file of synced as readonly OpenFile[]) {
    if (file.commitChanges === file.changes) file.commitChanges = -1;
  }
  markWritten(writes);
  for (const file of synced as readonly OpenFile[]) {
    if (file.commitChanges === -1) file.syncedChanges = file.changes;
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
  for (const { file } of transfers) acquireOne(file as OpenFile);
  for (const file of files) acquireOne(file as OpenFile);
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

function acquireOne(file: OpenFile): void {
  file.users++;
  file.wasUsed = true;
}

function releaseOne(file: OpenFile): void {
  if (--file.users === 0 && file.onIdle !== null) file.onIdle();
}
