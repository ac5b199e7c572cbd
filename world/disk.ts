/**
 * The injectable disk: one directory of files. Its main calls are batched. A commit is a list of
 * writes and the files to sync afterwards, and a read is a list of ranges. The real implementations
 * are in `storage/disk/` (io_uring through the native shim, and plain file I/O). The simulated one
 * is in `tests/sim/world/`.
 *
 * @module
 */

/**
 * A write may bypass the page cache if its file offset, buffer offset and length are multiples of
 * this, and its buffer comes from {@link Disk.newBuffer}. That is several times faster for large
 * writes. Other writes are equally correct, and one file may get both kinds.
 */
export const DIRECT_BLOCK_BYTES = 4096;

/** An open file. It is valid only for the disk that opened it. */
export interface DiskFile {
  readonly name: string;
  /** A small integer that is unique among the disk's active files. It may change between calls. */
  readonly handle: number;
  /** The file length after `open` or the last `allocate`, even a failed one. */
  sizeBytes: number;
  /**
   * Whether `open` found fewer allocated bytes than the file length, so that the file may have
   * holes.
   */
  readonly isSparse?: boolean;
}

/** A range of bytes within a file's length. */
export interface DiskRange {
  file: DiskFile;
  fileOffset: number;
  length: number;
}

/**
 * Writes `length` bytes of `buffer`, from `bufferOffset`, at `fileOffset`. Do not modify the buffer
 * until it completes.
 */
export interface DiskWrite {
  file: DiskFile;
  fileOffset: number;
  buffer: Uint8Array;
  bufferOffset: number;
  length: number;
  /**
   * Whether to write through the page cache, because the range will soon be read or partially
   * rewritten.
   */
  throughCache?: boolean;
}

/** Reads `length` bytes at `fileOffset` into `buffer` at `bufferOffset`. */
export interface DiskRead {
  file: DiskFile;
  fileOffset: number;
  buffer: Uint8Array;
  bufferOffset: number;
  length: number;
  /**
   * Set by the disk: the number of bytes read. It is less than `length` only at the end of the
   * file.
   */
  got: number;
}

/** Options of {@link Disk.open}. */
export interface OpenOptions {
  create: boolean;
  /** With `create`: fail if the file exists, and leave it unchanged. */
  mustBeNew?: boolean;
}

/** Options of {@link Disk.openIdle}. */
export interface IdleOpenOptions {
  tailBytes: number;
  /**
   * Called for each file, in order. `tail` is `null` if it is unreadable. ⚠ It is valid only during
   * the call.
   */
  onFile(file: DiskFile, tail: Uint8Array | null): void;
}

/**
 * The only interface to durable storage.
 *
 * ⛔ After a failed sync (`op: "sync"`), the state on disk is unknown, and the kernel clears the
 * error, so the next sync succeeds. All later modifying calls therefore fail with the original
 * error. Reads still work.
 */
