/**
 * The interfaces that the storage engine provides to Raft, the server and the library.
 *
 * @module
 */

import type { Disk } from "../../world/mod.ts";
import type { LatencyHistogram } from "./latency_buckets.ts";
import type { RecordBatch } from "./record_batch.ts";

/**
 * Controls when an append resolves. `each`: after an fsync that covers it. `{ ms }`: after the
 * write, with an fsync at least every `ms` milliseconds. `none`: after the write.
 */
export type FsyncPolicy = "each" | "none" | { ms: number };

/** Consecutive records returned by a read, and their position in the log. */
export interface ReadResult extends RecordBatch {
  /** Position of the first record. It precedes the requested position if that is inside a batch. */
  readonly firstPosition: number;
  /** Offset of the first message. */
  readonly firstOffset: number;
  /** With `wholeFrames`: whether the result ends inside a multi-frame append. */
  readonly isContinued: boolean;
  /**
   * Whether the read stopped before any limit because the next records are elsewhere on disk and
   * need another read.
   */
  readonly isCutShort?: boolean;
}

/**
 * Limits of a read. A read returns at least one record if there is any, even if it exceeds
 * `maxBytes`.
 */
export interface ReadLimits {
  maxBytes: number;
  /** Maximum number of positions. */
  maxRecords?: number;
  /**
   * Return only complete frames (the checksummed units on disk), unless `maxRecords` or the end of
   * the log cuts one short. The result then ends where an append ended, unless its `isContinued`
   * says that the append continues in the next frame. The first frame is returned even if it
   * exceeds `maxBytes`.
   */
  wholeFrames?: boolean;
  /**
   * A buffer that the read may use; the result may be a view of it. Large allocations are
   * expensive, because the kernel zeroes and reclaims the pages each time.
   */
  window?: Uint8Array;
  /**
   * Treat unreadable sectors as corrupt, and add them to the log's `damage`. Without this, the read
   * fails with an I/O error. Set it only to repair the log, after confirming that the I/O error is
   * persistent.
   */
  treatsLostAsCorrupt?: boolean;
}

/**
 * Reads from a data file until `into` is full or the file ends, and returns the number of bytes
 * read.
 */
export type ReadFile = (
  name: string,
  range: { fileOffset: number; into: Uint8Array },
) => Promise<number>;

/**
 * The location of consecutive records within one extent. Plain data, so that any thread can call
 * `readFrames()`.
 */
export interface LocatedFrames {
  /** The range of positions, `[from, to)`. */
  readonly from: number;
  readonly to: number;
  /** Estimated size of the records. */
  readonly lengthBytes: number;
  readonly fileName: string;
  /** File offset of the extent. */
  readonly start: number;
  /** Where a reader starts: the first record of a frame that begins at or before `from`. */
  readonly at: { position: number; offset: number; payload: number };
  /** The byte offset of the frame at `at`, within the extent. */
  readonly location: number;
  /** The byte offset within the extent at which its written frames end. */
  readonly endLocation: number;
  /** The values that every frame must match. See `layout/frame.ts`. */
  readonly logId: number;
  readonly journalEpoch: number;
  readonly generation: number;
  readonly salt: number;
}

/**
 * Receives the outcome of an append, at any layer from the log to a client session. It is either
 * `Promise.withResolvers()` or an object that avoids the promise. Exactly one method is called,
 * once, and only after the append call has returned.
 *
 * A log calls `resolve` synchronously within a commit cycle, in append order. `resolve` may append
 * again, but must not throw. The log calls `reject` after it has rolled back the records.
 */
export interface AppendWaiter {
  /**
   * Called once the batch meets the log's durability mode. For a log, `first` is the position of
   * its first record.
   */
  resolve(first: number): void;
  reject(error: unknown): void;
  /**
   * If present, a full disk causes this call instead of `reject`, so that the waiter can append its
   * batch again later. It may come before the append call has returned, and must not append.
   *
   * @param records A copy of the log's rejected records, starting with those of this batch.
   */
  takeBack?(records: Uint8Array): void;
}

/**
 * A named log. *Positions* count messages and control records; *offsets* count only messages. Both
 * start at 0 and are contiguous. `startPosition ≤ durablePosition ≤ endPosition`. A batch is one
 * record with many messages, and is never split: a truncation or trim inside a batch is rounded
 * down to its start.
 */
