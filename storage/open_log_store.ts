/**
 * Opens the store of a directory: recovers an existing one, or creates a new one.
 *
 * @module
 */

import { type Clock, type Disk, type Logger, type Random, silentLogger } from "../world/mod.ts";
import {
  type Crc32c,
  crc32cByTables,
  type Durability,
  type LogStore,
  MissingFileError,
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
  writeBack,
} from "./recovery/mod.ts";
import { isNoSpace, type ReserveOptions } from "./writing/mod.ts";

/** How often recovery starts again because the directory gave other bytes the second time. */
const RECOVERIES_MAX = 3;

/** The parts of the world that a store uses. */
export interface LogStoreWorld {
  /** The directory. The caller closes it, after the store. */
  disk: Disk;
  clock: Clock;
  random: Random;
  logger?: Logger;
  /** CRC-32C. By default the table-driven one; the shim's is ten times as fast. */
  crc?: Crc32c;
}

/** How a store is opened. */
export interface LogStoreOptions {
  /** For logs without a durability of their own. Default: `each`. */
  durability?: Durability;
  /** Identifies this boot of the machine; see `Log.certain`. Default: unknown. */
  bootId?: string;
  /**
   * Names an empty log that is created when the power may have failed (`recovery.powerMayHaveFailed`).
   * The argument is the durability until then. Only this start's report tells of the power loss; if the
   * process is killed before it has found out what is missing, the next one finds this log. Delete it then.
   */
  powerLossMarker?: (durability: Durability) => string;
  /**
   * The directory is known to have a store. If its files are missing, none is created: their disk may not be mounted yet.
   */
  mustExist?: boolean;
  /** Space that is held back for a full disk. Default: none. */
  reserve?: ReserveOptions;
  /** Bounds, for tests and tuning. */
  limits?: Partial<StorageLimits>;
}

/**
 * Opens the store in a directory, or creates one in an empty directory.
 *
 * First it only reads, with a disk that can't write, until it has seen everything that the store needs. Only then it
 * writes. So whatever is missing at one start costs nothing when it is back.
 *
 * @throws {ForeignDirectoryError} the directory holds something else, or a newer format.
 * @throws {CorruptionError} the journal is corrupt, and the store can't be recovered without it.
 * @throws {MissingFileError} a data file is missing, too short, or another one. Nothing was changed.
 * @throws {UnstableDiskError} the directory gives different bytes when it is read again.
 * @throws {DiskError}
 */
export async function openLogStore(
  world: LogStoreWorld,
  options: LogStoreOptions = {},
): Promise<LogStore> {
  const { disk, random, logger = silentLogger, crc = crc32cByTables } = world;
  const { durability = "each", bootId = "" } = options;
  const limits = resolveLimits(options.limits);
  const files = await DataFiles.open(disk, limits);
  const parts = { ...world, logger, crc, limits, bootId };
  try {
    const { checkpoint, recovered } = await recoverAndWriteBack(files, {
      ...parts,
      newImage: () => {
        if (options.mustExist) throw new MissingFileError([NO_CHECKPOINT]);
        return newStoreImage(random, durability);
      },
    });
    const { image, report } = recovered;
    if (report.powerMayHaveFailed && options.powerLossMarker !== undefined) {
      addEmptyLog(image, options.powerLossMarker(report.durability));
    }
    const store = new WalStore({
      ...parts,
      durability,
      files,
      recovered,
      reserve: options.reserve ?? null,
      coldRanges: checkpoint.cold.ranges(),
      checkpoint: settled(checkpoint, recovered, { crc, bootId }),
    });
    // ⛔ Only now: everything that the store needs was found, and its space is taken.
    await files.allowChanges(disk, image.storeId);
    const { damaged, lost } = checkpoint.cold;
    if (lost.length > 0) {
      const text =
        "sealed logs are dropped: their records are corrupt in both copies of the cold list";
      logger.log("error", text, { logs: lost.length });
    }
    await store.begin({ list: image.coldList, damaged, isClean: report.clean });
    return store;
  } catch (error) {
    await files.close();
    throw error;
  }
}

/** Recovers the store, then writes and syncs again what no sync is known to cover. */
async function recoverAndWriteBack(
  files: DataFiles,
  world: RecoveryWorld & { disk: Disk; newImage: () => StoreImage },
): Promise<{ checkpoint: FoundCheckpoint; recovered: Recovered }> {
  const { disk, clock, crc, newImage } = world;
  let { bootId } = world;
  for (let round = 1;; round++) {
    const checkpoint = await readCheckpoint(disk, crc) ?? noCheckpoint(newImage(), world);
    const recovered = await recover(checkpoint, files, { ...world, bootId });
    const { report, unsyncedFrames, image } = recovered;
    if (report.clean) return { checkpoint, recovered };
    const startMs = clock.nowMs();
    if (!report.powerMayHaveFailed) await noteDoubt(checkpoint, image, { disk, crc });
    // A file that has only cold logs was synced before the checkpoint, and not written since.
    const written = [...files.all()].filter(({ number, sizeBytes }) =>
      sizeBytes === 0 || checkpoint.cold.bytesIn(number) < sizeBytes
    );
    // ⛔ Before the first write to them. See spec/DECISIONS.md (15).
    await disk.reload(written.map((file) => file.disk!));
    const bytes = await writeBack(unsyncedFrames, { disk, files, key: { crc, salt: image.salt } });
    if (bytes !== null) {
      report.bytesWrittenBack = bytes;
      report.durationMs += clock.nowMs() - startMs;
      return { checkpoint, recovered };
    }
    if (round === RECOVERIES_MAX) throw new UnstableDiskError(round);
    // The kernel dropped what a failed sync had left in its cache. That is like a power loss, whatever the boot id says.
    bootId = "";
  }
}

function noCheckpoint(
  image: StoreImage,
  { crc, disk }: { crc: Crc32c; disk: Disk },
): FoundCheckpoint {
  const cold = new FoundColdLogs(disk, { crc, image });
  return { image, cold, isFallback: false, damaged: [], file: null };
}

/**
 * ⛔ Call it before the page cache is dropped. Acknowledged records that were never synced may have been only there, and if
 * this process ends too early, nothing else tells the next one.
 */
async function noteDoubt(
  { file }: FoundCheckpoint,
  image: StoreImage,
  { disk, crc }: { disk: Disk; crc: Crc32c },
): Promise<void> {
  const isEach = [image, ...image.logs].every(({ durability }) =>
    (durability ?? "each") === "each"
  );
  if (isEach || file === null) return;
  const unknownBoot = changeCheckpoint(file, { crc, isClean: false, bootId: "" });
  await disk.writeSmall(file.name, unknownBoot).catch((error) => {
    if (!isNoSpace(error)) throw error;
  });
}

/**
 * The newest checkpoint, to be written again. It isn't clean any more: if this start fails, the next one must not trust
 * the page cache.
 */
function settled(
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

function newStoreImage(random: Random, durability: Durability): StoreImage {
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
