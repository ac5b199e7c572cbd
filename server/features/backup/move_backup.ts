/**
 * Moves the backup to a new prefix in the bucket. An administrator uses this to resolve a conflict
 * between two clusters with the same id (`claims.ts`).
 *
 * @module
 */

import { backupPrefixOf } from "../../metadata/mod.ts";
import type { BackupNeeds } from "./backup_calls.ts";

/** The backup prefixes before and after a move. */
export interface MovedBackup {
  readonly previousPrefix: string;
  readonly prefix: string;
}

/**
 * Resolves a conflict by starting a new prefix. Afterwards the backup planner closes the old
 * prefix, so that no cluster deletes from it, and copies the uploaded segments. This function waits
 * for neither step.
 *
 * @throws {RejectedError} if a concurrent request has moved the backup.
 * @throws {UnavailableError | OutcomeUnknownError} without a majority.
 */
export async function moveBackup(
  { clusterId, logger, metadata, random }: BackupNeeds,
): Promise<MovedBackup> {
  await metadata.refresh();
  const previousPrefix = backupPrefixOf(metadata.state, clusterId);
  // The suffix is random because a clone of this cluster may move its backup too.
  const newSuffix = `.${random.uuid().slice(-12)}`;
  const prefix = clusterId + newSuffix;
  const { suffix } = metadata.state.backup;
  await metadata.propose({ kind: "moveBackup", suffix, newSuffix });
  logger.log("info", "moved the backup to a new prefix", { previousPrefix, prefix });
  return { previousPrefix, prefix };
}
