/**
 * `walrus restore`, from a bucket or a data directory, and the read-only commands for backups.
 * `restore_command.ts` defines the flags, and loads the implementation that they select.
 *
 * @module
 */

export { addBackupOptions, makeRestoreCommand, selectsBackup } from "./restore_command.ts";
export type { BackupFlags } from "./types.ts";
