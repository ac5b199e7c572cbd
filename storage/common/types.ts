/**
 * What the storage engine promises to the parts above it: raft, the server and the library.
 *
 * @module
 */

import type { RecordBatch } from "./record_batch.ts";

/**
 * When an append resolves. `each`: after a sync that covers it. `{ ms }`: after the write; a sync
 * follows at least every `ms` milliseconds. `none`: after the write.
 */
export type Durability = "each" | "none" | { ms: number };

/** Adjacent records that were read, and their place in the log. */
export interface ReadResult extends RecordBatch {
  /** Position of the first record. Before the wanted position if that is inside a batch. */
  readonly firstPosition: number;
  /** Offset of the first message among them. */
  readonly firstOffset: number;
  /** With `wholeFrames`: the last batch is not complete; its other frames follow. */
  readonly isContinued: boolean;
  /** It has reached no limit, and more is written. But that is in another place on the disk, and takes another read. */
  readonly isCutShort?: boolean;
}

/** Bounds of a read. It returns at least one record if there is one, even if that exceeds `maxBytes`. */
export interface ReadLimits {
  maxBytes: number;
  /** Number of positions. */
  maxRecords?: number;
  /**
   * Return only whole frames, except at `maxRecords` or the log's end. The result then ends where an
   * append ended, unless `isContinued` is set. A first frame larger than `maxBytes` is still returned.
   */
  wholeFrames?: boolean;
  /**
   * Memory that the read may use: the result may be a view of it. New memory is expensive when it is
   * large, because the system zeroes it and takes it back each time.
   */
  window?: Uint8Array;
  /**
   * Treat what the device can't read as corrupt: from then on it is part of the log's `damage`. For
   * callers that repair it, and have seen that the error lasts.
   */
  treatsLostAsCorrupt?: boolean;
}

/** Fills `into` from a data file, as far as that goes, and returns how many bytes that were. */
export type ReadFile = (
  name: string,
  range: { fileOffset: number; into: Uint8Array },
) => Promise<number>;

/** Where adjacent records of a log are in one extent. Plain data, for `readFrames()` in any thread. */
export interface LocatedFrames {
  /** Positions. */
  readonly from: number;
  readonly to: number;
  /** An estimate of what these records take. */
  readonly lengthBytes: number;
  readonly fileName: string;
  /** Where the extent begins in the file. */
  readonly start: number;
  /** A frame that begins at or before `from`, and its place in the extent. All frames end at or before `endLocation`. */
  readonly at: { position: number; offset: number; payload: number };
  readonly place: number;
  readonly endLocation: number;
  /** What each of the frames must have: see `layout/frame.ts`. */
  readonly logId: number;
  readonly journalEpoch: number;
  readonly generation: number;
  readonly salt: number;
}

/**
 * Who waits for an append, from the log up to a client's session: `Promise.withResolvers()`, or an object that does without
 * a promise. One of these is called, once, and never before the append has returned.
 *
 * ⛔ For a log, `resolve` is called in the middle of the store's work, for one append after the other. It may append again,
 * and must not throw. `reject` is called when the log has taken its records back.
 */
export interface AppendWaiter {
  /** The batch is as durable as the log's mode says. `first`: where it begins. In a log, that is a position. */
  resolve(first: number): void;
  reject(error: unknown): void;
}

/**
 * One named log. *Positions* count messages and control records, *offsets* count messages only. Both start
 * at 0 and have no gaps. `startPosition ≤ durablePosition ≤ endPosition`. ⛔ A batch, which is one record with
 * many messages, is never divided: a cut or a trim inside one happens before it.
 */
