/**
 * The errors of the storage engine, as classes that callers can tell apart.
 *
 * @module
 */

import { DiskError } from "../../world/mod.ts";

/** The log was deleted, or its store is closed. For an append: or the log is sealed. */
export class LogClosedError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "LogClosedError";
}

/** A log of that name exists already. */
export class LogExistsError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "LogExistsError";
}

/** A sync failed or an invariant broke earlier: the store takes no more appends until a restart. */
export class StoreFailedError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "StoreFailedError";
}

const DISK_ADVICE =
  "Look at the disk, then restart the process; what was acknowledged is recovered from disk.";
const LOST_FILES_ADVICE = "Stop the process, put the files back, and start it again.";
/**
 * What to do with a directory that can't be used any more. ⛔ It may be the last copy, so nobody is told to delete or to
 * empty it.
 */
export function preserveDirectoryAdvice(nodeId?: number): string {
  const remove = nodeId === undefined ? "remove-node" : `remove-node ${nodeId}`;
  return "Move the data directory aside and keep it: walrus dump prints the messages that are left in it. " +
    `If other nodes have the data, remove this node (walrus cli ${remove}) and start it with a new directory and ` +
    "--join: they copy it back.";
}

/** The error with which a failed store refuses every later append. */
export function storeFailure(cause: unknown): StoreFailedError {
  if (cause instanceof StoreFailedError) return cause;
  const reason = cause instanceof Error ? cause.message : cause;
  const isLost = cause instanceof DiskError && cause.code === "NotFound";
  const advice = isLost ? LOST_FILES_ADVICE : DISK_ADVICE;
  return new StoreFailedError(`The store takes no more appends: ${reason} ${advice}`, { cause });
}

/**
 * There is no room for this append. Nothing acknowledged is lost, and appends work again once there
 * is room. If the process is killed before that, the refused records may still be on disk.
 */
export class DiskFullError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "DiskFullError";
}

/** A record or batch is larger than the store's limit. */
export class TooLargeError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "TooLargeError";
}

/** Text with half of a surrogate pair. UTF-8 can't hold it: it would change when it is read back. */
export class IllFormedTextError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "IllFormedTextError";
}

/** A position or offset that the log does not hold. */
export class OutOfRangeError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "OutOfRangeError";
}

/** A frame on disk is corrupt. The error says where. */
export class CorruptionError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "CorruptionError";
  /** Names the log, the first position that can't be read, and the bad frame's file and place in it. */
  constructor(
    readonly log: string,
    readonly position: number,
    readonly file: string,
    readonly fileOffset: number,
  ) {
    super(
      `Log ${log} can't be read at position ${position}: the frame in ${file} at byte ${fileOffset} is corrupt. ` +
        `Restore it from a replica or a backup; entries before it are still readable.`,
    );
  }
}

/**
 * The journal is corrupt, and later records depend on the lost ones. The store can't know which
 * space belongs to which log, so it does not open, and changes nothing.
 */
export class CorruptJournalError extends CorruptionError {
  /** Names the bad frame's file and place in it, and the ways to go on. */
  constructor(position: number, file: string, fileOffset: number) {
    super("catalog", position, file, fileOffset);
    this.message =
      `The data directory can't be opened: its journal is corrupt in ${file} at byte ${fileOffset}. ` +
      `Nothing was changed. ${preserveDirectoryAdvice()} If there are none, a backup may have more.`;
  }
}

/** The name under which errors and reports list damage of the cold list, in place of a log's name. */
export const COLD_LIST_NAME = "cold list";

/** A record of the cold list is corrupt in both copies. The extents of a sealed log are unknown. */
export class CorruptColdListError extends CorruptionError {
  /** Names the copies and the record's place in them, and the ways to go on. */
  constructor(files: readonly string[], fileOffset: number) {
    super(COLD_LIST_NAME, 0, files[0]!, fileOffset);
    this.message = `The index of sealed logs is corrupt in both ${files.join(" and ")} at byte ` +
      `${fileOffset}. Nothing was changed. ${preserveDirectoryAdvice()} If there are none, a backup may have more.`;
  }
}

/** Number of missing files that an error names. */
const SHOWN_FILES_MAX = 3;

/**
 * Files of the data directory are missing, shorter than they were, or others. Their disk may not be mounted yet, so the store does
 * not open, and changes nothing. When they are back, it has everything.
 */
export class MissingFileError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "MissingFileError";
  /** `files`: what is wrong with each, as in "data-00000003 is missing". */
  constructor(readonly files: readonly string[]) {
    const shown = files.slice(0, SHOWN_FILES_MAX).join(", ");
    const more = files.length > SHOWN_FILES_MAX
      ? `, and ${files.length - SHOWN_FILES_MAX} more`
      : "";
    super(
      `The data directory can't be opened: ${shown}${more}. Nothing was changed. Bring the files back and start again: ` +
        `is their disk mounted, and do links to them lead there? Only if they are lost for good: ${preserveDirectoryAdvice()}`,
    );
  }
}

/** The data directory gave different bytes when it was read again: the disk can't be trusted. */
export class UnstableDiskError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "UnstableDiskError";
  /** `rounds`: how often recovery was tried. */
  constructor(readonly rounds: number) {
    super(
      `The data directory was read ${rounds} times and its files gave other bytes each time. ` +
        `Look at the disk; start again from a replica or a backup if it is failing.`,
    );
  }
}

/** The directory is in use by another process, has a newer format, or holds something else. */
export class ForeignDirectoryError extends Error {
  /** The class's name, also where classes were bundled. */
  override readonly name = "ForeignDirectoryError";
}
