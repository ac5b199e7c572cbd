/**
 * The catalog: the records in the journal (log id 1) that describe logs and their extents. The
 * journal also holds data records that are not yet in their logs' extents (writing/journal.ts).
 *
 * A catalog record is written in the same commit as the frames that depend on it. It may be written
 * in the next commit if the journal also holds those frames' records (writing/record_mover.ts). If
 * a crash loses an extent's catalog record, the extent is free again, and no acknowledged record
 * existed only there. If the catalog record survives without the frames, the extent is empty. Space
 * that a record frees is reused only after that record is synced.
 *
 * Each record starts with its kind (1 byte) and a log id (4). The fields of each kind follow, with
 * sizes in bytes:
 *
 * 1. Log created: name (4 + n), whether a durability mode follows (1), durability mode (5,
 *    optional).
 * 2. Log deleted: no further fields.
 * 3. Extent added: file number (4), file offset (8), size (8), generation (4), log point at which
 *    the extent starts (24). Then, for the log's previous extent: new size + 1, or 0 if there is no
 *    previous extent (8), used bytes (8), last control frame (8).
 * 4. Tail truncated: log point of the new end (24), number of remaining extents (4). Then, for the
 *    last remaining extent: size (8), used bytes (8), last control frame (8).
 * 5. Head trimmed: log point of the new start (24), number of removed extents (4).
 * 6. Data: position (8), offset (8), number of positions (4), number of offsets (4), position up to
 *    which the log's extents are synced (8), encoded log records (journal.ts). A data record
 *    without log records states that the extents were written up to `position`.
 *
 * A log point consists of a position, an offset and a payload byte count. "Last control frame" is
 * the position of the extent's last frame with a control record, plus 1, or 0 if there is no such
 * frame.
 *
 * An extent's journal epoch is that of the frame that contains its record. A checkpoint is a
 * snapshot of memory, where a change is visible before its record is written, so it may already
 * reflect later journal records. Applying a record is therefore idempotent.
 *
 * @module
 */

import {
  asU32,
  asU8,
  ByteReader,
  type ByteWriter,
  type Field,
  getU64,
  MalformedError,
  orNull,
  putU64,
  string,
  struct,
  u32,
  u64,
} from "../../world/mod.ts";
import { FSYNC_POLICY, ORDINAL, POINT } from "./checkpoint.ts";
import type { LogPoint } from "./extent.ts";
import { type DataFields, DataRecords } from "./data_records.ts";
import {
  dropTrimmedCorruptRanges,
  type LogImage,
  newLogImage,
  type StoreImage,
} from "./store_image.ts";
import type { FsyncPolicy } from "../common/mod.ts";

/** A change to the set of logs and extents. */
export type CatalogRecord =
  | { kind: "created"; logId: number; name: string; durability: FsyncPolicy | null }
  | { kind: "deleted"; logId: number }
  | {
    kind: "extent";
    logId: number;
    fileNumber: number;
    start: number;
    sizeBytes: number;
    generation: number;
    first: LogPoint;
    /**
     * The new size of the log's previous extent, whose unused end is cut off when this one is
     * added. It is −1 if the log had no extent. Replay may find a previous extent even then, and
     * leaves it for a later trim record to remove.
     */
    previousBytes: number;
    /** The bytes of the previous extent that hold frames. */
    previousUsedBytes: number;
    previousLastControl: number;
  }
  | {
    kind: "tailTruncated";
    logId: number;
    end: LogPoint;
    extents: number;
    sizeBytes: number;
    usedBytes: number;
    lastControl: number;
  }
  | { kind: "headTrimmed"; logId: number; start: LogPoint; extents: number }
  /**
   * A journal record of the kind `data`, but without a payload. It states that the log has written
   * records up to `position` directly to its extents, bypassing the journal. Data records with a
   * payload are decoded into {@link DataRecords} instead.
   */
  | { kind: "data" } & DataFields;

/** Size of a data record's header, in bytes. */
export const DATA_RECORD_BYTES = 1 + 4 + 8 + 8 + 4 + 4 + 8;
const DATA_KIND = 6;

/**
 * Size of an encoded extent record. Each journal extent reserves this much space for the link to
 * the next one.
 */
export const EXTENT_RECORD_BYTES = 1 + 4 + 4 + 8 + 8 + 4 + 24 + 24;

type RecordOf<Kind extends CatalogRecord["kind"]> = Extract<CatalogRecord, { kind: Kind }>;

