/**
 * The log cleaner. Its first pass records the latest offset of each key, and its second pass
 * produces the records of a compacted segment. It does no I/O. A node runs it on a worker thread,
 * and the simulation calls it directly.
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
import { assignBatch } from "../../records/mod.ts";

/**
 * Output size at which one `clean` call stops, in bytes. Recompression can make a batch larger than
 * its input.
 */
const CLEANED_BYTES_MAX = 512 * 1024;
/** Target size of a merged batch, in bytes. A larger message gets its own batch. */
const MERGED_BYTES_MAX = 16 * 1024;
const NO_BYTES = new Uint8Array(0);

/** The state at the end of the compacted segment being written. */
export interface LogEnd {
  /** Number of removed offsets that no gap record covers yet. Gaps are merged across reads. */
  readonly gap: number;
  /** The largest timestamp so far, or −1 if there is none. */
  readonly timestampMs: number;
}

/** The end of an empty log. */
export const EMPTY_LOG: LogEnd = { gap: 0, timestampMs: -1 };

/** The result of one call in the first pass. */
export interface IndexResult {
  /** The offset after the last indexed message. */
  readonly endOffset: number;
  /** Whether the key map is full. */
  readonly isFull: boolean;
  /** Offset of the run's first tombstone, or Infinity if there was none. */
  readonly firstTombstone: number;
}

/** The result of one call in the second pass. */
export interface CleanResult {
  /** The records to append to the compacted segment. */
  readonly records: RecordBatch;
  readonly end: LogEnd;
  /** The offset at which to continue. */
  readonly endOffset: number;
  /** Whether a message was removed. */
  readonly hasRemovals: boolean;
  /** Whether the input contained gap records, markers or transactional batches. */
  readonly hasGapsOrTxns: boolean;
  /** Number of messages without a key. */
  readonly keyless: number;
}

/**
 * A {@link Cleaner} that may run on another thread. It may modify its input buffers, but does not
 * retain them.
 */
export type CleanerThread =
  & {
    [Name in keyof Cleaner]: (
      request: Parameters<Cleaner[Name]>[0],
    ) => ReturnType<Cleaner[Name]> | Promise<ReturnType<Cleaner[Name]>>;
  }
  & { close?: () => void };

/**
 * Indexes and filters the records of one compaction run at a time. ⛔ Pass it only committed
 * messages. An aborted one would count as its key's latest value, and the real value would be
 * removed.
 */
export class Cleaner {
  #keys = new KeyMap(0);
  #keyBytesMax = 0;
  #firstTombstone = Infinity;
  #keptTombstones: ReadonlySet<number> = new Set();

  /**
   * Resets the state for a new run. `keptTombstones` are the offsets of those that don't expire.
   */
  begin(
    { keptTombstones, keyBytesMax, seed }: {
      keyBytesMax: number;
      seed: number;
      keptTombstones?: readonly number[];
    },
  ): void {
    this.#keptTombstones = new Set(keptTombstones);
    this.#keys = new KeyMap(seed);
    this.#keyBytesMax = keyBytesMax;
    this.#firstTombstone = Infinity;
  }

  /**
   * The first pass: records the latest offset of each key. Call it in offset order. It never stops
   * inside a batch, so the last batch may take the key map over its memory limit.
   */
  index({ bytes, firstOffset }: StoredRecords): IndexResult {
    const records = new RecordReader(bytes);
    let endOffset = firstOffset;
    let isFull = false;
    while (!isFull && records.next()) {
      if (records.isBatch) this.#indexBatch(records.payload(), endOffset);
      endOffset += records.offsets;
      isFull = this.#keys.usedBytes >= this.#keyBytesMax;
    }
    return { endOffset, isFull, firstTombstone: this.#firstTombstone };
  }

  #indexBatch(batch: Uint8Array, baseOffset: number): void {
    const found: number[] = [];
    let reader: BatchReader;
    try {
      reader = new BatchReader(batch);
      while (reader.next()) {
        if (!reader.hasKey) continue;
        const offset = baseOffset + reader.relativeOffset;
        found.push(reader.keyStart, reader.keyEnd, offset);
        if (!reader.hasValue) this.#firstTombstone = Math.min(this.#firstTombstone, offset);
      }
    } catch (error) {
      // ⛔ A malformed batch, which no consumer can read, must not supersede any value.
      if (error instanceof RecordBatchError) return;
      throw error;
    }
    for (let i = 0; i < found.length; i += 3) {
      this.#keys.set(reader.bytes, found[i]!, found[i + 1]!, found[i + 2]!);
    }
  }

