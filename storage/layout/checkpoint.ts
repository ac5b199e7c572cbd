/**
 * The checkpoint: a small file with all the state that recovery needs, except the newest records.
 *
 * Checkpoints alternate between `checkpoint-a` and `checkpoint-b`, and each file is replaced
 * atomically. If one is corrupt, recovery scans more but loses nothing, because the journal is
 * retained back to the older one.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 8 | `WALRUSCP` |
 * | 4 | CRC-32C of all that follows |
 * | 4 | format version |
 * | 8 | only in version 3: the id of the intake (intake_file.ts) |
 * | 8 + 4 + n | sequence · store id |
 * | 4 + 4 + 4 + 4 | salt · journal epoch · next generation · next log id |
 * | 1 + 4 + n + 5 | 1: clean, 0: not clean · boot id · durability |
 * | 4 | number of logs |
 * | … | per log: id (4), name (4 + n), whether a durability follows (1), durability (5, optional), |
 * |   | whether acknowledged records may be lost (1), start point (24), known durable end point (24) |
 * | … | number of extents (4); per extent: file number (4), file offset (8), size (8), journal epoch (4), |
 * |   | generation (4), start point (24), used bytes (8), position of the last frame with a control record + 1 (8), |
 * |   | whether the unused space may contain deleted data (1) |
 * | … | number of corrupt ranges (4); per range: file number (4), file offset (8), start point (24), end point (24) |
 * | 1 | whether there is a cold list, the index of sealed logs (cold_record.ts) |
 * | 4 + 8 + 4 + 4 + n | if so: its generation · length · number of records · one live bit per record |
 * | … | to the end of the file, per synced end: log id (4), generation (4) and used bytes (8) of its extent, |
 * |   | end point (24), the value 1 (1) |
 *
 * Checkpoints from before 0.3 lack the synced ends. Those only serve to detect corruption.
 *
 * The format version covers the entire directory, so increment it for any incompatible change. A
 * process writes both checkpoints before its first record. An older version therefore rejects the
 * directory instead of mistaking new records for a torn write.
 *
 * A point (24) consists of position, offset and payload bytes. A durability (5) is a tag (0 `each`,
 * 1 `none`, 2 `ms`), followed by the interval in milliseconds.
 *
 * @module
 */

import {
  assert,
  bool,
  ByteReader,
  bytes as byteString,
  ByteWriter,
  type Field,
  getU32,
  joinHalves,
  list,
  MalformedError,
  mapped,
  orNull,
  putU32,
  string,
  struct,
  u32,
  u64,
  u8,
} from "../../world/mod.ts";
import { type Crc32c, ForeignDirectoryError, type FsyncPolicy } from "../common/mod.ts";
import type { LogPoint } from "./extent.ts";
import { LEGACY_INTAKE_ID } from "./intake_file.ts";
import type {
  ColdListImage,
  CommittedEnd,
  CorruptRangeImage,
  ExtentImage,
  LogImage,
  StoreImage,
} from "./store_image.ts";

/** The two checkpoint files. The sequence number selects the file. */
export const CHECKPOINT_NAMES = ["checkpoint-a", "checkpoint-b"] as const;
/** The on-disk format version of a store without an intake. */
export const FORMAT_VERSION = 1;
/** The same format, while the directory may have an intake of 0.8.0, which has no id. */
const LEGACY_INTAKE_FORMAT_VERSION = 2;
/** The format with the id of an intake. Releases up to 0.8.0 refuse it. */
const INTAKE_FORMAT_VERSION = 3;

const MAGIC = new TextEncoder().encode("WALRUSCP");
const CRC_AT = MAGIC.length;
const VERSION_AT = CRC_AT + 4;
const BODY_AT = VERSION_AT + 4;

