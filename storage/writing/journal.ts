/**
 * The journal is the store's write-ahead log. It holds catalog records and the small writes of all
 * logs.
 *
 * Logs with little data in a cycle write to the journal, so that a cycle with ten thousand logs
 * needs only one write. These *journaled* records also stay in memory. They move to their log's
 * extents when the log has enough data for a separate write, or when a checkpoint is due. The
 * journal retains them until that checkpoint is durable.
 *
 * @module
 */

import { assert, asU32, ByteWriter, type DiskWrite } from "../../world/mod.ts";
import {
  alignExtent,
  type ByteRange,
  type CatalogRecord,
  DATA_RECORD_BYTES,
  encodeCatalogRecord,
  type Extent,
  EXTENT_RECORD_BYTES,
  FRAME_HEADER_BYTES,
  frameBytes,
  writeDataRecord,
} from "../layout/mod.ts";
import { controlLengthWord, RECORD_HEADER_BYTES } from "../common/mod.ts";
import type { FrameAllocator } from "./frame_allocator.ts";
import { type BlockWrite, JournalBuffer } from "./journal_buffer.ts";
import type { LogState } from "./log_state.ts";
import { bodyBytesOf, type BufferedRecords, type Chunk } from "./staging.ts";
import type { StoreDeps } from "./store_parts.ts";
import type { WriteList } from "./write_list.ts";
import { zeroAhead } from "./zero_ahead.ts";

/**
 * Body size of a link, in bytes. A link is a frame that contains only the record of the next
 * journal extent.
 */
export const LINK_BODY_BYTES: number = RECORD_HEADER_BYTES + EXTENT_RECORD_BYTES;
/** Bytes that each journal extent reserves for its link. */
export const LINK_BYTES: number = frameBytes(LINK_BODY_BYTES);

/**
 * Bytes that appends leave free for catalog records, so that logs can be deleted or trimmed on a
 * full disk.
 */
export const RECORDS_RESERVE_BYTES = 512;

/** One log's encoded records for the journal, and their start position and offset in the log. */
export interface JournalData {
  readonly log: LogState;
  readonly position: number;
  readonly offset: number;
  /** The records, in log order. */
  readonly parts: readonly BufferedRecords[];
}

/** A reusable description of the data record that is being written. */
class DataRecord implements BufferedRecords {
  chunk!: Chunk;
  bodyStart = 0;
  end = 0;
  count = 0;
  entryCount = 0;
  payloadBytes = 0;
  logId = 0;
  position = 0;
  offset = 0;
  extentsSyncedPosition = 0;
}

/** The planned contents of a journal frame. */
interface PlannedFrame {
  bodyBytes: number;
  readonly records: Uint8Array[];
  /** Number of data records that follow the catalog records. */
  dataCount: number;
}

/**
 * Encodes catalog and data records into journal frames, and links the journal's extents. Called by
 * the layout.
 */
export class Journal {
  readonly log: LogState;
  readonly #store: StoreDeps;
  readonly #allocator: FrameAllocator;
  readonly #list: WriteList;
  readonly #buffer: JournalBuffer;
  readonly #bytes = new ByteWriter();
  readonly #record = new DataRecord();
  #blocks: BlockWrite[] = [];
  /** The extent that new frames go to. */
  #extent: Extent | null = null;
  /** Whether the current commit has only appends that need no sync. Zeroes would just slow it. */
  #isUnsynced = false;

  constructor(
    store: StoreDeps,
    { allocator, list, log }: {
      allocator: FrameAllocator;
      list: WriteList;
      log: LogState;
    },
  ) {
    this.#store = store;
    this.#allocator = allocator;
    this.#list = list;
    this.log = log;
    this.#buffer = new JournalBuffer(store.pool);
  }

  /** Starts a journal epoch in an extent that the next checkpoint will reference. */
  startEpoch(extent: Extent): void {
    this.log.extents = [extent];
    this.#extent = extent;
    this.#buffer.startExtent();
    this.#buffer.settle();
  }

  /**
   * Must be called between cycles for each erased range. Otherwise the next cycle would rewrite
   * erased records.
   */
  markErased({ file, start, length }: ByteRange): void {
    const extent = this.#extent;
    if (extent?.file !== file) return;
    this.#buffer.erase(start - extent.start, start + length - extent.start);
  }

