/**
 * The call table of the backup. Every node loads this file, so import only types from `mod.ts`.
 *
 * @module
 */

import { type CallTable, FREE, onCluster } from "../../calls/mod.ts";
import type { MovedBackup, RestorePointName } from "./mod.ts";

/** The broker calls of this feature. Without a bucket, they fail with `RejectedError`. */
export interface BackupCalls {
  /** Continues the backup under a new prefix. */
  moveBackup(): Promise<MovedBackup>;
  /** Lists the restore points under the current prefix, oldest first. */
  restorePoints(): Promise<readonly RestorePointName[]>;
}

/** The call table of the backup. */
export const BACKUP_CALLS: CallTable<BackupCalls> = {
  moveBackup: { needs: onCluster("alter"), audit: () => ["move backup", "new prefix"] },
  restorePoints: { needs: onCluster("describe"), cost: FREE },
};
