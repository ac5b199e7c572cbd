/**
 * Moves the backup to a new folder of the bucket. With this an administrator says which of two clusters with the same id
 * is the real one (`server/features/backup/claims.ts`).
 *
 * @module
 */

import type { Logger, Random } from "../../world/mod.ts";
import { RejectedError } from "../common/mod.ts";
import { backupFolderOf, type Metadata } from "../metadata/mod.ts";
import type { StatusParts } from "../reports/mod.ts";

/** The folders before and after a move. */
export interface MovedBackup {
  readonly previousFolder: string;
  readonly folder: string;
}

/**
 * Ends a conflict, and begins a new folder. The planner then closes the old folder, so that no cluster deletes there,
 * and the bucket copies the stored segments from it. This doesn't wait for either.
 *
 * @throws {RejectedError} if the node has no bucket, or the backup has moved at the same time.
 * @throws {UnavailableError | OutcomeUnknownError} without a majority.
 */
export async function moveBackup(
  { clusterId, logger, metadata, node, random }: {
    clusterId: string;
    logger: Logger;
    metadata: Pick<Metadata, "propose" | "refresh" | "state">;
    node: Pick<StatusParts, "bucket">;
    random: Random;
  },
): Promise<MovedBackup> {
  if (node.bucket() === null) {
    throw new RejectedError("this node has no backup: start the nodes with --bucket first");
  }
  await metadata.refresh();
  const previousFolder = backupFolderOf(metadata.state, clusterId);
  // Random, because a copy of this cluster may move its backup, too.
  const newSuffix = `.${random.uuid().slice(-12)}`, folder = clusterId + newSuffix;
  const { suffix } = metadata.state.backup;
  await metadata.propose({ kind: "moveBackup", suffix, newSuffix });
  logger.log("info", "the backup has moved to a new folder", { previousFolder, folder });
  return { previousFolder, folder };
}
