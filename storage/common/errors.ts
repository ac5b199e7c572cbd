/**
 * The error classes of the storage engine.
 *
 * @module
 */

import { AssertionError, DiskError, suggestCommand } from "../../world/mod.ts";
import { brandErrors } from "../../world/error_brands.ts";

/** The log was deleted, the store is closed, or an append targeted a sealed log. */
export class LogClosedError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "LogClosedError";
}

/** A log with that name already exists. */
export class LogExistsError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "LogExistsError";
}

/**
 * An earlier sync failed or an invariant was violated. The store rejects all appends until it is
 * restarted.
 */
export class StoreFailedError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "StoreFailedError";
}

const DISK_ADVICE =
  "Check the disk, then restart the process; acknowledged data will be recovered from disk.";
const BUG_ADVICE = "This is a bug in Walrus. Please report it, and restart the process.";
const LOST_FILES_ADVICE = "Stop the process, restore the files, and start it again.";
/**
 * Returns the operator advice for an unusable data directory. ⛔ Never advise deleting or emptying
 * the directory, because it may be the last copy of the data.
 */
export function preserveDirectoryAdvice(
  nodeId?: number,
  { isRestorable = true }: { isRestorable?: boolean } = {},
): string {
  const remove = nodeId === undefined
    ? "walrus cli nodes remove"
    : suggestCommand("walrus cli nodes remove", [nodeId]);
  return "Move the data directory aside and keep it: it may be the last copy. " +
    `If other nodes have replicas, remove this node (${remove}) and start it with a new directory and ` +
    "--join to replicate the data again. If no quorum is left, restore a backup, or " +
    (isRestorable ? "run walrus restore --from-dir <path>" : "use another node's directory") +
    ": see docs/operating/runbooks/recovery.md#quorum-lost.";
}

/** Returns the error with which a failed store rejects all later appends. */
export function storeFailure(cause: unknown): StoreFailedError {
  if (cause instanceof StoreFailedError) return cause;
  const reason = cause instanceof Error ? cause.message : cause;
  const isLost = cause instanceof DiskError && cause.code === "NotFound";
  const diskAdvice = isLost ? LOST_FILES_ADVICE : DISK_ADVICE;
  const advice = cause instanceof AssertionError ? BUG_ADVICE : diskAdvice;
  return new StoreFailedError(`The log store has failed and rejects appends. ${reason} ${advice}`, {
    cause,
  });
}

/**
 * There is not enough free space for this append. No acknowledged data is lost, and appends succeed
 * again once space is available.
 */
export class DiskFullError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "DiskFullError";
  /** Whether the records may reappear if the process is killed before space is available. */
  mayBeStored = false;
}

/** A record or batch exceeds the store's size limit. */
export class TooLargeError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "TooLargeError";
}

/**
 * A string contains an unpaired surrogate. UTF-8 cannot encode it, so it would not be read back
 * unchanged.
 */
export class IllFormedTextError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "IllFormedTextError";
}

/** A position or offset is outside the log's range. */
export class OutOfRangeError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "OutOfRangeError";
}

/** A frame on disk is corrupt. The error's fields give its location. */
export class CorruptionError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "CorruptionError";
  /**
   * Takes the log name, the first unreadable position, and the file and byte offset of the corrupt
   * frame.
   */
  constructor(
    readonly log: string,
    readonly position: number,
    readonly file: string,
    readonly fileOffset: number,
  ) {
    super(
      `Failed to read log ${log} at position ${position}: the frame in ${file} at byte ${fileOffset} is corrupt. ` +
        `Restore it from a replica or a backup; earlier entries are still readable.`,
    );
  }
}

/**
 * The journal is corrupt, and later records depend on the lost ones. The store cannot determine
 * which log owns which space, so it refuses to open and modifies nothing.
 */
export class CorruptJournalError extends CorruptionError {
  /** Takes the journal position, and the file and byte offset of the corrupt frame. */
  constructor(position: number, file: string, fileOffset: number) {
    super("catalog", position, file, fileOffset);
    markUnusable(
      this,
      `Failed to open the data directory: the journal is corrupt in ${file} at byte ${fileOffset}. Nothing was changed.`,
    );
  }
}

/** The log name that errors and reports use for corruption in the cold list. */
export const COLD_LIST_NAME = "cold list";