/** The fields of each record kind. A kind's tag on disk is its 1-based index in this table. */
const FIELDS: { readonly [Kind in CatalogRecord["kind"]]: Field<Omit<RecordOf<Kind>, "kind">> } = {
  created: struct({ logId: u32, name: string, durability: orNull(FSYNC_POLICY) }),
  deleted: struct({ logId: u32 }),
  extent: struct({
    logId: u32,
    fileNumber: u32,
    start: u64,
    sizeBytes: u64,
    generation: u32,
    first: POINT,
    previousBytes: ORDINAL,
    previousUsedBytes: u64,
    previousLastControl: ORDINAL,
  }),
  tailTruncated: struct({
    logId: u32,
    end: POINT,
    extents: u32,
    sizeBytes: u64,
    usedBytes: u64,
    lastControl: ORDINAL,
  }),
  headTrimmed: struct({ logId: u32, start: POINT, extents: u32 }),
  data: struct({
    logId: u32,
    position: u64,
    offset: u64,
    count: u32,
    entryCount: u32,
    extentsSyncedPosition: u64,
  }),
};
const KINDS = Object.keys(FIELDS) as CatalogRecord["kind"][];

/** Encodes a record and appends it to `out`. */
export function encodeCatalogRecord(out: ByteWriter, record: CatalogRecord): void {
  out.u8(KINDS.indexOf(record.kind) + 1);
  // Unchecked cast: TypeScript cannot correlate the tag with its fields.
  FIELDS[record.kind].write(out, record as never);
}

/** Writes the header of a data record. The encoded log records follow it. */
export function writeDataRecord(view: DataView, at: number, fields: DataFields): void {
  view.setUint8(at, asU8(DATA_KIND));
  view.setUint32(at + 1, asU32(fields.logId), true);
  putU64(view, at + 5, fields.position);
  putU64(view, at + 13, fields.offset);
  view.setUint32(at + 21, asU32(fields.count), true);
  view.setUint32(at + 25, asU32(fields.entryCount), true);
  putU64(view, at + 29, fields.extentsSyncedPosition);
}

/** Reads the header of a data record. Returns `null` for other record kinds. */
export function readDataRecord(
  view: DataView,
  { start: at, end }: { start: number; end: number },
): DataFields | null {
  if (end - at < DATA_RECORD_BYTES || view.getUint8(at) !== DATA_KIND) return null;
  return {
    logId: view.getUint32(at + 1, true),
    position: getU64(view, at + 5),
    offset: getU64(view, at + 13),
    count: view.getUint32(at + 21, true),
    entryCount: view.getUint32(at + 25, true),
    extentsSyncedPosition: getU64(view, at + 29),
  };
}

/**
 * Decodes a catalog record. For data records with a payload, use {@link readDataRecord}.
 * @throws {MalformedError}
 */
export function decodeCatalogRecord(bytes: Uint8Array): CatalogRecord {
  const from = new ByteReader(bytes);
  const kind = KINDS[from.u8() - 1];
  if (kind === undefined) throw new MalformedError(`unknown catalog record kind ${bytes[0]}`);
  return { kind, ...FIELDS[kind].read(from) } as CatalogRecord;
}

/** Replays catalog records, in order, onto a checkpoint's image. Used by recovery. */
export class CatalogReplay {
  readonly image: StoreImage;
  /** Journaled records that are not known to be in their log's extents, by log id and in order. */
  readonly journaled = new Map<number, DataRecords[]>();
  /** Maximum size up to which consecutive data records are merged. */
  readonly #joinedBytesMax: number;
  readonly #logs = new Map<number, LogImage>();
  /** The ids of the checkpoint's logs, by name. */
  readonly #ids = new Map<string, number>();
  /** Changes to cold logs, deferred until the logs' extents are loaded. */
  readonly #deferred = new Map<LogImage, (() => void)[]>();

  constructor(image: StoreImage, { joinedBytesMax }: { joinedBytesMax: number }) {
    this.image = image;
    this.#joinedBytesMax = joinedBytesMax;
    for (const log of image.logs) {
      this.#logs.set(log.id, log);
      this.#ids.set(log.name, log.id);
    }
  }

  get(logId: number): LogImage | undefined {
    return this.#logs.get(logId);
  }

