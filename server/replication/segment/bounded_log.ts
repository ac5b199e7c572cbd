/**
 * The only interface for reading a sealed segment, or the committed part of an open one
 * (docs/internals/replication.md).
 *
 * ⛔ A replica's log end doesn't determine the segment's end. An unfenced replica can grow at any
 * time:
 *
 * 1. A batch doesn't reach a write quorum, and the leader seals the segment before that batch.
 * 2. The next leader requests the producer state from a replica, which has exactly the sealed
 *    length.
 * 3. The batch arrives at that replica during the read, and is added to the producer table.
 * 4. The producer's retry is treated as a duplicate. It is acknowledged, but never stored.
 *
 * Every read therefore specifies its bound first, and returns nothing beyond it. The lint rule
 * `bounded-log-reads` enforces this.
 *
 * @module
 */

import {
  type LocatedFrames,
  type Log,
  type ReadLimits,
  type ReadResult,
  type RecordBatch,
  RecordReader,
  type TailLimits,
} from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { readWholeBatches } from "./whole_batch_read.ts";

/** A replica, or a segment's object in the bucket. Read it through a {@link BoundedLog}. */
export type LogSource =
  & Pick<Log, "durablePosition" | "endOffset" | "endPosition" | "lastControl" | "read" | "sync">
  & Partial<Pick<Log, "locate">>;

/**
 * A view of a log's records before a fixed position. Each method throws {@link UnavailableError} if
 * the source can't serve it now, so that the caller tries another replica. Errors from the source,
 * such as corruption, propagate.
 */
export class BoundedLog {
  /** The bound: the sealed length, or a committed position. */
  readonly length: number;
  readonly #source: LogSource;

  /**
   * @param source The log, which may be shorter or longer than `length`. `undefined` if there is no
   * local replica.
   */
  constructor(source: LogSource | undefined, length: number) {
    if (source === undefined) throw new UnavailableError("no local replica of the segment");
    this.#source = source;
    this.length = length;
  }

  /** Reads at least one record. `position` must be the start of a record before the bound. */
  async readAt(position: number, limits: ReadLimits): Promise<ReadResult> {
    this.#requirePosition(position);
    const maxRecords = Math.min(limits.maxRecords ?? Infinity, this.length - position);
    const read = () => this.#source.read(position, { ...limits, maxRecords });
    let result = await read();
    // The record may be committed on other replicas before it is written locally.
    if (result.count === 0) result = await this.#source.sync().then(read);
    const isInside = result.firstPosition === position && position + result.count <= this.length;
    if (result.count === 0 || !isInside) throw this.#missingError(position);
    return result;
  }

  /** Reads about `maxBytes` for another replica. The result ends at an append boundary. */
  readAppendsAt(position: number, maxBytes: number): Promise<RecordBatch> {
    const bounded = { read: (at: number, limits: ReadLimits) => this.readAt(at, limits) };
    return readWholeBatches(bounded, position, { maxBytes, maxRecords: this.length - position });
  }

  /**
   * Returns the disk location of the records from `position` on, or `null` if only {@link readAt}
   * can read them.
   */
  async locateAt(position: number): Promise<LocatedFrames | null> {
    this.#requirePosition(position);
    return await this.#source.locate?.(position, this.length) ?? null;
  }

  /**
   * Returns the payload of the last control record before the bound, or `null` if there is none. A
   * log indexes only its last control record, so the replica must end exactly at the bound.
   */
  async readLastControl(): Promise<Uint8Array | null> {
    const source = this.#source;
    if (source.durablePosition < this.length) await source.sync();
    if (source.endPosition === this.length && source.durablePosition === this.length) {
      const last = await source.lastControl();
      if (last === null || last.position < this.length) return last && last.payload;
    }
    throw new UnavailableError(
      `the local replica has ${source.endPosition} log records (${source.durablePosition} durable), but the segment was sealed at ${this.length}`,
    );
  }

  #requirePosition(position: number): void {
    if (position >= Math.min(this.length, this.#source.endPosition)) {
      throw this.#missingError(position);
    }
  }

  #missingError(position: number): UnavailableError {
    return new UnavailableError(
      `the local replica has no log record at position ${position} (the read is limited to ${this.length} log records)`,
    );
  }
}

/** Complete log records, without control records. */
export interface BoundedMessages {
  bytes: Uint8Array;
  /** Number of offsets. */
  count: number;
  /**
   * Segment-relative offset of the first message. It is lower than the requested offset if that is
   * inside a batch.
   */
  firstOffset: number;
}

/** The range that {@link readMessagesBefore} reads. Offsets are relative to the segment. */
export interface MessageRange {
  readonly offset: number;
  /** The bound: the sealed count, or a committed offset. */
  readonly end: number;
  readonly limits: ReadLimits;
  /** Required for a source with shared buffers, because control records are removed in place. */
  readonly copy?: (shared: Uint8Array) => Uint8Array;
}

/**
 * Reads messages from `offset` on, for consumers. The result has no record that starts at or after
 * offset `end`. It is empty if the record at `offset` isn't written yet. `isCutShort` is true if
 * the read stopped before its limits, because the next records are elsewhere on disk.
 *
 * @throws {OutOfRangeError | CorruptionError | UnavailableError}
 */
export async function readMessagesBefore(
  source: Pick<Log, "readFromOffset">,
  { copy, end, limits, offset }: MessageRange,
): Promise<{ messages: BoundedMessages; isCutShort: boolean }> {
  if (offset >= end) {
    throw new UnavailableError(`segment offset ${offset} is at or beyond the read limit ${end}`);
  }
  const read = await source.readFromOffset(offset, limits);
  const own = copy === undefined ? read : { ...read, bytes: copy(read.bytes) };
  return { messages: messagesIn(own, end), isCutShort: read.isCutShort === true };
}

/**
 * Like {@link readMessagesBefore}, but returns `null` unless the rest of the log is in memory and
 * within the limit.
 */
export function readTailBefore(
  source: Pick<Log, "readTail">,
  { end, limits, offset }: { offset: number; end: number; limits: TailLimits },
): BoundedMessages | null {
  const read = offset < end ? source.readTail(offset, limits) : null;
  return read && messagesIn(read, end);
}

/**
 * Returns a read result without its control records, and without the records that extend beyond
 * offset `end`. The first record with messages is kept even if it does. The remaining records are
 * moved together within `read.bytes`.
 */
function messagesIn(read: ReadResult, end: number): BoundedMessages {
  const { bytes, firstOffset } = read;
  const needsNoFilter = read.count === read.entryCount && firstOffset + read.count <= end;
  if (needsNoFilter) return { bytes, count: read.count, firstOffset };
  const reader = new RecordReader(bytes);
  let count = 0;
  let length = 0;
  /** The current run of records to move: `bytes[start, runEnd)`. */
  let start = 0;
  let runEnd = 0;
  const move = () => {
    if (start !== length) bytes.copyWithin(length, start, runEnd);
    length += runEnd - start;
  };
  while (reader.next()) {
    if (reader.isControl) {
      move();
      runEnd = reader.end;
      start = runEnd;
      continue;
    }
    if (count > 0 && firstOffset + count + reader.positions > end) break;
    runEnd = reader.end;
    count += reader.positions;
  }
  move();
  return { bytes: bytes.subarray(0, length), count, firstOffset };
}