export interface Log {
  readonly name: string;
  /** The first record that still exists. Grows with `trimHead`. */
  readonly startPosition: number;
  readonly startOffset: number;
  /** One past the last accepted record. Grows within `append`, before any I/O. */
  readonly endPosition: number;
  readonly endOffset: number;
  /** One past the last record that is synced to disk (in modes other than `each`: see `sync`). */
  readonly durablePosition: number;
  readonly durableOffset: number;
  /** Payload bytes between start and end, for display and limits. */
  readonly payloadBytes: number;
  /** Positions that can't be read because a frame is corrupt. Empty in a healthy log. */
  readonly damage: readonly CorruptRange[];
  /**
   * False if acknowledged records may be missing. That is so after an unclean stop in a mode other than
   * `each` (unless the boot id shows that only the process died), and after damage was found. See
   * "Certain" in spec/DESIGN.md §6.
   */
  readonly certain: boolean;
  /** See {@link seal}. */
  readonly isSealed: boolean;

  /**
   * Appends all records of the batch, or none. Resolves with the position of the first when they are as
   * durable as the log's mode says. `endPosition` has grown when the call returns, and the bytes have
   * been copied. Records are stored, and promises resolve, in the order of the calls.
   *
   * The call accepts the batch even if many bytes wait already. Check `LogStore.backlogged` first, and
   * wait for `LogStore.drained()`.
   *
   * @throws {LogClosedError | StoreFailedError | DiskFullError | TooLargeError} as rejections. When the
   * disk is full, all appends of this log that were accepted and are not durable yet are rejected too,
   * and `endPosition` goes back to `durablePosition`.
   */
  append(batch: RecordBatch): Promise<number>;
  /** The same without a promise, for those who append to thousands of logs at a time. */
  appendFor(waiter: AppendWaiter, batch: RecordBatch): void;
  /**
   * Reads records of all kinds from `position` on, up to what was written. An append that has not
   * resolved may or may not be included: callers limit reads to what they know is committed.
   *
   * @throws {OutOfRangeError | CorruptionError}
   */
  read(position: number, limits: ReadLimits): Promise<ReadResult>;
  /**
   * The same from the message with that offset on, which must be written. Costs no more than `read`. The message's position
   * is as far from `firstPosition` as `offset` from `firstOffset`.
   *
   * @throws {OutOfRangeError | CorruptionError}
   */
  readFromOffset(offset: number, limits: ReadLimits): Promise<ReadResult>;
  /**
   * Says where the records from `from` on are, up to `to` or the end of their extent. `null`: only `read` can get them.
   *
   * @throws {OutOfRangeError | CorruptionError}
   */
  locate(from: number, to: number): Promise<LocatedFrames | null>;
  /**
   * The last control record, or `null` if there is none. An owner that keeps its state in control
   * records finds it again this way. Costs one read, not a scan: the store knows the last frame that
   * has one.
   */
  lastControl(): Promise<{ position: number; payload: Uint8Array } | null>;
  /** Removes everything from `position` on, durably. Waits for appends in flight. */
  truncateTail(position: number): Promise<void>;
  /** Frees what is before `position` (whole extents only), durably. */
  trimHead(position: number): Promise<void>;
  /** Resolves when everything accepted so far is synced, in every mode. */
  sync(): Promise<void>;
  /**
   * Like `sync`, and all these records are in the log's extents. Reads then decode the frames that last. Until then
   * they may return the journal's copy in memory. ⛔ Call it before you verify a log that replaces other data.
   *
   * @throws {DiskFullError | LogClosedError | StoreFailedError}
   */
  syncToExtents(): Promise<void>;
  /**
   * Declares the log complete. It refuses appends with a `LogClosedError`, until `truncateTail` removes records. The store
   * then frees its unused space, and moves it from memory and checkpoints to the cold list. That needs regular calls of
   * `LogStore.erase`. ⚠ Until then a restart forgets the seal, so call it again if `isSealed` is false.
   */
  seal(): void;
}

/** Positions that can't be read because a frame is corrupt. */
export interface CorruptRange {
  firstPosition: number;
  /** One past the last. */
  endPosition: number;
  file: string;
  fileOffset: number;
}

