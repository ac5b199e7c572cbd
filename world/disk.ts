/**
 * One directory of files, as an argument. Its main calls take whole batches: a commit is a list of writes and the files
 * to sync after them, and a read is a list of ranges. The real implementations are in `storage/disk/` (io_uring through
 * the shim, and plain file calls), the simulated one is in `tests/sim/world/`.
 *
 * @module
 */

/**
 * A write may bypass the page cache if its file offset, buffer offset and length are multiples of this, and its buffer
 * comes from {@link Disk.newBuffer}. That is several times faster for large writes. Other writes are equally correct,
 * and one file may get both kinds.
 */
export const DIRECT_BLOCK_BYTES = 4096;

/** An open file. Only the disk that opened it knows what the numbers mean. */
export interface DiskFile {
  readonly name: string;
  /** A small number, unique among the files that the disk is using. It may change between calls. */
  readonly handle: number;
  /** Its length: what `open` found, or what the last `allocate` left, also a failed one. */
  sizeBytes: number;
  /** `open` found fewer allocated bytes than the file's length: it may have holes. */
  readonly isSparse?: boolean;
}

/** A range of bytes within a file's length. */
export interface DiskRange {
  file: DiskFile;
  fileOffset: number;
  length: number;
}

/**
 * Writes `length` bytes of `buffer`, from `bufferOffset`, at `fileOffset`. Don't change the buffer until it is done.
 */
export interface DiskWrite {
  file: DiskFile;
  fileOffset: number;
  buffer: Uint8Array;
  bufferOffset: number;
  length: number;
  /** The range will soon be read or partly written again, so the write should not bypass the page cache. */
  throughCache?: boolean;
}

/** Reads `length` bytes at `fileOffset` into `buffer` at `bufferOffset`. */
export interface DiskRead {
  file: DiskFile;
  fileOffset: number;
  buffer: Uint8Array;
  bufferOffset: number;
  length: number;
  /** Set by the disk: the number of bytes read. It is less than `length` only at the end of the file. */
  got: number;
}

/** What {@link Disk.open} does if the file is missing, or exists already. */
export interface OpenOptions {
  create: boolean;
  /** With `create`: fail if the file exists, and leave it unchanged. */
  mustBeNew?: boolean;
}

/** What {@link Disk.openIdle} reads, and who gets it. */
export interface IdleOpenOptions {
  tailBytes: number;
  /** Called for each file, in order. `tail` is `null` if the device has lost it. ⚠ It is valid until the call returns. */
  onFile(file: DiskFile, tail: Uint8Array | null): void;
}

/**
 * The only access to durable storage.
 *
 * ⛔ After a failed sync (`op: "sync"`) nothing is known to be on disk, and the system forgets that: the next sync
 * succeeds. So from then on every call that changes anything fails with the same error. Reads still work.
 */
