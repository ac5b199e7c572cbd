/**
 * An extent is a byte range of a data file that belongs to one log. It has a sparse index of its
 * frames.
 *
 * @module
 */

import { bisect } from "../../world/mod.ts";
import type { ByteRange, DataFile } from "./data_files.ts";
import { alignExtent } from "./limits.ts";

/** A point in a log, expressed as position, offset and payload bytes. */
export interface LogPoint {
  position: number;
  offset: number;
  /** Payload bytes since the log's creation. */
  payload: number;
}

/** A position or an offset in a log. */
export interface LogTarget {
  measure: "position" | "offset";
  at: number;
}

/** The start of every log. Immutable and shared by all logs. */
const ORIGIN: Readonly<LogPoint> = Object.freeze({ position: 0, offset: 0, payload: 0 });

/** Returns a read-only copy of a point. */
export function fixedPoint(point: Readonly<LogPoint>): Readonly<LogPoint> {
  return point.position === 0 ? ORIGIN : { ...point };
}

/** Copies the fields of `from` to `into`. */
export function copyPoint(into: LogPoint, from: Readonly<LogPoint>): void {
  into.position = from.position;
  into.offset = from.offset;
  into.payload = from.payload;
}

/** Number of array elements per point in a {@link FrameIndex}. */
const FIELDS = 4;
enum Field {
  Position,
  Offset,
  Payload,
  Location,
}

/**
 * A sparse index from log points to frame locations, relative to the start of an extent. The first
 * frame, at location 0, may be omitted.
 */
export class FrameIndex {
  /** The shared, immutable index of extents in which only the first frame is known. */
  static readonly NO_POINTS: FrameIndex = new FrameIndex();
  /**
   * The points in ascending order, interleaved. One array per field would use more memory than a
   * small extent.
   */
  readonly #values: number[] = [];
  /**
   * How far this index of an extent's frames reaches, while sequential reads are still building it:
   * the start of the first frame that no read has reached yet. `null` once the index is complete.
   */
  frontier: LogPoint | null = null;

  /** Returns whether the target is within one stride of a point. */
  covers({ at, measure }: LogTarget): boolean {
    return this.frontier === null || at <= this.frontier[measure];
  }

  get size(): number {
    return this.#values.length / FIELDS;
  }

  add(point: Readonly<LogPoint>, location: number): void {
    this.#values.push(point.position, point.offset, point.payload, location);
  }

  /** Inserts a point in order. Does nothing if it already exists. */
  insert(point: Readonly<LogPoint>, location: number): void {
    const before = this.#lastAtMost(Field.Position, point.position);
    if (before >= 0 && this.#value(before, Field.Position) === point.position) return;
    const { offset, payload, position } = point;
    this.#values.splice((before + 1) * FIELDS, 0, position, offset, payload, location);
  }

  /** Location of the last indexed frame, or 0 (the start of the extent) if the index is empty. */
  get lastFrameLocation(): number {
    return this.size === 0 ? 0 : this.#value(this.size - 1, Field.Location);
  }

  /** Removes the points at and after `position`. */
  truncate(position: number): void {
    const size = this.#lastAtMost(Field.Position, position - 1) + 1;
    if (size < this.size) this.#values.length = size * FIELDS;
  }

  /** Returns the last point at or before a position or offset, or `null` if there is none. */
  find({ at, measure }: LogTarget): (LogPoint & { location: number }) | null {
    const index = this.#lastAtMost(measure === "position" ? Field.Position : Field.Offset, at);
    if (index < 0) return null;
    return {
      position: this.#value(index, Field.Position),
      offset: this.#value(index, Field.Offset),
      payload: this.#value(index, Field.Payload),
      location: this.#value(index, Field.Location),
    };
  }

  /** Returns the last indexed location at or before `location`, or 0. */
  floorLocation(location: number): number {
    const index = this.#lastAtMost(Field.Location, location);
    return index < 0 ? 0 : this.#value(index, Field.Location);
  }

  #value(index: number, field: Field): number {
    return this.#values[index * FIELDS + field]!;
  }

  /**
   * Returns the index of the last point whose `field` is at most `value`, or -1 if there is none.
   */
  #lastAtMost(field: Field, value: number): number {
    return bisect(this.size, (index) => this.#value(index, field) <= value) - 1;
  }
}

/** The persistent fields of an extent. */
interface ExtentFields {
  file: DataFile;
  start: number;
  sizeBytes: number;
  journalEpoch: number;
  generation: number;
  /** The log point at which this extent starts. */
  first: Readonly<LogPoint>;
  /** Size of the frames that are known to be on disk. */
  usedBytes: number;
  /** Position of the last frame that contains a control record, or -1 if there is none. */
  lastControl: number;
}

/** The in-memory state of one extent. Owned by its log. */
export class Extent implements ExtentFields {
  readonly file: DataFile;
  readonly start: number;
  sizeBytes: number;
  readonly journalEpoch: number;
  readonly generation: number;
  readonly first: Readonly<LogPoint>;
  usedBytes: number;
  lastControl: number;
  /** Size of all allocated frames, including those not yet written. */
  laidOutBytes: number;
  /** The value that `lastControl` will have once all allocated frames are written. */
  laidOutControl: number;
  /** The frame index. Built while the extent is written; otherwise `null` until it is read. */
  index: FrameIndex | null = null;
  /** Whether the in-flight cycle created this extent. */
  isNew = false;
  /** Whether the extent's space was freed. Reads from it may then return arbitrary data. */
  isFreed = false;
  /**
   * Number of bytes from the extent's start that have been written at least once since
   * preallocation.
   */
  zeroedBytes: number;
  /**
   * Offset in the extent up to which this process has written zeroes ahead of the frames, so that
   * later syncs are faster. Unlike `zeroedBytes`, it doesn't assume that space reused from another
   * log has been written before. A hole may have been punched there since.
   */
  prefilledBytes = 0;

  constructor(fields: ExtentFields) {
    this.file = fields.file;
    this.start = fields.start;
    this.sizeBytes = fields.sizeBytes;
    this.journalEpoch = fields.journalEpoch;
    this.generation = fields.generation;
    this.first = fixedPoint(fields.first);
    this.laidOutBytes = fields.usedBytes;
    this.usedBytes = this.laidOutBytes;
    this.laidOutControl = fields.lastControl;
    this.lastControl = this.laidOutControl;
    this.zeroedBytes = fields.sizeBytes;
  }

  get fileNumber(): number {
    return this.file.number;
  }

  /** See `ExtentImage`. */
  get hasStaleTail(): boolean {
    const { start } = this;
    return this.file.overlapsStale(start + this.usedBytes, start + alignExtent(this.sizeBytes));
  }

  /** Marks the space after the extent's frames as possibly containing deleted data. */
  markTailStale(): void {
    this.file.stale.add(this.start + this.usedBytes, this.start + alignExtent(this.sizeBytes));
  }

  /**
   * The extent's allocated range. Its length is rounded up, because a truncation can leave
   * `sizeBytes` unaligned.
   */
  get range(): ByteRange {
    return { file: this.file, start: this.start, length: alignExtent(this.sizeBytes) };
  }
}