/** Codec for a {@link LogPoint}. */
export const POINT: Field<LogPoint> = struct({ position: u64, offset: u64, payload: u64 });
/** Codec for an integer ≥ −1, where −1 means "none". */
export const ORDINAL: Field<number> = mapped(u64, { from: (n: number) => n + 1, to: (n) => n - 1 });
/** Codec for a durability mode: a tag and an interval in milliseconds. */
export const FSYNC_POLICY: Field<FsyncPolicy> = mapped(
  struct<{ kind: number; ms: number }>({ kind: u8, ms: u32 }),
  {
    from: (durability: FsyncPolicy) =>
      typeof durability === "object"
        ? { kind: 2, ...durability }
        : { kind: durability === "each" ? 0 : 1, ms: 0 },
    to({ kind, ms }) {
      if (kind > 2) throw new MalformedError(`unknown durability tag ${kind}`);
      return kind === 0 ? "each" : kind === 1 ? "none" : { ms };
    },
  },
);
/** Codec for a {@link CommittedEnd}. */
export const COMMITTED_END: Field<CommittedEnd> = struct({
  logId: u32,
  generation: u32,
  usedBytes: u64,
  end: POINT,
  isSynced: bool,
});
const HEAD = struct<Omit<StoreImage, "coldList" | "intakeId" | "logs">>({
  sequence: u64,
  storeId: string,
  salt: u32,
  journalEpoch: u32,
  nextGeneration: u32,
  nextLogId: u32,
  isClean: bool,
  bootId: string,
  durability: FSYNC_POLICY,
});
const EXTENT = struct<Omit<ExtentImage, "closed">>({
  fileNumber: u32,
  start: u64,
  sizeBytes: u64,
  journalEpoch: u32,
  generation: u32,
  first: POINT,
  usedBytes: u64,
  lastControl: ORDINAL,
  hasStaleTail: bool,
});
const DAMAGE = struct<CorruptRangeImage>({
  fileNumber: u32,
  fileOffset: u64,
  first: POINT,
  next: POINT,
});
const LOG_HEAD = {
  id: u32,
  name: string,
  durability: orNull(FSYNC_POLICY),
  isUncertain: bool,
  start: POINT,
  knownEnd: POINT,
};
const LOG_WITHOUT_LISTS = struct<Omit<LogImage, "cold" | "damage" | "extents" | "syncedEnd">>(
  LOG_HEAD,
);
const LOG = struct<Omit<LogImage, "cold" | "syncedEnd">>({
  ...LOG_HEAD,
  extents: list(EXTENT),
  damage: list(DAMAGE),
});
const COLD_LIST = orNull(
  struct<ColdListImage>({ generation: u32, lengthBytes: u64, records: u32, live: byteString }),
);
/** Size of an encoded {@link EXTENT}, and the offsets of its start and size fields. */
const EXTENT_BYTES = 69;
const EXTENT_START_AT = 4;
const EXTENT_SIZE_AT = 12;

/** Decodes the output of {@link encodeLog}. @throws {MalformedError} */
export function decodeLog(encoded: Uint8Array): LogImage {
  return LOG.read(new ByteReader(encoded));
}

/**
 * Like {@link decodeLog}, but only reports each extent's location to `onExtent`. Startup visits
 * millions of them.
 */
export function decodeLogWithoutExtents(
  encoded: Uint8Array,
  onExtent: (fileNumber: number, start: number, sizeBytes: number) => void,
): LogImage {
  const from = new ByteReader(encoded);
  const head = LOG_WITHOUT_LISTS.read(from);
  const extents = from.raw(from.u32() * EXTENT_BYTES);
  for (let at = 0; at < extents.length; at += EXTENT_BYTES) {
    const start = u64At(extents, at + EXTENT_START_AT);
    onExtent(getU32(extents, at), start, u64At(extents, at + EXTENT_SIZE_AT));
  }
  return Object.assign(head, { extents: [], damage: list(DAMAGE).read(from) });
}

function u64At(source: Uint8Array, at: number): number {
  return joinHalves(getU32(source, at), getU32(source, at + 4));
}

/**
 * Hand-written encoder for {@link LOG}. With thousands of logs, the generic one would use 10% of a
 * busy node's CPU.
 */
export function encodeLog(out: ByteWriter, log: LogImage): void {
  const { damage, durability, extents } = log;
  out.u32(log.id).string(log.name).bool(durability !== null);
  if (durability !== null) FSYNC_POLICY.write(out, durability);
  out.bool(log.isUncertain);
  writePoint(out, log.start);
  writePoint(out, log.knownEnd);
  out.u32(extents.length);
  for (const extent of extents) {
    out.u32(extent.fileNumber).u64(extent.start).u64(extent.sizeBytes);
    out.u32(extent.journalEpoch).u32(extent.generation);
    writePoint(out, extent.first);
    out.u64(extent.usedBytes).u64(extent.lastControl + 1).bool(extent.hasStaleTail);
  }
  out.u32(damage.length);
  for (const range of damage) DAMAGE.write(out, range);
}

/** Hand-written encoder for {@link COMMITTED_END}, because every commit calls it. */
export function encodeCommittedEnd(out: ByteWriter, committed: CommittedEnd): void {
  out.u32(committed.logId).u32(committed.generation).u64(committed.usedBytes);
  writePoint(out, committed.end);
  out.bool(committed.isSynced);
}

function writePoint(out: ByteWriter, { offset, payload, position }: Readonly<LogPoint>): void {
  out.u64(position).u64(offset).u64(payload);
}

/** A store image whose log images are produced on demand. */
export type LazyStoreImage = Omit<StoreImage, "logs"> & { logs: Iterable<LogImage> };