export interface Disk {
  /** Shown in the log at the start, in `METRICS` and by benchmarks. */
  readonly backend: "io_uring" | "file" | "simulated";
  /** Why this backend was chosen, in one clause. */
  readonly reason: string;
  /** Resolves when an open file was deleted, moved or replaced. Nothing written to it can be found again after that. */
  readonly lost: Promise<DiskError>;
  /** Zeroed memory that suits direct writes (see {@link DIRECT_BLOCK_BYTES}). It is garbage-collected as usual. */
  newBuffer(lengthBytes: number): Uint8Array;
  /** Like `buffer.set(source, at)` for such memory, if this disk has a faster way. They must not overlap. */
  copyToBuffer?(buffer: Uint8Array, at: number, source: Uint8Array): void;
  /** Names and sizes of all files in the directory. */
  list(): Promise<{ name: string; sizeBytes: number }[]>;
  /**
   * Opens for reading and writing.
   *
   * @throws {DiskError} `NotFound` if it is missing and `create` is false; `Exists` if it `mustBeNew` and is not.
   */
  open(name: string, options: OpenOptions): Promise<DiskFile>;
  /**
   * Opens thousands of existing files, and reads the last bytes of each, if this disk has a faster way than `open` and
   * `read`. The files take no descriptor until they are used. @throws {DiskError}
   */
  openIdle?(names: readonly string[], options: IdleOpenOptions): Promise<void>;
  /**
   * Sets the file's length to `sizeBytes` and reserves its blocks. New bytes read as zeroes. A smaller size truncates
   * the file. When it resolves, length and directory entry are durable, and so is `tail`, with which the file ends then.
   *
   * ⛔ If it fails, `file.sizeBytes` is the real length: mostly the former one, but a file that was truncated stays short,
   * and the rollback of a growth can fail, too. The tail is undefined then. A retry with any size is correct.
   *
   * @throws {DiskError} `NoSpace`.
   */
  allocate(file: DiskFile, sizeBytes: number, tail?: Uint8Array): Promise<void>;
  /**
   * Returns the blocks of a range to the file system. The range reads as zeroes afterwards, durably after the next sync.
   * ⛔ No write to the range may be in flight.
   *
   * @returns false if the platform or the file system can't do it. Any part of the range may be a hole then.
   */
  punchHole(range: DiskRange): Promise<boolean>;
  /**
   * Reserves the blocks of a range again, so that writes to it find room. The range must hold nothing that is needed.
   *
   * @throws {DiskError} `NoSpace`.
   */
  fillHole(range: DiskRange): Promise<void>;
  closeFile(file: DiskFile): Promise<void>;
  /** Deletes a closed file, durably. Does nothing if it doesn't exist. If it fails, the file may be gone: retry. */
  remove(name: string): Promise<void>;
  /**
   * Does all `writes` completely, then one fdatasync for each of `syncs`, then resolves. Only one commit may be in
   * flight. If it rejects, any part of it may have reached the disk.
   *
   * @throws {DiskError} `op: "write"`: no file was synced, and the store may continue. `op: "sync"`: final.
   */
  commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void>;
  /**
   * Does all `writes` completely, beside a commit. They are durable after a sync that begins when this is done. Only one
   * call may be in flight, and its ranges must not overlap with those of a commit. If it rejects, any part of it may
   * have reached the disk.
   *
   * @throws {DiskError} `op: "write"`.
   */
  write(writes: readonly DiskWrite[]): Promise<void>;
  /**
   * Syncs files one after the other, beside commits and reads. Covers all writes that were done when it was called.
   *
   * @throws {DiskError} `op: "sync"`: final.
   */
  sync(files: readonly DiskFile[]): Promise<void>;
  /**
   * Syncs files and forgets what the system has of them in memory. Afterwards reads show what is on disk. Call it after an
   * unclean stop, and before writing: where the last process has lost a write, the page cache may still have its bytes,
   * and may lose later ones at the same place, too, although their sync succeeds.
   *
   * @throws {DiskError} `op: "sync"`: final.
   */
  reload(files: readonly DiskFile[]): Promise<void>;
  /** Does all `reads` and sets `got` in each. Any number of calls may be in flight. */
  read(reads: readonly DiskRead[]): Promise<void>;
  /** The content of a small file, or `null` if it doesn't exist. */
  readSmall(name: string): Promise<Uint8Array | null>;
  /** Replaces a small file atomically and durably (temporary file, sync, rename, sync of the directory). */
  writeSmall(name: string, bytes: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

/**
 * The part of a {@link Disk} that changes nothing. Whoever gets only this can't damage what it looks at, whatever it takes
 * it for.
 */
export interface ReadableDisk
  extends Pick<Disk, "list" | "closeFile" | "openIdle" | "read" | "readSmall"> {
  /** @throws {DiskError} `NotFound` if it is missing. */
  open(name: string, options: { create: false }): Promise<DiskFile>;
}

/** A failed disk operation. `code` decides what the store does (storage/mod.ts has the list). */
export class DiskError extends Error {
  /** The class's name, which stays the same in a bundle. */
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
