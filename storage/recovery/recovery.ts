/**
 * Rebuilds a store's state. Loads the newest valid checkpoint, replays the journal, and scans each
 * log for frames that were written after the checkpoint. Writes nothing.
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
  type CommittedEnd,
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
  type FrameKey,
  INTAKE_NAMES,
  isLostSector,
  isSectorStart,
  LEGACY_INTAKE_ID,
  type LogImage,
  type LogPoint,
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
  RecordReader,
  type RecoveryReport,
  UnusableDirectoryError,
} from "../common/mod.ts";
import { FoundColdLogs } from "../cold/mod.ts";
import { reconcileExtents } from "./reconcile_extents.ts";
import { findMissing } from "./missing_files.ts";
import { committedEndsOf, type LastCommit, readLastCommit } from "./last_commit.ts";
import { toCorruptRange } from "../writing/mod.ts";
import { type FileLocation, type RecoveryDeps, TailScan } from "./tail_scan.ts";
import type { UnsyncedFrameRange } from "./unsynced_frames.ts";

/** Dependencies and options of recovery. */
export interface RecoveryWorld extends Pick<FrameKey, "onCorrected"> {
  disk: Pick<ReadableDisk, "read">;
  clock: Clock;
  logger: Logger;
  crc: Crc32c;
  limits: StorageLimits;
  /** The host's boot id, or "" if unknown. */
  bootId: string;
  /**
   * For inspection. A corrupt journal or missing files then yield a partial result instead of an
   * error.
   */
  isReadOnly?: boolean;
}

/** The result of recovery. */
export interface Recovered {
  /** The state on disk, including the journal's own log. */
  image: StoreImage;
  /**
   * Records that are durable in the journal but not in their log's extents, by log id and in order.
   */
  journaled: Map<number, DataRecords[]>;
  /**
   * Frames that no sync is known to cover. They must be rewritten and synced before the store
   * relies on them.
   */
  unsyncedFrames: UnsyncedFrameRange[];
  /**
   * Extents that belong to no log, but must not be overwritten until this process has replaced both
   * checkpoints. A crash before that would repeat this recovery, which needs them. They are the
   * extents after a torn write, and the journal since the older checkpoint.
   */
  heldExtents: ExtentImage[];
  /** With `isReadOnly`: the corrupt journal frame at which replay stopped. */
  catalogCorruption: CorruptRange | null;
  /** With `isReadOnly`: a description of each missing or truncated data file. */
  missing: string[];
  report: RecoveryReport;
}

/** Number of log tails that are probed per disk call. */
const PROBES_PER_BATCH = 512;
/** Maximum number of concurrent tail scans. */
const SCAN_CONCURRENCY = 16;

/** A decoded checkpoint and its source file. */
export interface FoundCheckpoint {
  /** Includes the cold logs, but not their extents. */
  image: StoreImage;
  cold: FoundColdLogs;
  lastCommit: LastCommit;
  /** Whether the other checkpoint is missing or corrupt, or has reverted to an older one. */
  isFallback: boolean;
  /** Names of the checkpoint files that are corrupt or unexpectedly missing. */
  damaged: string[];
  /** The source file, or `null` for a new store. */
  file: { name: string; bytes: Uint8Array } | null;
}