  /**
   * Returns how much free space to set aside, so that the journal can record the allocation of
   * `extents` new extents. Returns 0 if those entries fit into the journal's current extent, and
   * still leave {@link RECORDS_RESERVE_BYTES} for deletions.
   */
  bytesToReserveFor(extents: number): number {
    const { tail } = this.log;
    // A link is an extent record in its own frame, so its size is an upper bound per record.
    const bytes = (extents + 1) * LINK_BYTES + RECORDS_RESERVE_BYTES;
    const hasCapacity = tail !== undefined && tail.laidOutBytes + bytes <= tail.sizeBytes;
    return hasCapacity ? 0 : Math.min(this.#store.limits.extentBytesMax, alignExtent(bytes));
  }

  /**
   * Allocates journal frames for one commit: first for its metadata changes (`records`), then for
   * its `data`. Each data item also gets a copy in memory (journaled_records.ts). Returns the ids
   * of those copies.
   *
   * @param options `hasAppends`: whether the cycle has any appends, even to the logs' own extents.
   * Such a cycle must leave {@link RECORDS_RESERVE_BYTES} free at the end of the journal's extent,
   * so that a deletion still fits on a full disk.
   * @throws {ExtentSpaceNeeded} Nothing is changed in that case.
   */
  layOut(
    records: readonly CatalogRecord[],
    data: readonly JournalData[],
    { hasAppends }: { hasAppends: boolean },
  ): number[] {
    this.#buffer.settle();
    this.#isUnsynced = data.length > 0 && data.every(({ log }) => log.durability !== "each");
    const frames = this.#plan(records, data);
    const next = this.#ensureCapacity(frames, hasAppends ? RECORDS_RESERVE_BYTES : 0);
    const journaled: number[] = [];
    this.#blocks = [];
    for (let index = 0; index < frames.length; index++) {
      if (index === next?.from) this.#continueInNextExtent(next);
      this.#write(frames[index]!, { data, journaled });
    }
    this.#flush();
    return journaled;
  }

  #plan(records: readonly CatalogRecord[], data: readonly JournalData[]): PlannedFrame[] {
    const frames: PlannedFrame[] = [];
    for (const record of records) {
      this.#bytes.clear();
      encodeCatalogRecord(this.#bytes, record);
      const bytes = this.#bytes.copy();
      this.#frameFor(frames, RECORD_HEADER_BYTES + bytes.length).records.push(bytes);
    }
    for (const item of data) this.#frameFor(frames, bytesInJournal(item)).dataCount++;
    return frames;
  }

  /** Reserves `bytes` in the last planned frame, or in a new one if that frame is full. */
  #frameFor(frames: PlannedFrame[], bytes: number): PlannedFrame {
    let last = frames.at(-1);
    if (last === undefined || last.bodyBytes + bytes > this.#store.limits.frameBytesTarget) {
      last = { bodyBytes: 0, records: [], dataCount: 0 };
      frames.push(last);
    }
    last.bodyBytes += bytes;
    return last;
  }

