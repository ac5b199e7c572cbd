/**
 * Log records that recovery finds in the journal. There may be a million of about 100 bytes each,
 * so consecutive records of a log share one buffer and one object.
 *
 * @module
 */

import { ByteWriter } from "../../world/mod.ts";
import { FRAME_POSITIONS_MAX, RecordReader } from "../common/mod.ts";

const FIRST_BUFFER_BYTES = 256;

/** The header of a data record in the journal. */
export interface DataFields {
  logId: number;
  position: number;
  offset: number;
  count: number;
  entryCount: number;
  /** The position up to which the log's extents were synced when this record was written. */
  extentsSyncedPosition: number;
}

/** A growable buffer of consecutive encoded records of one log. */
export class DataRecords {
  readonly position: number;
  readonly offset: number;
  /** Number of positions and number of offsets in the records. */
  count = 0;
  entryCount = 0;
  /** The position up to which the log's extents were synced when the last record was written. */
  extentsSyncedPosition = 0;
  readonly #buffer = new ByteWriter(FIRST_BUFFER_BYTES);

  constructor({ position, offset }: Pick<DataFields, "position" | "offset">) {
    this.position = position;
    this.offset = offset;
  }

  /** A view of the encoded records. Valid until the next `add`. */
  get bytes(): Uint8Array {
    return this.#buffer.view;
  }

  /**
   * Returns whether the given records follow these and fit within `bytesMax` and
   * {@link FRAME_POSITIONS_MAX}.
   */
  isFollowedBy(
    { count, position }: Pick<DataFields, "count" | "position">,
    { bytes, bytesMax }: { bytes: number; bytesMax: number },
  ): boolean {
    return position === this.position + this.count &&
      this.#buffer.lengthBytes + bytes <= bytesMax &&
      this.count + count <= FRAME_POSITIONS_MAX;
  }

  /** Appends a copy of the next records. */
  add(bytes: Uint8Array, fields: Omit<DataFields, "logId" | "position" | "offset">): void {
    this.#buffer.raw(bytes);
    this.count += fields.count;
    this.entryCount += fields.entryCount;
    this.extentsSyncedPosition = Math.max(this.extentsSyncedPosition, fields.extentsSyncedPosition);
  }

  /** Returns the records from `position` on. The position must be on a record boundary. */
  from(position: number): DataRecords {
    if (position <= this.position) return this;
    const { bytes, count, entryCount, extentsSyncedPosition } = this;
    const reader = new RecordReader(bytes);
    let at = this.position;
    let offset = this.offset;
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