  /**
   * Applies a record. `journalEpoch` is that of the frame that contains it.
   * @throws {MalformedError}
   */
  apply(record: CatalogRecord, journalEpoch: number): void {
    const { image } = this;
    if (record.kind === "created") {
      image.nextLogId = Math.max(image.nextLogId, record.logId + 1);
      if (this.#logs.has(record.logId)) return;
      // The log was deleted before the checkpoint, which already contains a newer log with the same
      // name.
      if ((this.#ids.get(record.name) ?? 0) > record.logId) return;
      this.#logs.set(record.logId, newLogImage(record.logId, record.name, record.durability));
      return;
    }
    const log = this.#logOf(record.logId);
    if (log === null) return;
    if (record.kind === "extent") {
      image.nextGeneration = Math.max(image.nextGeneration, record.generation + 1);
    }
    if (log.cold !== undefined) return this.#defer(log, () => this.apply(record, journalEpoch));
    switch (record.kind) {
      case "deleted":
        this.#logs.delete(record.logId);
        this.journaled.delete(record.logId);
        return;
      case "extent":
        addExtent(log, record, journalEpoch);
        return;
      case "tailTruncated":
        // All retained records were moved to the log's extents before the truncation.
        this.journaled.delete(record.logId);
        truncateLogTail(log, record);
        return;
      case "headTrimmed":
        trimHead(log, record);
    }
  }

  /** Applies a data record, and copies its payload. @throws {MalformedError} */
  applyData(fields: DataFields, bytes: Uint8Array): void {
    const { logId, position, count } = fields;
    const data = this.journaled.get(logId);
    // Fast path for the common case, because there may be a million data records.
    const last = data?.at(-1);
    const bytesMax = this.#joinedBytesMax;
    if (last?.isFollowedBy(fields, { bytes: bytes.length, bytesMax })) {
      return last.add(bytes, fields);
    }
    const log = this.#logOf(logId);
    if (log?.cold !== undefined) {
      const copy = bytes.slice();
      return this.#defer(log, () => this.applyData(fields, copy));
    }
    // Skip records that the checkpoint shows to be in the log's extents already.
    if (log === null || position + count <= log.knownEnd.position) return;
    const next = new DataRecords(fields);
    next.add(bytes, fields);
    if (data === undefined) this.journaled.set(logId, [next]);
    else data.push(next);
  }

  /**
   * Cold logs with deferred records. Load their extents, then call {@link applyDeferred} for each.
   */
  get deferredLogs(): LogImage[] {
    return [...this.#deferred.keys()];
  }

  /**
   * Applies the deferred records of a log whose extents are now loaded.
   * @throws {MalformedError}
   */
  applyDeferred(log: LogImage): void {
    for (const change of this.#deferred.get(log)!) change();
    this.#deferred.delete(log);
    // Release the extents of a deleted log. The caller still references it, and the journal may
    // delete terabytes.
    if (!this.#logs.has(log.id)) log.extents = [];
  }

  #defer(log: LogImage, change: () => void): void {
    const changes = this.#deferred.get(log);
    if (changes === undefined) this.#deferred.set(log, [change]);
    else changes.push(change);
  }

  /**
   * Returns the log's metadata as replayed so far, or `null` if the log was deleted. A journal
   * record can refer to a deleted log, because the checkpoint may already reflect a deletion that
   * comes later in the journal.
   *
   * @throws {MalformedError} if the log never existed.
   */
  #logOf(logId: number): LogImage | null {
    const log = this.#logs.get(logId);
    if (log !== undefined) return log;
    if (logId < this.image.nextLogId) return null;
    throw new MalformedError(`unknown log id ${logId}`);
  }

  /** Returns the image with all records applied. */
  finish(): StoreImage {
    return { ...this.image, logs: [...this.#logs.values()] };
  }
}

function addExtent(log: LogImage, record: RecordOf<"extent">, journalEpoch: number): void {
  const last = log.extents.at(-1);
  if (last !== undefined && record.previousBytes >= 0) {
    last.sizeBytes = record.previousBytes;
    // Save the previous extent's final values in `closed`, and leave its `usedBytes` as it is.
    // Recovery starts at `usedBytes` when it scans for frames that are newer than the checkpoint.
    // Replay applies `closed` only if a later journal record truncates the log.
    last.closed = { usedBytes: record.previousUsedBytes, lastControl: record.previousLastControl };
  }
  // An extent that was never written is dropped.
  if (record.previousBytes === 0) log.extents.pop();
  const { fileNumber, first, generation, sizeBytes, start } = record;
  const location = { fileNumber, start, sizeBytes, journalEpoch, generation, first };
  log.extents.push({ ...location, usedBytes: 0, lastControl: -1, hasStaleTail: true });
}

function truncateLogTail(log: LogImage, record: RecordOf<"tailTruncated">): void {
  // Skip a truncation that retains more extents than the log has. The checkpoint then already
  // includes this truncation and a later trim, because it was taken before their records reached
  // the journal.
  if (record.extents > log.extents.length) return;
  log.extents.length = record.extents;
  for (const extent of log.extents) Object.assign(extent, extent.closed);
  const last = log.extents.at(-1);
  if (last !== undefined) {
    last.sizeBytes = record.sizeBytes;
    last.usedBytes = record.usedBytes;
    last.lastControl = record.lastControl;
    last.hasStaleTail = true;
  }
  // Everything before the truncation point was synced before this record was written.
  log.knownEnd = { ...record.end };
  log.damage = log.damage.filter(({ first }) => first.position < record.end.position);
}

function trimHead(log: LogImage, record: RecordOf<"headTrimmed">): void {
  if (record.start.position <= log.start.position) return;
  if (record.extents > log.extents.length) {
    throw new MalformedError(
      `trim record removes ${record.extents} extents, but log ${log.name} has ${log.extents.length}`,
    );
  }
  log.extents.splice(0, record.extents);
  log.start = { ...record.start };
  const firstRetained = log.extents[0]?.first ?? record.start;
  if (log.knownEnd.position < firstRetained.position) log.knownEnd = { ...firstRetained };
  dropTrimmedCorruptRanges(log);
}
