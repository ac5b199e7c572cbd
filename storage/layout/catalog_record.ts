/**
 * The catalog: what the journal (log id 1) says about logs and their extents. The journal also has
 * records that are not in their logs' extents yet (writing/journal.ts).
 *
 * Catalog records go to disk in the same commit as the frames that need them, or in the next one, if the
 * journal has the frames' records as well (writing/record_mover.ts). If a crash loses an extent's record, the
 * extent is free, and so are its frames: no acknowledged record is only there. If the record survives
 * without the frames, the extent is empty. Space that a record frees is reused only
 * after that record is synced.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 + 4 | kind · log id |
 * | … | 1 log created: name (4 + n), own durability? (1), durability (5, if it has one) |
 * | … | 2 log deleted |
 * | … | 3 extent added: file (4), start (8), size (8), generation (4), first (24), and of the log's previous extent: the size that it keeps + 1, 0 where there was none (8), used bytes (8), last control + 1 (8) |
 * | … | 4 tail cut: point (24), extents that stay (4), the size (8), used bytes (8), last control + 1 (8) that the last of them keeps |
 * | … | 5 head trimmed: point (24), extents that go (4) |
 * | … | 6 data: position (8), offset (8), records (4), entries (4), position up to which the log was synced in its extents (8), packed records (journal.ts). Without records: the log was written up to there in its extents |
 *
 * An extent's journal epoch is that of the frame with its record. A checkpoint is taken from memory,
 * where a change shows before its record is written. So it may include records that follow it in the
 * journal. Applying a record twice changes nothing.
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
import { DURABILITY, ORDINAL, POINT } from "./checkpoint.ts";
import type { LogPoint } from "./extent.ts";
import { type DataFields, DataRecords } from "./data_records.ts";
import {
  dropTrimmedCorruptRanges,
  type LogImage,
  newLogImage,
  type StoreImage,
} from "./store_image.ts";
import type { Durability } from "../common/mod.ts";

/** A change to the set of logs and extents. */
export type CatalogRecord =
  | { kind: "created"; logId: number; name: string; durability: Durability | null }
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
     * The previous extent shrinks to `previousBytes`, of which frames use `previousUsedBytes`. −1: there
     * was none. (If replay knows one, it was trimmed; the record of that follows.)
     */
    previousBytes: number;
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
   * Without records: the log has some in its own extents, up to this position, that were never in the journal. Records of
   * logs in the journal are written and read by themselves: see {@link DataRecords}.
   */
  | { kind: "data" } & DataFields;

/** Bytes of a data record before the packed records. */
export const DATA_RECORD_BYTES = 1 + 4 + 8 + 8 + 4 + 4 + 8;
const DATA_KIND = 6;

/** Bytes of a packed extent record. So much must stay free in a journal extent to link the next one. */
export const EXTENT_RECORD_BYTES = 1 + 4 + 4 + 8 + 8 + 4 + 24 + 24;

type RecordOf<Kind extends CatalogRecord["kind"]> = Extract<CatalogRecord, { kind: Kind }>;

