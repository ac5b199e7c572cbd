/**
 * `walrus restore`: makes the data directory of a new cluster's first node.
 *
 * @module
 */

import { mustBeFree, restore, type RestorePlan } from "../server/restore/mod.ts";
import { openDisk, type RealDisk } from "../storage/disk/mod.ts";
import { RealClock, RealRandom } from "../world/real/mod.ts";
import { describeError, EXIT, FailureError } from "./common/mod.ts";
import { prepareDataDirectory, volumeOf } from "./data_directory.ts";
import type { RestoreFlags, RestoreParts } from "./restore_command.ts";
import {
  bytesText,
  durationText,
  lossesOf,
  momentLine,
  notesOf,
  withPlan,
} from "./opened_backup.ts";
import { withProgress } from "./download_progress.ts";

/** Returns the exit code. @throws {FailureError | RestoreError | DiskError} */
export async function restoreIntoDirectory(
  flags: RestoreFlags,
  parts: RestoreParts,
): Promise<number> {
  const { dataDir = "./data", from, nodeId } = flags, { output } = parts;
  const startMs = performance.now();
  await prepareDataDirectory(dataDir, []);
  return await withPlan(flags, parts, async (plan) => {
    const disk = await openDisk({ directory: dataDir });
    try {
      await mustBeFree(disk);
      output.out([momentLine(plan), ...notesOf(plan)].join(""));
      await mustHaveRoom(plan, { dataDir, disk });
      const world = { disk, clock: new RealClock(), random: new RealRandom(), crc32c: disk.crc32c };
      const { holes } = await withProgress(
        { output, totalBytes: plan.bytes },
        (onProgress) => restore(plan, world, { nodeId, onProgress }),
      ).catch((error) => {
        const why = describeError(error, { withStack: false }).replace(/\.$/, "");
        throw new FailureError(
          `${why}. The restore has not finished, so no node starts with ${dataDir}. ` +
            "Run the same command again: it keeps what it has downloaded.",
        );
      });
      const losses = lossesOf(plan, holes);
      const how = losses.length > 0 ? "Restored all the rest" : "Restored";
      output.out(
        `${losses.join("")}${how} in ${durationText(performance.now() - startMs)}. ` +
          `Start this node, and let the others join it with empty disks:\n` +
          `  walrus serve --node-id ${nodeId} --data-dir ${dataDir} --bucket ${from}\n`,
      );
      return losses.length > 0 ? EXIT.failure : EXIT.ok;
    } finally {
      await disk.close();
    }
  });
}

/** It would take hours to find that out by trying. */
async function mustHaveRoom(
  { bytes }: RestorePlan,
  { dataDir, disk }: { dataDir: string; disk: RealDisk },
): Promise<void> {
  const { freeBytes = Infinity } = await volumeOf(dataDir) ?? {};
  const room = (await disk.list()).reduce((sum, { sizeBytes }) => sum + sizeBytes, freeBytes);
  if (bytes <= room) return;
  throw new FailureError(
    `The restore needs ${bytesText(bytes)}, and the disk of ${dataDir} has ${bytesText(room)}. ` +
      "Choose a larger one, or one topic with --topic <name>.",
  );
}
