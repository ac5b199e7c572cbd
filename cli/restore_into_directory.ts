/**
 * `walrus restore`: creates the data directory for the bootstrap node of a new cluster.
 *
 * @module
 */

import {
  isUnfoldable,
  leavingInBucket,
  mustBeFree,
  restore,
  RestoreError,
  type RestorePlan,
} from "../server/features/backup/restore/mod.ts";
import { openDisk, type RealDisk } from "../storage/disk/mod.ts";
import { RealClock, RealRandom } from "../world/real/mod.ts";
import { describeError, EXIT, FailureError } from "./common/mod.ts";
import { prepareDataDirectory, volumeOf } from "./data_directory.ts";
import type { RestoreDeps, RestoreFlags } from "./restore_command.ts";
import { lossesOf, restorePointLine, suggestionOf, warningsOf, withPlan } from "./opened_backup.ts";
import { withProgress } from "./download_progress.ts";
import { bytesText, durationText } from "../world/units.ts";

/** By default, backups up to this size are downloaded completely. That takes minutes, and the node needs no bucket. */
const DOWNLOADED_BYTES_MAX = 16e9;

/** Runs the restore and returns the exit code. @throws {FailureError | RestoreError | DiskError} */
export async function restoreIntoDirectory(
  flags: RestoreFlags,
  deps: RestoreDeps,
): Promise<number> {
  const { dataDir = "./data", from, nodeId } = flags, { output } = deps;
  const startMs = performance.now();
  await prepareDataDirectory(dataDir, []);
  return await withPlan(flags, deps, async (fullPlan) => {
    const disk = await openDisk({ directory: dataDir });
    try {
      await mustBeFree(disk);
      output.out([restorePointLine(fullPlan), ...warningsOf(fullPlan)].join(""));
      const availableBytes = await freeSpaceOf(dataDir, disk);
      const isQuick = fullPlan.bytes <= Math.min(availableBytes, DOWNLOADED_BYTES_MAX) &&
        isUnfoldable(fullPlan);
      const isAll = flags.download === undefined ? isQuick : flags.download === "all";
      const plan = isAll ? fullPlan : await leavingInBucket(fullPlan);
      requireFreeSpace(plan, { dataDir, availableBytes });
      const world = { disk, clock: new RealClock(), random: new RealRandom(), crc32c: disk.crc32c };
      const { holes } = await withProgress(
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
      const losses = lossesOf(plan, holes);
      const how = losses.length > 0 ? "Restored all available data" : "Restored";
      if (plan.inBucket?.size) {
        output.out(
          `${
            bytesText(fullPlan.bytes - plan.bytes)
          } of older messages remain in the bucket. Nodes read them ` +
            `from there, so each node needs this --bucket. Don't delete its objects while walrus cli check reports them as in use.\n`,
        );
      }
      output.out(
        `${losses.join("")}${how} in ${durationText(performance.now() - startMs)}. ` +
          `Start this node, then join the other nodes to it with empty disks:\n` +
          `  walrus serve --node-id ${nodeId} --data-dir ${dataDir} --bucket ${from}\n`,
      );
      const offer = losses.length > 0 ? await suggestionOf(plan, flags.topic) : "";
      if (offer !== "") {
        output.out(`${offer}To use it instead, restore it into an empty directory.\n`);
      }
      return losses.length > 0 ? EXIT.failure : EXIT.ok;
    } finally {
      await disk.close();
    }
  });
}

/** Returns the space available for the restore, including the files of an interrupted restore. */
async function freeSpaceOf(dataDir: string, disk: RealDisk): Promise<number> {
  const { freeBytes = Infinity } = await volumeOf(dataDir) ?? {};
  return (await disk.list()).reduce((sum, { sizeBytes }) => sum + sizeBytes, freeBytes);
}

/** Fails early if the backup doesn't fit. Otherwise the restore could run for hours before it fails. */
function requireFreeSpace(
  { bytes }: RestorePlan,
  { dataDir, availableBytes }: { dataDir: string; availableBytes: number },
): void {
  if (bytes <= availableBytes) return;
  throw new FailureError(
    `The restore needs ${bytesText(bytes)}, but only ${
      bytesText(availableBytes)
    } is available in ${dataDir}. ` +
      "Use a larger disk, or restore a single topic with --topic <name>.",
  );
}
