/**
 * Reads what the commit records (`layout/commit_record.ts`) prove about a store.
 *
 * @module
 */

import type { ReadableDisk } from "../../world/mod.ts";
import type { Crc32c } from "../common/mod.ts";
import {
  COMMIT_RECORD_NAMES,
  type CommitRecord,
  type CommittedEnd,
  decodeCommitRecord,
  isLostSector,
  type LogImage,
  type StoreImage,
} from "../layout/mod.ts";

/** The contents of the two commit record files. */
export interface LastCommit {
  /** The newest valid record of the checkpoint's journal epoch, or `null` if there is none. */
  record: CommitRecord | null;
  /** The file that has `record`. */
  fileName: string | null;
  /**
   * Whether both copies of the commit record, which stores where the logs end, are valid and belong
   * to the same journal as the checkpoint. If not, the unusable copy may have been newer than
   * `record`, so the logs may have been longer.
   */
  isIntact: boolean;
  /** A checkpoint with this sequence was durable. 0 if unknown. */
  checkpointSequence: number;
}

/** Reads both files. `image` is the newest valid checkpoint. @throws {DiskError} */
export async function readLastCommit(
  disk: ReadableDisk,
  { crc, image }: { crc: Crc32c; image: StoreImage },
): Promise<LastCommit> {
  const records: (CommitRecord & { name: string })[] = [];
  for (const name of COMMIT_RECORD_NAMES) {
    const bytes = await disk.readSmall(name).catch((error) => {
      if (!isLostSector(error)) throw error;
      return null;
    });
    const record = bytes && decodeCommitRecord(bytes, { crc, salt: image.salt });
    if (record !== null) records.push({ ...record, name });
  }
  const current = records.filter(({ journalEpoch }) => journalEpoch === image.journalEpoch);
  current.sort((a, b) => b.sequence - a.sequence);
  return {
    record: current[0] ?? null,
    fileName: current[0]?.name ?? null,
    isIntact: current.length === COMMIT_RECORD_NAMES.length,
    checkpointSequence: Math.max(0, ...records.map((record) => record.checkpointSequence)),
  };
}

/**
 * Returns, by log id, the ends that a log is known to have reached beyond its `knownEnd`, highest
 * first. They come from the checkpoint, and from the commit record, which stores the ends at each
 * commit. If the scan of a log finds no frames up to them, records were lost. Call it after the
 * journal's replay, and before the logs are scanned.
 */
export function committedEndsOf(
  logs: readonly LogImage[],
  { journalEpoch, record }: { journalEpoch: number; record: CommitRecord | null },
): Map<number, CommittedEnd[]> {
  const recorded = Map.groupBy(record?.logs ?? [], ({ logId }) => logId);
  const ends = new Map<number, CommittedEnd[]>();
  for (const log of logs) {
    const known = (recorded.get(log.id) ?? []).concat(log.syncedEnd ?? []);
    const ahead = known.filter((end) => isAhead(end, log, journalEpoch));
    if (ahead.length > 0) ends.set(log.id, ahead.sort((a, b) => b.end.position - a.end.position));
  }
  return ends;
}

function isAhead(committed: CommittedEnd, log: LogImage, epoch: number): boolean {
  if (committed.end.position <= log.knownEnd.position) return false;
  const extent = log.extents.findLast(({ generation, journalEpoch }) =>
    generation === committed.generation && journalEpoch === epoch
  );
  // A later truncation has removed the extent, or has shrunk it to its used size.
  return extent !== undefined && extent.usedBytes < extent.sizeBytes;
}
