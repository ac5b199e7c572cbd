/**
 * `walrus restore`: creates the data directory for the bootstrap node of a new cluster.
 *
 * @module
 */

import { sleep, suggestCommand } from "../../world/mod.ts";
import {
  isUnfoldable,
  listBackups,
  needsLock,
  planInPlace,
  requireEmpty,
  restore,
  RestoreError,
  type RestorePlan,
} from "../../server/features/backup/restore/mod.ts";
import { openDisk, type RealDisk } from "../../storage/disk/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { defaultDataDir, describeError, EXIT, FailureError, type Output } from "../common/mod.ts";
import { chownToDirectoryOwner, prepareDataDirectory, volumeOf } from "../common/data_directory.ts";
import type { RestoreDeps, RestoreFlags } from "./types.ts";
import {
  describeLosses,
  describePausedMirror,
  LOCK_TEXT,
  restorePointLine,
  suggestRestorePoint,
  warningsOf,
  withPlan,
} from "./opened_backup.ts";
import { withProgress } from "../common/progress.ts";
import { bytesText, durationText } from "../../world/units.ts";
import { valueOf } from "../../server/common/mod.ts";
import { CLUSTER_SETTINGS, clusterSettingsOf } from "../../server/metadata/mod.ts";

/**
 * By default, backups up to this size are downloaded completely. The download takes only minutes,
 * and the restored node then doesn't depend on the bucket.
 */
const FULL_DOWNLOAD_BYTES_MAX = 16e9;
/** The longest wait for another restore point, and the time between looks, in milliseconds. */
const WAIT_MS_MAX = 180_000;
const POLL_MS = 3000;

/** Runs the restore and returns the exit code. @throws {FailureError | RestoreError | DiskError} */
export async function restoreIntoDirectory(
  flags: RestoreFlags,
  deps: RestoreDeps,
): Promise<number> {
  const { bucket, dataDir = defaultDataDir(), nodeId } = flags;
  const { output } = deps;
  const startMs = performance.now();
  await prepareDataDirectory(dataDir, []);
  return await withPlan(flags, deps, async (found) => {
    const isUnknown = found.logins.isUnknown === true && !flags.allowAnonymous;
    const fullPlan = { ...found, logins: { ...found.logins, isUnknown } };
    const disk = await openDisk({ directory: dataDir });
    try {
      await requireEmpty(disk);
      output.out([restorePointLine(fullPlan), ...warningsOf(fullPlan)].join(""));
      if (isUnknown) {
        output.out(
          `NOTE This backup doesn't record whether its cluster had a password. ${LOCK_TEXT} ` +
            "If it had none, restore with --allow-anonymous.\n",
        );
      } else if (needsLock(fullPlan)) {
        output.out(`NOTE Users were added only later. ${LOCK_TEXT}\n`);
      }
      const { download } = flags;
      const plan = await planDownload(fullPlan, { dataDir, disk, download, output });
      const world = { disk, clock: new RealClock(), random: new RealRandom(), crc32c: disk.crc32c };
      const { holes, pausedMirrors } = await withProgress(
        { output, totalBytes: plan.bytes },
        (onProgress) => restore(plan, world, { nodeId, onProgress }),
      ).catch((error) => {
        if (error instanceof RestoreError) throw error;
        const reason = describeError(error, { withStack: false }).replace(/\.$/, "");
        throw new FailureError(
          `${reason}. The restore is incomplete, so a node can't start from ${dataDir}. ` +
            "Run the same command again to resume it.",
        );
      });
      const losses = describeLosses(plan, holes);
      const outcome = losses.length > 0 ? "Restored all available data" : "Restored";
      if (plan.inBucket?.size) {
        const omitted = bytesText(fullPlan.bytes - plan.bytes);
        output.out(
          `${omitted} of older messages remain in the bucket. Nodes read them ` +
            `from there, so each node needs this --bucket. Don't delete its objects while walrus cli check reports them as in use.\n`,
        );
      }
      for (const name of pausedMirrors) output.out(describePausedMirror(name));
      const serve = suggestCommand("walrus serve", [{
        "--node-id": nodeId,
        "--data-dir": dataDir,
        "--bucket": bucket,
        ...plan.logins.hadPassword && { "--cluster-password-file": "FILE" },
      }]);
      output.out(
        `${losses.join("")}${outcome} in ${durationText(performance.now() - startMs)}. ` +
          `Start this node, then join the other nodes to it with empty disks:\n` +
          `  ${serve}\n`,
      );
      const suggestion = losses.length > 0 ? await suggestRestorePoint(plan, flags.topic) : "";
      if (suggestion !== "") {
        output.out(`${suggestion}To use it instead, restore it into an empty directory.\n`);
      }
      return losses.length > 0 ? EXIT.failure : EXIT.ok;
    } finally {
      await disk.close();
      await chownToDirectoryOwner(dataDir);
    }
  });
}

