/**
 * The checkpoint: a small file with everything that recovery needs, except the newest records.
 *
 * Two files take turns (`checkpoint-a`, `checkpoint-b`), and each is replaced as a whole. If one is
 * corrupt, recovery scans more and loses nothing: the journal reaches back to the older of the two.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 8 | `WALRUSCP` |
 * | 4 | CRC-32C of all that follows |
 * | 4 | format version |
 * | 8 + 4 + n | sequence · store id |
 * | 4 + 4 + 4 + 4 | salt · journal epoch · next generation · next log id |
 * | 1 + 4 + n + 5 | 1: clean, 0: not clean · boot id · durability |
 * | 4 | logs |
 * | … | each: id (4), name (4 + n), own durability? (1), durability (5, if it has one), uncertain? (1), start (24), known (24) |
 * | … | number of its extents (4), each: file (4), start (8), size (8), journal epoch (4), generation (4), first (24), used (8), last control + 1 (8), stale rest? (1) |
 * | … | number of its damaged ranges (4), each: file (4), file offset (8), first (24), next (24) |
 * | 1 | is there a cold list (cold_record.ts)? |
 * | 4 + 8 + 4 + 4 + n | if so: its generation · length · records · a bit for each record whose log exists |
 *
 * The format version is about the whole directory. Raise it with any change of what is on disk. A process writes both
 * checkpoints before its first record, so an older program refuses the directory, and doesn't take new records for a
 * torn write.
 *
 * A point (24) is position, offset and payload bytes; a durability (5) is 0, 1 or 2 for `each`, `none` and
 * `ms`, and the milliseconds.
 *
 * @module
 */

import {
  assert,
  asU32,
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
  string,
  struct,
  u32,
  u64,
  u8,
} from "../../world/mod.ts";
import { type Crc32c, type Durability, ForeignDirectoryError } from "../common/mod.ts";
import type { LogPoint } from "./extent.ts";
import type {
  ColdListImage,
  CorruptRangeImage,
  ExtentImage,
  LogImage,
  StoreImage,
} from "./store_image.ts";

/** The two files. A checkpoint's sequence number decides which one it goes to. */
export const CHECKPOINT_NAMES = ["checkpoint-a", "checkpoint-b"] as const;
/** The version that this program reads and writes. */
export const FORMAT_VERSION = 1;

const MAGIC = new TextEncoder().encode("WALRUSCP");
const CRC_AT = MAGIC.length;
const VERSION_AT = CRC_AT + 4;
const BODY_AT = VERSION_AT + 4;

/** A point of a log. */
export const POINT: Field<LogPoint> = struct({ position: u64, offset: u64, payload: u64 });
/** A number from −1 on. −1: there is none. */
export const ORDINAL: Field<number> = mapped(u64, { from: (n: number) => n + 1, to: (n) => n - 1 });
/** See the table above. */
export const DURABILITY: Field<Durability> = mapped(
  struct<{ kind: number; ms: number }>({ kind: u8, ms: u32 }),
  {
    from: (durability: Durability) =>
      typeof durability === "object"
        ? { kind: 2, ...durability }
        : { kind: durability === "each" ? 0 : 1, ms: 0 },
    to({ kind, ms }) {
      if (kind > 2) throw new MalformedError(`no durability is ${kind}`);
      return kind === 0 ? "each" : kind === 1 ? "none" : { ms };
    },
  },
);
const HEAD = struct<Omit<StoreImage, "coldList" | "logs">>({
  sequence: u64,
  storeId: string,
  salt: u32,
  journalEpoch: u32,
  nextGeneration: u32,
  nextLogId: u32,
  isClean: bool,
  bootId: string,
  durability: DURABILITY,
});
const EXTENT_LOCATION = struct<Omit<ExtentImage, "closed" | "hasStaleTail">>({
  fileNumber: u32,
  start: u64,
  sizeBytes: u64,
  journalEpoch: u32,
  generation: u32,
  first: POINT,
  usedBytes: u64,
  lastControl: ORDINAL,
});
const EXTENT: Field<ExtentImage> = {
  write(out, extent) {
    EXTENT_LOCATION.write(out, extent);
    out.bool(extent.hasStaleTail === true);
  },
  read(from) {
    const extent: ExtentImage = EXTENT_LOCATION.read(from);
    if (from.bool()) extent.hasStaleTail = true;
    return extent;
  },
};
const DAMAGE = struct<CorruptRangeImage>({
  fileNumber: u32,
  fileOffset: u64,
  first: POINT,
  next: POINT,
});
const LOG_HEAD = {
  id: u32,
  name: string,
  durability: orNull(DURABILITY),
  isUncertain: bool,
  start: POINT,
  known: POINT,
};
const LOG_WITHOUT_LISTS = struct<Omit<LogImage, "cold" | "damage" | "extents">>(LOG_HEAD);
const LOG = struct<Omit<LogImage, "cold">>({
  ...LOG_HEAD,
  extents: list(EXTENT),
  damage: list(DAMAGE),
});
const COLD_LIST = orNull(
  struct<ColdListImage>({ generation: u32, lengthBytes: u64, records: u32, live: byteString }),
);
/** The length of an {@link EXTENT}, and the places of its start and size in it. */
const EXTENT_BYTES = 69, EXTENT_START_AT = 4, EXTENT_SIZE_AT = 12;