export interface Log {
  readonly name: string;
  /** The log's own durability mode, or else the store's. */
  readonly durability: FsyncPolicy;
  /** Position of the first retained record. `trimHead` advances it. */
  readonly startPosition: number;
  readonly startOffset: number;
  /** One past the last accepted record. `append` advances it synchronously, before any I/O. */
  readonly endPosition: number;
  readonly endOffset: number;
  /**
   * One past the last record that is synced to disk. For modes other than `each`, see {@link sync}.
   */
  readonly durablePosition: number;
  readonly durableOffset: number;
  /** Payload bytes between start and end. Used for reporting and limits. */
  readonly payloadBytes: number;
  /** Ranges that are unreadable because of corrupt frames. Empty in a healthy log. */
  readonly damage: readonly CorruptRange[];
  /**
   * Whether the log is known to have all records that it acknowledged. It is false in two cases:
   *
   * - Corruption or a torn write was detected.
   * - The shutdown was unclean, and the fsync policy was not `each`. This doesn't apply if the
   *   host's boot id is unchanged, so that only the process crashed, because the page cache then
   *   still has all writes.
   *
   * See "uncertain replica" in docs/internals/failover.md.
   */
  readonly certain: boolean;
  /** See {@link seal}. */
  readonly isSealed: boolean;

  /**
   * Appends the batch atomically. Resolves with the position of its first record once the batch
   * meets the log's durability mode. The call copies the bytes and advances `endPosition` before it
   * returns. Records are stored, and promises resolve, in call order.
   *
   * This method applies no backpressure. Check `LogStore.backlogged` first, and wait for
   * `LogStore.drained()`.
   *
   * @throws {LogClosedError | StoreFailedError | DiskFullError | TooLargeError} as rejections. When
   * the disk is full, all of this log's appends that are not yet durable are also rejected, and
   * `endPosition` is rolled back to `durablePosition`.
   */
  append(batch: RecordBatch): Promise<number>;
  /**
   * Like {@link append}, but without allocating a promise. For callers that append to thousands of
   * logs.
   */
  appendFor(waiter: AppendWaiter, batch: RecordBatch): void;
  /**
   * Reads written records of all kinds, starting at `position`. An unresolved append may or may not
   * be included, so callers must limit reads to committed records.
   *
   * @throws {OutOfRangeError | CorruptionError}
   */
  read(position: number, limits: ReadLimits): Promise<ReadResult>;
  /**
   * Like {@link read}, and at the same cost, but starts at a message offset, which must already be
   * written. The position of that message is `firstPosition + (offset - firstOffset)`.
   *
   * @throws {OutOfRangeError | CorruptionError}
   */
  readFromOffset(offset: number, limits: ReadLimits): Promise<ReadResult>;
  /**
   * Returns all written records from a message offset on, if they are in memory and within
   * `maxBytes`. Otherwise returns `null`, and the caller must use {@link readFromOffset}.
   */
  readTail(offset: number, limits: TailLimits): ReadResult | null;
  /**
   * Returns where in a data file the records at the positions `[from, to)` are, so that another
   * thread can read them. The result covers one extent, so it may end before `to`. Returns `null`
   * if the record at `from` is not in an extent yet, in which case the caller must use `read`.
   *
   * @throws {OutOfRangeError | CorruptionError}
   */
  locate(from: number, to: number): Promise<LocatedFrames | null>;
  /**
   * Returns the last control record, or `null` if there is none. Owners that persist state in
   * control records use it to recover that state. It costs one read, because the store tracks the
   * last frame that contains a control record.
   *
   * @param options With `skipsCorrupt`, returns the last control record of an intact frame instead
   * of throwing.
   */
  lastControl(
    options?: { skipsCorrupt: boolean },
  ): Promise<{ position: number; payload: Uint8Array } | null>;

