/**
 * The one way to read a sealed segment, or the committed part of an open one (spec/DECISIONS.md, 80).
 *
 * ⛔ A replica's own end says nothing about the segment. A replica that isn't fenced can grow at any moment:
 *
 * 1. The leader finds no majority for a batch, and seals the segment before it.
 * 2. The next leader asks a replica for the producers. That replica has exactly the sealed length.
 * 3. The batch arrives there during the read, and enters the table of producers.
 * 4. The producer's retry counts as a duplicate. It is acknowledged, and stored nowhere.
 *
 * So every reader names its bound first, and gets nothing beyond it. The house rule `bounded-log-reads` checks that.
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
} from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { readWholeBatches } from "./whole_batch_read.ts";

/** A replica, or a segment's object in the bucket. Read it through a {@link BoundedLog}. */
export type LogSource =
  & Pick<Log, "durablePosition" | "endOffset" | "endPosition" | "lastControl" | "read" | "sync">
  & Partial<Pick<Log, "locate">>;

/**
 * The records of a log before a fixed position. Each method fails with an {@link UnavailableError} if the source can't
 * serve the call now, so that the caller asks another replica. Errors of the source, such as corruption, pass through.
 */
export class BoundedLog {
  /** Number of positions: the sealed length, or a committed position. */
  readonly length: number;
  readonly #source: LogSource;

  /** @param source It may be shorter or longer than `length`. `undefined`: this node has no replica. */
  constructor(source: LogSource | undefined, length: number) {
    if (source === undefined) throw new UnavailableError("this node has no replica of the segment");
    this.#source = source;
    this.length = length;
  }

  /** Reads at least one record. `position` is the start of a record before the bound. */
  async readAt(position: number, limits: ReadLimits): Promise<ReadResult> {
    this.#mustHave(position);
    const maxRecords = Math.min(limits.maxRecords ?? Infinity, this.length - position);
    const read = () => this.#source.read(position, { ...limits, maxRecords });
    let result = await read();
    // Other replicas may have committed the record before this one has written it.
    if (result.count === 0) result = await this.#source.sync().then(read);
    const isInside = result.firstPosition === position && position + result.count <= this.length;
    if (result.count === 0 || !isInside) throw this.#lacks(position);
    return result;
  }

  /** The same for another replica: the result ends where an append ended. It has about `maxBytes`. */
  readAppendsAt(position: number, maxBytes: number): Promise<RecordBatch> {
    const bounded = { read: (at: number, limits: ReadLimits) => this.readAt(at, limits) };
    return readWholeBatches(bounded, position, { maxBytes, maxRecords: this.length - position });
  }

  /** Says where the records from `position` on are on the disk. `null`: only {@link readAt} can get them. */
  async locateAt(position: number): Promise<LocatedFrames | null> {
    this.#mustHave(position);
    return await this.#source.locate?.(position, this.length) ?? null;
  }

  /**
   * Returns the payload of the last control record before the bound; `null`: there is none. A log knows only its own last
   * one, so a replica of another length can't answer.
   */
  async readLastControl(): Promise<Uint8Array | null> {
    const source = this.#source;
    if (source.durablePosition < this.length) await source.sync();
    if (source.endPosition === this.length && source.durablePosition === this.length) {
      const last = await source.lastControl();
      if (last === null || last.position < this.length) return last && last.payload;
    }
    throw new UnavailableError(`this node's replica doesn't end at ${this.length} yet`);
  }

  #mustHave(position: number): void {
    if (position >= Math.min(this.length, this.#source.endPosition)) throw this.#lacks(position);
  }

  #lacks(position: number): UnavailableError {
    return new UnavailableError(
      `this replica has no record at position ${position}; the read is bounded at ${this.length}`,
    );
  }
}

/** Whole records without control records. */
export interface BoundedMessages {
  bytes: Uint8Array;
  /** Number of offsets. */
  count: number;
  /** Offset in the segment of the first message. Before the requested one if that is inside a batch. */
  firstOffset: number;
}

/** What {@link readMessagesBefore} reads. Offsets count from the start of the segment. */
export interface MessageRange {
  readonly offset: number;
  /** The bound: the sealed count, or a committed offset. */
  readonly end: number;
  readonly limits: ReadLimits;
  /** Copies the bytes of a source that shares them. Control records are removed in place. */
  readonly copy?: (shared: Uint8Array) => Uint8Array;
}

/**
 * Reads by offset, as consumers do. The result has no record that starts at or after `end`. It is empty if the record at
 * `offset` isn't written yet.
 *
 * `isCutShort`: see {@link ReadResult}.
 *
 * @throws {OutOfRangeError | CorruptionError | UnavailableError}
 */
export async function readMessagesBefore(
  source: Pick<Log, "readFromOffset">,
  { copy, end, limits, offset }: MessageRange,
): Promise<{ messages: BoundedMessages; isCutShort: boolean }> {
  if (offset >= end) throw new UnavailableError(`offset ${offset} is not before the bound ${end}`);
  const read = await source.readFromOffset(offset, limits);
  const own = copy === undefined ? read : { ...read, bytes: copy(read.bytes) };
  return { messages: messagesIn(own, end), isCutShort: read.isCutShort === true };
}

/**
 * What a read brought, without control records and without records from offset `end` on. The first record with messages
 * is there in any case. The bytes are moved together, without new memory.
 */
function messagesIn(read: ReadResult, end: number): BoundedMessages {
  const { bytes, firstOffset } = read;
  const isAll = read.count === read.entryCount && firstOffset + read.count <= end;
  if (isAll) return { bytes, count: read.count, firstOffset };
  const reader = new RecordReader(bytes);
  let count = 0, length = 0;
  /** Records that are to be moved together: `bytes[start, runEnd)`. */
  let start = 0, runEnd = 0;
  const move = () => {
    if (start !== length) bytes.copyWithin(length, start, runEnd);
    length += runEnd - start;
  };
  while (reader.next()) {
    if (reader.isControl) {
      move();
      start = runEnd = reader.end;
      continue;
    }
    if (count > 0 && firstOffset + count + reader.positions > end) break;
    runEnd = reader.end;
    count += reader.positions;
  }
  move();
  return { bytes: bytes.subarray(0, length), count, firstOffset };
}
