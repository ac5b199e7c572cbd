/**
 * `walrus restore`: makes the data directory of a new cluster's first node.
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
import type { RestoreFlags, RestoreParts } from "./restore_command.ts";
import {
  bytesText,
  durationText,
  lossesOf,
  notesOf,
  offerOf,
  restorePointLine,
  withPlan,
} from "./opened_backup.ts";
import { withProgress } from "./download_progress.ts";

/** By default, a backup of up to so many bytes is downloaded whole: that takes minutes, and the nodes need no bucket. */
const DOWNLOADED_BYTES_MAX = 16e9;

/** Returns the exit code. @throws {FailureError | RestoreError | DiskError} */
export async function restoreIntoDirectory(
  flags: RestoreFlags,
  parts: RestoreParts,
): Promise<number> {
  const { dataDir = "./data", from, nodeId } = flags, { output } = parts;
  const startMs = performance.now();
  await prepareDataDirectory(dataDir, []);
  return await withPlan(flags, parts, async (whole) => {
    const disk = await openDisk({ directory: dataDir });
    try {
      await mustBeFree(disk);
      output.out([restorePointLine(whole), ...notesOf(whole)].join(""));
      const room = await freeSpaceOf(dataDir, disk);
      const isQuick = whole.bytes <= Math.min(room, DOWNLOADED_BYTES_MAX) && isUnfoldable(whole);
      const isAll = flags.download === undefined ? isQuick : flags.download === "all";
      const plan = isAll ? whole : await leavingInBucket(whole);
      mustHaveCapacity(plan, { dataDir, room });
      const world = { disk, clock: new RealClock(), random: new RealRandom(), crc32c: disk.crc32c };
      const { holes } = await withProgress(
        { output, totalBytes: plan.bytes },
        (onProgress) => restore(plan, world, { nodeId, onProgress }),
      ).catch((error) => {
        if (error instanceof RestoreError) throw error;
        const why = describeError(error, { withStack: false }).replace(/\.$/, "");
        throw new FailureError(
          `${why}. The restore has not finished, so no node starts with ${dataDir}. ` +
            "Run the same command again: it keeps what it has downloaded.",
        );
      });
      const losses = lossesOf(plan, holes);
      const how = losses.length > 0 ? "Restored all the rest" : "Restored";
      if (plan.inBucket?.size) {
        output.out(
          `${
            bytesText(whole.bytes - plan.bytes)
          } of older messages stay in the bucket, and the nodes read them ` +
            `there: each needs this --bucket. Keep all in it until walrus cli check says otherwise.\n`,
        );
      }
      output.out(
        `${losses.join("")}${how} in ${durationText(performance.now() - startMs)}. ` +
          `Start this node, and let the others join it with empty disks:\n` +
          `  walrus serve --node-id ${nodeId} --data-dir ${dataDir} --bucket ${from}\n`,
      );
      const offer = losses.length > 0 ? await offerOf(plan, flags.topic) : "";
      if (offer !== "") {
        output.out(`${offer}To use it instead, restore it into an empty directory.\n`);
      }
      return losses.length > 0 ? EXIT.failure : EXIT.ok;
    } finally {
      await disk.close();
    }
  });
}

/** What an interrupted restore has written counts, too. */
async function freeSpaceOf(dataDir: string, disk: RealDisk): Promise<number> {
  const { freeBytes = Infinity } = await volumeOf(dataDir) ?? {};
  return (await disk.list()).reduce((sum, { sizeBytes }) => sum + sizeBytes, freeBytes);
}

/** It would take hours to find that out by trying. */
function mustHaveCapacity(
  { bytes }: RestorePlan,
  { dataDir, room }: { dataDir: string; room: number },
): void {
  if (bytes <= room) return;
  throw new FailureError(
    `The restore needs ${bytesText(bytes)}, and the disk of ${dataDir} has ${bytesText(room)}. ` +
      "Choose a larger one, or one topic with --topic <name>.",
  );
}