/** A record of the cold list is corrupt in both copies. The extents of a sealed log are unknown. */
export class CorruptColdListError extends CorruptionError {
  /** Takes the file names of the copies, and the byte offset of the record. */
  constructor(files: readonly string[], fileOffset: number) {
    super(COLD_LIST_NAME, 0, files[0]!, fileOffset);
    const copies = files.join(" and ");
    markUnusable(
      this,
      `The index of sealed logs is corrupt in both ${copies} at byte ${fileOffset}. Nothing was changed.`,
    );
  }
}

/** Maximum number of missing files that an error message lists. */
const LISTED_FILES_MAX = 3;

/**
 * Files in the data directory are missing, truncated or replaced. Their disk may not be mounted
 * yet, so the store refuses to open and modifies nothing. No data is lost if the files are
 * restored.
 */
export class MissingFileError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "MissingFileError";
  /** @param files One problem description per file, such as "data-00000003 is missing". */
  constructor(readonly files: readonly string[], options: { isRestorable?: boolean } = {}) {
    const listed = files.slice(0, LISTED_FILES_MAX).join(", ");
    const more = files.length > LISTED_FILES_MAX
      ? `, and ${files.length - LISTED_FILES_MAX} more`
      : "";
    super();
    markUnusable(
      this,
      `Failed to open the data directory: ${listed}${more}. Nothing was changed. Restore the files and start again: ` +
        `check that their disk is mounted and that symbolic links are valid. If they are permanently lost:`,
      options,
    );
  }
}

/** Repeated reads of the data directory returned different data, so the disk cannot be trusted. */
export class UnstableDiskError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "UnstableDiskError";
  /** @param rounds Number of recovery attempts. */
  constructor(readonly rounds: number) {
    super(
      `The data directory was read ${rounds} times and returned different data each time. ` +
        `Check the disk; if it is failing, restore from a replica or a backup.`,
    );
  }
}

/**
 * The directory is locked by another process, has a newer format, or is not a Walrus data
 * directory.
 */
export class ForeignDirectoryError extends Error {
  /** The error name. Set explicitly, because bundlers may rename classes. */
  override readonly name = "ForeignDirectoryError";
}

/**
 * The directory is too damaged for a start. It is thrown, or is the `cause` of a more specific
 * error.
 */
export class UnusableDirectoryError extends ForeignDirectoryError {
  /** False if both checkpoints are lost, which `walrus restore --from-dir` needs. */
  readonly isRestorable: boolean;

  /**
   * @param problem The message without its advice, which depends on whether the cluster has other
   * nodes.
   */
  constructor(
    readonly problem: string,
    { isRestorable = true, nodeId, ...options }: ErrorOptions & {
      isRestorable?: boolean;
      nodeId?: number;
    } = {},
  ) {
    super(`${problem} ${preserveDirectoryAdvice(nodeId, { isRestorable })}`, options);
    this.isRestorable = isRestorable;
  }

  /**
   * Replaces the advice for a node, here and in `thrown`, which is this error or has it as cause.
   */
  adviseForLibrary(thrown: Error): void {
    const former = this.message;
    const message = `${this.problem} Keep the directory: it may be the last copy. ` +
      (this.isRestorable ? "walrus dump with --data-dir prints the entries that are left. " : "") +
      "To continue, open a backup or a new directory.";
    for (const error of [this, thrown]) {
      error.message = message;
      error.stack &&= error.stack.replace(former, () => message);
    }
  }

  /** Returns the error or its cause, whichever has this class. */
  static of(error: unknown): UnusableDirectoryError | null {
    const cause = error instanceof Error ? error.cause : null;
    return [error, cause].find((each) => each instanceof UnusableDirectoryError) ?? null;
  }
}

function markUnusable(
  error: Error,
  problem: string,
  options: { isRestorable?: boolean } = {},
): void {
  const cause = new UnusableDirectoryError(problem, options);
  error.message = cause.message;
  error.cause = cause;
}

// The classes that the library exports.
brandErrors("walrus.storage", {
  CorruptionError,
  DiskError,
  DiskFullError,
  ForeignDirectoryError,
  IllFormedTextError,
  LogClosedError,
  OutOfRangeError,
  StoreFailedError,
  TooLargeError,
  UnstableDiskError,
});
