/**
 * Converts a source's fetch response to log records with the same offsets.
 *
 * | in the source | in the copy |
 * | ------------- | ----------- |
 * | a committed batch | the same batch, without its producer id and transaction flag |
 * | a compacted or partly deleted batch | a batch from its first to its last remaining message |
 * | messages in format v0 or v1 | a batch with the same messages and codec |
 * | an aborted batch, a marker, or nothing | a gap record |
 *
 * A gap record stands for offsets without a message. If the converted records end in one, the last
 * offset gets a transaction marker instead, because a Kafka consumer advances only by batches. See
 * "Gap markers" in docs/internals/mirror.md.
 *
 * A stored batch keeps the source's leader epoch in its own epoch field, as -2 minus that epoch: 5
 * is stored as -7. No other writer stores a value below -1, and consumers never see it, because
 * reads overwrite the field.
 *
 * @module
 */

import {
  BATCH_MESSAGES_MAX,
  type Crc32c,
  type RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import { assert, getInt16, getInt32, getInt64, MalformedError } from "../../../world/mod.ts";
import {
  assignBatch,
  type BatchHeader,
  BatchReader,
  convertLegacyMessages,
  decodeBatchHeader,
  type DecompressionBudget,
  encodeGapMarker,
  filterBatch,
  intactBatchHeader,
  isLegacyMessage,
  isTimestamp,
  plainBatch,
  RecordBatchError,
} from "../../records/mod.ts";
import { addGap } from "../compaction/cleaner.ts";
import type { SourceRecords } from "./source.ts";

/**
 * Positions of the fields that all of Kafka's message formats share. The length counts the bytes
 * after it.
 */
const LENGTH_AT = 8;
const LENGTH_END = 12;
const MAGIC_AT = 16;
/** Maximum number of offsets in an append, excluding its last batch. A segment has at most 2^31. */
const APPEND_OFFSETS_MAX = 2 ** 30;
/** Maximum length of a gap. It costs a segment for each {@link APPEND_OFFSETS_MAX} offsets. */
const GAP_OFFSETS_MAX = 2 ** 40;
/** Size of an append after which no further batch is added, in bytes. */
export const COPY_BYTES_MAX: number = 2 * 1024 * 1024;
const EPOCH_MAX = 2 ** 31 - 2;

/** The end of a partition's copy. */
export interface CopyEnd {
  readonly offset: number;
  /** The source's leader epoch of the last batch, or -1 if unknown. */
  readonly epoch: number;
  /** The timestamp of the last batch, or -1 if unknown. */
  readonly timestampMs: number;
}

/** Returns the end of a copy, given its last stored record. */
export function copyEndOf(offset: number, lastRecord: Uint8Array): CopyEnd {
  const reader = new RecordReader(lastRecord);
  if (!reader.next() || reader.start === reader.end) return { offset, epoch: -1, timestampMs: -1 };
  const { leaderEpoch, maxTimestampMs } = decodeBatchHeader(reader.payload());
  return { offset, epoch: Math.max(-1, -2 - leaderEpoch), timestampMs: maxTimestampMs };
}

/** Dependencies of {@link CopiedRecords}. */
export interface CopyDeps {
  readonly out: RecordBatchBuilder;
  readonly crc32c: Crc32c;
  readonly decompression: DecompressionBudget;
  readonly batchBytesMax: number;
}

/** Builds one append of a `PartitionCopy`. */
export class CopiedRecords {
  end: CopyEnd;
  /** Whether some offsets of this range have no readable record. Compaction is one cause. */
  hasMissingOffsets = false;
  /** Describes the first batch that can't be copied. */
  unreadable: string | null = null;
  readonly #deps: CopyDeps;
  readonly #firstOffset: number;

  constructor(from: CopyEnd, deps: CopyDeps) {
    this.end = from;
    this.#firstOffset = from.offset;
    this.#deps = deps;
    deps.out.clear();
  }

  /**
   * Converts the batches that were fetched for one partition, and modifies their bytes in place. It
   * stops before the first unreadable batch, unless `skipsUnreadable` is set.
   *
   * @throws {MalformedError} if no Kafka broker would send this.
   */
  async add(
    fetched: SourceRecords,
    { skipsUnreadable }: { skipsUnreadable: boolean },
  ): Promise<void> {
    const { crc32c, out } = this.#deps;
    const aborts = new AbortFilter(fetched.aborted);
    for await (const { batch, problem } of currentBatchesIn(fetched.records, this.#deps)) {
      const offset = getInt64(batch, 0);
      const header = intactBatchHeader(batch, crc32c);
      if (out.lengthBytes > 0 && out.lengthBytes + batch.length > COPY_BYTES_MAX) return;
      // ⛔ MR3. The outcome of a later batch is not decided yet.
      if (offset >= fetched.lastStableOffset) return;
      this.hasMissingOffsets ||= header !== null && offset > this.end.offset;
      if (offset - this.#firstOffset > APPEND_OFFSETS_MAX) return this.skipTo(offset);
      try {
        if (header === null) {
          throw problem ?? new RecordBatchError("CORRUPT_MESSAGE", "it is corrupt");
        }
        await this.#addBatch(batch, { header, isCommitted: aborts.isCommitted(batch, header) });
      } catch (error) {
        if (!(error instanceof RecordBatchError)) throw error;
        this.unreadable ??= `the batch at offset ${offset} can't be copied: ${error.message}`;
        if (!skipsUnreadable) return;
        // Skip only the first offset of the unreadable batch, because its offset count may be
        // corrupt too. Its other offsets become a gap when the next batch is added.
        this.skipTo(Math.max(offset, this.end.offset) + 1);
      }
    }
  }

  /** Adds a gap. A long one needs several appends. */
  skipTo(offset: number): void {
    if (offset - this.end.offset > GAP_OFFSETS_MAX) {
      throw new OffsetJumpError(`the source jumps from offset ${this.end.offset} to ${offset}`);
    }
    const bounded = Math.min(offset, this.#firstOffset + APPEND_OFFSETS_MAX);
    if (bounded > this.end.offset) this.end = { ...this.end, offset: bounded, epoch: -1 };
  }

  /** Completes the append, so that it has all offsets up to {@link end}. */
  finish(): RecordBatchBuilder {
    const { crc32c, out } = this.#deps;
    const { offset, timestampMs } = this.end;
    if (this.#firstOffset + out.entryCount === offset) return out;
    const marker = encodeGapMarker({ timestampMs, crc32c });
    this.#place(marker, offset - 1);
    // A blank batch counts as a part of the gap.
    out.addBatch(marker, { messages: 1, timestampMs: -1, isBlank: true });
    return out;
  }

  async #addBatch(
    batch: Uint8Array,
    { header, isCommitted }: { header: BatchHeader; isCommitted: boolean },
  ): Promise<void> {
    const { baseOffset, lastOffsetDelta, leaderEpoch, maxTimestampMs, recordCount } = header;
    const offsets = lastOffsetDelta + 1;
    if (offsets < 1 || offsets > BATCH_MESSAGES_MAX || recordCount < 0 || recordCount > offsets) {
      throw new RecordBatchError(
        "INVALID_RECORD",
        `it has ${recordCount} records in ${offsets} offsets`,
      );
    }
    if (baseOffset + offsets <= this.end.offset) return;
    this.hasMissingOffsets ||= recordCount < offsets;
    const kept = isCommitted && recordCount > 0 ? await this.#messagesOf(batch, header) : null;
    const timestampMs = isTimestamp(maxTimestampMs) ? maxTimestampMs : -1;
    const epoch = leaderEpoch >= 0 && leaderEpoch <= EPOCH_MAX ? leaderEpoch : -1;
    this.end = { offset: baseOffset + offsets, epoch, timestampMs };
    if (kept === null) return;
    this.#place(kept.bytes, baseOffset + kept.start);
    this.#deps.out.addBatch(kept.bytes, { messages: kept.end - kept.start, timestampMs });
  }

  /**
   * Returns the part of a batch that isn't copied yet, as a batch whose first and last offsets have
   * a message. Some clients would otherwise step through the empty offsets one by one (rule C11 in
   * docs/internals/compaction.md). Returns `null` if no such message is left.
   */
  async #messagesOf(batch: Uint8Array, { baseOffset, lastOffsetDelta, recordCount }: BatchHeader) {
    const { batchBytesMax, crc32c, decompression } = this.#deps;
    const first = this.end.offset - baseOffset;
    requireSize(batch, batchBytesMax);
    if (first <= 0 && recordCount > lastOffsetDelta) {
      return { bytes: plainBatch(batch, crc32c), start: 0, end: recordCount };
    }
    if (decompression.isSpent) await decompression.next();
    let previous = -1;
    const stays = ({ relativeOffset }: BatchReader) => {
      if (relativeOffset <= previous || relativeOffset > lastOffsetDelta) {
        throw new RecordBatchError("INVALID_RECORD", "its offsets are out of order");
      }
      previous = relativeOffset;
      return previous >= first;
    };
    const startMs = decompression.nowMs();
    try {
      const kept = filterBatch(batch, { crc32c, stays });
      if (kept !== null) requireSize(kept.bytes, batchBytesMax);
      return kept;
    } finally {
      decompression.spendSince(startMs);
    }
  }

  /** ⛔ MR2. Adds the gap before a batch, and stamps the batch. */
  #place(batch: Uint8Array, baseOffset: number): void {
    const { out } = this.#deps;
    addGap(out, { gap: baseOffset - this.#firstOffset - out.entryCount, timestampMs: -1 });
    assert(
      this.#firstOffset + out.entryCount === baseOffset,
      "MR2: a copied batch keeps the source's offset",
    );
    assignBatch(batch, { baseOffset, leaderEpoch: -2 - this.end.epoch });
  }
}

/**
 * Tracks the aborted transactions in one response, as a `read_committed` consumer does (KIP-98).
 */
class AbortFilter {
  /** The transactions that have not begun yet, latest first. */
  readonly #later: SourceRecords["aborted"][number][];
  readonly #producers: Set<bigint> = new Set();

  constructor(aborted: SourceRecords["aborted"]) {
    this.#later = aborted.toSorted((a, b) => b.firstOffset - a.firstOffset);
  }

  /** ⛔ MR3. Call it for each batch, in order. */
  isCommitted(batch: Uint8Array, header: BatchHeader): boolean {
    while (
      (this.#later.at(-1)?.firstOffset ?? Infinity) <= header.baseOffset + header.lastOffsetDelta
    ) {
      this.#producers.add(this.#later.pop()!.producerId);
    }
    if (!header.isControl) {
      return !header.isTransactional || !this.#producers.has(header.producerId);
    }
    const marker = new BatchReader(batch, { bytesMax: batch.length });
    const isAbort = marker.next() && getInt16(marker.bytes, marker.keyStart + 2) === 0;
    if (isAbort) this.#producers.delete(header.producerId);
    return false;
  }
}

/** Yields the batches of a fetched partition, without a last one that is cut off. */
export function* wholeBatchesIn(records: Uint8Array): Generator<Uint8Array> {
  for (let at = 0, end; at + MAGIC_AT < records.length; at = end) {
    end = at + LENGTH_END + getInt32(records, at + LENGTH_AT);
    if (end > records.length) return;
    if (end <= at + MAGIC_AT) throw new MalformedError("the source sent a batch without a header");
    yield records.subarray(at, end);
  }
}

/**
 * Yields the complete batches of a fetch response, with messages in Kafka's old formats (v0 and v1)
 * converted to batches. A message that can't be converted is yielded unchanged, with the error as
 * `problem`.
 */
export async function* currentBatchesIn(
  records: Uint8Array,
  { crc32c, decompression }: Pick<CopyDeps, "crc32c" | "decompression">,
): AsyncGenerator<{ batch: Uint8Array; problem?: RecordBatchError }> {
  let convertedEnd = 0;
  for (const batch of wholeBatchesIn(records)) {
    const at = batch.byteOffset - records.byteOffset;
    if (at < convertedEnd) continue;
    if (!isLegacyMessage(batch)) {
      yield { batch };
      continue;
    }
    if (decompression.isSpent) await decompression.next();
    const startMs = decompression.nowMs();
    let result;
    try {
      result = convertLegacyMessages(records.subarray(at), crc32c);
      convertedEnd = at + result.readBytes;
    } catch (problem) {
      if (!(problem instanceof RecordBatchError)) throw problem;
      result = { batch, problem };
    }
    decompression.spendSince(startMs);
    yield result;
  }
}

function requireSize({ length }: Uint8Array, bytesMax: number): void {
  if (length <= bytesMax) return;
  throw new RecordBatchError(
    "MESSAGE_TOO_LARGE",
    `its ${length} bytes exceed socket.request.max.bytes=${bytesMax}`,
  );
}

/** The source's next offset is too far ahead for a gap in the copy. */
export class OffsetJumpError extends MalformedError {}