  /**
   * Returns the unverified bytes of a corrupt range, for a caller whose records have checksums of
   * their own.
   *
   * @param position The start of a range in {@link damage}.
   * @throws {OutOfRangeError} if there is no such range.
   */
  readCorrupt(position: number): Promise<CorruptBytes>;
  /**
   * Durably removes all records at or after `position`. Waits for in-flight appends.
   *
   * @throws {DiskFullError} If `endPosition` has moved all the same, the next sync persists the
   * truncation, and a crash before it may restore the records.
   */
  truncateTail(position: number): Promise<void>;
  /** Durably frees the extents that lie entirely before `position`. */
  trimHead(position: number): Promise<void>;
  /**
   * Like {@link trimHead}, but causes no sync. It trims only records that are synced in the log's
   * extents. The next sync of the store or the next checkpoint makes the trim durable, and frees
   * the space.
   */
  trimHeadLazily(position: number): Promise<void>;
  /** Resolves when all records accepted so far are synced, regardless of the durability mode. */
  sync(): Promise<void>;
  /**
   * Like `sync`, but also waits until the records have been copied from the journal to their final
   * place, the log's extents. Until then, reads return a copy in memory. ⛔ So call this before
   * verifying a log that replaces other data, or the verification would not check what is finally
   * on disk.
   *
   * @throws {DiskFullError | LogClosedError | StoreFailedError}
   */
  syncToExtents(): Promise<void>;
  /**
   * Marks the log as complete. Appends then fail with `LogClosedError`, until `truncateTail`
   * removes records. A later call of `LogStore.erase` frees the log's unused space, and moves its
   * metadata to the cold list, the on-disk index of sealed logs. ⚠ Only then does the seal survive
   * a restart. After a restart, call this again if `isSealed` is false.
   */
  seal(): void;
}

/** A range of positions that is unreadable because a frame is corrupt. */
export interface CorruptRange {
  firstPosition: number;
  /** Exclusive end of the range. */
  endPosition: number;
  file: string;
  fileOffset: number;
}

/** The content of adjacent corrupt frames. */
export interface CorruptBytes {
  readonly first: { readonly position: number; readonly offset: number };
  /** Where the log continues. */
  readonly next: { readonly position: number; readonly offset: number };
  /**
   * Everything after the first frame's header. Empty if the bytes are gone, or belong to another
   * log.
   */
  readonly bytes: Uint8Array;
  /** Whether a block of the range has failed with an I/O error in this read. */
  readonly isUnreadable: boolean;
  /**
   * What that header claims: the CRC-32C of the first `bodyBytes` bytes, continued from `seed`, is
   * `checksum`.
   */
  readonly frame: { readonly bodyBytes: number; readonly seed: number; readonly checksum: number };
}

/** The outcome of recovery. */
export interface RecoveryReport {
  /** Whether the previous process shut down cleanly. */
  clean: boolean;
  /**
   * Whether the shutdown was unclean and the host may also have stopped, so that unsynced records
   * may be lost.
   */
  powerMayHaveFailed: boolean;
  /**
   * Whether recovery knows where each log's synced records ended. If so, it has reported every loss
   * of such records. If not, the last ones may be missing unnoticed. The ends come from the *commit
   * record*, which a busy store syncs only periodically. So this is false after a power loss in a
   * busy store, and after a crash that left no valid commit record.
   */
  areEndsProven: boolean;
  /** The default durability of the previous process, which may differ from the current one. */
  durability: FsyncPolicy;
  logs: number;
  bytes: number;
  bytesScanned: number;
  /**
   * Bytes that were rewritten and synced after an unclean shutdown, because no sync was known to
   * cover them.
   */
  bytesWrittenBack: number;
  durationMs: number;
  /** Torn writes that were truncated. No valid frame of the log followed them. */
  torn: { log: string; position: number; file: string; fileOffset: number }[];
  damaged: ({ log: string } & CorruptRange)[];
}

/** Current counters of a store. Cheap to read. */
export interface StoreStats {
  appends: number;
  records: number;
  payloadBytes: number;
  commits: number;
  syncs: number;
  /**
   * Size of the files on disk, excluding holes and the freed space that the next `erase` releases.
   */
  fileBytes: number;
  files: number;
  /** Number of sealed logs in the cold list. */
  coldLogs: number;
  /** Size of the newest checkpoint. */
  checkpointBytes: number;
  /** The id of the next log to be created. See `WRITABLE_LOG_ID_MAX`. */
  nextLogId: number;
  /** Bytes waiting to be committed. */
  pendingBytes: number;
  /** Memory that the tail cache has allocated, in bytes. */
  tailCacheBytes: number;
  /** Write and sync latency of all commits. */
  commitLatency: LatencyHistogram;
}

/** Per-log options. */
export interface LogOptions {
  /** Defaults to the store's durability. */
  durability?: FsyncPolicy;
}

