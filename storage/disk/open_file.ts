/**
 * The open files of the real disk backends, and their reference counts.
 *
 * @module
 */

import { assert, type DiskFile, type DiskRead, type DiskWrite } from "../../world/mod.ts";

/** The descriptors and inode id of an open file. */
export type Descriptors = Pick<OpenFile, "handle" | "directFd" | "syncFd" | "id">;

const NO_DESCRIPTORS: Descriptors = { handle: -1, directFd: null, syncFd: null, id: null };

/** Identifies a file independently of its name. */
export interface FileId {
  dev: number;
  ino: number;
}

/**
 * An open file of a real disk. `handle` is its descriptor. An *idle* file has no descriptors until
 * its next use.
 */
export class OpenFile implements DiskFile {
  readonly name: string;
  handle = -1;
  /** The O_DIRECT descriptor, or `null` if direct writes are unsupported. */
  directFd: number | null = null;
  /**
   * A second descriptor of the file, for syncs that run concurrently with commits. It is `directFd`
   * if there is one, and `null` on a read-only disk. ⛔ It is opened together with `handle`, because
   * the kernel reports a writeback error only to descriptors that were already open.
   */
  syncFd: number | null = null;
  /**
   * See {@link FileId}. `null` while idle, because on some file systems the id is stable only while
   * a file is open.
   */
  id: FileId | null = null;
  sizeBytes: number;
  readonly isSparse: boolean;
  /**
   * Number of in-flight operations. The descriptor stays open until it is 0, or the kernel could
   * reuse its number.
   */
  users = 0;
  /** Whether an operation has started since the pool last considered evicting the file. */
  wasUsed = true;
  /**
   * Number of completed modifications, successful or not, and how many of them are covered by a
   * sync.
   */
  changes = 0;
  syncedChanges = 0;
  /** The value of `changes` when the in-flight commit started. */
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

  /** Sets the descriptors. `null` makes the file idle. */
  setDescriptors(descriptors: Descriptors | null): void {
    const { directFd, handle, id, syncFd } = descriptors ?? NO_DESCRIPTORS;
    assert(
      this.isIdle || this.syncedChanges === this.changes,
      "CL6: a file keeps its descriptors until its writes are synced",
    );
    assert(syncFd !== handle, "commits and checkpoints sync through different descriptors");
    this.handle = handle;
    this.directFd = directFd;
    this.syncFd = syncFd;
    this.id = id;
  }
}

/** Records that writes have completed, whether or not they succeeded. */
export function markWritten(writes: readonly DiskWrite[]): void {
  for (const { file } of writes) (file as OpenFile).changes++;
}

/** Must be called before a commit's first write. */
export function onCommitStarted(syncs: readonly DiskFile[]): void {
  for (const file of syncs as readonly OpenFile[]) file.commitChanges = file.changes;
}

/**
 * Must be called when a commit completes. `synced` lists its synced files, and is empty if it
 * failed.
 */
export function onCommitEnded(writes: readonly DiskWrite[], synced: readonly DiskFile[]): void {
  // A commit's syncs cover its own writes, but not other writes that completed while it was in
  // flight.
  for (const file of synced as readonly OpenFile[]) {
    if (file.commitChanges === file.changes) file.commitChanges = -1;
  }
  markWritten(writes);
  for (const file of synced as readonly OpenFile[]) {
    if (file.commitChanges === -1) file.syncedChanges = file.changes;
  }
}

/** Validates all transfers and files, then increments each file's reference count. */
export function acquire(
  transfers: readonly (DiskWrite | DiskRead)[],
  files: readonly DiskFile[],
): void {
  for (const { file, fileOffset, buffer, bufferOffset, length } of transfers) {
    checkOpen(file);
    assert(
      fileOffset >= 0 && bufferOffset >= 0 && length >= 0 && bufferOffset + length <= buffer.length,
      "the transfer must be within its buffer",
    );
  }
  for (const file of files) checkOpen(file);
  for (const { file } of transfers) acquireOne(file as OpenFile);
  for (const file of files) acquireOne(file as OpenFile);
}

/** Reverses `acquire`, and lets a pending close proceed. */
export function release(
  transfers: readonly (DiskWrite | DiskRead)[],
  files: readonly DiskFile[],
): void {
  for (const { file } of transfers) releaseOne(file as OpenFile);
  for (const file of files) releaseOne(file as OpenFile);
}

function checkOpen(file: DiskFile): void {
  assert(!(file as OpenFile).closed, `file ${file.name} must be open`);
}

function acquireOne(file: OpenFile): void {
  file.users++;
  file.wasUsed = true;
}

function releaseOne(file: OpenFile): void {
  if (--file.users === 0 && file.onIdle !== null) file.onIdle();
}