/**
 * Reads the newest valid checkpoint. Returns `null` if the directory contains no store.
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
      damaged.push(name); // The other checkpoint may be readable.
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
  const [newest, older] = found.sort((a, b) => b.image.sequence - a.image.sequence);
  if (newest !== undefined) {
    // The two files are written alternately, so only a new store has a single checkpoint file.
    if (newest.image.sequence > 1) damaged.push(...missing);
    const cold = new FoundColdLogs(disk, { crc, image: newest.image });
    if (newest.image.coldList !== undefined) await cold.addTo(newest.image.logs);
    const lastCommit = await readLastCommit(disk, { crc, image: newest.image });
    if (lastCommit.record === null && older !== undefined) {
      await rejectLeftover(disk, { crc, newest, older });
    }
    const isFallback = found.length < CHECKPOINT_NAMES.length ||
      newest.image.sequence < lastCommit.checkpointSequence;
    return { ...newest, cold, lastCommit, isFallback, damaged };
  }
  if (failure !== null) throw failure;
  await rejectForeign(disk, damaged);
  return null;
}

/**
 * Rejects a newest checkpoint that has no commit record, if the older one has one and is not its
 * predecessor. That happens when a backup with one checkpoint is copied over another directory. The
 * leftover checkpoint would describe frames that the backup's data files don't have.
 */
async function rejectLeftover(
  disk: ReadableDisk,
  { crc, newest, older }:
    & { crc: Crc32c }
    & Record<"newest" | "older", Pick<FoundCheckpoint, "image" | "file">>,
): Promise<void> {
  const { image } = older;
  const { sequence, storeId } = newest.image;
  if (image.storeId === storeId && image.sequence + 1 === sequence) return;
  if ((await readLastCommit(disk, { crc, image })).record === null) return;
  throw new ForeignDirectoryError(
    `${newest.file!.name} belongs to another data directory, or to a later state of this one. ` +
      "Nothing was changed. Move that file away, or restore the backup into an empty directory.",
  );
}

/** The problem description for a directory that has, or had, data but contains no checkpoint. */
export const NO_CHECKPOINT: string = `${CHECKPOINT_NAMES.join(" and ")} are missing`;

async function rejectForeign(disk: ReadableDisk, damaged: readonly string[]): Promise<void> {
  if (damaged.length > 0) {
    throw new UnusableDirectoryError(
      `The checkpoint files ${CHECKPOINT_NAMES.join(" and ")} are not valid Walrus checkpoints. ` +
        `Nothing was changed. Check the directory path, or restore either file. If both are lost:`,
      { isRestorable: false },
    );
  }
  const hasData = (await disk.list()).some(({ name }) => dataFileNumber(name) !== null);
  if (hasData) throw new MissingFileError([NO_CHECKPOINT], { isRestorable: false });
}

/**
 * Recovers the store's state from a checkpoint and the data written after it.
 *
 * @throws {MissingFileError | CorruptJournalError | ForeignDirectoryError | DiskError}
 */
