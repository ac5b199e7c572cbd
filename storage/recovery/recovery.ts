/**
 * From a directory to a store's state: reads the newest valid checkpoint, the catalog records after it,
 * and the frames after what it knew. Writes nothing.
 *
 * @module
 */

import {
  type Clock,
  type DiskError,
  type DiskRead,
  type Logger,
  MalformedError,
  type ReadableDisk,
} from "../../world/mod.ts";
import {
  CATALOG_LOG_ID,
  CatalogReplay,
  CHECKPOINT_NAMES,
  DATA_RECORD_BYTES,
  dataFileName,
  dataFileNumber,
  type DataFiles,
  type DataRecords,
  decodeCatalogRecord,
  decodeCheckpoint,
  dropTrimmedCorruptRanges,
  type ExtentImage,
  FRAME_HEADER_BYTES,
  isLostSector,
  isSectorStart,
  type LogImage,
  LOOK_AHEAD_BYTES,
  newLogImage,
  readDataRecord,
  type StorageLimits,
  type StoreImage,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import {
  CorruptJournalError,
  type CorruptRange,
  type Crc32c,
  ForeignDirectoryError,
  MissingFileError,
  preserveDirectoryAdvice,
  RecordReader,
  type RecoveryReport,
} from "../common/mod.ts";
import { FoundColdLogs } from "../cold/mod.ts";
import { reconcileExtents } from "./reconcile_extents.ts";
import { findMissing } from "./missing_files.ts";
import { findContinuation } from "./journal_continuation.ts";
import { toCorruptRange } from "../writing/mod.ts";
import { type RecoveryParts, type TailFinding, TailScan } from "./tail_scan.ts";
import type { UnsyncedFrameRange } from "./unsynced_frames.ts";

/** What recovery works with. */
export interface RecoveryWorld {
  disk: Pick<ReadableDisk, "read">;
  clock: Clock;
  logger: Logger;
  crc: Crc32c;
  limits: StorageLimits;
  /** Identifies this boot of the machine; "" if unknown. */
  bootId: string;
  /** For looking only. If the journal is corrupt, or files are missing, it gives what is left, not an error. */
  isReadOnly?: boolean;
}

/** What recovery found. */
export interface Recovered {
  /** The state on disk, including the journal's own log. */
  image: StoreImage;
  /** By log id, in order: records that are durable in the journal and not in their log's extents. */
  journaled: Map<number, DataRecords[]>;
  /** Frames that no sync is known to cover. They must be written back before anything is built on them. */
  unsyncedFrames: UnsyncedFrameRange[];
  /**
   * Extents that belong to no log, but stay taken until both checkpoints are of a new journal epoch: what
   * follows the places where logs were cut, and the part of the journal that the older checkpoint needs.
   */
  heldExtents: ExtentImage[];
  /** With `isReadOnly`: a corrupt frame of the journal. Nothing after it is known. */
  catalogCorruption: CorruptRange | null;
  /** With `isReadOnly`: data files that are missing or too short, each with what is wrong. */
  missing: string[];
  report: RecoveryReport;
}

/** Number of tails that are probed in one call to the disk. */
const PROBES_AT_ONCE = 512;
/** Number of tails that are scanned at the same time. */
const SCANS_AT_ONCE = 16;

/** A checkpoint and where it was read. */
export interface FoundCheckpoint {
  /** With its cold logs, which have no extents. */
  image: StoreImage;
  cold: FoundColdLogs;
  /** The other checkpoint is missing or damaged. */
  isFallback: boolean;
  /** Names of checkpoints that are damaged, or missing although they were written. */
  damaged: string[];
  /** The file it was read from; `null` for a new store. */
  file: { name: string; bytes: Uint8Array } | null;
}

/**
 * Reads the newest checkpoint; `null` in a directory without a store.
 *
 * @throws {ForeignDirectoryError | MissingFileError | DiskError}
 */
export async function readCheckpoint(
  disk: ReadableDisk,
  crc: Crc32c,
): Promise<FoundCheckpoint | null> {
  const found: Pick<FoundCheckpoint, "image" | "file">[] = [];
  const damaged: string[] = [];
  const missing: string[] = [];
  let failure: DiskError | null = null;
  for (const name of CHECKPOINT_NAMES) {
    let bytes: Uint8Array | null;
    try {
      bytes = await disk.readSmall(name);
    } catch (error) {
      if (!isLostSector(error)) throw error;
      failure = error;
      damaged.push(name); // the other one may do
      continue;
    }
    if (bytes === null) {
      missing.push(name);
      continue;
    }
    const image = decodeCheckpoint(bytes, { name, crc });
    if (image === null) damaged.push(name);
    else found.push({ image, file: { name, bytes } });
  }
  const newest = found.sort((a, b) => b.image.sequence - a.image.sequence)[0];
  if (newest !== undefined) {
    // The two are written in turn. Only a new store has just one.
    if (newest.image.sequence > 1) damaged.push(...missing);
    const cold = new FoundColdLogs(disk, { crc, image: newest.image });
    if (newest.image.coldList !== undefined) await cold.addTo(newest.image.logs);
    return { ...newest, cold, isFallback: found.length < CHECKPOINT_NAMES.length, damaged };
  }
  if (failure !== null) throw failure;
  await rejectForeign(disk, damaged);
  return null;
}

/** What is wrong with a directory that has no index, though it has or had data. */
export const NO_CHECKPOINT: string = `${CHECKPOINT_NAMES.join(" and ")} are missing`;

async function rejectForeign(disk: ReadableDisk, damaged: readonly string[]): Promise<void> {
  if (damaged.length > 0) {
    throw new ForeignDirectoryError(
      `The data directory's index (${CHECKPOINT_NAMES.join(" and ")}) is damaged or another ` +
        `program's. Nothing was changed. Bring one of the two files back. If that is impossible: ${preserveDirectoryAdvice()}`,
    );
  }
  const hasData = (await disk.list()).some(({ name }) => dataFileNumber(name) !== null);
  if (hasData) throw new MissingFileError([NO_CHECKPOINT]);
}

/**
 * Recovers the store's state from a checkpoint and what was written after it.
 *
 * @throws {MissingFileError | CorruptJournalError | ForeignDirectoryError | DiskError}
 */
export async function recover(
  checkpoint: FoundCheckpoint,
  files: DataFiles,
  world: RecoveryWorld,
): Promise<Recovered> {
  const startMs = world.clock.nowMs();
  const { cold, isFallback } = checkpoint;
  if (!world.isReadOnly) cold.mustBeUsable();
  const clean = checkpoint.image.isClean && !isFallback;
  const report: RecoveryReport = {
    clean,
    powerMayHaveFailed: !clean && !isSameBoot(checkpoint.image, world.bootId),
    durability: checkpoint.image.durability,
    logs: 0,
    bytes: 0,
    bytesScanned: 0,
    bytesWrittenBack: 0,
    durationMs: 0,
    torn: [],
    damaged: [],
  };
  for (const log of checkpoint.image.logs) dropTrimmedCorruptRanges(log);
  const older = takeOlderJournal(checkpoint.image);
  const key = { crc: world.crc, salt: checkpoint.image.salt };
  const recovery = new Recovery(checkpoint.image, { ...world, cold, files, key }, report);
  // ⛔ What the older checkpoint itself lists is free by now, and may belong to others.
  if (!isFallback) recovery.heldExtents.push(...older);
  if (report.clean) recovery.mustHaveFilesOf(checkpoint.image.logs);
  const image = report.clean ? checkpoint.image : await recovery.run();
  const { journaled, unsyncedFrames, heldExtents, catalogCorruption, missing } = recovery;
  for (const log of image.logs) summarize(log, report);
  // Only now: some of them have turned out to be damage, and the journal has more of others.
  for (const torn of report.torn) world.logger.log("warn", "a torn tail was cut", { ...torn });
  report.durationMs = world.clock.nowMs() - startMs;
  return { image, journaled, unsyncedFrames, heldExtents, catalogCorruption, missing, report };
}

type RecoveryContext = RecoveryWorld & RecoveryParts & { cold: FoundColdLogs };

class Recovery {
  readonly #image: StoreImage;
  readonly #world: RecoveryContext;
  readonly #report: RecoveryReport;
  #catalogIsTorn = false;
  /** Nothing after this is known. Only a read-only recovery goes on then. */
  catalogCorruption: CorruptRange | null = null;
  missing: string[] = [];
  journaled = new Map<number, DataRecords[]>();
  readonly unsyncedFrames: UnsyncedFrameRange[] = [];
  readonly heldExtents: ExtentImage[] = [];

  constructor(image: StoreImage, world: RecoveryContext, report: RecoveryReport) {
    this.#image = image;
    this.#world = world;
    this.#report = report;
  }

  async run(): Promise<StoreImage> {
    const image = await this.#replayCatalog();
    this.mustHaveFilesOf(image.logs);
    // A log that is still cold was synced, and has had no append since.
    const logs = image.logs.filter(({ cold, id }) => id !== CATALOG_LOG_ID && cold === undefined);
    await this.#scanTails(logs);
    for (const log of logs) this.#applyJournaled(log);
    this.#judgeCertainty(logs);
    return image;
  }

  /** @throws {MissingFileError} if a file is missing that one of these logs is in, or that must stay as it is. */
  mustHaveFilesOf(logs: readonly LogImage[]): void {
    const cold = logs.some((log) => log.cold !== undefined) ? this.#world.cold.ranges() : [];
    this.missing = findMissing(this.#world.files, {
      storeId: this.#image.storeId,
      owners: [...logs, { extents: this.heldExtents }, { extents: cold }],
    });
    if (this.missing.length > 0 && !this.#world.isReadOnly) {
      throw new MissingFileError(this.missing);
    }
  }

  /** Replays the journal. It must have no gaps: without each record, extents could get the wrong owner. */
  async #replayCatalog(): Promise<StoreImage> {
    const { frameBytesTarget } = this.#world.limits;
    const replay = new CatalogReplay(this.#image, { joinedBytesMax: frameBytesTarget });
    const catalog = replay.get(CATALOG_LOG_ID) ?? newLogImage(CATALOG_LOG_ID, "catalog", null);
    const scan = new TailScan(catalog, this.#world);
    const finding = await scan.run((body, journalEpoch) => {
      // Records after a gap can't be applied. The gap is reported below.
      if (catalog.damage.length === 0) applyRecords(replay, body, journalEpoch);
    });
    // Before anything else is said about the journal: without one of its files it looks torn, or corrupt.
    this.mustHaveFilesOf([catalog]);
    this.#noteScanned(scan);
    const [damage] = catalog.damage;
    if (damage !== undefined) {
      const { first, fileOffset } = damage;
      const file = this.#world.files.get(damage.fileNumber).name;
      if (!this.#world.isReadOnly) {
        throw new CorruptJournalError(first.position, file, fileOffset);
      }
      this.catalogCorruption = toCorruptRange(damage);
    }
    const applyDeferred = (log: LogImage) => understand(() => replay.applyDeferred(log));
    const { deferredLogs } = replay;
    if (deferredLogs.length > 0) await this.#world.cold.thaw(deferredLogs, applyDeferred);
    const image = replay.finish();
    const logs = image.logs.filter(({ id }) => id !== CATALOG_LOG_ID);
    reconcileExtents(logs, [...catalog.extents, ...scan.cutOff]);
    if (damage === undefined) await this.#mustEndHere(image, finding);
    if (this.catalogCorruption === null) this.#noteTorn(catalog, finding);
    this.#catalogIsTorn = finding.torn !== null || damage !== undefined;
    this.journaled = replay.journaled;
    return image;
  }

  /** Checks that a journal with a torn end has no continuation. If the link to one is corrupt, the end looks torn. */
  async #mustEndHere(image: StoreImage, finding: TailFinding): Promise<void> {
    const place = finding.torn ?? finding.lostFrom;
    if (place === null) return;
    const world = { ...this.#world, coldRanges: this.#world.cold.ranges() };
    const { isContinued, position } = await findContinuation(image, world);
    if (isContinued === "unsynced") finding.torn ??= place;
    if (isContinued !== "synced") return;
    const { file, fileOffset } = place;
    if (!this.#world.isReadOnly) throw new CorruptJournalError(position, file, fileOffset);
    this.catalogCorruption = {
      firstPosition: position,
      endPosition: position + 1,
      file,
      fileOffset,
    };
  }

  /** Scans the logs' tails. Most end where the checkpoint says. One small read per log shows that, many in one call. */
  async #scanTails(logs: readonly LogImage[]): Promise<void> {
    const pending: LogImage[] = [];
    const growing = logs.filter((log) => this.#mayHaveGrown(log));
    for (let from = 0; from < growing.length; from += PROBES_AT_ONCE) {
      pending.push(...await this.#probe(growing.slice(from, from + PROBES_AT_ONCE)));
    }
    const work = async () => {
      for (let log = pending.pop(); log !== undefined; log = pending.pop()) {
        const scan = new TailScan(log, this.#world);
        const finding = await scan.run(() => {});
        const isCopy = this.#journalHasAllFrom(log.known.position, log);
        if (!isCopy) this.#noteTorn(log, finding);
        this.#noteScanned(scan);
      }
    };
    await Promise.all(Array.from({ length: SCANS_AT_ONCE }, work));
  }

  /**
   * ⛔ Only logs whose last extent is of this journal epoch can have grown. An epoch never writes to extents of
   * earlier ones, and its checkpoint knows all valid frames in them. Any further frame was refused. If
   * recovery accepted it, it would hide acknowledged records in the journal, which have the same positions.
   */
  #mayHaveGrown({ extents }: LogImage): boolean {
    return extents.at(-1)?.journalEpoch === this.#image.journalEpoch;
  }

  /** Returns the logs that have, or may have, frames after their known end. */
  async #probe(logs: readonly LogImage[]): Promise<LogImage[]> {
    const reads: (DiskRead | null)[] = logs.map((log) => this.#probeOf(log));
    const wanted = reads.filter((read) => read !== null);
    if (wanted.length > 0) await this.#world.disk.read(wanted);
    for (const { length } of wanted) this.#report.bytesScanned += length;
    return logs.filter((_, index) => {
      const read = reads[index];
      if (read === null || read === undefined) return true;
      return read.got < read.length || read.buffer.some((byte) => byte !== 0);
    });
  }

  #probeOf(log: LogImage): DiskRead | null {
    const last = log.extents.at(-1);
    if (last === undefined || last.first.position > log.known.position) return null;
    const place = last.usedBytes;
    const file = this.#world.files.get(last.fileNumber).disk;
    const rest = last.sizeBytes - place;
    if (file === null || rest < FRAME_HEADER_BYTES) return null;
    const fileOffset = last.start + place;
    const length = isSectorStart(fileOffset) ? Math.min(LOOK_AHEAD_BYTES, rest) : TERMINATOR_BYTES;
    const buffer = new Uint8Array(length);
    return { file, fileOffset, buffer, bufferOffset: 0, length, got: 0 };
  }

  #noteScanned(scan: TailScan): void {
    this.#report.bytesScanned += scan.bytesScanned;
    for (const range of scan.unsyncedFrames.ranges) this.unsyncedFrames.push(range);
    for (const extent of scan.cutOff) this.heldExtents.push(extent);
  }

  /**
   * Whether the journal has all of a log's records from a position on. Then a torn frame there was only a copy, which was
   * moving to the log's extents when the power failed.
   */
  #journalHasAllFrom(start: number, { id }: LogImage): boolean {
    let end = start;
    for (const { position, count } of this.journaled.get(id) ?? []) {
      if (position > end) return false;
      end = Math.max(end, position + count);
    }
    return end > start;
  }

  #noteTorn(log: LogImage, finding: TailFinding): void {
    if (finding.torn === null) return;
    log.isUncertain = true;
    this.#report.torn.push({ log: log.name, position: log.known.position, ...finding.torn });
  }

  /**
   * Keeps the journal's records that the log's extents don't have. If they begin after the log's end, the
   * records in between were written to the extents and are lost. If those had been synced, this is damage.
   * If not, neither they nor any later record was acknowledged as durable, and the log ends before them.
   */
  #applyJournaled(log: LogImage): void {
    const data = this.journaled.get(log.id);
    if (data === undefined) return;
    let end = log.known.position;
    let isDamaged = false, isCut = false;
    const joined: DataRecords[] = [];
    for (const [index, record] of data.entries()) {
      const { position, count } = record;
      if (position + count <= end) continue;
      if (position > end) {
        log.isUncertain = true;
        const rest = data.slice(index);
        isCut = !rest.some(({ extentsSyncedPosition }) => extentsSyncedPosition > end);
        if (isCut) {
          this.#noteMissing(log);
          break;
        }
        noteLostExtentTail(log, record);
        joined.length = 0;
        isDamaged = true;
      }
      // The log's extents may have the first of them.
      if (count > 0) joined.push(record.from(end));
      end = position + count;
    }
    if (joined.length > 0) this.journaled.set(log.id, joined);
    else this.journaled.delete(log.id);
    if (isDamaged && !isCut) this.#forgetTorn(log);
    for (const torn of this.#report.torn) if (torn.log === log.name) torn.position = end;
  }

  /** Reports an end that is missing where zeroes look like the log's end. */
  #noteMissing(log: LogImage): void {
    const last = log.extents.at(-1);
    if (last === undefined || this.#report.torn.some((torn) => torn.log === log.name)) return;
    const file = dataFileName(last.fileNumber);
    const torn = { file, fileOffset: last.start + last.usedBytes };
    this.#noteTorn(log, { torn, lostFrom: null });
  }

  /** A tail that was taken for torn is damaged: it is no longer reported as torn. */
  #forgetTorn(log: LogImage): void {
    this.#report.torn = this.#report.torn.filter((torn) => torn.log !== log.name);
  }

  /** See "Certain" in spec/DESIGN.md §6. An uncertain log stays uncertain: a restart brings nothing back. */
  #judgeCertainty(logs: readonly LogImage[]): void {
    const isAllWritten = isSameBoot(this.#image, this.#world.bootId);
    for (const log of logs) {
      const mayMiss = (log.durability ?? this.#image.durability) !== "each" && !isAllWritten;
      // With the journal's tail, the record of any log's newest extent may be lost.
      if (mayMiss || log.damage.length > 0 || this.#catalogIsTorn) log.isUncertain = true;
    }
  }
}

/** Removes and returns all journal extents but the last one, in which replay begins. */
function takeOlderJournal({ logs }: StoreImage): ExtentImage[] {
  const extents = logs.find(({ id }) => id === CATALOG_LOG_ID)?.extents ?? [];
  return extents.splice(0, extents.length - 1);
}

/** Whether the machine has not restarted since the image was written. Then unsynced writes are not lost. */
function isSameBoot(image: StoreImage, bootId: string): boolean {
  return image.bootId !== "" && image.bootId === bootId;
}

/** Marks everything from the log's known end to this record as damaged. */
function noteLostExtentTail(log: LogImage, { position, offset }: DataRecords): void {
  const last = log.extents.at(-1);
  const next = { position, offset, payload: log.known.payload };
  log.damage.push({
    fileNumber: last?.fileNumber ?? 0,
    fileOffset: (last?.start ?? 0) + (last?.usedBytes ?? 0),
    first: { ...log.known },
    next,
  });
  dropTrimmedCorruptRanges(log);
  log.known = { ...next };
}

function applyRecords(replay: CatalogReplay, body: Uint8Array, journalEpoch: number): void {
  const reader = new RecordReader(body);
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength);
  understand(() => {
    while (reader.next()) {
      const { start, end } = reader;
      const data = readDataRecord(view, reader);
      if (data === null) replay.apply(decodeCatalogRecord(reader.payload()), journalEpoch);
      else replay.applyData(data, body.subarray(start + DATA_RECORD_BYTES, end));
    }
  });
}

/** Runs a part of the replay. @throws {ForeignDirectoryError} */
function understand(replay: () => void): void {
  try {
    replay();
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    // The checksum is right, but the record makes no sense. Don't guess.
    throw new ForeignDirectoryError(
      `The catalog can't be understood (${error.message}). Restore the data directory from a ` +
        `replica or a backup.`,
      { cause: error },
    );
  }
}

function summarize(log: LogImage, report: RecoveryReport): void {
  if (log.id === CATALOG_LOG_ID) return;
  report.logs++;
  report.bytes += log.known.payload - log.start.payload;
  for (const damage of log.damage) {
    report.damaged.push({ log: log.name, ...toCorruptRange(damage) });
  }
}
