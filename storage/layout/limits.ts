/**
 * Every bound of the storage engine. Tests have much smaller ones, to reach each of them.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";

/** Bounds of a store. All sizes in bytes. */
export interface StorageLimits {
  /** Size of the first data file. Files grow with the store, up to `fileBytesMax`. */
  fileBytesMin: number;
  fileBytesMax: number;
  /** A new file has about the store's size divided by this, so that unused space stays a small part. */
  fileShare: number;
  /**
   * Bytes that must stay free on the disk after a new data file. Otherwise a smaller file is made: a
   * full disk has no room for checkpoints, and without them nothing works.
   */
  fileSpareBytes: number;
  /** Erasure keeps about so much freed space allocated, for the next extents. It returns the rest to the file system. */
  freeBytesRetained: number;
  /** Size of a log's first extent. Each further one is as large as all before it together. */
  extentBytesMin: number;
  extentBytesMax: number;
  /** Size of the first journal extent of an epoch. */
  journalExtentBytesMin: number;
  /** Appends of one cycle are merged into frames of about this size. A read must check a whole frame. */
  frameBytesTarget: number;
  /** A log with this much to write in a cycle writes to its extents; less goes to the journal. 0: always extents. */
  extentWriteBytesMin: number;
  /** So does a log that has written this much in cycles of its own (`storage/writing/single_log_writes.ts`). */
  singleLogBytesMin: number;
  /** After a read of its log, so many such writes go through the page cache. A consumer that keeps up reads again sooner. */
  cachedWritesAfterRead: number;
  /**
   * A log with this much in the journal is busy: its records move to its extents beside the next commits. If they waited
   * until they are `extentWriteBytesMin`, a commit would have to write them.
   */
  busyLogBytesMin: number;
  /** And it has at least so many times what a cycle adds to it, so that the records of large cycles move in large pieces. */
  busyLogCyclesMin: number;
  /** So much is moved from the journal to the logs' extents in one cycle: it bounds how long appends wait for that. */
  cycleMoveBytesMin: number;
  cycleMoveBytesMax: number;
  /** The largest batch that `append` accepts, packed. */
  batchBytesMax: number;
  /** `backlogged` is set while more bytes than this wait for a commit. */
  pendingBytesMax: number;
  /**
   * A cycle with this many bytes starts at once and does not wait for more. With a sync the bound is
   * higher, because a sync costs as much as writing some MiB.
   */
  cycleBytesMin: number;
  syncedCycleBytesMin: number;
  /** So does one with this many logs. Their records take the processor about as long as the disk. */
  cycleLogsMin: number;
  /** A cycle may wait for the appends of those who were just answered, if it would have so many bytes then. */
  delayedCycleBytesMin: number;
  /** Size of a staging buffer. */
  chunkBytes: number;
  /** Number of staging buffers that are kept for later cycles. */
  chunksPooled: number;
  /** One index point per this many bytes of frames. */
  indexStrideBytes: number;
  /** So many index points of all extents together stay in memory. A point takes 35 bytes, an extent as much as 12 more. */
  indexPointsMax: number;
  /** Bytes appended between two checkpoints: the most that a restart scans. */
  checkpointEveryBytes: number;
  /**
   * The same for journal bytes, also an approximate bound of the records in memory. The value lies between these two and
   * grows with the checkpoints' size, so that the records of a log are moved in large pieces.
   */
  checkpointEveryJournalBytesMin: number;
  checkpointEveryJournalBytes: number;
  /** Others run after so many logs of a checkpoint were encoded, which takes less than a millisecond. */
  checkpointLogsPerStep: number;
  /** Number of extents of cold logs that stay in memory after a read. One takes about 200 bytes. */
  coldExtentsMax: number;
  /** The cold list is rewritten when more than half of it, and more than this, doesn't count any more. */
  coldDeadBytesMin: number;
  /** Size of the first read of a tail during recovery. */
  recoveryProbeBytes: number;
  /** The most zeroes that are written ahead of small frames, on space that was never written. 0: none. */
  zeroAheadBytes: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

/** The limits of a store by default. */
export const DEFAULT_LIMITS: StorageLimits = {
  fileBytesMin: 16 * MIB,
  fileBytesMax: 1024 * MIB,
  fileShare: 32,
  fileSpareBytes: 4 * MIB,
  freeBytesRetained: 40 * MIB,
  extentBytesMin: 4 * KIB,
  extentBytesMax: 10 * MIB,
  journalExtentBytesMin: 64 * KIB,
  frameBytesTarget: 256 * KIB,
  extentWriteBytesMin: 512 * KIB,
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
};

/**
 * A log with a higher id takes no appends, as on a full disk, unless it is vital. Log ids have 32 bits and are never
 * reused. The rest is left for the node's own logs, so that it can still start, serve reads and hand its data over.
 */
export const WRITABLE_LOG_ID_MAX = 4_000_000_000;

/** Extents start and end on multiples of this. */
export const EXTENT_ALIGN_BYTES = 4 * KIB;

/** An extent may be smaller than wanted by this factor. Below that a new file is made. */
export const EXTENT_SHRINK_MAX = 8;

/** {@link DEFAULT_LIMITS} with some replaced. Checks them against each other. */
export function resolveLimits(given: Partial<StorageLimits> = {}): StorageLimits {
  const limits = { ...DEFAULT_LIMITS, ...given };
  assert(limits.fileBytesMin <= limits.fileBytesMax, "files: min ≤ max");
  assert(limits.extentBytesMin <= limits.extentBytesMax, "extents: min ≤ max");
  assert(limits.journalExtentBytesMin <= limits.extentBytesMax, "the journal's extents: min ≤ max");
  assert(limits.extentBytesMax <= limits.fileBytesMax, "an extent fits into a file");
  assert(limits.extentBytesMin % EXTENT_ALIGN_BYTES === 0, "extents are aligned");
  assert(limits.fileBytesMin % EXTENT_ALIGN_BYTES === 0, "files are aligned");
  assert(limits.chunkBytes >= 4 * FRAME_HEADER_BYTES, "a staging buffer holds a frame");
  assert(limits.frameBytesTarget <= limits.chunkBytes, "a frame fits into a staging buffer");
  assert(limits.recoveryProbeBytes >= FRAME_HEADER_BYTES, "a probe sees a frame's header");
  return limits;
}

/** The next multiple of {@link EXTENT_ALIGN_BYTES}. */
export function alignExtent(bytes: number): number {
  return Math.ceil(bytes / EXTENT_ALIGN_BYTES) * EXTENT_ALIGN_BYTES;
}
