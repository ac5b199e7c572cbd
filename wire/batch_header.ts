/**
 * The layout of a record batch's header (Kafka message format v2), and its encoder.
 *
 * | at | field                  | bytes | notes                                                              |
 * | -- | ---------------------- | ----- | ------------------------------------------------------------------ |
 * | 0  | base offset            | 8     | assigned by the leader; until then, see `setSequenceHint()`        |
 * | 8  | length                 | 4     | size of the following fields                                       |
 * | 12 | partition leader epoch | 4     | assigned by the leader; until then, see `setWriterTag()`           |
 * | 16 | magic                  | 1     | format version: 2. Older formats have it at the same position      |
 * | 17 | CRC-32C                | 4     | covers the following fields                                        |
 * | 21 | attributes             | 2     | bits 0–2 codec, 3 log append time, 4 transactional, 5 control      |
 * | 23 | last offset delta      | 4     |                                                                    |
 * | 27 | base timestamp         | 8     | milliseconds since the Unix epoch                                  |
 * | 35 | max timestamp          | 8     |                                                                    |
 * | 43 | producer id            | 8     | -1: not idempotent                                                 |
 * | 51 | producer epoch         | 2     |                                                                    |
 * | 53 | base sequence          | 4     |                                                                    |
 * | 57 | record count           | 4     |                                                                    |
 * | 61 | records                |       | compressed if the attributes specify a codec (record_reader.ts)    |
 *
 * @module
 */

import type { Crc32c } from "../storage/common/crc32c.ts";
import { putInt16, putInt32, putInt64 } from "../world/big_endian.ts";
import { concatBytes } from "../world/bytes.ts";
import { asBigInt64, wrapInt32 } from "../world/fixed_width.ts";

/** Size of the batch header. */
export const BATCH_HEADER_BYTES = 61;
/** Size of the base offset and length fields, which the length field excludes. */
export const LENGTH_END = 12;
export const MAGIC_AT = 16;
export const MAGIC = 2;
export const CRC_AT = 17;
export const CRC_BEGIN = 21;
export const CODEC_AT = 22;
export const APPEND_TIME_BIT = 8;
export const TRANSACTIONAL_BIT = 16;
export const CONTROL_BIT = 32;
export const BASE_TIMESTAMP_AT = 27;
export const MAX_TIMESTAMP_AT = 35;
export const PRODUCER_ID_AT = 43;
export const BASE_SEQUENCE_AT = 53;
export const RECORD_COUNT_AT = 57;
/**
 * Maximum number of headers per message. A decoded header uses many times its encoded size, so the
 * request size limit alone does not bound the memory.
 */
export const HEADERS_MAX = 10_000;
/**
 * Maximum number of headers per batch. A few kilobytes can decompress to millions of headers. A
 * producer that fills 16 MiB with messages of ten headers stays below this limit.
 */
export const BATCH_HEADERS_MAX = 1_000_000;

/** The headers of one message, and of its batch up to that message. */
export interface HeaderCounts {
  /** The zero-based index of the message in the batch. */
  readonly message: number;
  readonly headers: number;
  readonly allHeaders: number;
}

/** Returns the error message if a message or its batch has too many headers, or else `null`. */
export function headerCountProblem({ allHeaders, headers }: HeaderCounts): string | null {
  if (headers > HEADERS_MAX) {
    return `A message has ${headers} headers, which exceeds the limit of ${HEADERS_MAX}.`;
  }
  if (allHeaders <= BATCH_HEADERS_MAX) return null;
  return `The batch exceeds the limit of ${BATCH_HEADERS_MAX} headers.`;
}

/** The compression codecs, indexed by their id in the attributes. */
export const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"] as const;

/** The compression codec of a batch. */
export type Codec = typeof CODECS[number];

/** The producer fields of a batch. */
export interface BatchProducer {
  /** -1 if the producer is not idempotent. */
  readonly producerId: bigint;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly isTransactional?: boolean;
  readonly isControl?: boolean;
}