/** Decodes what {@link encodeLog} wrote. @throws {MalformedError} */
export function decodeLog(encoded: Uint8Array): LogImage {
  return LOG.read(new ByteReader(encoded));
}

/** The same, but it only tells `onExtent` where the extents are. A start does this for millions of them. */
export function decodeLogWithoutExtents(
  encoded: Uint8Array,
  onExtent: (fileNumber: number, start: number, sizeBytes: number) => void,
): LogImage {
  const from = new ByteReader(encoded), head = LOG_WITHOUT_LISTS.read(from);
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

/** Writes what {@link LOG} reads. With thousands of logs, the table would take a tenth of a busy node's time. */
export function encodeLog(out: ByteWriter, log: LogImage): void {
  const { damage, durability, extents } = log;
  out.u32(log.id).string(log.name).bool(durability !== null);
  if (durability !== null) DURABILITY.write(out, durability);
  out.bool(log.isUncertain);
  writePoint(out, log.start);
  writePoint(out, log.known);
  out.u32(extents.length);
  for (const extent of extents) {
    out.u32(extent.fileNumber).u64(extent.start).u64(extent.sizeBytes);
    out.u32(extent.journalEpoch).u32(extent.generation);
    writePoint(out, extent.first);
    out.u64(extent.usedBytes).u64(extent.lastControl + 1).bool(extent.hasStaleTail ?? false);
  }
  out.u32(damage.length);
  for (const range of damage) DAMAGE.write(out, range);
}

function writePoint(out: ByteWriter, { offset, payload, position }: Readonly<LogPoint>): void {
  out.u64(position).u64(offset).u64(payload);
}

/** A store's image whose logs are described one by one, when they are asked for. */
export type LazyStoreImage = Omit<StoreImage, "logs"> & { logs: Iterable<LogImage> };

/** The bytes of a checkpoint. */
export function encodeCheckpoint(image: LazyStoreImage, crc: Crc32c): Uint8Array {
  const steps = encodeInSteps(image, { crc, logsPerStep: Infinity, out: new ByteWriter(512) });
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value.slice();
  }
}

/** Like {@link encodeCheckpoint}, for callers that let others run after each step. The result is a view of `out`. */
export function* encodeInSteps(
  image: LazyStoreImage,
  { crc, logsPerStep, out }: { crc: Crc32c; logsPerStep: number; out: ByteWriter },
): Generator<undefined, Uint8Array, void> {
  out.clear().raw(MAGIC);
  out.u32(0);
  out.u32(FORMAT_VERSION);
  HEAD.write(out, image);
  const countAt = out.lengthBytes;
  out.u32(0);
  let count = 0;
  for (const log of image.logs) {
    encodeLog(out, log);
    if (++count % logsPerStep === 0) yield;
  }
  // ⛔ In the same turn as the end of `logs`. A log that is thawed between two steps is then in exactly one of them.
  COLD_LIST.write(out, image.coldList ?? null);
  const bytes = out.view;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  view.setUint32(countAt, asU32(count), true);
  view.setUint32(CRC_AT, asU32(crc(bytes, VERSION_AT, bytes.length, 0)), true);
  return bytes;
}

/**
 * Decodes a checkpoint; `null` if the bytes are damaged.
 *
 * @throws {ForeignDirectoryError} if it is valid and has another format.
 */
export function decodeCheckpoint(
  bytes: Uint8Array,
  { name, crc }: { name: string; crc: Crc32c },
): StoreImage | null {
  if (bytes.length < BODY_AT) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (!isCheckpoint(bytes)) return null;
  if (view.getUint32(CRC_AT, true) !== crc(bytes, VERSION_AT, bytes.length, 0)) return null;
  const version = view.getUint32(VERSION_AT, true);
  if (version !== FORMAT_VERSION) {
    throw new ForeignDirectoryError(
      `${name} has format version ${version}, this program reads version ${FORMAT_VERSION}: it was written by ` +
        `another version of Walrus. Start that one, or choose another data directory.`,
    );
  }
  try {
    const from = new ByteReader(bytes.subarray(BODY_AT));
    const image: StoreImage = { ...HEAD.read(from), logs: list(LOG).read(from) };
    const coldList = COLD_LIST.read(from);
    return coldList === null ? image : { ...image, coldList };
  } catch (error) {
    if (error instanceof MalformedError || error instanceof RangeError) return null;
    throw error;
  }
}

/** A valid checkpoint with another head. */
export function changeCheckpoint(
  { name, bytes }: { name: string; bytes: Uint8Array },
  { crc, ...head }: { crc: Crc32c; isClean: boolean; bootId: string },
): Uint8Array {
  const image = decodeCheckpoint(bytes, { name, crc });
  assert(image !== null, "a checkpoint that was read before is valid");
  return encodeCheckpoint({ ...image, ...head }, crc);
}

/** Whether a file begins like a checkpoint, whole or not. */
export function isCheckpoint(bytes: Uint8Array): boolean {
  return MAGIC.every((byte, at) => bytes[at] === byte);
}
