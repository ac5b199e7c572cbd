/**
 * Opens the log store in a directory, either by recovering an existing store or by creating a new
 * one.
 *
 * @module
 */

import {
  type Clock,
  type Disk,
  type DiskFile,
  type Logger,
  type Random,
  silentLogger,
} from "../world/mod.ts";
import {
  type Crc32c,
  crc32cByTables,
  type FsyncPolicy,
  type LogStore,
  MissingFileError,
  type RecoveryReport,
  UnstableDiskError,
} from "./common/mod.ts";
import {
  changeCheckpoint,
  DataFiles,
  FIRST_USER_LOG_ID,
  newLogImage,
  resolveLimits,
  type StorageLimits,
  type StoreImage,
} from "./layout/mod.ts";
import { FoundColdLogs } from "./cold/mod.ts";
import { WalStore } from "./log_store.ts";
import {
  type FoundCheckpoint,
  NO_CHECKPOINT,
  readCheckpoint,
  recover,
  type Recovered,
  type RecoveryWorld,
  type ReloadedDisk,
  rewriteLostFooters,
  writeBack,
} from "./recovery/mod.ts";
import { FailStop, isNoSpace, type ReserveOptions } from "./writing/mod.ts";

/**
 * Maximum number of recovery attempts. Recovery restarts if a second read of the same data returns
 * different bytes.
 */
const RECOVERIES_MAX = 3;

/** Injected dependencies of a log store. */
export interface LogStoreWorld {
  /** The data directory. The caller closes it after closing the store. */
  disk: Disk;
  clock: Clock;
  random: Random;
  logger?: Logger;
  /**
   * The CRC-32C function. Defaults to the table-driven one; the native shim's is ten times as fast.
   */
  crc?: Crc32c;
}

/** Options of {@link openLogStore}. */
export interface LogStoreOptions {
  /** The default durability of logs. Default: `each`. */
  durability?: FsyncPolicy;
  /** The host's boot id; see `Log.certain`. Default: unknown. */
  bootId?: string;
  /**
   * Returns the names of empty logs that the store creates after recovery. The caller uses them as
   * durable flags for "data may be missing". Only the first recovery after a power loss reports
   * that, so another restart would otherwise forget it. The caller deletes the logs once it has
   * determined which data may be missing.
   */
  markers?: (report: RecoveryReport) => string[];
  /**
   * Selects the logs for which recovery must always notice a loss of the last records, such as
   * Raft's. Their synced appends also wait for a sync of the commit record, which stores where each
   * log ends. For other logs, a busy store syncs that record only periodically. Default: none.
   */
  needsProvenEnd?: (name: string) => boolean;
  /**
   * Fail instead of creating a new store if the files are missing, because their disk may not be
   * mounted yet.
   */
  mustExist?: boolean;
  /** Disk space to reserve for use when the disk is full. Default: none. */
  reserve?: ReserveOptions;
  /** Overrides of the default limits, for tests and tuning. */
  limits?: Partial<StorageLimits>;
}

/**
 * Opens the store in a directory, or creates one in an empty directory.
 *
 * The disk is accessed read-only until recovery has found all required files. A start with
 * temporarily missing files therefore loses no data.
 *
 * @throws {ForeignDirectoryError} if the directory is not a log store, or has a newer format.
 * @throws {CorruptionError} if the journal is corrupt and recovery depends on the corrupt records.
 * @throws {MissingFileError} if a data file is missing, truncated or replaced. Nothing was changed.
 * @throws {UnstableDiskError} if repeated reads return different data.
 * @throws {DiskError}
 */
export async function openLogStore(
  world: LogStoreWorld,
  options: LogStoreOptions = {},
): Promise<LogStore> {
  try {
    return await openOnce(world, options);
  } catch (error) {
    if (!(error instanceof MissingFileError)) throw error;
    const { logger = silentLogger, crc = crc32cByTables } = world;
    const deps = {
      ...world,
      logger,
      crc,
      limits: resolveLimits(options.limits),
      bootId: options.bootId ?? "",
    };
    const files = await DataFiles.open(world.disk, deps.limits);
    if (!await rewriteLostFooters(files, deps).finally(() => files.close())) throw error;
    return await openOnce(world, options);
  }
}

async function openOnce(world: LogStoreWorld, options: LogStoreOptions): Promise<LogStore> {
  const { disk, random, logger = silentLogger, crc = crc32cByTables } = world;
  const { durability = "each", bootId = "" } = options;
  const limits = resolveLimits(options.limits);
  const files = await DataFiles.open(disk, limits);
  const deps = { ...world, logger, crc, limits, bootId };
  const failStop = new FailStop(world);
  try {
    const { checkpoint, recovered } = await recoverAndWriteBack(files, {
      ...deps,
      newImage: () => {
        if (options.mustExist) throw new MissingFileError([NO_CHECKPOINT], { isRestorable: false });
        return newStoreImage(random, durability);
      },
    });
    const { image, report } = recovered;
    for (const name of options.markers?.(report) ?? []) addEmptyLog(image, name);
    const store = new WalStore({
      ...deps,
      disk: failStop.disk,
      failStop,
      durability,
      files,
      recovered,
      needsProvenEnd: options.needsProvenEnd ?? (() => false),
      reserve: options.reserve ?? null,
      lastCommitFile: checkpoint.lastCommit.fileName,
      coldRanges: checkpoint.cold.ranges(),
      checkpoint: withoutCleanFlag(checkpoint, recovered, { crc, bootId }),
    });
    // ⛔ Allow changes only now that all required files were found and all extents have claimed
    // their space.
    await files.allowChanges(failStop.disk, image.storeId);
    const { damaged, lost } = checkpoint.cold;
    if (lost.length > 0) {
      const text = "dropped sealed logs whose index records are corrupt in both copies";
      logger.log("error", text, { logs: lost.length });
    }
    await store.begin({ list: image.coldList, damaged, isClean: report.clean });
    return store;
  } catch (error) {
    failStop.close();
    await files.close();
    throw error;
  }
}

