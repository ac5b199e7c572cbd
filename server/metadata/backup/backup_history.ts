/**
 * The backup's state in metadata: its prefix in the bucket, the cluster's claims on it, and known
 * corruption. No I/O.
 *
 * A *claim* is a random token that is stored both here and in the bucket. It detects a second copy
 * of the cluster that writes to the same prefix (see `server/features/backup/claims.ts`).
 *
 * @module
 */

import type { CommandOf } from "../command.ts";

/**
 * Number of claims retained in metadata. An older claim in the bucket can't be attributed to this
 * cluster.
 */
export const CLAIMS_MAX = 128;
/**
 * Maximum number of previous prefixes that have not yet been marked as closed to further writes.
 */
const UNCLOSED_MAX = 16;

/** The state of the backup. Immutable: each command replaces the value. */
export interface BackupHistory {
  /** The backup prefix is the cluster id followed by this suffix. Empty for the first prefix. */
  readonly suffix: string;
  /**
   * Suffixes of previous prefixes that may not be marked as closed yet. The first claim on the new
   * one clears them.
   */
  readonly unclosed: readonly string[];
  /** Number of claims made on the prefix. */
  readonly claimCount: number;
  /** Random tokens of the most recent claims, oldest first. */
  readonly tokens: readonly string[];
  /**
   * Evidence that another cluster with the same id uses the prefix, or `null`. Only `moveBackup`
   * clears it.
   */
  readonly conflict: string | null;
  /**
   * Describes corruption that makes the latest restore point unusable until it is repaired, or
   * `null`.
   */
  readonly damage: string | null;
  /** A sample of the missing or corrupt objects that no node can upload again. */
  readonly missing: readonly string[];
}

/** The initial state for a new or restored cluster. */
export const NEW_BACKUP_HISTORY: BackupHistory = {
  suffix: "",
  unclosed: [],
  claimCount: 0,
  tokens: [],
  conflict: null,
  damage: null,
  missing: [],
};

/** Returns the prefix in the bucket that the cluster writes to. */
export function backupPrefixOf(state: { backup: BackupHistory }, clusterId: string): string {
  return clusterId + state.backup.suffix;
}

/** Applies a backup command idempotently. Returns the rejection reason, or `null` on success. */
export function applyBackupCommand(
  state: { backup: BackupHistory },
  command: CommandOf<
    "claimBackup" | "reportBackupConflict" | "reportBackupCorruption" | "moveBackup"
  >,
): string | null {
  const { backup } = state;
  if (command.kind === "moveBackup" && command.newSuffix === backup.suffix) return null;
  if (command.suffix !== backup.suffix) return "the backup has moved to a new prefix";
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
      // Offloaded segments that were missing under the old prefix are still missing.
      const { missing } = backup;
      state.backup = { ...NEW_BACKUP_HISTORY, suffix: command.newSuffix, unclosed, missing };
      return null;
    }
  }
}
