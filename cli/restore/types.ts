/**
 * The flags and dependencies of the commands that read a backup.
 *
 * @module
 */

import type { Address } from "../../world/mod.ts";
import type { AccessFlags, Output } from "../common/mod.ts";
import type { WorkerSource } from "../workers/mod.ts";

/** Flags that select a backup and a restore point. */
export interface BackupFlags {
  bucket: string;
  cluster?: string;
  /** Time of the restore point, in milliseconds since the Unix epoch. */
  at?: number;
}

/** Flags of `walrus restore`. */
export interface RestoreFlags extends BackupFlags, AccessFlags {
  nodeId: number;
  fromDir?: string[];
  yes?: boolean;
  allowAnonymous?: boolean;
  dryRun?: boolean;
  json?: boolean;
  download?: "all" | "needed";
  topic?: string;
  as?: string;
  consumers?: boolean;
  addr: (Address | string)[];
}

/** Dependencies of the backup commands. */
export interface RestoreDeps {
  output: Output;
  worker?: WorkerSource | undefined;
}
