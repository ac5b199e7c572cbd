/**
 * The contents of a checkpoint as plain values: the logs, their extents, and the known durable end
 * of each log. Recovery applies catalog records to this image.
 *
 * @module
 */

import type { LogPoint } from "./extent.ts";
import type { FsyncPolicy } from "../common/mod.ts";

/** Log id of the journal, which contains the catalog. */
export const CATALOG_LOG_ID = 1;
/** Lower ids are reserved for the engine. */
export const FIRST_USER_LOG_ID = 16;

/** An extent in a checkpoint. */
export interface ExtentImage {
  fileNumber: number;
  start: number;
  sizeBytes: number;
  journalEpoch: number;
  generation: number;
  first: LogPoint;
  usedBytes: number;
  lastControl: number;
  /** Whether the space after the frames may contain deleted data of a previous owner. */
  hasStaleTail: boolean;
  /**
   * Set only during replay: the final `usedBytes` and `lastControl`, as recorded when the next
   * extent was added.
   */
  closed?: { usedBytes: number; lastControl: number };
}

/** The location and size of an extent. */
export type ExtentLocation = Pick<ExtentImage, "fileNumber" | "start" | "sizeBytes">;

/** The location of a log's record in the cold list. */
export interface ColdLocation {
  /** Zero-based index of the record. */
  readonly ordinal: number;
  readonly offset: number;
  readonly lengthBytes: number;
}

/** The cold list in a checkpoint. */
export interface ColdListImage {
  generation: number;
  /**
   * Length in bytes and number of records of the valid prefix of the files. Any data beyond it is
   * ignored.
   */
  lengthBytes: number;
  records: number;
  /** One bit per record, set if its log belongs to this checkpoint. */
  live: Uint8Array;
}

/** Returns whether the log of a cold record belongs to the checkpoint. */
export function isLiveRecord({ live }: ColdListImage, ordinal: number): boolean {
  return ((live[Math.floor(ordinal / 8)] ?? 0) & 1 << ordinal % 8) !== 0;
}

/** An unreadable range of a log, in a checkpoint. */
export interface CorruptRangeImage {
  fileNumber: number;
  /** File offset of the corrupt frame. */
  fileOffset: number;
  first: LogPoint;
  /** The point of the next valid frame, where the log continues. */
  next: LogPoint;
}

/** The end of a write to the extents of a log. */
export interface CommittedEnd {
  logId: number;
  /** Identifies the extent within the journal epoch. */
  generation: number;
  usedBytes: number;
  end: LogPoint;
  /** Whether the write is synced. */
  isSynced: boolean;
}

/** A log in a checkpoint. */
export interface LogImage {
  id: number;
  name: string;
  /** `null` selects the store's default. */
  durability: FsyncPolicy | null;
  isUncertain: boolean;
  /** The first retained record. */
  start: LogPoint;
  /**
   * The point up to which the log is known to be durable. It is in the last extent that does not
   * start after it.
   */
  knownEnd: LogPoint;
  /**
   * How far the log's frames were synced when the checkpoint was written. Writes continue during a
   * checkpoint, so this can be beyond `knownEnd`, the log's end when the checkpoint started. It can
   * even lie in a newer extent, which recovery learns of only by replaying the journal.
   */
  syncedEnd?: CommittedEnd | undefined;
  extents: ExtentImage[];
  damage: CorruptRangeImage[];
  /** Set if the image is in the cold list. `extents` is then empty until it is loaded. */
  cold?: ColdLocation;
}

/** All persistent state of a store, except its frames. */
export interface StoreImage {
  /** Incremented for each checkpoint. */
  sequence: number;
  /** A random id that identifies this directory. */
  storeId: string;
  salt: number;
  /**
   * The journal epoch when the checkpoint was written. Frames that are written afterwards carry it.
   */
  journalEpoch: number;
  nextGeneration: number;
  nextLogId: number;
  isClean: boolean;
  /** The host's boot id when `journalEpoch` started, or "" if unknown. */
  bootId: string;
  /** The default durability of the logs. */
  durability: FsyncPolicy;
  logs: LogImage[];
  /** Absent until a log has become cold. */
  coldList?: ColdListImage | undefined;
  /** The id of the only intake that belongs to this state (intake_file.ts), if any. */
  intakeId?: number | undefined;
}

/** Removes the corrupt ranges that lie entirely before the start of the log. */
export function dropTrimmedCorruptRanges(log: LogImage): void {
  log.damage = log.damage.filter(({ next }) => next.position > log.start.position);
}

/** Returns a snapshot that is unaffected by later changes to the log. */
export function copyLogImage(log: LogImage): LogImage {
  const extents = log.extents.map((extent) => {
    const { fileNumber, start, sizeBytes, journalEpoch, generation, first } = extent;
    const { usedBytes, lastControl, hasStaleTail } = extent;
    return {
      fileNumber,
      start,
      sizeBytes,
      journalEpoch,
      generation,
      first,
      usedBytes,
      lastControl,
      hasStaleTail,
    };
  });
  return { ...log, knownEnd: { ...log.knownEnd }, extents };
}

/** Returns the image of an empty log. */
export function newLogImage(
  id: number,
  name: string,
  durability: FsyncPolicy | null,
): LogImage {
  const zero = () => ({ position: 0, offset: 0, payload: 0 });
  return {
    id,
    name,
    durability,
    isUncertain: false,
    start: zero(),
    knownEnd: zero(),
    extents: [],
    damage: [],
  };
}
