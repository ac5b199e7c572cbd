/**
 * What metadata knows of the backup's folder: its name, the cluster's claims on it, and what is wrong with it. Pure.
 * `server/features/backup/claims.ts` explains claims.
 *
 * @module
 */

import type { CommandOf } from "./command.ts";

/** Number of claims that metadata remembers. An older claim in the bucket can't be attributed to this cluster. */
export const CLAIMS_MAX = 128;
/** Maximum number of earlier folders that wait to be closed. */
const UNCLOSED_MAX = 16;

/** The state of the backup's folder. Each command replaces the whole value. */
export interface BackupHistory {
  /** The folder's name is the cluster id, followed by this. It is empty for the first folder. */
  readonly suffix: string;
  /** Suffixes of earlier folders that may not be closed yet. The first claim on the new folder empties this. */
  readonly unclosed: readonly string[];
  /** Number of claims on the folder so far. */
  readonly claimCount: number;
  /** Random tokens of the newest claims, the oldest first. */
  readonly tokens: readonly string[];
  /** Evidence that another cluster with this id uses the folder; `null`: there is none. Only a new folder ends it. */
  readonly conflict: string | null;
  /** Why the newest restore point can't be restored until the cluster has repaired it; `null`: no damage is known. */
  readonly damage: string | null;
  /** Some objects that are missing or damaged, and that no node can upload again. */
  readonly missing: readonly string[];
}

/** The history of a new or restored cluster. */
export const NEW_BACKUP_HISTORY: BackupHistory = {
  suffix: "",
  unclosed: [],
  claimCount: 0,
  tokens: [],
  conflict: null,
  damage: null,
  missing: [],
};

/** The folder of the bucket that the cluster writes to. */
export function backupFolderOf(state: { backup: BackupHistory }, clusterId: string): string {
  return clusterId + state.backup.suffix;
}

/** Applies a command. Returns why it is refused; `null`: it isn't. A repeated command has no second effect. */
export function applyBackupCommand(
  state: { backup: BackupHistory },
  command: CommandOf<
    "claimBackup" | "reportBackupConflict" | "reportBackupCorruption" | "moveBackup"
  >,
): string | null {
  const { backup } = state;
  if (command.kind === "moveBackup" && command.newSuffix === backup.suffix) return null;
  if (command.suffix !== backup.suffix) return "the backup has moved to a new folder";
  switch (command.kind) {
    case "claimBackup": {
      if (backup.conflict !== null) return backup.conflict;
      if (backup.tokens.includes(command.token)) return null;
      if (command.number !== backup.claimCount + 1) return "another node has claimed the backup";
      const tokens = [...backup.tokens, command.token].slice(-CLAIMS_MAX);
      state.backup = { ...backup, unclosed: [], claimCount: command.number, tokens };
      return null;
    }
    case "reportBackupConflict":
      state.backup = { ...backup, conflict: backup.conflict ?? command.conflict };
      return null;
    case "reportBackupCorruption":
      state.backup = { ...backup, damage: command.damage, missing: command.missing };
      return null;
    case "moveBackup": {
      const unclosed = [...backup.unclosed, backup.suffix].slice(0, UNCLOSED_MAX);
      // Offloaded segments that the old folder has lost are still lost.
      const { missing } = backup;
      state.backup = { ...NEW_BACKUP_HISTORY, suffix: command.newSuffix, unclosed, missing };
      return null;
    }
  }
}
