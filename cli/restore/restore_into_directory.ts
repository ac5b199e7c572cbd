/**
 * `walrus restore`: creates the data directory for the bootstrap node of a new cluster.
 *
 * @module
 */

import { suggestCommand } from "../../world/mod.ts";
import {
  isUnfoldable,
  planInPlace,
  requireEmpty,
  restore,
  RestoreError,
  type RestorePlan,
} from "../../server/features/backup/restore/mod.ts";
import { openDisk, type RealDisk } from "../../storage/disk/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { defaultDataDir, describeError, EXIT, FailureError } from "../common/mod.ts";
import { chownToDirectoryOwner, prepareDataDirectory, volumeOf } from "../common/data_directory.ts";
import type { RestoreDeps, RestoreFlags } from "./types.ts";
import {
  describeLosses,
  describePausedMirror,
  restorePointLine,
  suggestRestorePoint,
  warningsOf,
  withPlan,
} from "./opened_backup.ts";
import { withProgress } from "../common/progress.ts";
import { bytesText, durationText } from "../../world/units.ts";

/**
 * By default, backups up to this size are downloaded completely. The download takes only minutes,
 * and the restored node then doesn't depend on the bucket.
 */
const FULL_DOWNLOAD_BYTES_MAX = 16e9;

/** Runs the restore and returns the exit code. @throws {FailureError | RestoreError | DiskError} */
export async function restoreIntoDirectory(
  flags: RestoreFlags,
  deps: RestoreDeps,
): Promise<number> {
  const { bucket, dataDir = defaultDataDir(), nodeId } = flags;
  const { output } = deps;
  const startMs = performance.now();
  await prepareDataDirectory(dataDir, []);
  return await withPlan(flags, deps, async (fullPlan) => {
    const disk = await openDisk({ directory: dataDir });
    try {
      await requireEmpty(disk);
      output.out([restorePointLine(fullPlan), ...warningsOf(fullPlan)].join(""));
      const plan = await planDownload(fullPlan, { dataDir, disk, download: flags.download });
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
  { dataDir, disk, download }: {
    dataDir: string;
    disk: RealDisk;
    download?: RestoreFlags["download"];
  },
): Promise<RestorePlan> {
  const availableBytes = await freeSpaceOf(dataDir, disk);
  const isSmallBackup = fullPlan.bytes <= Math.min(availableBytes, FULL_DOWNLOAD_BYTES_MAX) &&
    isUnfoldable(fullPlan);
  const downloadsAll = download === undefined ? isSmallBackup : download === "all";
  const plan = downloadsAll ? fullPlan : await planInPlace(fullPlan);
  requireFreeSpace(plan, { dataDir, availableBytes });
  return plan;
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