/** Ends the error for a batch of a producer that the leader doesn't know. Clients match on it. */
export const UNKNOWN_PREDECESSOR_ADVICE = "retry, starting with the oldest unacknowledged batch";
/** The number of distinct sequence numbers. They wrap to 0 after 2^31 − 1. */
export const SEQUENCE_MODULUS: number = 2 ** 31;

/** The producer fields of a non-idempotent batch. */
export const NO_PRODUCER: Readonly<BatchProducer> = {
  producerId: -1n,
  producerEpoch: -1,
  baseSequence: -1,
};

/** The header fields that the caller of {@link encodeBatchHeader} provides. */
export interface PlainBatchHeader extends BatchProducer {
  readonly baseOffset: number;
  readonly leaderEpoch: number;
  readonly lastOffsetDelta: number;
  readonly baseTimestampMs: number;
  readonly maxTimestampMs: number;
  readonly recordCount: number;
}

/**
 * Writes the header of an uncompressed batch. The records must already be in place, for the
 * checksum.
 */
export function encodeBatchHeader(
  batch: Uint8Array,
  header: PlainBatchHeader,
  crc32c: Crc32c,
): void {
  assignBatch(batch, header);
  batch[MAGIC_AT] = MAGIC;
  const attributes = (header.isTransactional ? TRANSACTIONAL_BIT : 0) |
    (header.isControl ? CONTROL_BIT : 0);
  putInt16(batch, CRC_BEGIN, attributes);
  putInt64(batch, BASE_TIMESTAMP_AT, header.baseTimestampMs);
  new DataView(batch.buffer, batch.byteOffset + PRODUCER_ID_AT, 8).setBigInt64(
    0,
    asBigInt64(header.producerId),
  );
  putInt16(batch, 51, header.producerEpoch);
  putInt32(batch, BASE_SEQUENCE_AT, header.baseSequence);
  finishBatch(batch, { ...header, at: 0, end: batch.length }, crc32c);
}

/**
 * Writes the header fields that depend on the records, including the checksum, for the batch in
 * `bytes[at, end)`.
 */
export function finishBatch(
  bytes: Uint8Array,
  { at, end, lastOffsetDelta, maxTimestampMs, recordCount }:
    & Pick<PlainBatchHeader, "lastOffsetDelta" | "maxTimestampMs" | "recordCount">
    & { at: number; end: number },
  crc32c: Crc32c,
): void {
  putInt32(bytes, at + 8, end - at - LENGTH_END);
  putInt32(bytes, at + 23, lastOffsetDelta);
  putInt64(bytes, at + MAX_TIMESTAMP_AT, maxTimestampMs);
  putInt32(bytes, at + RECORD_COUNT_AT, recordCount);
  putInt32(bytes, at + CRC_AT, wrapInt32(crc32c(bytes, at + CRC_BEGIN, end, 0)));
}

/**
 * Sets the base offset and leader epoch of the batch at `at`. The checksum doesn't cover these
 * fields.
 */
export function assignBatch(
  bytes: Uint8Array,
  { baseOffset, leaderEpoch, at = 0 }: { baseOffset: number; leaderEpoch: number; at?: number },
): void {
  putInt64(bytes, at, baseOffset);
  putInt32(bytes, at + LENGTH_END, leaderEpoch);
}

/** Sets the codec in a batch header. The caller must recompute the checksum. */
export function setCodec(batch: Uint8Array, codec: Codec): void {
  batch[CODEC_AT] = batch[CODEC_AT]! & ~7 | CODECS.indexOf(codec);
}

/**
 * Returns a copy of a batch whose records `convert` has compressed or decompressed. `codec` is that
 * of the result.
 */
export function withRecords(
  batch: Uint8Array,
  { codec, convert, crc32c }: {
    codec: Codec;
    convert: (records: Uint8Array) => Uint8Array;
    crc32c: Crc32c;
  },
): Uint8Array {
  const records = convert(batch.subarray(BATCH_HEADER_BYTES));
  const copy = concatBytes([batch.subarray(0, BATCH_HEADER_BYTES), records]);
  setCodec(copy, codec);
  putInt32(copy, 8, copy.length - LENGTH_END);
  putInt32(copy, CRC_AT, wrapInt32(crc32c(copy, CRC_BEGIN, copy.length, 0)));
  return copy;
}