export async function recover(
  checkpoint: FoundCheckpoint,
  files: DataFiles,
  world: RecoveryWorld,
): Promise<Recovered> {
  const startMs = world.clock.nowMs();
  const { cold, isFallback, lastCommit } = checkpoint;
  if (!world.isReadOnly) cold.assertRecoverable();
  // ⛔ 0.8.0 recorded a new intake in only one checkpoint, which may be the unreadable one.
  if (isFallback && INTAKE_NAMES.some((name) => files.otherFiles.has(name))) {
    checkpoint.image.intakeId ??= LEGACY_INTAKE_ID;
  }
  const clean = checkpoint.image.isClean && !isFallback;
  const report: RecoveryReport = {
    clean,
    powerMayHaveFailed: !clean && !isSameBoot(checkpoint.image, world.bootId),
    areEndsProven: clean || areEndsProven(checkpoint, world.bootId),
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
  const olderExtents = takeOlderJournal(checkpoint.image);
  const key = { crc: world.crc, salt: checkpoint.image.salt, onCorrected: world.onCorrected };
  const recovery = new Recovery(
    checkpoint.image,
    { ...world, cold, files, key, lastCommit },
    report,
  );
  // ⛔ The store keeps two checkpoints. Retain the journal extents that only the older one needs.
  // The exception is when recovery has fallen back to the older one. The journal extents before its
  // start were already freed, and may belong to a log by now.
  if (!isFallback) recovery.heldExtents.push(...olderExtents);
  if (report.clean) recovery.requireFilesOf(checkpoint.image.logs);
  const image = report.clean ? checkpoint.image : await recovery.run();
  const { journaled, unsyncedFrames, heldExtents, catalogCorruption, missing } = recovery;
  for (const log of image.logs) summarize(log, report);
  // Log torn tails last, because replay reclassifies some as corruption and extends others from the
  // journal.
  for (const torn of report.torn) world.logger.log("warn", "truncated a torn tail", { ...torn });
  report.durationMs = world.clock.nowMs() - startMs;
  return { image, journaled, unsyncedFrames, heldExtents, catalogCorruption, missing, report };
}

type RecoveryContext = RecoveryWorld & RecoveryDeps & Pick<FoundCheckpoint, "cold" | "lastCommit">;

class Recovery {
  readonly #image: StoreImage;
  readonly #world: RecoveryContext;
  readonly #report: RecoveryReport;
  #catalogIsTorn = false;
  /**
   * The corrupt journal range at which replay stopped. Only a read-only recovery continues after
   * it.
   */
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
    this.requireFilesOf(image.logs);
    // A log that is still cold was synced and has had no appends since.
    const logs = image.logs.filter(({ cold, id }) => id !== CATALOG_LOG_ID && cold === undefined);
    await this.#scanTails(logs);
    for (const log of logs) this.#applyJournaled(log);
    this.#markUncertainLogs(logs);
    return image;
  }

  /** @throws {MissingFileError} if a file that contains these logs or a held extent is missing. */
  requireFilesOf(logs: readonly LogImage[]): void {
    const cold = logs.some((log) => log.cold !== undefined) ? this.#world.cold.ranges() : [];
    this.missing = findMissing(this.#world.files, {
      storeId: this.#image.storeId,
      owners: [...logs, { extents: this.heldExtents }, { extents: cold }],
    });
    // The journal is retained only from the checkpoint before the newest one.
    if (this.#image.sequence < this.#world.lastCommit.checkpointSequence - 1) {
      this.missing.push(`${CHECKPOINT_NAMES.join(" and ")} are older than the other files`);
    }
    if (this.missing.length > 0 && !this.#world.isReadOnly) {
      throw new MissingFileError(this.missing);
    }
  }

  /**
   * Replays the journal. It must have no gaps, because a lost record could assign an extent to the
   * wrong log.
   */
  async #replayCatalog(): Promise<StoreImage> {
    const { frameBytesTarget } = this.#world.limits;
    const replay = new CatalogReplay(this.#image, { joinedBytesMax: frameBytesTarget });
    const catalog = replay.get(CATALOG_LOG_ID) ?? newLogImage(CATALOG_LOG_ID, "catalog", null);
    const scan = new TailScan(catalog, this.#world, { isEndProven: this.#report.areEndsProven });
    let torn = await scan.run((body, journalEpoch) => {
      // Records after a gap cannot be applied. The gap is reported below.
      if (catalog.damage.length === 0) applyRecords(replay, body, journalEpoch);
    });
    // Check for missing files first, because they make the journal appear torn or corrupt.
    this.requireFilesOf([catalog]);
    this.#recordScan(scan);
    const { record } = this.#world.lastCommit;
    const end = catalog.knownEnd.position;
    const syncedPosition = Math.max(
      record?.journalSyncedPosition ?? 0,
      catalog.syncedEnd?.end.position ?? 0,
    );
    if (end < syncedPosition) {
      recordLostExtentTail(catalog, { position: syncedPosition, offset: 0 });
    } else if (record !== null && this.#hasLostWrites(catalog, record.journalWrittenPosition)) {
      torn ??= endLocationOf(catalog);
    }
    const [damage] = catalog.damage;
    if (damage !== undefined) {
      const { first, fileOffset } = damage;
      const file = this.#world.files.get(damage.fileNumber).name;
      if (!this.#world.isReadOnly) {
        throw new CorruptJournalError(first.position, file, fileOffset);
      }
      this.catalogCorruption = toCorruptRange(damage);
    }
    const applyDeferred = (log: LogImage) => decodeOrThrow(() => replay.applyDeferred(log));
    const { deferredLogs } = replay;
    if (deferredLogs.length > 0) await this.#world.cold.makeWarm(deferredLogs, applyDeferred);
    const image = replay.finish();
    const logs = image.logs.filter(({ id }) => id !== CATALOG_LOG_ID);
    reconcileExtents(logs, [...catalog.extents, ...scan.truncatedExtents]);
    if (this.catalogCorruption === null) this.#recordTorn(catalog, torn);
    this.#catalogIsTorn = torn !== null || damage !== undefined;
    this.journaled = replay.journaled;
    return image;
  }

  /** Returns whether a log ends before a written position, although no power loss explains that. */
  #hasLostWrites(log: LogImage, writtenPosition: number): boolean {
    return !this.#report.powerMayHaveFailed && log.knownEnd.position < writtenPosition;
  }

  /**
   * Scans the logs' tails. Most logs end where the checkpoint says, which one small batched read
   * per log confirms.
   */
  async #scanTails(logs: readonly LogImage[]): Promise<void> {
    const { record } = this.#world.lastCommit;
    const ends = committedEndsOf(logs, { journalEpoch: this.#image.journalEpoch, record });
    const pending = logs.filter(({ id }) => ends.has(id));
    const candidates = logs.filter((log) => !ends.has(log.id) && this.#mayHaveGrown(log));
    for (let from = 0; from < candidates.length; from += PROBES_PER_BATCH) {
      pending.push(...await this.#probe(candidates.slice(from, from + PROBES_PER_BATCH)));
    }
    const work = async () => {
      for (let log = pending.pop(); log !== undefined; log = pending.pop()) {
        await this.#scanTail(log, ends.get(log.id) ?? []);
      }
    };
    const workers = Array.from({ length: SCAN_CONCURRENCY }, work);
    // After an error, the caller closes the disk. No worker may still use it then.
    await Promise.allSettled(workers);
    await Promise.all(workers);
  }

  async #scanTail(log: LogImage, committed: readonly CommittedEnd[]): Promise<void> {
    const committedPosition = Math.max(0, ...committed.map(({ end }) => end.position));
    const isJournaledFrom = (start: number) =>
      this.#journalHasAll(log, { start, endMin: committedPosition });
    const scan = new TailScan(log, this.#world, {
      isEndProven: this.#report.areEndsProven,
      synced: committed.find(({ isSynced }) => isSynced),
      isJournaledFrom,
    });
    const torn = await scan.run(() => {});
    this.#recordScan(scan);
    if (isJournaledFrom(log.knownEnd.position)) return;
    this.#recordTorn(log, torn);
    if (this.#hasLostWrites(log, committedPosition)) this.#recordMissingTail(log);
  }

  /**
   * Returns whether recovery must scan the log for frames after its known end.
   *
   * ⛔ Never scan an extent of an earlier journal epoch. The store begins a new epoch at each start
   * and after a rejected write, and then no longer writes to the old extents. So a frame after the
   * known end of such an extent belongs to a rejected append. Accepting it would hide the
   * acknowledged records that have the same positions in the journal.
   */
  #mayHaveGrown({ extents }: LogImage): boolean {
    return extents.at(-1)?.journalEpoch === this.#image.journalEpoch;
  }

  /** Returns the logs that may have frames after their known end. */
  async #probe(logs: readonly LogImage[]): Promise<LogImage[]> {
    const reads: (DiskRead | null)[] = logs.map((log) => this.#probeOf(log));
    const probeReads = reads.filter((read) => read !== null);
    if (probeReads.length > 0) await this.#world.disk.read(probeReads);
    for (const { length } of probeReads) this.#report.bytesScanned += length;
    return logs.filter((_, index) => {
      const read = reads[index];
      if (read === null || read === undefined) return true;
      return read.got < read.length || read.buffer.some((byte) => byte !== 0);
    });
  }

  #probeOf(log: LogImage): DiskRead | null {
    const last = log.extents.at(-1);
    if (last === undefined || last.first.position > log.knownEnd.position) return null;
    const location = last.usedBytes;
    const file = this.#world.files.get(last.fileNumber).disk;
    const rest = last.sizeBytes - location;
    if (file === null || rest < FRAME_HEADER_BYTES) return null;
    const fileOffset = last.start + location;
    if (!this.#report.areEndsProven && isSectorStart(fileOffset)) return null;
    const length = TERMINATOR_BYTES;
    const buffer = new Uint8Array(length);
    return { file, fileOffset, buffer, bufferOffset: 0, length, got: 0 };
  }

  #recordScan(scan: TailScan): void {
    this.#report.bytesScanned += scan.bytesScanned;
    for (const range of scan.unsyncedFrames.ranges) this.unsyncedFrames.push(range);
    for (const extent of scan.truncatedExtents) this.heldExtents.push(extent);
  }

  /**
   * Returns whether the journal has all of a log's records from position `start` to at least
   * `endMin`. If so, a bad frame in that part of the log's extents is harmless, because it was only
   * a copy of them.
   */
  #journalHasAll({ id }: LogImage, { start, endMin }: { start: number; endMin: number }): boolean {
    let end = start;
    for (const { position, count } of this.journaled.get(id) ?? []) {
      if (position > end) return false;
      end = Math.max(end, position + count);
    }
    return end > start && end >= endMin;
  }

  #recordTorn(log: LogImage, torn: FileLocation | null): void {
    if (torn === null) return;
    log.isUncertain = true;
    this.#report.torn.push({ log: log.name, position: log.knownEnd.position, ...torn });
  }

  /**
   * Keeps those of the log's records in the journal that come after the end of its extents.
   *
   * There may be a gap: the extents end at 10, for example, and the journal continues at 15.
   * Records 10 to 14 were then written directly to the extents, and lost.
   *
   * - If the journal shows that they had been synced, the gap is corruption.
   * - Otherwise neither they nor any later records were acknowledged as durable, and the log ends
   *   at 10.
   */
  #applyJournaled(log: LogImage): void {
    const data = this.journaled.get(log.id);
    if (data === undefined) return;
    let end = log.knownEnd.position;
    let isCorrupt = false;
    let isTruncated = false;
    const retained: DataRecords[] = [];
    for (const [index, record] of data.entries()) {
      const { position, count } = record;
      if (position + count <= end) continue;
      if (position > end) {
        log.isUncertain = true;
        const rest = data.slice(index);
        isTruncated = !rest.some(({ extentsSyncedPosition }) => extentsSyncedPosition > end);
        if (isTruncated) {
          this.#recordMissingTail(log);
          break;
        }
        recordLostExtentTail(log, record);
        retained.length = 0;
        isCorrupt = true;
      }
      // Skip any leading records that are already in the log's extents.
      if (count > 0) retained.push(record.from(end));
      end = position + count;
    }
    if (retained.length > 0) this.journaled.set(log.id, retained);
    else this.journaled.delete(log.id);
    if (isCorrupt && !isTruncated) this.#clearTorn(log);
    for (const torn of this.#report.torn) if (torn.log === log.name) torn.position = end;
  }

  /**
   * Reports a torn tail for a log whose lost frames read as zeroes, so that its scan found a normal
   * end.
   */
  #recordMissingTail(log: LogImage): void {
    if (this.#report.torn.some((torn) => torn.log === log.name)) return;
    this.#recordTorn(log, endLocationOf(log));
  }

  /** Removes a log from the torn list after its tail was reclassified as corrupt. */
  #clearTorn(log: LogImage): void {
    this.#report.torn = this.#report.torn.filter((torn) => torn.log !== log.name);
  }

  /**
   * Marks logs that may have lost acknowledged records (docs/internals/failover.md). No restart
   * clears the flag.
   */
  #markUncertainLogs(logs: readonly LogImage[]): void {
    const isAllWritten = isSameBoot(this.#image, this.#world.bootId);
    for (const log of logs) {
      const hasLossRisk = (log.durability ?? this.#image.durability) !== "each" && !isAllWritten;
      // A torn journal may have lost the record of any log's newest extent.
      if (hasLossRisk || log.damage.length > 0 || this.#catalogIsTorn) log.isUncertain = true;
    }
  }
}

/** Removes and returns all journal extents except the last, where replay starts. */
function takeOlderJournal({ logs }: StoreImage): ExtentImage[] {
  const extents = logs.find(({ id }) => id === CATALOG_LOG_ID)?.extents ?? [];
  return extents.splice(0, extents.length - 1);
}

/**
 * Returns whether the host has not rebooted since the image was written. If so, unsynced writes are
 * still intact.
 */
function isSameBoot(image: StoreImage, bootId: string): boolean {
  return image.bootId !== "" && image.bootId === bootId;
}

/** Returns whether the commit record covers every acknowledged sync. */
function areEndsProven({ image, lastCommit }: FoundCheckpoint, bootId: string): boolean {
  // A store without a journal accepts no appends.
  if (!image.logs.some(({ id }) => id === CATALOG_LOG_ID)) return true;
  const { isIntact, record } = lastCommit;
  if (!isIntact || record === null || record.isPartial) return false;
  return !record.mayLag || isSameBoot(image, bootId);
}

/** Returns the location after a log's last frame, or `null` if it has no extent. */
function endLocationOf({ extents }: LogImage): FileLocation | null {
  const last = extents.at(-1);
  if (last === undefined) return null;
  return { file: dataFileName(last.fileNumber), fileOffset: last.start + last.usedBytes };
}

/** Marks the range from the log's known end to this point as corrupt. */
function recordLostExtentTail(
  log: LogImage,
  { position, offset }: Omit<LogPoint, "payload">,
): void {
  const last = log.extents.at(-1);
  const next = { position, offset, payload: log.knownEnd.payload };
  log.damage.push({
    fileNumber: last?.fileNumber ?? 0,
    fileOffset: (last?.start ?? 0) + (last?.usedBytes ?? 0),
    first: { ...log.knownEnd },
    next,
  });
  dropTrimmedCorruptRanges(log);
  log.knownEnd = { ...next };
}

function applyRecords(replay: CatalogReplay, body: Uint8Array, journalEpoch: number): void {
  const reader = new RecordReader(body);
  const view = new DataView(body.buffer, body.byteOffset, body.byteLength);
  decodeOrThrow(() => {
    while (reader.next()) {
      const { start, end } = reader;
      const data = readDataRecord(view, reader);
      if (data === null) replay.apply(decodeCatalogRecord(reader.payload()), journalEpoch);
      else replay.applyData(data, body.subarray(start + DATA_RECORD_BYTES, end));
    }
  });
}

/** Runs a replay step, and converts decoding errors. @throws {ForeignDirectoryError} */
function decodeOrThrow(replay: () => void): void {
  try {
    replay();
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    // The checksum is valid, but the record is malformed. Fail instead of guessing.
    throw new ForeignDirectoryError(
      `The journal contains an invalid record (${error.message}). Restore the data directory ` +
        `from a replica or a backup.`,
      { cause: error },
    );
  }
}

function summarize(log: LogImage, report: RecoveryReport): void {
  if (log.id === CATALOG_LOG_ID) return;
  report.logs++;
  report.bytes += log.knownEnd.payload - log.start.payload;
  for (const damage of log.damage) {
    report.damaged.push({ log: log.name, ...toCorruptRange(damage) });
  }
}