/** What follows the kind, which is the place in this table, from 1 on. */
const FIELDS: { readonly [Kind in CatalogRecord["kind"]]: Field<Omit<RecordOf<Kind>, "kind">> } = {
  created: struct({ logId: u32, name: string, durability: orNull(DURABILITY) }),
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

/** Appends a record's bytes. */
export function encodeCatalogRecord(out: ByteWriter, record: CatalogRecord): void {
  out.u8(KINDS.indexOf(record.kind) + 1);
  // Unchecked cast: TypeScript can't relate a tag to the fields of that tag.
  FIELDS[record.kind].write(out, record as never);
}

/** Writes the header of a data record. The packed records follow it. */
export function writeDataRecord(view: DataView, at: number, fields: DataFields): void {
  view.setUint8(at, asU8(DATA_KIND));
  view.setUint32(at + 1, asU32(fields.logId), true);
  putU64(view, at + 5, fields.position);
  putU64(view, at + 13, fields.offset);
  view.setUint32(at + 21, asU32(fields.count), true);
  view.setUint32(at + 25, asU32(fields.entryCount), true);
  putU64(view, at + 29, fields.extentsSyncedPosition);
}

/** Reads the header of a data record, which the packed records follow. `null`: this is another kind of record. */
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

/** Decodes any record but those with data: see {@link readDataRecord}. @throws {MalformedError} */
export function decodeCatalogRecord(bytes: Uint8Array): CatalogRecord {
  const from = new ByteReader(bytes);
  const kind = KINDS[from.u8() - 1];
  if (kind === undefined) throw new MalformedError("a catalog record of unknown kind");
  return { kind, ...FIELDS[kind].read(from) } as CatalogRecord;
}

/** Applies catalog records, in order, to the logs of an image. */
export class CatalogReplay {
  readonly image: StoreImage;
  /** By log id, in order: records in the journal that are not known to be in the log's extents. */
  readonly journaled = new Map<number, DataRecords[]>();
  /** Records are joined up to this size. */
  readonly #joinedBytesMax: number;
  readonly #logs = new Map<number, LogImage>();
  /** The ids of the checkpoint's logs, by name. */
  readonly #ids = new Map<string, number>();
  /** The cold logs that records change or delete, with the changes that wait for their extents. */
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

  /** `journalEpoch`: of the frame that has the record. @throws {MalformedError} */
  apply(record: CatalogRecord, journalEpoch: number): void {
    const { image } = this;
    if (record.kind === "created") {
      image.nextLogId = Math.max(image.nextLogId, record.logId + 1);
      if (this.#logs.has(record.logId)) return;
      // ⛔ Deleted when the checkpoint was taken, which has a newer log of this name already.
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
        // All records that stay were moved to the log's extents before.
        this.journaled.delete(record.logId);
        truncateLogTail(log, record);
        return;
      case "headTrimmed":
        trimHead(log, record);
    }
  }

  /** Applies a data record. Copies its packed records. @throws {MalformedError} */
  applyData(fields: DataFields, bytes: Uint8Array): void {
    const { logId, position, count } = fields;
    const data = this.journaled.get(logId);
    // Nearly always. There may be a million of them, so this looks at nothing else.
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
    // It may be in the log's extents already, according to the checkpoint.
    if (log === null || position + count <= log.known.position) return;
    const next = new DataRecords(fields);
    next.add(bytes, fields);
    if (data === undefined) this.journaled.set(logId, [next]);
    else data.push(next);
  }

  /** The cold logs whose records wait. Give them their extents, and call {@link applyDeferred} for each. */
  get deferredLogs(): LogImage[] {
    return [...this.#deferred.keys()];
  }

  /** Applies the records of a log that was cold. @throws {MalformedError} */
  applyDeferred(log: LogImage): void {
    for (const change of this.#deferred.get(log)!) change();
    this.#deferred.delete(log);
    // The journal may delete terabytes, and the caller still has these logs.
    if (!this.#logs.has(log.id)) log.extents = [];
  }

  #defer(log: LogImage, change: () => void): void {
    const changes = this.#deferred.get(log);
    if (changes === undefined) this.#deferred.set(log, [change]);
    else changes.push(change);
  }

  /**
   * `null`: the log was deleted when the checkpoint was taken, and its record was written after that.
   *
   * @throws {MalformedError} if there was never such a log.
   */
  #logOf(logId: number): LogImage | null {
    const log = this.#logs.get(logId);
    if (log !== undefined) return log;
    if (logId < this.image.nextLogId) return null;
    throw new MalformedError(`no log has id ${logId}`);
  }

  /** The image after all applied records. */
  finish(): StoreImage {
    return { ...this.image, logs: [...this.#logs.values()] };
  }
}

function addExtent(log: LogImage, record: RecordOf<"extent">, journalEpoch: number): void {
  const last = log.extents.at(-1);
  if (last !== undefined && record.previousBytes >= 0) {
    last.sizeBytes = record.previousBytes;
    // Not applied yet: recovery scans the extent from where the checkpoint ended, unless a cut says it need not.
    last.closed = { usedBytes: record.previousUsedBytes, lastControl: record.previousLastControl };
  }
  // An extent that was never written is dropped.
  if (record.previousBytes === 0) log.extents.pop();
  const { fileNumber, first, generation, sizeBytes, start } = record;
  const place = { fileNumber, start, sizeBytes, journalEpoch, generation, first };
  log.extents.push({ ...place, usedBytes: 0, lastControl: -1, hasStaleTail: true });
}

function truncateLogTail(log: LogImage, record: RecordOf<"tailTruncated">): void {
  // The checkpoint was written after this cut and a trim behind it, but before the journal had them. So it has both.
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
  // Everything before the cut was synced before the cut was written.
  log.known = { ...record.end };
  log.damage = log.damage.filter(({ first }) => first.position < record.end.position);
}

function trimHead(log: LogImage, record: RecordOf<"headTrimmed">): void {
  if (record.start.position <= log.start.position) return;
  if (record.extents > log.extents.length) {
    throw new MalformedError("a trim of extents that do not exist");
  }
  log.extents.splice(0, record.extents);
  log.start = { ...record.start };
  const reach = log.extents[0]?.first ?? record.start;
  if (log.known.position < reach.position) log.known = { ...reach };
  dropTrimmedCorruptRanges(log);
}
