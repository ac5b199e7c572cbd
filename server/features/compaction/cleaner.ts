/**
 * The work of compaction on bytes: notes the newest offset of each key, then makes the records of a new log. It has no
 * effects. A node runs it on a thread of its own, and a simulation calls it directly.
 *
 * @module
 */

import { crc32cByTables } from "../../../storage/common/crc32c.ts";
import {
  BATCH_MESSAGES_MAX,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/common/record_batch.ts";
import { BatchWriter } from "../../records/batch_writer.ts";
import { messagesOf, type StoredRecords } from "../../records/message_reader.ts";
import {
  decodeBatchHeader,
  isControlBatch,
  maxTimestampOf,
  RecordBatchError,
} from "../../records/record_batch.ts";
import { BatchReader } from "../../records/records.ts";
import { filterBatch, type FilteredBatch, plainBatch } from "../../records/filtered_batch.ts";
import { KeyMap } from "./key_map.ts";

/** No further batch is added to so many bytes of a new log. A batch may be longer when it is packed anew. */
const CLEANED_BYTES_MAX = 512 * 1024;
/** About so long is a batch that is joined from others, bytes. A longer message stays alone. */
const JOINED_BYTES_MAX = 16 * 1024;
const NO_BYTES = new Uint8Array(0);

/** The end of a new log. */
export interface LogEnd {
  /** Offsets without a message that no record has yet. The gaps of many reads become one. */
  readonly gap: number;
  /** The largest timestamp so far; −1: none. */
  readonly timestampMs: number;
}

/** The end of an empty log. */
export const EMPTY_LOG: LogEnd = { gap: 0, timestampMs: -1 };

/** What is known after records were noted. */
export interface Noted {
  /** The offset after the last message that was noted. */
  readonly endOffset: number;
  /** No more keys fit. */
  readonly isFull: boolean;
  /** Offset of the run's first tombstone; Infinity: there was none. */
  readonly firstTombstone: number;
}

/** What has become of records. */
export interface Cleaned {
  /** To append to the new log. */
  readonly records: RecordBatch;
  readonly end: LogEnd;
  /** The offset to go on from. */
  readonly endOffset: number;
  /** Whether a message was removed. */
  readonly hasLost: boolean;
  /** Whether there were blanks, or batches of transactions. */
  readonly hasMarks: boolean;
  /** Messages without a key. */
  readonly keyless: number;
}

/** A {@link Cleaner} that may be on another thread. It may change the bytes that it is given, and keeps none of them. */
export type CleanerThread =
  & {
    [Name in keyof Cleaner]: (
      request: Parameters<Cleaner[Name]>[0],
    ) => ReturnType<Cleaner[Name]> | Promise<ReturnType<Cleaner[Name]>>;
  }
  & { close?: () => void };

/** Serves one run at a time. ⛔ It must be given committed messages only: an aborted one would replace a key's value. */
export class Cleaner {
  #keys = new KeyMap(0);
  #keyBytesMax = 0;
  #firstTombstone = Infinity;

  /** Forgets the last run. */
  begin({ keyBytesMax, seed }: { keyBytesMax: number; seed: number }): void {
    this.#keys = new KeyMap(seed);
    this.#keyBytesMax = keyBytesMax;
    this.#firstTombstone = Infinity;
  }

  /** The first pass. Call it in the order of offsets. A batch is noted as a whole, so the last one may exceed the bound. */
  note({ bytes, firstOffset }: StoredRecords): Noted {
    const records = new RecordReader(bytes);
    let endOffset = firstOffset, isFull = false;
    while (!isFull && records.next()) {
      if (records.isBatch) this.#noteBatch(records.payload(), endOffset);
      endOffset += records.offsets;
      isFull = this.#keys.usedBytes >= this.#keyBytesMax;
    }
    return { endOffset, isFull, firstTombstone: this.#firstTombstone };
  }

  #noteBatch(batch: Uint8Array, baseOffset: number): void {
    const found: number[] = [];
    let reader: BatchReader;
    try {
      reader = new BatchReader(batch);
      while (reader.next()) {
        if (!reader.hasKey) continue;
        const offset = baseOffset + reader.place;
        found.push(reader.keyStart, reader.keyEnd, offset);
        if (!reader.hasValue) this.#firstTombstone = Math.min(this.#firstTombstone, offset);
      }
    } catch (error) {
      // ⛔ What no consumer can read replaces nothing.
      if (error instanceof RecordBatchError) return;
      throw error;
    }
    for (let i = 0; i < found.length; i += 3) {
      this.#keys.set(reader.bytes, found[i]!, found[i + 1]!, found[i + 2]!);
    }
  }

  /**
   * The second pass. Tombstones before the offset `purgeBefore` go. A transaction marker stays only at `lastOffset`,
   * which no record follows. `joinsBatches`: see {@link joined}.
   */
  clean(
    { bytes, end, firstOffset, joinsBatches, lastOffset, purgeBefore }: StoredRecords & {
      end: LogEnd;
      purgeBefore: number;
      lastOffset?: number;
      joinsBatches?: boolean;
    },
  ): Cleaned {
    const records = new RecordReader(bytes);
    const out = new RecordBatchBuilder();
    let { gap, timestampMs } = end;
    let offset = firstOffset, keyless = 0, hasLost = false, hasMarks = false;
    let lastMarker: Uint8Array | null = null;
    const stays = (reader: BatchReader) => {
      if (!reader.hasKey) {
        // From before the topic was compacted. One setting must not delete all of that.
        keyless++;
        return true;
      }
      const own = offset + reader.place;
      if (this.#keys.get(reader.bytes, reader.keyStart, reader.keyEnd) > own) return false;
      return reader.hasValue || own >= purgeBefore;
    };
    for (; out.lengthBytes < CLEANED_BYTES_MAX && records.next(); offset += records.offsets) {
      const { offsets } = records;
      if (records.isControl) continue;
      hasMarks ||= records.isBlank || decodeBatchHeader(bytes, records.start).isTransactional;
      if (offset === lastOffset && isMarker(records)) {
        lastMarker = records.payload();
        continue;
      }
      const left = records.isBlank ? null : thin(records.payload(), { offsets, stays });
      hasLost ||= !records.isBlank && !left?.isWhole;
      gap += left?.start ?? offsets;
      if (left === null) continue;
      addGap(out, { gap, timestampMs });
      timestampMs = Math.max(timestampMs, maxTimestampOf(left.bytes));
      out.addBatch(left.bytes, { messages: left.end - left.start, timestampMs });
      gap = offsets - left.end;
    }
    const left = joinsBatches ? joined(out, end.timestampMs) : out;
    if (lastMarker !== null) {
      addGap(left, { gap, timestampMs });
      left.addBatch(lastMarker, { messages: 1, timestampMs, isBlank: true });
      gap = 0;
    }
    const cleaned = { bytes: left.bytes, count: left.count, entryCount: left.entryCount };
    return {
      records: cleaned,
      end: { gap, timestampMs },
      endOffset: offset,
      hasLost,
      hasMarks,
      keyless,
    };
  }
}

/**
 * Packs the messages into few batches, without compression. For the topic of cursors, where mostly one entry of a batch is
 * left: its header and its gap would take more than it does. `timestampMs`: the largest one before them.
 */
function joined({ bytes }: RecordBatch, timestampMs: number): RecordBatchBuilder {
  const out = new RecordBatchBuilder();
  const messages = [...messagesOf({ bytes, firstOffset: 0 })];
  for (let i = 0; i < messages.length;) {
    const { offset: first } = messages[i]!;
    addGap(out, { gap: first - out.count, timestampMs });
    const batch = new BatchWriter();
    const fits = ({ offset, value }: (typeof messages)[number]) =>
      batch.lengthBytes + (value?.length ?? 0) <= JOINED_BYTES_MAX &&
      offset - first < BATCH_MESSAGES_MAX;
    do batch.add(messages[i++]!); while (i < messages.length && fits(messages[i]!));
    const packed = batch.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
    timestampMs = Math.max(timestampMs, maxTimestampOf(packed));
    out.addBatch(packed, { messages: messages[i - 1]!.offset - first + 1, timestampMs });
  }
  return out;
}

/** Whether the current record ends a transaction. Other blanks are gaps and aborted batches. */
function isMarker({ bytes, end, isBlank, start }: RecordReader): boolean {
  return isBlank && start < end && isControlBatch(bytes, start);
}

/** A batch that can't be read stays whole. */
function thin(
  batch: Uint8Array,
  { offsets, stays }: { offsets: number; stays: (reader: BatchReader) => boolean },
): FilteredBatch | null {
  try {
    return filterBatch(batch, { crc32c: crc32cByTables, stays });
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error;
    return { bytes: plainBatch(batch, crc32cByTables), start: 0, end: offsets, isWhole: true };
  }
}

/** Adds the records of a gap. ⛔ Each offset of a log is in a record. */
export function addGap(records: RecordBatchBuilder, { gap, timestampMs }: LogEnd): void {
  for (let left = gap; left > 0; left -= BATCH_MESSAGES_MAX) {
    const messages = Math.min(left, BATCH_MESSAGES_MAX);
    records.addBatch(NO_BYTES, { messages, timestampMs, isBlank: true });
  }
}