  /**
   * Returns the records that compaction keeps, using the keys from {@link index}. It removes each
   * message whose key has a later one, and the tombstones below offset `purgeBefore`. It also
   * removes transaction markers, except one at `lastOffset`, which consumers need to reach the end
   * of the partition. With `joinsBatches`, the kept messages are repacked into fewer batches.
   */
  clean(
    { bytes, end, firstOffset, joinsBatches, lastOffset, purgeBefore }: StoredRecords & {
      end: LogEnd;
      purgeBefore: number;
      lastOffset?: number;
      joinsBatches?: boolean;
    },
  ): CleanResult {
    const records = new RecordReader(bytes);
    const out = new RecordBatchBuilder();
    let { gap, timestampMs } = end;
    let offset = firstOffset;
    let keyless = 0;
    let hasRemovals = false;
    let hasGapsOrTxns = false;
    let finalMarker: Uint8Array | null = null;
    const stays = (reader: BatchReader) => {
      if (!reader.hasKey) {
        // Keep messages without a key. They predate compaction, and a configuration change must not
        // delete them all.
        keyless++;
        return true;
      }
      const keyOffset = offset + reader.relativeOffset;
      if (this.#keys.get(reader.bytes, reader.keyStart, reader.keyEnd) > keyOffset) return false;
      return reader.hasValue || keyOffset >= purgeBefore || this.#keptTombstones.has(keyOffset);
    };
    for (; out.lengthBytes < CLEANED_BYTES_MAX && records.next(); offset += records.offsets) {
      const { offsets } = records;
      if (records.isControl) continue;
      hasGapsOrTxns ||= records.isBlank || decodeBatchHeader(bytes, records.start).isTransactional;
      if (offset === lastOffset && isMarker(records)) {
        finalMarker = records.payload();
        continue;
      }
      const kept = records.isBlank ? null : filterOrKeep(records.payload(), { offsets, stays });
      hasRemovals ||= !records.isBlank && !kept?.isWhole;
      gap += kept?.start ?? offsets;
      if (kept === null) continue;
      addGap(out, { gap, timestampMs });
      timestampMs = Math.max(timestampMs, maxTimestampOf(kept.bytes));
      // Store the batch's new base offset. Reads don't need it, but a salvage uses it to place a
      // batch that it recovers from a corrupt frame. ⛔ Don't overwrite a leader epoch that is
      // below -1. A mirror encodes its source's epoch as such a value, and needs it to detect that
      // the source was truncated (rule MR4 in docs/internals/mirror.md).
      const { leaderEpoch } = decodeBatchHeader(kept.bytes);
      assignBatch(kept.bytes, {
        baseOffset: offset + kept.start,
        leaderEpoch: leaderEpoch < -1 ? leaderEpoch : 0,
      });
      out.addBatch(kept.bytes, { messages: kept.end - kept.start, timestampMs });
      gap = offsets - kept.end;
    }
    const kept = joinsBatches
      ? mergeBatches(out, { ...end, baseOffset: firstOffset - end.gap })
      : out;
    if (finalMarker !== null) {
      addGap(kept, { gap, timestampMs });
      kept.addBatch(finalMarker, { messages: 1, timestampMs, isBlank: true });
      gap = 0;
    }
    const cleaned = { bytes: kept.bytes, count: kept.count, entryCount: kept.entryCount };
    return {
      records: cleaned,
      end: { gap, timestampMs },
      endOffset: offset,
      hasRemovals,
      hasGapsOrTxns,
      keyless,
    };
  }
}

/**
 * Repacks the retained messages into a few uncompressed batches. This is for the offsets topic,
 * where compaction usually leaves one message of each batch. Each would otherwise need a batch
 * header and a record for the removed offsets, which are larger than the message. `timestampMs` is
 * the largest timestamp before these records.
 */
function mergeBatches(
  { bytes }: RecordBatch,
  { baseOffset, timestampMs }: { baseOffset: number; timestampMs: number },
): RecordBatchBuilder {
  const out = new RecordBatchBuilder();
  const messages = [...messagesOf({ bytes, firstOffset: 0 })];
  for (let i = 0; i < messages.length;) {
    const { offset: first } = messages[i]!;
    addGap(out, { gap: first - out.count, timestampMs });
    const batch = new BatchWriter();
    const fits = ({ offset, value }: (typeof messages)[number]) =>
      batch.lengthBytes + (value?.length ?? 0) <= MERGED_BYTES_MAX &&
      offset - first < BATCH_MESSAGES_MAX;
    do batch.add(messages[i++]!); while (i < messages.length && fits(messages[i]!));
    const packed = batch.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
    assignBatch(packed, { baseOffset: baseOffset + first, leaderEpoch: 0 });
    timestampMs = Math.max(timestampMs, maxTimestampOf(packed));
    out.addBatch(packed, { messages: messages[i - 1]!.offset - first + 1, timestampMs });
  }
  return out;
}

/** Whether the current record is a transaction marker, as opposed to a gap or an aborted batch. */
function isMarker({ bytes, end, isBlank, start }: RecordReader): boolean {
  return isBlank && start < end && isControlBatch(bytes, start);
}

/** Filters a batch. A malformed batch is kept whole. */
function filterOrKeep(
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

/** Adds gap records. Every offset of a log must belong to a record. */
export function addGap(records: RecordBatchBuilder, { gap, timestampMs }: LogEnd): void {
  for (let kept = gap; kept > 0; kept -= BATCH_MESSAGES_MAX) {
    const messages = Math.min(kept, BATCH_MESSAGES_MAX);
    records.addBatch(NO_BYTES, { messages, timestampMs, isBlank: true });
  }
}