/** What recovery found. */
export interface RecoveryReport {
  /** The last process marked the directory as clean. */
  clean: boolean;
  /** It did not, and the machine may have stopped too: written but unsynced records may be gone. */
  powerMayHaveFailed: boolean;
  /** The default durability of the last process. This one may have another. */
  durability: Durability;
  logs: number;
  bytes: number;
  bytesScanned: number;
  /** After an unclean stop: bytes that no sync was known to cover, so they were written and synced again. */
  bytesWrittenBack: number;
  durationMs: number;
  /** Torn tails that were cut: nothing valid of the log followed. */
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
  /** Bytes of files on disk, without holes, and without the freed space that the next `erase` returns. */
  fileBytes: number;
  /** See `LogStore.unusedBytes`. */
  unusedBytes: number;
  files: number;
  /** Sealed logs that are in the cold list. */
  coldLogs: number;
  /** Size of the newest checkpoint. */
  checkpointBytes: number;
  /** The id that the next log gets. See `WRITABLE_LOG_ID_MAX`. */
  nextLogId: number;
  /** Bytes that wait for a commit. */
  pendingBytes: number;
  /** How long write and sync took in the latest commits, in milliseconds. */
  commitLatencyMsP50: number;
  commitLatencyMsP99: number;
}

/** Options of one log. */
export interface LogOptions {
  /** The store's if absent. */
  durability?: Durability;
}

/** Many logs in shared files with one commit cycle. Made by `openLogStore()`. */
export interface LogStore {
  readonly recovery: RecoveryReport;
  readonly stats: StoreStats;
  /** The part of `stats.fileBytes` that no log uses, bytes. */
  readonly unusedBytes: number;
  /** Set after a sync failed or an invariant broke. Every later append is refused with it. */
  readonly failure: Error | null;
  /** More bytes wait for a commit than the limit allows. Wait for `drained()` before the next append. */
  readonly backlogged: boolean;
  drained(): Promise<void>;
  /** Resolves when `failure` is set. */
  readonly failed: Promise<Error>;
  /** Called when the disk hasn't finished a commit for more than a second. `resumed` resolves when it has. */
  onStalled: ((resumed: Promise<void>) => void) | null;
  /** Calls `listener` for each checkpoint that begins. The store handles a failure itself: it keeps its journal. */
  observeCheckpoints(listener: (writing: Promise<void>) => void): void;
  /** The same for changes of the cold list. After a failure the checkpoints keep the sealed logs. */
  observeColdList(listener: (writing: Promise<void>) => void): void;

  /** For `readFrames()` in the store's own thread. */
  readonly readFile: ReadFile;
  get(name: string): Log | undefined;
  /**
   * Creates a log and returns it at once. Its name has 1 to 600 bytes of UTF-8. It is durable after its
   * first append or `sync`. @throws {LogExistsError} @throws {TooLargeError} @throws {IllFormedTextError}
   * @throws {DiskFullError} if no log id is left.
   */
  create(name: string, options?: LogOptions): Log;
  /** All logs, in order of creation. */
  list(): Log[];
  /**
   * Removes the log and frees its space, durably. After a {@link DiskFullError} the log is gone for this
   * process, but may exist again after a crash. Call it again when there is room.
   *
   * @throws {DiskFullError}
   */
  delete(name: string): Promise<void>;
  /**
   * Removes deleted data from the files, durably, and returns freed space to the file system. It covers the logs that were
   * deleted or cut before the call, also by earlier processes, and the extents that a trim has freed. Appends go on
   * meanwhile. Call it regularly: without a deletion or a seal it does nothing.
   *
   * @param onProgress Called after each step.
   * @throws {Error} if anything is left, for example on a full disk or behind a corrupt frame. The next call tries again.
   */
  erase(onProgress?: () => void): Promise<void>;
  /** Syncs, writes the checkpoint, marks the directory as clean and releases it. */
  close(): Promise<void>;
}
