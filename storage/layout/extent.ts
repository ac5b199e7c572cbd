/**
 * A range of bytes in a data file that belongs to one log, and the sparse index of its frames.
 *
 * @module
 */

import type { ByteRange, DataFile } from "./data_files.ts";
import { alignExtent } from "./limits.ts";

/** A place in a log, in every unit. */
export interface LogPoint {
  position: number;
  offset: number;
  /** Payload bytes since the log's creation. */
  payload: number;
}

/** Where every log begins. All logs share it: it never changes. */
const ORIGIN: Readonly<LogPoint> = Object.freeze({ position: 0, offset: 0, payload: 0 });

/** A copy of a point that never changes. */
export function fixedPoint(point: Readonly<LogPoint>): Readonly<LogPoint> {
  return point.position === 0 ? ORIGIN : { ...point };
}

/** Makes `into` the same as `from`. */
export function copyPoint(into: LogPoint, from: Readonly<LogPoint>): void {
  into.position = from.position;
  into.offset = from.offset;
  into.payload = from.payload;
}

/** Numbers per point in a {@link FrameIndex}. */
const FIELDS = 4;
enum Field {
  Position,
  Offset,
  Payload,
  Place,
}

/**
 * The places of some frames of an extent, relative to its start. The first frame, at place 0, need not
 * be included.
 */
export class FrameIndex {
  /** For an extent of which only the first frame is known. It never changes. */
  static readonly NO_POINTS: FrameIndex = new FrameIndex();
  /** One point after the other, ascending. An array per field would take more memory than a small extent. */
  readonly #values: number[] = [];

  get size(): number {
    return this.#values.length / FIELDS;
  }

  add(point: Readonly<LogPoint>, place: number): void {
    this.#values.push(point.position, point.offset, point.payload, place);
  }

  /** Adds a point between others. Does nothing if it is there already. */
  insert(point: Readonly<LogPoint>, place: number): void {
    const before = this.#lastAtMost(Field.Position, point.position);
    if (before >= 0 && this.#value(before, Field.Position) === point.position) return;
    this.#values.splice(
      (before + 1) * FIELDS,
      0,
      point.position,
      point.offset,
      point.payload,
      place,
    );
  }

  /** The place of the last frame that was added; 0, the extent's beginning, if there is none. */
  get lastFrameLocation(): number {
    return this.size === 0 ? 0 : this.#value(this.size - 1, Field.Place);
  }

  /** Removes the points at and after `position`. */
  cut(position: number): void {
    let size = this.size;
    while (size > 0 && this.#value(size - 1, Field.Position) >= position) size--;
    if (size < this.size) this.#values.length = size * FIELDS;
  }

  /** The last point at or before a position; `null` if there is none. */
  atPosition(position: number): (LogPoint & { place: number }) | null {
    return this.#at(this.#lastAtMost(Field.Position, position));
  }

  /** The last point at or before the entry with this offset. */
  atOffset(offset: number): (LogPoint & { place: number }) | null {
    return this.#at(this.#lastAtMost(Field.Offset, offset));
  }

  #at(index: number): (LogPoint & { place: number }) | null {
    if (index < 0) return null;
    return {
      position: this.#value(index, Field.Position),
      offset: this.#value(index, Field.Offset),
      payload: this.#value(index, Field.Payload),
      place: this.#value(index, Field.Place),
    };
  }

  #value(index: number, field: Field): number {
    return this.#values[index * FIELDS + field]!;
  }

  /** Index of the last point whose field is at most `value`; -1 if there is none. */
  #lastAtMost(field: Field, value: number): number {
    let low = 0, high = this.size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#value(middle, field) <= value) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

/** What an extent is made of. */
interface ExtentFields {
  file: DataFile;
  start: number;
  sizeBytes: number;
  journalEpoch: number;
  generation: number;
  /** The point of the log at which this extent begins. */
  first: Readonly<LogPoint>;
  /** Bytes of frames that are known to be on disk. */
  usedBytes: number;
  /** Position of the last frame that has a control record; -1 if there is none. */
  lastControl: number;
}

/** One extent of a log. */
export class Extent implements ExtentFields {
  readonly file: DataFile;
  readonly start: number;
  sizeBytes: number;
  readonly journalEpoch: number;
  readonly generation: number;
  readonly first: Readonly<LogPoint>;
  usedBytes: number;
  lastControl: number;
  /** Bytes of frames that have a place, on disk or not yet. */
  laidOutBytes: number;
  /** The value of `lastControl` once the laid out frames are on disk. */
  laidOutControl: number;
  /** Known from writing the extent. `null` until the first read has scanned it. */
  index: FrameIndex | null = null;
  /** Created by the cycle in flight. */
  isNew = false;
  /** Its space was freed: reads from it may return anything. */
  isGone = false;
  /** How far this space was written since it was preallocated, relative to the extent. */
  zeroedBytes: number;

  constructor(fields: ExtentFields) {
    this.file = fields.file;
    this.start = fields.start;
    this.sizeBytes = fields.sizeBytes;
    this.journalEpoch = fields.journalEpoch;
    this.generation = fields.generation;
    this.first = fixedPoint(fields.first);
    this.usedBytes = this.laidOutBytes = fields.usedBytes;
    this.lastControl = this.laidOutControl = fields.lastControl;
    this.zeroedBytes = fields.sizeBytes;
  }

  get fileNumber(): number {
    return this.file.number;
  }

  /** See `ExtentImage`. */
  get hasStaleTail(): boolean {
    const { start } = this;
    return this.file.mayBeStale(start + this.usedBytes, start + alignExtent(this.sizeBytes));
  }

  /** Notes that the space behind its frames may hold deleted data. */
  markTailStale(): void {
    this.file.stale.add(this.start + this.usedBytes, this.start + alignExtent(this.sizeBytes));
  }

  /** The range to free. After a tail cut `sizeBytes` may end anywhere, so it is aligned here. */
  get range(): ByteRange {
    return { file: this.file, start: this.start, length: alignExtent(this.sizeBytes) };
  }
}