/** Recovers the store, then rewrites and syncs the frames that no sync is known to cover. */
async function recoverAndWriteBack(
  files: DataFiles,
  world: RecoveryWorld & { disk: Disk; newImage: () => StoreImage },
): Promise<{ checkpoint: FoundCheckpoint; recovered: Recovered }> {
  const { disk, clock, crc, newImage } = world;
  let { bootId } = world;
  for (let attempt = 1;; attempt++) {
    const checkpoint = await readCheckpoint(disk, crc) ?? emptyCheckpoint(newImage(), world);
    const recovered = await recover(checkpoint, files, { ...world, bootId });
    const { report, unsyncedFrames, image } = recovered;
    if (report.clean) return { checkpoint, recovered };
    const startMs = clock.nowMs();
    const droppable = await prepareCacheDrop(checkpoint, recovered, { disk, crc });
    // A file that contains only cold logs was synced before the checkpoint and has not been written
    // since.
    const warmFiles = [...files.all()].filter(({ number, sizeBytes }) =>
      sizeBytes === 0 || checkpoint.cold.bytesIn(number) < sizeBytes
    );
    const reloaded = await droppable.drop(warmFiles.map((file) => file.disk!));
    const key = { crc, salt: image.salt };
    const bytes = await writeBack(unsyncedFrames, { ...reloaded, files, key });
    if (bytes !== null) {
      report.bytesWrittenBack = bytes;
      report.durationMs += clock.nowMs() - startMs;
      return { checkpoint, recovered };
    }
    if (attempt === RECOVERIES_MAX) throw new UnstableDiskError(attempt);
    // Frames that recovery had read are gone: a failed sync had left them only in the page cache,
    // which was evicted. Recover again, and treat this as a power loss, although the host has not
    // rebooted.
    bootId = "";
  }
}

function emptyCheckpoint(
  image: StoreImage,
  { crc, disk }: { crc: Crc32c; disk: Disk },
): FoundCheckpoint {
  const cold = new FoundColdLogs(disk, { crc, image });
  const lastCommit = { record: null, fileName: null, isIntact: false, checkpointSequence: 0 };
  return { image, cold, lastCommit, isFallback: false, damaged: [], file: null };
}

/** A page cache whose loss the next process will notice. */
interface DroppableCache {
  /**
   * ⛔ Drops the cached pages before the first write to these files. See
   * docs/internals/crash-recovery.md.
   */
  drop(files: readonly DiskFile[]): Promise<ReloadedDisk>;
}

/**
 * Returns a function that evicts files from the page cache. ⛔ It first clears the boot id in the
 * checkpoint, unless recovery already assumes a power loss. An unchanged boot id tells recovery
 * that the cache still has all unsynced writes. The eviction may lose such writes, so if this
 * process crashes, the next one must not rely on them.
 */
async function prepareCacheDrop(
  checkpoint: FoundCheckpoint,
  { image, report }: Recovered,
  { disk, crc }: { disk: Disk; crc: Crc32c },
): Promise<DroppableCache> {
  if (!report.powerMayHaveFailed) await clearBootId(checkpoint, image, { disk, crc });
  return { drop: (files) => disk.reload(files).then(() => ({ reloaded: disk })) };
}

/** Clears the boot id in the checkpoint, unless every acknowledged record is synced. */
async function clearBootId(
  { file }: FoundCheckpoint,
  image: StoreImage,
  { disk, crc }: { disk: Disk; crc: Crc32c },
): Promise<void> {
  const syncsEveryWrite = [image, ...image.logs].every(({ durability }) =>
    (durability ?? "each") === "each"
  );
  if (syncsEveryWrite || file === null) return;
  const unknownBoot = changeCheckpoint(file, { crc, isClean: false, bootId: "" });
  await disk.writeSmall(file.name, unknownBoot).catch((error) => {
    if (!isNoSpace(error)) throw error;
  });
}

/**
 * Returns the newest checkpoint file, changed to say that the shutdown was not clean. The caller
 * writes it to disk before any data. If the process then crashes or a sync fails, the next one runs
 * a full recovery.
 */
function withoutCleanFlag(
  { file }: FoundCheckpoint,
  { report }: Recovered,
  { crc, bootId }: { crc: Crc32c; bootId: string },
): FoundCheckpoint["file"] {
  if (file === null || !report.clean) return file;
  return { ...file, bytes: changeCheckpoint(file, { crc, isClean: false, bootId }) };
}

function addEmptyLog(image: StoreImage, name: string): void {
  if (image.logs.some((log) => log.name === name)) return;
  const id = Math.max(image.nextLogId, FIRST_USER_LOG_ID);
  image.logs.push(newLogImage(id, name, "each"));
  image.nextLogId = id + 1;
}

function newStoreImage(random: Random, durability: FsyncPolicy): StoreImage {
  return {
    sequence: 0,
    storeId: random.uuid(),
    salt: random.nextU32(),
    journalEpoch: 0,
    nextGeneration: 1,
    nextLogId: FIRST_USER_LOG_ID,
    isClean: true,
    bootId: "",
    durability,
    logs: [],
  };
}