export interface Disk {
  /** Reported in the startup log, in `METRICS` and by benchmarks. */
  readonly backend: "io_uring" | "file" | "simulated";
  /** The reason for choosing this backend, as one clause. */
  readonly reason: string;
  /**
   * Resolves if an open file is deleted, moved or replaced. Data written to it is then
   * unrecoverable.
   */
  readonly lost: Promise<DiskError>;
  /**
   * Allocates zeroed, garbage-collected memory that is aligned for direct I/O (see
   * {@link DIRECT_BLOCK_BYTES}).
   */
  newBuffer(lengthBytes: number): Uint8Array;
  /** Names and sizes of all files in the directory. */
  list(): Promise<{ name: string; sizeBytes: number }[]>;
  /**
   * Opens for reading and writing.
   *
   * @throws {DiskError} `NotFound` if it is missing and `create` is false; `Exists` if `mustBeNew`
   * is violated.
   */
  open(name: string, options: OpenOptions): Promise<DiskFile>;
  /**
   * An optional, faster way than `open` and `read` to open thousands of existing files and read
   * their last bytes. The files use no descriptor until they are accessed. @throws {DiskError}
   */
  openIdle?(names: readonly string[], options: IdleOpenOptions): Promise<void>;
  /**
   * Sets the file's length to `sizeBytes` and reserves its blocks. New bytes read as zeroes. A
   * smaller size truncates the file. `tail` becomes the file's last bytes. On success, the length,
   * the directory entry and `tail` are durable.
   *
   * On failure, `file.sizeBytes` is the actual length, and the place of `tail` may hold anything.
   * The length is usually the old one. It differs if the file was already truncated, or if an
   * extension could not be undone. A retry with any size is safe.
   *
   * @throws {DiskError} `NoSpace`.
   */
  allocate(file: DiskFile, sizeBytes: number, tail?: Uint8Array): Promise<void>;
  /**
   * Returns the blocks of a range to the file system. The range reads as zeroes afterwards, durably
   * after the next sync. ⛔ No write to the range may be in flight.
   *
   * @returns false if the platform or file system does not support it. Any part of the range may
   * then be a hole.
   */
  punchHole(range: DiskRange): Promise<boolean>;
  /**
   * Reallocates the blocks of a range, so that writes to it cannot run out of space. The range must
   * hold no live data.
   *
   * @throws {DiskError} `NoSpace`.
   */
  fillHole(range: DiskRange): Promise<void>;
  closeFile(file: DiskFile): Promise<void>;
  /**
   * Durably deletes a closed file, if it exists. After a failure the file may or may not exist, so
   * retry.
   */
  remove(name: string): Promise<void>;
  /**
   * Completes all `writes`, then runs one fdatasync for each of `syncs`. Only one commit may be in
   * flight. After a failure, any part of it may have reached the disk.
   *
   * @throws {DiskError} `op: "write"`: no file was synced, and the store may continue.
   * `op: "sync"`: fatal.
   */
  commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void>;
  /**
   * Completes all `writes`, concurrently with commits. They are durable after any sync that starts
   * after they complete. Only one call may be in flight, and its ranges must not overlap those of a
   * commit. After a failure, any part of it may have reached the disk.
   *
   * @throws {DiskError} `op: "write"`.
   */
  write(writes: readonly DiskWrite[]): Promise<void>;
  /**
   * Writes a few blocks to the page cache without syncing, which costs less than `commit`. They
   * survive a process crash, and are durable after the next sync. Don't mix this with `write` or
   * `commit` writes to the same file.
   *
   * @throws {DiskError} `op: "write"`.
   */
  writeCached(write: DiskWrite): Promise<void>;
  /**
   * Like `writeCached`, but the write is complete when the call returns. The file must have an
   * unsynced write, because only then is it certain to have a descriptor.
   *
   * @throws {DiskError} `op: "write"`.
   */
  writeNow(write: DiskWrite): void;
  /**
   * Syncs files sequentially, concurrently with commits and reads. Covers all writes that completed
   * before the call.
   *
   * @throws {DiskError} `op: "sync"`: fatal.
   */
  sync(files: readonly DiskFile[]): Promise<void>;
  /**
   * Syncs files and drops them from the page cache, so that later reads return what is on disk.
   * Call it after an unclean shutdown, before writing. If a write of the previous process failed,
   * the page cache may still hold its bytes, and later writes to the same range may be lost even
   * though their sync succeeds.
   *
   * @throws {DiskError} `op: "sync"`: fatal.
   */
  reload(files: readonly DiskFile[]): Promise<void>;
  /** Performs all `reads` and sets `got` in each. Any number of calls may be in flight. */
  read(reads: readonly DiskRead[]): Promise<void>;
  /**
   * The content of a small file, or `null` if it doesn't exist. `isUncached` first evicts it from
   * the page cache.
   */
  readSmall(name: string, options?: { isUncached: boolean }): Promise<Uint8Array | null>;
  /**
   * Replaces a small file atomically and durably (temporary file, sync, rename, sync of the
   * directory).
   */
  writeSmall(name: string, bytes: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

/**
 * The read-only subset of {@link Disk}. Code that has only this cannot corrupt files, even if it
 * misinterprets them.
 */
export interface ReadableDisk
  extends Pick<Disk, "list" | "closeFile" | "openIdle" | "read" | "readSmall"> {
  /** @throws {DiskError} `NotFound` if it is missing. */
  open(name: string, options: { create: false }): Promise<DiskFile>;
}

/** A failed disk operation. `code` determines how the log store reacts (see storage/mod.ts). */
export class DiskError extends Error {
  /** The class name, as a literal so that it survives bundling. */
  override readonly name = "DiskError";
  /** `message` names the operation and its failure. */
  constructor(
    readonly op: "open" | "allocate" | "write" | "sync" | "read" | "remove" | "list",
    readonly code: "NotFound" | "Exists" | "NoSpace" | "Denied" | "Io" | "Locked" | "Other",
    /** The file's name, or "" for the directory itself. */
    readonly file: string,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}
