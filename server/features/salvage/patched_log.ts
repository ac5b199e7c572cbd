/**
 * Merges the damaged copies of a sealed segment into one log. Every record keeps its position and
 * its offset, because consumers and later segments refer to them. A range that no copy has is
 * filled with records without data: one placeholder for each lost control record, and then a *gap
 * record* that covers the lost offsets.
 *
 * @module
 */

import {
  type Crc32c,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import { assertLocal } from "../../../world/mod.ts";
import { GAP_PRODUCER_ID, UNKNOWN_TRANSACTION } from "../../common/mod.ts";
import type { SegmentInfo } from "../../metadata/mod.ts";
import { encodeMarker, firstTimestampOf } from "../../records/mod.ts";
import {
  controlCountOf,
  encodePlaceholder,
  type IntactRecords,
  type IntactRun,
} from "../../replication/mod.ts";
import { addGap } from "../compaction/cleaner.ts";

/** Size at which a chunk of the merged log ends, in bytes. Processing it blocks the main thread. */
const CHUNK_BYTES = 256 * 1024;

/**
 * Reads the intact records at a position from one copy of a segment. ⛔ It must throw if it can't
 * tell whether the copy has a record, as after a timeout. Otherwise that record could be declared
 * lost.
 */
export type SegmentCopy = (position: number) => Promise<IntactRecords>;

/** Adjacent partition offsets that no copy has. */
export interface LostRange {
  readonly firstOffset: number;
  /** Exclusive. */
  endOffset: number;
  /**
   * The timestamps of the segment's messages before and after the range, or `null` if there is
   * none.
   */
  readonly fromMs: number | null;
  untilMs: number | null;
}

/** Iterates over the intact records of one copy. */
class CopyCursor {
  /** The current record. `position` is Infinity at the end of the copy. */
  record = new RecordReader(new Uint8Array(0));
  position = -1;
  offset = 0;
  readonly #copy: SegmentCopy;
  /** Buffered runs, the next one last. */
  #runs: IntactRun[] = [];
  #next = 0;

  constructor(copy: SegmentCopy) {
    this.#copy = copy;
  }

  /** Moves to the first record that starts in `[position, length)`. */
  async seek(position: number, length: number): Promise<void> {
    while (this.position < position) {
      this.position += this.record.positions;
      this.offset += this.record.offsets;
      if (this.record.next()) continue;
      while (this.#runs.length === 0 && this.#next < length) {
        const { next, runs } = await this.#copy(Math.max(position, this.#next));
        this.#next = next;
        this.#runs = runs.toReversed();
      }
      const run = this.#runs.pop();
      if (run === undefined) {
        this.position = Infinity;
        return;
      }
      ({ position: this.position, offset: this.offset } = run);
      this.record = new RecordReader(run.bytes);
      this.record.next();
    }
  }
}

/** One pass over a segment's copies. The fields are final once {@link chunks} has ended. */
export class PatchedLog {
  readonly lost: LostRange[] = [];
  lostControlCount = 0;
  /** Whether nothing is missing before the last intact record. */
  isPrefix = true;
  /** Payload bytes of the batches. */
  batchBytes = 0;
  timestampMsMax = -1;
  readonly #segment: SegmentInfo;
  readonly #cursors: CopyCursor[];
  readonly #crc32c: Crc32c;
  readonly #out = new RecordBatchBuilder();

  /**
   * @param options.copies In order of preference. A copy is read only where the earlier ones lack a
   * record.
   */
  constructor(segment: SegmentInfo, options: { copies: readonly SegmentCopy[]; crc32c: Crc32c }) {
    this.#segment = segment;
    this.#cursors = options.copies.map((copy) => new CopyCursor(copy));
    this.#crc32c = options.crc32c;
  }

  /** Whether every record was found. */
  get isComplete(): boolean {
    return this.lost.length === 0 && this.lostControlCount === 0;
  }

  /** Yields the merged log. A chunk is valid until the next one. */
  async *chunks(): AsyncGenerator<RecordBatch> {
    const out = this.#out;
    const end = { position: this.#segment.length!, offset: this.#segment.count! };
    const at = { position: 0, offset: 0 };
    const placeholder = encodePlaceholder();
    while (at.position < end.position) {
      const cursor = await this.#nearest(at.position);
      const next = cursor ?? end;
      const { count, entryCount } = out;
      assertLocal(
        next.offset >= at.offset && controlCountOf(next) >= controlCountOf(at),
        "the copies of a segment agree on the offset of each position",
      );
      if (cursor?.position === at.position) this.#addRecord(cursor.record);
      else if (controlCountOf(next) > controlCountOf(at)) {
        out.add(placeholder, 0, placeholder.length, "control");
        this.lostControlCount++;
      } else this.#addGap(at.offset, next.offset);
      at.position += out.count - count;
      at.offset += out.entryCount - entryCount;
      if (out.lengthBytes < CHUNK_BYTES && at.position < end.position) continue;
      yield out;
      out.clear();
    }
    assertLocal(at.offset === end.offset, "a salvaged segment keeps its offsets");
  }

  /**
   * Returns the cursor with the first record at or after `position`, or `null` if no copy has one.
   */
  async #nearest(position: number): Promise<CopyCursor | null> {
    const length = this.#segment.length!;
    let nearest: CopyCursor | null = null;
    for (const cursor of this.#cursors) {
      await cursor.seek(position, length);
      if (cursor.position === position) return cursor;
      if (cursor.position < (nearest?.position ?? length)) nearest = cursor;
    }
    return nearest;
  }

  #addRecord(record: RecordReader): void {
    const { bytes, end, isBlank, offsets: messages, start } = record;
    const lost = this.lost.at(-1);
    this.isPrefix = this.isComplete;
    if (record.isControl) return this.#out.add(bytes, start, end, "control");
    if (lost?.untilMs === null && !isBlank) lost.untilMs = firstTimestampOf(record.payload());
    const timestampMs = Math.max(
      this.timestampMsMax,
      record.largestTimestampMs,
    );
    this.timestampMsMax = timestampMs;
    this.#out.addBatch(record.payload(), { messages, isBlank, timestampMs });
    this.batchBytes += end - start;
  }

  #addGap(first: number, end: number): void {
    const { baseOffset, count, number: leaderEpoch } = this.#segment;
    const timestampMs = this.timestampMsMax;
    const firstOffset = baseOffset + first;
    const endOffset = baseOffset + end;
    const last = this.lost.at(-1);
    if (last?.endOffset === firstOffset) last.endOffset = endOffset;
    else {
      this.lost.push({
        firstOffset,
        endOffset,
        fromMs: timestampMs < 0 ? null : timestampMs,
        untilMs: null,
      });
    }
    if (end < count!) return addGap(this.#out, { gap: end - first, timestampMs });
    // The lost range reaches the end of the segment, so put a dummy transaction marker at its last
    // offset. A Kafka consumer advances only by batches, and might otherwise never reach the end of
    // the partition.
    addGap(this.#out, { gap: end - first - 1, timestampMs });
    const marker = encodeMarker(
      {
        producerId: GAP_PRODUCER_ID,
        producerEpoch: 0,
        transaction: UNKNOWN_TRANSACTION,
        isCommit: false,
      },
      {
        offset: endOffset - 1,
        timestampMs: Math.max(0, timestampMs),
        leaderEpoch,
        crc32c: this.#crc32c,
      },
    );
    this.#out.addBatch(marker, { messages: 1, isBlank: true, timestampMs });
    this.batchBytes += marker.length;
  }
}