/**
 * Decides which segments stay in the bucket.
 * @throws {FailureError} if the others don't fit on the disk.
 */
export async function planDownload(
  fullPlan: RestorePlan,
  { dataDir, disk, download, output }: {
    dataDir: string;
    disk: RealDisk;
    download?: RestoreFlags["download"];
    output: Pick<Output, "error">;
  },
): Promise<RestorePlan> {
  const availableBytes = await freeSpaceOf(dataDir, disk);
  const isSmallBackup = fullPlan.bytes <= Math.min(availableBytes, FULL_DOWNLOAD_BYTES_MAX) &&
    isUnfoldable(fullPlan);
  const isLive = download === undefined && !isSmallBackup && await isStillWritten(fullPlan, output);
  if (isLive && (fullPlan.bytes > availableBytes || !isUnfoldable(fullPlan))) {
    throw new FailureError(
      "The old cluster still writes to this backup and deletes from it, and the backup is too large to download. " +
        "Stop that cluster. For a trial that may lose old segments, pass --download needed to walrus restore.",
    );
  }
  const downloadsAll = download === undefined ? isSmallBackup || isLive : download === "all";
  const plan = downloadsAll ? fullPlan : await planInPlace(fullPlan);
  requireFreeSpace(plan, { dataDir, availableBytes });
  return plan;
}

/**
 * Whether the old cluster adds a restore point. If its latest one is recent, this waits until the
 * next one is overdue. An idle cluster adds none, but it also replaces no objects.
 */
async function isStillWritten(
  { backup, state }: RestorePlan,
  output: Pick<Output, "error">,
): Promise<boolean> {
  const latestMs = backup.restorePoints.at(-1)!.timeMs;
  const intervalMs = valueOf(CLUSTER_SETTINGS.backupIntervalMs, clusterSettingsOf(state));
  const overdueMs = Math.min(latestMs, Date.now()) + 2 * intervalMs + POLL_MS;
  const endMs = Math.min(overdueMs, Date.now() + WAIT_MS_MAX);
  if (endMs > Date.now()) {
    const time = durationText(endMs - Date.now());
    output.error(`Waiting up to ${time}, to see whether the old cluster still writes its backup\n`);
  }
  for (;; await sleep(new RealClock(), POLL_MS)) {
    const isNewer = (await listBackups(backup.store))
      .some(({ clusterId, timeMs }) => clusterId === backup.clusterId && timeMs > latestMs);
    if (isNewer || Date.now() >= endMs) return isNewer;
  }
}

/** Returns the space available for the restore, including the files of an interrupted restore. */
export async function freeSpaceOf(dataDir: string, disk: RealDisk): Promise<number> {
  const { freeBytes = Infinity } = await volumeOf(dataDir) ?? {};
  return (await disk.list()).reduce((sum, { sizeBytes }) => sum + sizeBytes, freeBytes);
}

/**
 * Fails early if the backup doesn't fit. Otherwise the restore could run for hours before it fails.
 */
function requireFreeSpace(
  { bytes }: RestorePlan,
  { dataDir, availableBytes }: { dataDir: string; availableBytes: number },
): void {
  if (bytes <= availableBytes) return;
  const available = bytesText(availableBytes);
  throw new FailureError(
    `The restore needs ${bytesText(bytes)}, but only ${available} is available in ${dataDir}. ` +
      "Use a larger disk, or restore a single topic with --topic <name>.",
  );
}