/** Encodes a checkpoint. */
export function encodeCheckpoint(image: LazyStoreImage, crc: Crc32c): Uint8Array {
  const steps = encodeInSteps(image, { crc, logsPerStep: Infinity, out: new ByteWriter(512) });
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value.slice();
  }
}

/**
 * Like {@link encodeCheckpoint}, but lets the caller yield between steps. The result is a view of
 * `out`.
 */
export function* encodeInSteps(
  image: LazyStoreImage,
  { crc, logsPerStep, out }: { crc: Crc32c; logsPerStep: number; out: ByteWriter },
): Generator<undefined, Uint8Array, void> {
  out.clear().raw(MAGIC);
  out.u32(0);
  if (image.intakeId === undefined) out.u32(FORMAT_VERSION);
  else if (image.intakeId === LEGACY_INTAKE_ID) out.u32(LEGACY_INTAKE_FORMAT_VERSION);
  else out.u32(INTAKE_FORMAT_VERSION).u64(image.intakeId);
  HEAD.write(out, image);
  const countAt = out.lengthBytes;
  out.u32(0);
  let count = 0;
  const syncedEnds = new ByteWriter();
  for (const log of image.logs) {
    encodeLog(out, log);
    if (log.syncedEnd !== undefined) encodeCommittedEnd(syncedEnds, log.syncedEnd);
    if (++count % logsPerStep === 0) yield;
  }
  // ⛔ Don't yield between encoding the last log and this line. Each log must be either encoded
  // above, or marked here as being in the cold list, the on-disk index of sealed logs. A log that
  // left that list during a yield would be in neither place, and be lost.
  COLD_LIST.write(out, image.coldList ?? null);
  out.raw(syncedEnds.view);
  const bytes = out.view;
  putU32(bytes, countAt, count);
  putU32(bytes, CRC_AT, crc(bytes, VERSION_AT, bytes.length, 0));
  return bytes;
}

/**
 * Decodes a checkpoint. Returns `null` if it is corrupt.
 *
 * @throws {ForeignDirectoryError} if it is valid but has a different format version.
 */
export function decodeCheckpoint(
  bytes: Uint8Array,
  { name, crc }: { name: string; crc: Crc32c },
): StoreImage | null {
  if (bytes.length < BODY_AT || !isCheckpoint(bytes)) return null;
  if (getU32(bytes, CRC_AT) !== crc(bytes, VERSION_AT, bytes.length, 0)) return null;
  const version = getU32(bytes, VERSION_AT);
  if (version < FORMAT_VERSION || version > INTAKE_FORMAT_VERSION) {
    throw new ForeignDirectoryError(
      `${name} has format version ${version}, but this version of Walrus supports only ${FORMAT_VERSION} to ${INTAKE_FORMAT_VERSION}. ` +
        `Use the version of Walrus that wrote it, or choose another data directory.`,
    );
  }
  try {
    const from = new ByteReader(bytes.subarray(BODY_AT));
    const intakeId = version === INTAKE_FORMAT_VERSION ? from.u64() : LEGACY_INTAKE_ID;
    const image: StoreImage = { ...HEAD.read(from), logs: list(LOG).read(from) };
    const coldList = COLD_LIST.read(from);
    readSyncedEnds(from, image.logs);
    if (version !== FORMAT_VERSION) image.intakeId = intakeId;
    return coldList === null ? image : { ...image, coldList };
  } catch (error) {
    if (error instanceof MalformedError || error instanceof RangeError) return null;
    throw error;
  }
}

/** Adds the synced ends to their logs. Both are in the same order. @throws {MalformedError} */
function readSyncedEnds(from: ByteReader, logs: readonly LogImage[]): void {
  const unvisited = logs.values();
  while (from.remainingBytes > 0) {
    const end = COMMITTED_END.read(from);
    const log = unvisited.find(({ id }) => id === end.logId);
    if (log === undefined) throw new MalformedError(`synced end of unknown log ${end.logId}`);
    log.syncedEnd = end;
  }
}

/** Re-encodes a valid checkpoint with a different clean flag and boot id. */
export function changeCheckpoint(
  { name, bytes }: { name: string; bytes: Uint8Array },
  { crc, ...head }: { crc: Crc32c; isClean: boolean; bootId: string },
): Uint8Array {
  const image = decodeCheckpoint(bytes, { name, crc });
  assert(image !== null, "a previously decoded checkpoint must be valid");
  return encodeCheckpoint({ ...image, ...head }, crc);
}

/** Returns whether the bytes start with the checkpoint magic. Does not validate the remainder. */
export function isCheckpoint(bytes: Uint8Array): boolean {
  return MAGIC.every((byte, at) => bytes[at] === byte);
}
