/**
 * Storage limits for tests.
 *
 * @module
 */

import type { StorageLimits } from "../../../storage/mod.ts";
import type { Random } from "../../../world/mod.ts";

const KIB = 1024;

/** Limits so small that a short test reaches all of them. */
export const TINY_LIMITS: StorageLimits = {
  fileBytesMin: 32 * KIB,
  fileBytesMax: 64 * KIB,
  smallStartBytes: 0,
  fileSizeDivisor: 4,
  fileSpareBytes: 0,
  freeBytesRetained: 8 * KIB,
  extentBytesMin: 4 * KIB,
  extentBytesMax: 16 * KIB,
  journalExtentBytesMin: 4 * KIB,
  frameBytesTarget: 1 * KIB,
  extentWriteBytesMin: 2 * KIB,
  bypassLogBytesMin: Infinity,
  bypassCycleBytesMin: 1,
  bypassSampleCommits: 1,
  tailCacheBytes: 48 * KIB,
  tailBufferBytes: 12 * KIB,
  singleLogBytesMin: Infinity,
  cachedWritesAfterRead: 1,
  busyLogBytesMin: 1 * KIB,
  busyLogCyclesMin: 1,
  cycleMoveBytesMin: 1 * KIB,
  cycleMoveBytesMax: 3 * KIB,
  batchBytesMax: 96 * KIB,
  pendingBytesMax: 16 * KIB,
  cycleBytesMin: 2 * KIB,
  syncedCycleBytesMin: 4 * KIB,
  cycleLogsMin: 4,
  delayedCycleBytesMin: Infinity,
  chunkBytes: 8 * KIB,
  chunksPooled: 2,
  indexStrideBytes: 512,
  indexPointsMax: 1024,
  checkpointEveryBytes: 24 * KIB,
  checkpointEveryJournalBytesMin: 16 * KIB,
  checkpointEveryJournalBytes: 16 * KIB,
  checkpointLogsPerStep: 256,
  coldExtentsMax: 3,
  coldDeadBytesMin: 128,
  recoveryProbeBytes: 256,
  zeroAheadBytes: 8 * KIB,
  prefillBytesMax: 0,
  prefillCycleBytesMin: 1,
  prefillCommitMsMin: 0,
  stallMs: 1000,
};

/** Returns limits with which, for half of the seeds, most logs bypass the journal. */
export function bypassLimits(random: Random): Partial<StorageLimits> {
  if (random.below(2) === 0) return {};
  return {
    bypassLogBytesMin: 1 + random.below(200),
    tailCacheBytes: (2 + random.below(8)) * 12 * KIB,
  };
}
