/**
 * Records of logs that recovery finds in the journal. There may be a million, each a hundred bytes long, so adjacent ones
 * of a log share one buffer and one object.
 *
 * @module
 */

import { FRAME_POSITIONS_MAX, RecordReader } from "../common/mod.ts";

const FIRST_BUFFER_BYTES = 256;
const NO_BYTES = new Uint8Array(0);

/** The header of a log's records in the journal. */
export interface DataFields {
  logId: number;
  position: number;
  offset: number;
  count: number;
  entryCount: number;
  /** How far the log was synced in its own extents when this was written. */
  extentsSyncedPosition: number;
}

/** Adjacent records of one log, packed. */
export class DataRecords {
  readonly position: number;
  readonly offset: number;
  /** Number of positions and of offsets that they take. */
  count = 0;
  entryCount = 0;
  /** How far the log was synced in its own extents when the last of them was written. */
  extentsSyncedPosition = 0;
  #buffer: Uint8Array = NO_BYTES;
  #length = 0;

  constructor({ position, offset }: Pick<DataFields, "position" | "offset">) {
    this.position = position;
    this.offset = offset;
  }

  /** A view of the packed records. Valid until more are added. */
  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Whether the records follow these, and both together are within `bytesMax` and {@link FRAME_POSITIONS_MAX}. */
  isFollowedBy(
    { count, position }: Pick<DataFields, "count" | "position">,
    { bytes, bytesMax }: { bytes: number; bytesMax: number },
  ): boolean {
    return position === this.position + this.count && this.#length + bytes <= bytesMax &&
      this.count + count <= FRAME_POSITIONS_MAX;
  }

  /** Copies the records that follow to the end. */
  add(bytes: Uint8Array, fields: Omit<DataFields, "logId" | "position" | "offset">): void {
    const length = this.#length + bytes.length;
    if (length > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(length, 2 * this.#buffer.length, FIRST_BUFFER_BYTES));
      grown.set(this.bytes);
      this.#buffer = grown;
    }
    this.#buffer.set(bytes, this.#length);
    this.#length = length;
    this.count += fields.count;
    this.entryCount += fields.entryCount;
    this.extentsSyncedPosition = Math.max(this.extentsSyncedPosition, fields.extentsSyncedPosition);
  }

  /** The records from a position on, at which one of them begins. */
  from(position: number): DataRecords {
    if (position <= this.position) return this;
    const { bytes, count, entryCount, extentsSyncedPosition } = this;
    const reader = new RecordReader(bytes);
    let at = this.position, offset = this.offset;
    while (at < position && reader.next()) {
      at += reader.positions;
      offset += reader.offsets;
    }
    const rest = new DataRecords({ position: at, offset });
    rest.add(bytes.subarray(reader.end), {
      count: count - (at - this.position),
      entryCount: entryCount - (offset - this.offset),
      extentsSyncedPosition,
    });
    return rest;
  }
}