  /**
   * Adds an extent to the journal if its last one cannot hold `frames` plus `reserve` bytes.
   * Returns that extent, with the index `from` of the first frame that goes into it. Returns `null`
   * if all frames fit.
   */
  #ensureCapacity(
    frames: readonly PlannedFrame[],
    reserve: number,
  ): (NextExtent & { from: number }) | null {
    const { log } = this;
    const tail = log.tail!;
    let freeBytes = tail.sizeBytes - LINK_BYTES - reserve - tail.laidOutBytes;
    let from = 0;
    while (from < frames.length && frameBytes(frames[from]!.bodyBytes) <= freeBytes) {
      freeBytes -= frameBytes(frames[from]!.bodyBytes);
      from++;
    }
    if (from === frames.length) return null;
    let position = log.laidOut.position + 1;
    let payload = log.laidOut.payload + EXTENT_RECORD_BYTES;
    for (const frame of frames.slice(0, from)) {
      const count = frame.records.length + frame.dataCount;
      position += count;
      payload += frame.bodyBytes - count * RECORD_HEADER_BYTES;
    }
    let bytesMin = LINK_BYTES + reserve;
    for (const frame of frames.slice(from)) bytesMin += frameBytes(frame.bodyBytes);
    const tailBytes = tail.sizeBytes - reserve - freeBytes; // Includes the link.
    const { extent, record } = this.#allocator.add(log, {
      bytesMin,
      remainingBytes: bytesMin,
      tailBytes,
      first: { position, offset: 0, payload },
    });
    return { from, extent, record };
  }

  /** Writes the link into the space reserved for it, and switches to the next extent. */
  #continueInNextExtent({ extent, record }: NextExtent): void {
    this.#bytes.clear();
    encodeCatalogRecord(this.#bytes, record);
    const link = {
      bodyBytes: RECORD_HEADER_BYTES + this.#bytes.lengthBytes,
      records: [this.#bytes.copy()],
      dataCount: 0,
    };
    this.#write(link, { data: [], journaled: [] });
    this.#flush();
    this.#buffer.startExtent();
    this.#extent = extent;
  }

  /**
   * Encodes one frame. `journaled` has one frame number for each item of `data` that is already
   * encoded.
   */
  #write(
    frame: PlannedFrame,
    { data, journaled }: { data: readonly JournalData[]; journaled: number[] },
  ): void {
    const extent = this.#extent!;
    const bytes = frameBytes(frame.bodyBytes);
    const { chunk, start } = this.#buffer.extend(bytes, this.#blocks);
    let at = start + FRAME_HEADER_BYTES;
    for (const record of frame.records) {
      chunk.view.setUint32(at, asU32(controlLengthWord(record.length)), true);
      chunk.bytes.set(record, at + RECORD_HEADER_BYTES);
      at += RECORD_HEADER_BYTES + record.length;
    }
    for (let left = frame.dataCount; left > 0; left--) {
      const record = this.#writeData(data[journaled.length]!, chunk, at);
      journaled.push(this.#store.journaled.newFrame(record));
      at = record.end;
    }
    chunk.bytes.fill(0, at, start + bytes);
    const count = frame.records.length + frame.dataCount;
    const { bodyBytes } = frame;
    this.#allocator.seal(this.log, extent, {
      chunk,
      start,
      bodyBytes,
      count,
      entryCount: 0,
      payloadBytes: bodyBytes - count * RECORD_HEADER_BYTES,
      isContinued: false,
    });
  }

  #writeData({ log, offset, parts, position }: JournalData, chunk: Chunk, at: number): DataRecord {
    const record = this.#record;
    let end = at + RECORD_HEADER_BYTES + DATA_RECORD_BYTES;
    record.bodyStart = end;
    record.count = 0;
    record.entryCount = 0;
    record.payloadBytes = 0;
    for (const part of parts) {
      chunk.copy(end, part.chunk, part.bodyStart, part.end);
      end += part.end - part.bodyStart;
      record.count += part.count;
      record.entryCount += part.entryCount;
      record.payloadBytes += part.payloadBytes;
    }
    assert(record.count > 0, "a log has records to write");
    record.chunk = chunk;
    record.end = end;
    record.logId = log.id;
    record.position = position;
    record.offset = offset;
    record.extentsSyncedPosition = log.extentsSyncedPosition;
    chunk.view.setUint32(at, asU32(controlLengthWord(end - at - RECORD_HEADER_BYTES)), true);
    writeDataRecord(chunk.view, at + RECORD_HEADER_BYTES, record);
    return record;
  }

  #flush(): void {
    const extent = this.#extent!;
    this.#buffer.take(this.#blocks, extent.range.length);
    let last: DiskWrite | null = null;
    for (const { chunk, start, length, location } of this.#blocks) {
      last = this.#list.add(extent.file, {
        fileOffset: extent.start + location,
        buffer: chunk.bytes,
        bufferOffset: start,
        length,
      });
    }
    this.#blocks = [];
    if (last === null || this.#isUnsynced) return;
    zeroAhead(extent, last, this.#store.limits.zeroAheadBytes);
  }
}

/** Returns the size of a data record, including its header. */
function bytesInJournal({ parts }: JournalData): number {
  return RECORD_HEADER_BYTES + DATA_RECORD_BYTES + bodyBytesOf(parts);
}

/** The extent in which the journal continues. */
interface NextExtent {
  extent: Extent;
  record: CatalogRecord & { kind: "extent" };
}
