/**
 * The commit record states where the logs ended at the last commit. It is stored apart from their
 * frames, so recovery can tell lost frames from frames that were never written. It is the "persist
 * record" of Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018),
 * section 3.3.3.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | CRC-32C of the rest of the record, seeded with the store's salt |
 * | 4 | length of the record |
 * | 4 + 8 | journal epoch · sequence |
 * | 8 | sequence of the newest checkpoint |
 * | 1 | whether later commits may be acknowledged before their record is synced |
 * | 1 | whether ends are omitted, because the file could not grow |
 * | 8 + 8 | the journal's written position · synced position |
 * | 4 | number of ends |
 * | … | per end: log id (4), generation (4) and used bytes (8) of its extent, end point (24), whether synced (1) |
 *
 * Each start begins a new journal epoch, which invalidates these files.
 *
 * @module
 */

import {
  bool,
  ByteReader,
  type ByteWriter,
  getU32,
  list,
  putU32,
  struct,
  u32,
  u64,
} from "../../world/mod.ts";
import { COMMITTED_END, encodeCommittedEnd } from "./checkpoint.ts";
import type { FrameKey } from "./frame.ts";
import type { CommittedEnd } from "./store_image.ts";

/** The two files. One has the last synced record, while the other is overwritten. */
export const COMMIT_RECORD_NAMES = ["commit-a", "commit-b"] as const;

/** The contents of a commit record. */
export interface CommitRecord {
  journalEpoch: number;
  /** Orders the records of a journal epoch. */
  sequence: number;
  checkpointSequence: number;
  /**
   * Whether a power loss can leave this record as the newest, although later commits were
   * acknowledged.
   */
  mayLag: boolean;
  /** Whether `logs` is incomplete, because the disk was full. */
  isPartial: boolean;
  journalWrittenPosition: number;
  journalSyncedPosition: number;
  /**
   * The end positions of logs that wrote directly to their extents, bypassing the journal. Only
   * writes since the older of the two checkpoints on disk count. A log can have two entries: the
   * end of its synced frames, and a later end that is written but not synced.
   */
  logs: CommittedEnd[];
}

const LENGTH_AT = 4;
const BODY_AT = 8;

const RECORD = struct<CommitRecord>({
  journalEpoch: u32,
  sequence: u64,
  checkpointSequence: u64,
  mayLag: bool,
  isPartial: bool,
  journalWrittenPosition: u64,
  journalSyncedPosition: u64,
  logs: list(COMMITTED_END),
});

/**
 * Encodes a record, and returns a view of `out`. Every commit calls it, so it avoids the slower
 * generic encoder.
 */
export function encodeCommitRecord(
  record: CommitRecord,
  { key, out }: { key: FrameKey; out: ByteWriter },
): Uint8Array {
  out.clear().u32(0).u32(0);
  out.u32(record.journalEpoch).u64(record.sequence).u64(record.checkpointSequence);
  out.bool(record.mayLag).bool(record.isPartial);
  out.u64(record.journalWrittenPosition).u64(record.journalSyncedPosition);
  out.u32(record.logs.length);
  for (const end of record.logs) encodeCommittedEnd(out, end);
  const bytes = out.view;
  putU32(bytes, LENGTH_AT, bytes.length);
  putU32(bytes, 0, key.crc(bytes, LENGTH_AT, bytes.length, key.salt));
  return bytes;
}

/**
 * Decodes the record at the start of a file. Returns `null` if it is corrupt, or belongs to another
 * store.
 */
export function decodeCommitRecord(bytes: Uint8Array, key: FrameKey): CommitRecord | null {
  if (bytes.length < BODY_AT) return null;
  const length = getU32(bytes, LENGTH_AT);
  if (length <= BODY_AT || length > bytes.length) return null;
  if (getU32(bytes, 0) !== key.crc(bytes, LENGTH_AT, length, key.salt)) return null;
  return RECORD.read(new ByteReader(bytes.subarray(BODY_AT, length)));
}
