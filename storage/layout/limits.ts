/**
 * All limits of the storage engine. Tests use much smaller values in order to reach each limit.
 *
 * @module
 */

import { assertLocal } from "../../world/mod.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";

/** The limits of a store. All sizes are in bytes. */
export interface StorageLimits {
  /** Size of the first data file. Files grow with the store, up to `fileBytesMax`. */
  fileBytesMin: number;
  fileBytesMax: number;
  /**
   * If not 0, the store starts small. Its first data file has this size, and each new file doubles
   * the store's size, until files reach `fileBytesMin`. Meanwhile, `fileSpareBytes` is scaled down
   * too.
   */
  smallStartBytes: number;
  /**
   * A new file is about the store's size divided by this, which keeps the unused fraction small.
   */
  fileSizeDivisor: number;
  /**
   * Disk space that must remain free after a data file is created; otherwise a smaller file is
   * created. The store cannot operate without space for checkpoints.
   */
  fileSpareBytes: number;
  /**
   * Approximate amount of freed space that erasure retains for new extents. The rest returns to the
   * file system.
   */
  freeBytesRetained: number;
  /** Size of a log's first extent. Each later extent is as large as all previous ones combined. */
  extentBytesMin: number;
  extentBytesMax: number;
  /** Size of the first journal extent of an epoch. */
  journalExtentBytesMin: number;
  /**
   * Target size of the frames into which a commit cycle merges appends. A read must verify an
   * entire frame.
   */
  frameBytesTarget: number;
  /**
   * A log writes to its own extents instead of the journal once its data in the current commit,
   * plus its records that are only in the journal, reach this size. With 0, it always does.
   */
  extentWriteBytesMin: number;
  /**
   * A log with at least this much data in a synced cycle may bypass the journal
   * (`writing/journal_bypass.ts`).
   */
  bypassLogBytesMin: number;
  /** It does so only if such logs have at least this much data in total. */
  bypassCycleBytesMin: number;
  /** Number of commits whose mean duration decides whether the bypass is faster. */
  bypassSampleCommits: number;
  /** Size of the cache for the frames that bypass the journal, and of each of its buffers. */
  tailCacheBytes: number;
  tailBufferBytes: number;
  /**
   * A log also writes to its extents after this much data in single-log cycles
   * (`writing/single_log_writes.ts`).
   */
  singleLogBytesMin: number;
  /**
   * A log that is the store's only writer normally uses direct I/O. After it was read, this many of
   * its writes use the page cache instead. A consumer that keeps up reads again within that many
   * writes, so its reads never need the disk.
   */
  cachedWritesAfterRead: number;
  /**
   * Once a log has this many bytes that are only in the journal, they are copied to its extents in
   * the background. If they grew to `extentWriteBytesMin` instead, a commit would have to copy
   * them, and its appends would wait for that.
   */
  busyLogBytesMin: number;
  /**
   * A busy log must also have this many cycles' worth of journaled data, so that each move is
   * large.
   */
  busyLogCyclesMin: number;
  /**
   * Bounds of the data moved from the journal to extents per cycle. They limit how long a move
   * delays appends.
   */
  cycleMoveBytesMin: number;
  cycleMoveBytesMax: number;
  /** Maximum encoded size of a batch for `append`. */
  batchBytesMax: number;
  /** `backlogged` is true while the uncommitted bytes exceed this. */
  pendingBytesMax: number;
  /**
   * The next commit usually waits one event loop turn for more appends. If it needs no sync, it
   * starts at once when it has this many bytes.
   */
  cycleBytesMin: number;
  /**
   * Replaces `cycleBytesMin` for a commit that syncs. It is higher, because a sync costs as much as
   * writing several MiB.
   */
  syncedCycleBytesMin: number;
  /**
   * A cycle with at least this many logs also starts immediately. Its CPU time then roughly equals
   * its disk time.
   */
  cycleLogsMin: number;
  /**
   * A cycle may wait for the next appends of just-acknowledged producers if it would then reach
   * this size.
   */
  delayedCycleBytesMin: number;
  /** Size of a staging buffer. */
  chunkBytes: number;
  /** Maximum number of pooled staging buffers. */
  chunksPooled: number;
  /** Distance between index points. */
  indexStrideBytes: number;
  /**
   * Maximum total number of index points in memory. A point uses 35 bytes, and each extent counts
   * as 12 more points.
   */
  indexPointsMax: number;
  /** Bytes appended between checkpoints. This bounds how much recovery scans. */
  checkpointEveryBytes: number;
  /**
   * Minimum of the bytes that are written to the journal between two checkpoints. Above it, the
   * interval grows with the size of a checkpoint, and so with the number of logs. Each checkpoint
   * copies the journal's records to their logs' extents, and this keeps the copy for each log
   * large.
   */
  checkpointEveryJournalBytesMin: number;
  /**
   * Maximum of the bytes that are written to the journal between two checkpoints. It also roughly
   * bounds the memory for records that are only in the journal.
   */
  checkpointEveryJournalBytes: number;
  /**
   * Number of logs that a checkpoint encodes before yielding. One step takes less than a
   * millisecond.
   */
  checkpointLogsPerStep: number;
  /** Maximum number of cached extents of cold logs. Each uses about 200 bytes. */
  coldExtentsMax: number;
  /**
   * The cold list is rewritten when its dead records exceed both this size and half of the list.
   */
  coldDeadBytesMin: number;
  /** Size of the first read of a log's tail during recovery. */
  recoveryProbeBytes: number;
  /**
   * Maximum amount of never-written space that is zero-filled ahead of small frames. 0 disables
   * this.
   */
  zeroAheadBytes: number;
  /** Maximum size of the zeroes that a commit writes ahead of busy logs (`writing/prefill.ts`). */
  prefillBytesMax: number;
  /** Minimum size of that commit's frames. For smaller ones, `zeroAheadBytes` is enough. */
  prefillCycleBytesMin: number;
  /** A disk that commits to new space within this many milliseconds gets no such zeroes. */
  prefillCommitMsMin: number;
  /**
   * Interval of the check for a stalled commit, in milliseconds. A stall is detected after one to
   * two intervals.
   */
  stallMs: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

/** The default limits of a store. */
export const DEFAULT_LIMITS: StorageLimits = {
  fileBytesMin: 16 * MIB,
  fileBytesMax: 1024 * MIB,
  smallStartBytes: 0,
  fileSizeDivisor: 32,
  fileSpareBytes: 4 * MIB,
  freeBytesRetained: 40 * MIB,
  extentBytesMin: 4 * KIB,
  extentBytesMax: 10 * MIB,
  journalExtentBytesMin: 64 * KIB,
  frameBytesTarget: 256 * KIB,
  extentWriteBytesMin: 512 * KIB,
  bypassLogBytesMin: 12 * KIB,
  bypassCycleBytesMin: 128 * KIB,
  bypassSampleCommits: 32,
  tailCacheBytes: 48 * MIB,
  tailBufferBytes: MIB,
  singleLogBytesMin: 64 * KIB,
  cachedWritesAfterRead: 256,
  busyLogBytesMin: 128 * KIB,
  busyLogCyclesMin: 4,
  cycleMoveBytesMin: 256 * KIB,
  cycleMoveBytesMax: 16 * MIB,
  batchBytesMax: 256 * MIB,
  pendingBytesMax: 64 * MIB,
  cycleBytesMin: 1 * MIB,
  syncedCycleBytesMin: 8 * MIB,
  cycleLogsMin: 2000,
  delayedCycleBytesMin: 192 * KIB,
  chunkBytes: 4 * MIB,
  chunksPooled: 18,
  indexStrideBytes: 64 * KIB,
  indexPointsMax: 512 * 1024,
  checkpointEveryBytes: 256 * MIB,
  checkpointEveryJournalBytesMin: 8 * MIB,
  checkpointEveryJournalBytes: 32 * MIB,
  checkpointLogsPerStep: 256,
  coldExtentsMax: 32 * 1024,
  coldDeadBytesMin: MIB,
  recoveryProbeBytes: 4 * KIB,
  zeroAheadBytes: MIB,
  prefillBytesMax: 2 * MIB,
  prefillCycleBytesMin: 8 * KIB,
  prefillCommitMsMin: 1,
  stallMs: 1000,
};

/**
 * Logs with a higher id reject appends as if the disk were full, except for internal logs that may
 * use the reserved disk space, like Raft's. Log ids have 32 bits and are never reused. This leaves
 * the last ids to the internal logs, so that the node can still start, serve reads and be drained.
 */
export const WRITABLE_LOG_ID_MAX = 4_000_000_000;

/** Alignment of the start and end of extents, in bytes. */
export const EXTENT_ALIGN_BYTES = 4 * KIB;

/**
 * Maximum factor by which an extent may be smaller than requested. Beyond that, a new file is
 * created.
 */
export const EXTENT_SHRINK_MAX = 8;

/** Applies overrides to {@link DEFAULT_LIMITS}, and asserts that the result is consistent. */
export function resolveLimits(overrides: Partial<StorageLimits> = {}): StorageLimits {
  const limits = { ...DEFAULT_LIMITS, ...overrides };
  assertLocal(limits.fileBytesMin <= limits.fileBytesMax, "files: min ≤ max");
  assertLocal(limits.extentBytesMin <= limits.extentBytesMax, "extents: min ≤ max");
  assertLocal(limits.journalExtentBytesMin <= limits.extentBytesMax, "journal extents: min ≤ max");
  assertLocal(limits.extentBytesMax <= limits.fileBytesMax, "an extent must fit in a file");
  assertLocal(limits.extentBytesMin % EXTENT_ALIGN_BYTES === 0, "the extent size must be aligned");
  assertLocal(limits.fileBytesMin % EXTENT_ALIGN_BYTES === 0, "the file size must be aligned");
  assertLocal(limits.chunkBytes >= 4 * FRAME_HEADER_BYTES, "a staging buffer must hold a frame");
  assertLocal(limits.frameBytesTarget <= limits.chunkBytes, "a frame must fit in a staging buffer");
  assertLocal(limits.recoveryProbeBytes >= FRAME_HEADER_BYTES, "a probe must cover a frame header");
  assertLocal(
    limits.tailBufferBytes % EXTENT_ALIGN_BYTES === 0,
    "the tail buffer size must be aligned",
  );
  assertLocal(limits.tailBufferBytes <= limits.tailCacheBytes, "the tail cache must hold a buffer");
  return limits;
}

/** Rounds up to a multiple of {@link EXTENT_ALIGN_BYTES}. */
export function alignExtent(bytes: number): number {
  return Math.ceil(bytes / EXTENT_ALIGN_BYTES) * EXTENT_ALIGN_BYTES;
}
