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
  /** Whether both files are valid. An invalid one may have had a newer record. */
  isIntact: boolean;
  /** A checkpoint with this sequence was durable. 0 if unknown. */
  checkpointSequence: number;
}

/** Reads both files. `image` is the newest valid checkpoint. @throws {DiskError} */
export async function readLastCommit(
  disk: ReadableDisk,
  { crc, image }: { crc: Crc32c; image: StoreImage },
): Promise<LastCommit> {
  const records: CommitRecord[] = [];
  for (const name of COMMIT_RECORD_NAMES) {
    const bytes = await disk.readSmall(name).catch((error) => {
      if (!isLostSector(error)) throw error;
      return null;
    });
    const record = bytes && decodeCommitRecord(bytes, { crc, salt: image.salt });
    if (record !== null) records.push(record);
  }
  records.sort((a, b) => b.sequence - a.sequence);
  return {
    record: records.find(({ journalEpoch }) => journalEpoch === image.journalEpoch) ?? null,
    isIntact: records.length === COMMIT_RECORD_NAMES.length,
    checkpointSequence: Math.max(0, ...records.map((record) => record.checkpointSequence)),
  };
}

/** Returns the ends that the logs must reach, by log id. Call it after the journal's replay, and before the scans. */
export function committedEndsOf(
  logs: readonly LogImage[],
  record: CommitRecord | null,
): Map<number, CommittedEnd> {
  const recorded = new Map(record?.logs.map((end) => [end.logId, end]));
  const ends = new Map<number, CommittedEnd>();
  for (const log of logs) {
    const committed = recorded.get(log.id);
    if (committed === undefined || committed.end.position <= log.knownEnd.position) continue;
    const extent = log.extents.findLast(({ generation, journalEpoch }) =>
      generation === committed.generation && journalEpoch === record!.journalEpoch
    );
    // A later truncation has removed the extent, or has shrunk it to its used size.
    if (extent !== undefined && extent.usedBytes < extent.sizeBytes) ends.set(log.id, committed);
  }
  return ends;
}
