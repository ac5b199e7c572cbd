/**
 * The content of a checkpoint, as plain values: the logs, their extents, and how far each log is known
 * to reach. Catalog records change it.
 *
 * @module
 */

import type { LogPoint } from "./extent.ts";
import type { Durability } from "../common/mod.ts";

/** The journal's log, which has the catalog. */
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
  /** The space behind its frames may hold deleted data of an earlier owner. Default: false. */
  hasStaleTail?: boolean;
  /** Only during replay: the last two values when the log moved on to its next extent. */
  closed?: { usedBytes: number; lastControl: number };
}

/** The space of an extent. */
export type ExtentLocation = Pick<ExtentImage, "fileNumber" | "start" | "sizeBytes">;

/** Where a log's record is in the cold list. */
export interface ColdLocation {
  /** The number of records before it. */
  readonly ordinal: number;
  readonly offset: number;
  readonly lengthBytes: number;
}

/** The cold list in a checkpoint. */
export interface ColdListImage {
  generation: number;
  /** Bytes and records at the beginning of its files. What follows doesn't count. */
  lengthBytes: number;
  records: number;
  /** One bit for each record: whether its log belongs to this checkpoint. */
  live: Uint8Array;
}

/** Whether the log of a cold record belongs to the checkpoint. */
export function isLiveRecord({ live }: ColdListImage, ordinal: number): boolean {
  return ((live[Math.floor(ordinal / 8)] ?? 0) & 1 << ordinal % 8) !== 0;
}

/** A range that can't be read, in a checkpoint. */
export interface CorruptRangeImage {
  fileNumber: number;
  /** The bad frame's place in its file. */
  fileOffset: number;
  first: LogPoint;
  /** Where the log continues: at the next valid frame. */
  next: LogPoint;
}

/** A log in a checkpoint. */
export interface LogImage {
  id: number;
  name: string;
  /** `null`: the store's default. */
  durability: Durability | null;
  isUncertain: boolean;
  /** The first record that still exists. */
  start: LogPoint;
  /** How far the log is known to be durable. This point is in the last extent that begins at or before it. */
  known: LogPoint;
  extents: ExtentImage[];
  damage: CorruptRangeImage[];
  /** Set if the cold list has this image. Then `extents` may be empty although the log has some. */
  cold?: ColdLocation;
}

/** Everything about a store, except its frames. */
export interface StoreImage {
  /** Grows by one with every checkpoint. */
  sequence: number;
  /** A random id that identifies this directory. */
  storeId: string;
  salt: number;
  /** Of the process that wrote this. All frames that it writes from then on carry it. */
  journalEpoch: number;
  nextGeneration: number;
  nextLogId: number;
  isClean: boolean;
  /** Identifies the boot of the machine in which `journalEpoch` began; "" if unknown. */
  bootId: string;
  /** The durability of logs without one of their own. */
  durability: Durability;
  logs: LogImage[];
  /** Absent until a log has become cold. */
  coldList?: ColdListImage | undefined;
}

/** Removes damage in records that were trimmed. */
export function dropTrimmedCorruptRanges(log: LogImage): void {
  log.damage = log.damage.filter(({ next }) => next.position > log.start.position);
}

/** A copy that stays as it is when the log changes. */
export function copyLogImage(log: LogImage): LogImage {
  const extents = log.extents.map((extent) => {
    const { fileNumber, start, sizeBytes, journalEpoch, generation, first } = extent;
    const { usedBytes, lastControl, hasStaleTail = false } = extent;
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
  return { ...log, known: { ...log.known }, extents };
}

/** An empty log. */
export function newLogImage(
  id: number,
  name: string,
  durability: Durability | null,
): LogImage {
  const zero = () => ({ position: 0, offset: 0, payload: 0 });
  return {
    id,
    name,
    durability,
    isUncertain: false,
    start: zero(),
    known: zero(),
    extents: [],
    damage: [],
  };
}