/** A set of logs that share data files and a group commit. Created by `openLogStore()`. */
export interface LogStore {
  readonly recovery: RecoveryReport;
  readonly stats: StoreStats;
  /** The part of `stats.fileBytes` that no log uses, in bytes. */
  readonly unusedBytes: number;
  /**
   * Set after a failed sync or a violated invariant. All later appends are rejected with this
   * error.
   */
  readonly failure: Error | null;
  /** Payload bytes that all logs have accepted since the store was opened. */
  readonly appendedBytes: number;
  /**
   * Whether the uncommitted bytes exceed the limit. If so, wait for `drained()` before the next
   * append.
   */
  readonly backlogged: boolean;
  drained(): Promise<void>;
  /** Resolves when `failure` is set. */
  readonly failed: Promise<Error>;
  /**
   * Called when a commit has been in flight for more than `stallMs`. `resumed` resolves when it
   * completes.
   */
  onStalled: ((resumed: Promise<void>) => void) | null;
  /**
   * Called during a read that extends a log's `damage` (`corrupt`), or that fails with an I/O error
   * (`unreadable`). The next `erase` or checkpoint persists the damage.
   */
  onDamage: ((log: Log, kind: "corrupt" | "unreadable") => void) | null;
  /**
   * Calls `listener` when a checkpoint starts. If the checkpoint fails, the store retains its
   * journal.
   */
  observeCheckpoints(listener: (writing: Promise<void>) => void): void;
  /**
   * Calls `listener` when a cold list write starts. If the write fails, the sealed logs stay in the
   * checkpoint.
   */
  observeColdList(listener: (writing: Promise<void>) => void): void;

  /** The file reader for `readFrames()` on the store's own thread. */
  readonly readFile: ReadFile;
  /**
   * Returns whether the whole disk fails to read, and not only some sectors. It tests that by
   * reading the checkpoint files from the device. Data files would be a poor test, because reading
   * their unwritten ranges succeeds without any I/O.
   */
  isDiskUnreadable(): Promise<boolean>;
  get(name: string): Log | undefined;
  /**
   * Creates a log synchronously. It is durable after its first append or `sync`.
   *
   * @param name 1 to 600 bytes of UTF-8.
   * @throws {LogExistsError | TooLargeError | IllFormedTextError}
   * @throws {DiskFullError} if the log ids are exhausted.
   */
  create(name: string, options?: LogOptions): Log;
  /** Returns all logs in creation order. */
  list(): Log[];
  /**
   * Durably deletes the log and frees its space. After a {@link DiskFullError}, the log is deleted
   * in memory but may reappear after a crash. Retry when there is free space.
   *
   * @throws {DiskFullError}
   */
  delete(name: string): Promise<void>;
  /**
   * Durably erases deleted data from the files, and returns freed space to the file system. This
   * covers logs that were deleted or truncated before the call, even by earlier processes, and
   * extents that a trim has freed. Appends are not blocked. Call it periodically; it does nothing
   * unless there was a deletion or a seal.
   *
   * @param onProgress Called after each step.
   * @throws {Error} if some data was not erased, for example on a full disk or after a corrupt
   * frame. The next call retries.
   */
  erase(onProgress?: () => void): Promise<void>;
  /**
   * Frees the journal space that still holds records of deleted logs. Only checkpoints free it, and
   * usually appends trigger them. This method is for a full disk, which rejects appends. It does
   * nothing unless there was a deletion, and never rejects.
   */
  freeJournal(): Promise<void>;
  /**
   * Returns freed space beyond `freeBytesRetained` to the file system, as {@link erase} does, but
   * writes no checkpoint and no zeroes. Never rejects.
   */
  returnSpace(): Promise<void>;
  /**
   * Tries to restore the reserved space, without which a full disk rejects appends. It does nothing
   * if that space is complete, and never rejects.
   */
  restoreReserve(): Promise<void>;
  /** The store's directory. It rejects changes after a failed assertion. */
  readonly disk: Disk;
  /** Sets {@link failure}, for an error in another file of the directory. */
  fail(cause: unknown): void;
  /** The id of the intake (`library/intake.ts`) that belongs to the store, if any. */
  readonly intakeId: number | undefined;
  /**
   * Durably records {@link intakeId}. While there is one, earlier releases refuse the directory.
   *
   * @throws {DiskFullError | DiskError}
   */
  setIntakeId(intakeId: number | undefined): Promise<void>;
  /** Syncs, writes a checkpoint, marks the shutdown as clean, and unlocks the directory. */
  close(): Promise<void>;
}

/** The limit and the memory of `Log.readTail`. */
export interface TailLimits {
  readonly maxBytes: number;
  /**
   * Returns the buffer for the result and a header in front of it. It is called only if there is a
   * result.
   */
  readonly allocate: (lengthBytes: number) => Uint8Array;
}
