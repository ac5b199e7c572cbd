/**
 * The header of a record batch (message format 2), the unit that producers send and that is stored and served as it
 * came.
 *
 * | at | field                  | bytes | notes                                                              |
 * | -- | ---------------------- | ----- | ------------------------------------------------------------------ |
 * | 0  | base offset            | 8     | assigned by the broker                                             |
 * | 8  | length                 | 4     | of what follows                                                    |
 * | 12 | partition leader epoch | 4     | assigned by the leader. Before that: see {@link setWriterTag}      |
 * | 16 | magic                  | 1     | the format: 2. Older formats have theirs at the same place         |
 * | 17 | CRC-32C                | 4     | of what follows                                                    |
 * | 21 | attributes             | 2     | bits 0–2 codec, 3 broker's time, 4 transactional, 5 control        |
 * | 23 | last offset delta      | 4     |                                                                    |
 * | 27 | base timestamp         | 8     | milliseconds since 1970                                            |
 * | 35 | max timestamp          | 8     |                                                                    |
 * | 43 | producer id            | 8     | -1: not idempotent                                                 |
 * | 51 | producer epoch         | 2     |                                                                    |
 * | 53 | base sequence          | 4     |                                                                    |
 * | 57 | record count           | 4     |                                                                    |
 * | 61 | records                |       | compressed if the attributes name a codec (records.ts)             |
 *
 * @module
 */

import {
  asBigInt64,
  getInt16,
  getInt32,
  getInt64,
  putInt16,
  putInt32,
  putInt64,
  wrapInt32,
  wrapU32,
} from "../../world/mod.ts";
import { BATCH_MESSAGES_MAX, type Crc32c } from "../../storage/mod.ts";
import { RejectedError } from "../common/mod.ts";

/** The bytes before a batch's records. */
export const BATCH_HEADER_BYTES = 61;
/** The bytes that a batch's length doesn't count: base offset and length. */
const LENGTH_END = 12;
const MAGIC_AT = 16;
const MAGIC = 2;
const CRC_AT = 17;
const CRC_BEGIN = 21;
const CODEC_AT = 22;
const APPEND_TIME_BIT = 8;
const TRANSACTIONAL_BIT = 16;
const CONTROL_BIT = 32;
const BASE_TIMESTAMP_AT = 27;
const MAX_TIMESTAMP_AT = 35;
const PRODUCER_ID_AT = 43;
const RECORD_COUNT_AT = 57;
/** The fewest bytes of a record: seven fields of one byte. */
const RECORD_BYTES_MIN = 7;
/** ⛔ Headers of one message. The memory for one is many times its bytes, so the size of a request is no bound. */
const HEADERS_MAX = 10_000;
/**
 * Headers of all messages in a batch. ⛔ A few kilobytes can unpack to many millions. Producers that fill 16 MiB with messages
 * of ten headers don't reach this.
 */
const BATCH_HEADERS_MAX = 1_000_000;

/** The codecs, by their number in the attributes. */
export const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"] as const;

/** How a batch's records are compressed. */
export type Codec = typeof CODECS[number];

/** What a batch says of itself. */
export interface BatchHeader {
  readonly baseOffset: number;
  /** Of the whole batch, with its header. */
  readonly lengthBytes: number;
  readonly leaderEpoch: number;
  readonly codec: Codec;
  /** All records have `maxTimestampMs`, the time when the broker appended them. */
  readonly hasAppendTime: boolean;
  readonly isTransactional: boolean;
  readonly isControl: boolean;
  readonly lastOffsetDelta: number;
  readonly baseTimestampMs: number;
  readonly maxTimestampMs: number;
  /** -1 if the producer is not idempotent. */
  readonly producerId: bigint;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly recordCount: number;
}

/** What is wrong with a batch, by the names that Kafka's documentation uses. */
export type BatchProblem =
  | "CORRUPT_MESSAGE"
  | "INVALID_RECORD"
  | "INVALID_TIMESTAMP"
  | "MESSAGE_TOO_LARGE"
  | "UNSUPPORTED_COMPRESSION_TYPE";

/** A batch that is refused. */
export class RecordBatchError extends RejectedError {
  override readonly name = "RecordBatchError";
  readonly code: BatchProblem;
  /** Which messages of the batch are to blame, counted from 0. */
  readonly messages: readonly number[];

  constructor(code: BatchProblem, message: string, messages: readonly number[] = [0]) {
    super(message);
    this.code = code;
    this.messages = messages;
  }
}

/**
 * Reads the header of the batch that begins at `at`. More may follow the batch.
 *
 * @throws {RecordBatchError} It is not a batch of format 2, or its end is missing.
 */
export function decodeBatchHeader(bytes: Uint8Array, at = 0): BatchHeader {
  const available = bytes.length - at;
  if (available <= MAGIC_AT) throw cutShort(BATCH_HEADER_BYTES, available);
  const magic = bytes[at + MAGIC_AT]! << 24 >> 24;
  if (magic !== MAGIC) {
    throw new RecordBatchError(
      "INVALID_RECORD",
      `The message format is ${magic}, and only ${MAGIC} is supported: use a client from 2017 or later.`,
    );
  }
  const lengthBytes = LENGTH_END + getInt32(bytes, at + 8);
  if (lengthBytes < BATCH_HEADER_BYTES) {
    throw new RecordBatchError("CORRUPT_MESSAGE", `The batch's length is ${lengthBytes} bytes.`);
  }
  if (lengthBytes > available) throw cutShort(lengthBytes, available);
  const attributes = getInt16(bytes, at + CRC_BEGIN);
  const codec = CODECS[attributes & 7];
  if (codec === undefined) {
    const message = `There is no compression type ${attributes & 7}.`;
    throw new RecordBatchError("UNSUPPORTED_COMPRESSION_TYPE", message);
  }
  return {
    baseOffset: getInt64(bytes, at),
    lengthBytes,
    leaderEpoch: getInt32(bytes, at + 12),
    codec,
    hasAppendTime: (attributes & APPEND_TIME_BIT) !== 0,
    isTransactional: (attributes & TRANSACTIONAL_BIT) !== 0,
    isControl: (attributes & CONTROL_BIT) !== 0,
    lastOffsetDelta: getInt32(bytes, at + 23),
    baseTimestampMs: getInt64(bytes, at + BASE_TIMESTAMP_AT),
    maxTimestampMs: getInt64(bytes, at + MAX_TIMESTAMP_AT),
    producerId: producerIdAt(bytes, at + PRODUCER_ID_AT),
    producerEpoch: getInt16(bytes, at + 51),
    baseSequence: getInt32(bytes, at + 53),
    recordCount: getInt32(bytes, at + RECORD_COUNT_AT),
  };
}

/** Whether the batch that begins at `at` has a sequence number: a producer's id isn't negative. Reads one byte. */
export function isSequencedBatch(bytes: Uint8Array, at: number): boolean {
  return bytes[at + PRODUCER_ID_AT]! < 0x80;
}

/** Whether the batch that begins at `at` is part of a transaction, or its marker. Reads one byte. */
export function isTransactionalBatch(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + CODEC_AT]! & TRANSACTIONAL_BIT) !== 0;
}

/** Whether the batch that begins at `at` is a marker. Reads one byte. */
export function isControlBatch(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + CODEC_AT]! & CONTROL_BIT) !== 0;
}

/** The producer of the batch that begins at `at`. */
export function producerIdOf(bytes: Uint8Array, at: number): bigint {
  return producerIdAt(bytes, at + PRODUCER_ID_AT);
}

/** How the records of a batch are compressed that was checked. */
export function codecOf(batch: Uint8Array): Codec {
  return CODECS[batch[CODEC_AT]! & 7]!;
}

/**
 * Tells the partition's leader whose batch this is: its producer is part of that user's share. The tag travels in the field
 * of the leader epoch, which the checksum doesn't cover and the leader overwrites.
 *
 * @param tag A signed 32-bit number; 0: nobody's.
 */
export function setWriterTag(batch: Uint8Array, tag: number): void {
  putInt32(batch, LENGTH_END, tag);
}

/** Names the codec in the header of a batch. Compute its checksum after that. */
export function setCodec(batch: Uint8Array, codec: Codec): void {
  batch[CODEC_AT] = batch[CODEC_AT]! & ~7 | CODECS.indexOf(codec);
}

/** The number of messages in a batch that was checked. */
export function recordCountOf(batch: Uint8Array): number {
  return getInt32(batch, RECORD_COUNT_AT);
}

/** The largest timestamp in a batch that was checked, milliseconds since 1970. */
export function maxTimestampOf(batch: Uint8Array): number {
  return getInt64(batch, MAX_TIMESTAMP_AT);
}

/** The timestamp of the first message in a batch that was checked. Others are rarely earlier. */
export function firstTimestampOf(batch: Uint8Array): number {
  return getInt64(batch, BASE_TIMESTAMP_AT);
}

/** A BigInt costs more than the other fields together, and many producers have no id. */
function producerIdAt(bytes: Uint8Array, at: number): bigint {
  const high = getInt32(bytes, at), low = getInt32(bytes, at + 4);
  if (high === -1 && low === -1) return NO_PRODUCER.producerId;
  return BigInt.asIntN(64, BigInt(high) << 32n | BigInt(wrapU32(low)));
}

/** Divides batches that stand side by side, as consumers get them. Yields views. @throws {RecordBatchError} */
export function* batchesIn(bytes: Uint8Array): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length;) {
    const end = at + decodeBatchHeader(bytes, at).lengthBytes;
    yield bytes.subarray(at, end);
    at = end;
  }
}

function cutShort(expected: number, available: number): RecordBatchError {
  return new RecordBatchError(
    "CORRUPT_MESSAGE",
    `The batch has ${available} bytes, and should have ${expected}.`,
  );
}

/**
 * Checks what a producer sent for one partition: exactly one batch, intact, with a header that doesn't contradict
 * itself. Looks at no record.
 *
 * @throws {RecordBatchError}
 */
export function checkProducedBatch(records: Uint8Array, crc32c: Crc32c): BatchHeader {
  const header = decodeBatchHeader(records);
  if (header.lengthBytes < records.length) {
    throw new RecordBatchError("INVALID_RECORD", "A partition gets one batch in a request.");
  }
  const expected = wrapU32(getInt32(records, CRC_AT));
  const actual = crc32c(records, CRC_BEGIN, records.length, 0);
  if (actual !== expected) {
    const message = `The batch's checksum is ${actual}, and should be ${expected}.`;
    throw new RecordBatchError("CORRUPT_MESSAGE", message);
  }
  if (header.recordCount > BATCH_MESSAGES_MAX) {
    // Clients that know this code send the messages in smaller batches.
    const message = `The batch has ${header.recordCount} records, more than ${BATCH_MESSAGES_MAX}.`;
    throw new RecordBatchError("MESSAGE_TOO_LARGE", message);
  }
  const { baseTimestampMs, maxTimestampMs } = header;
  if (!isTimestamp(baseTimestampMs) || !isTimestamp(maxTimestampMs)) {
    const message = `The batch's timestamps are ${baseTimestampMs} to ${maxTimestampMs}.`;
    throw new RecordBatchError("INVALID_TIMESTAMP", message);
  }
  const problem = contradictionIn(header);
  if (problem !== null) throw new RecordBatchError("INVALID_RECORD", problem);
  return header;
}

/**
 * Checks the headers of a message, and of its batch up to it.
 *
 * @param at.message Number of the message in the batch, from 0.
 * @throws {RecordBatchError}
 */
export function mustHoldHeaders(
  { allHeaders, headers, message }: { message: number; headers: number; allHeaders: number },
): void {
  if (headers > HEADERS_MAX) {
    const text = `A message has ${headers} headers, more than ${HEADERS_MAX}.`;
    throw new RecordBatchError("INVALID_RECORD", text, [message]);
  }
  if (allHeaders > BATCH_HEADERS_MAX) {
    // Clients that know this code send the messages in smaller batches.
    const text = `The batch has more than ${BATCH_HEADERS_MAX} headers.`;
    throw new RecordBatchError("MESSAGE_TOO_LARGE", text);
  }
}

/** Milliseconds since 1970, or -1 for none. */
export function isTimestamp(value: number): boolean {
  return value >= -1 && value <= Number.MAX_SAFE_INTEGER;
}

function contradictionIn(header: BatchHeader): string | null {
  const { recordCount, lastOffsetDelta, codec, lengthBytes } = header;
  if (recordCount < 1) return `The batch has ${recordCount} records.`;
  if (lastOffsetDelta !== recordCount - 1) {
    return `The batch has ${recordCount} records, and its last offset delta is ${lastOffsetDelta}.`;
  }
  const recordsBytes = lengthBytes - BATCH_HEADER_BYTES;
  if (codec === "none" && recordCount * RECORD_BYTES_MIN > recordsBytes) {
    return `${recordCount} records don't fit into ${recordsBytes} bytes.`;
  }
  if (header.isControl) return "Only a broker writes control batches.";
  if (header.isTransactional && header.producerId < 0n) {
    return "The batch is part of a transaction, and has no producer id.";
  }
  if (header.producerId >= 0n && (header.producerEpoch < 0 || header.baseSequence < 0)) {
    return `Producer ${header.producerId} sent epoch ${header.producerEpoch} and sequence number ` +
      `${header.baseSequence}.`;
  }
  return null;
}

/** Writes into the batch at `at` what the broker assigns. The checksum doesn't cover it. */
export function assignBatch(
  bytes: Uint8Array,
  { baseOffset, leaderEpoch, at = 0 }: { baseOffset: number; leaderEpoch: number; at?: number },
): void {
  putInt64(bytes, at, baseOffset);
  putInt32(bytes, at + LENGTH_END, leaderEpoch);
}

/** Gives all messages of the batch `bytes[at, end)` the broker's time. Only the header changes, with the checksum. */
export function stampBatch(
  bytes: Uint8Array,
  { at, end, appendMs }: { at: number; end: number; appendMs: number },
  crc32c: Crc32c,
): void {
  bytes[at + CODEC_AT]! |= APPEND_TIME_BIT;
  putInt64(bytes, at + MAX_TIMESTAMP_AT, appendMs);
  putInt32(bytes, at + CRC_AT, wrapInt32(crc32c(bytes, at + CRC_BEGIN, end, 0)));
}

/** An idempotent producer, and the number of its next message. */
export type BatchProducer =
  & Pick<BatchHeader, "producerId" | "producerEpoch" | "baseSequence">
  & Partial<Pick<BatchHeader, "isTransactional" | "isControl">>;

/** Sequence numbers begin at 0 again after 2^31 − 1. */
export const SEQUENCES: number = 2 ** 31;

/** Who writes batches that nobody recognizes when they are sent again. */
export const NO_PRODUCER: Readonly<BatchProducer> = {
  producerId: -1n,
  producerEpoch: -1,
  baseSequence: -1,
};

/** What {@link encodeBatchHeader} can't know. */
export interface PlainBatchHeader extends
  BatchProducer,
  Pick<
    BatchHeader,
    | "baseOffset"
    | "leaderEpoch"
    | "lastOffsetDelta"
    | "baseTimestampMs"
    | "maxTimestampMs"
    | "recordCount"
  > {}

/** Writes the header of a batch without codec. Its records must be in place, for the checksum. */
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
  putInt32(batch, 53, header.baseSequence);
  finishBatch(batch, { ...header, at: 0, end: batch.length }, crc32c);
}

/** Removes producer and transaction from a batch's header. Its checksum is wrong then. */
export function makePlain(batch: Uint8Array): void {
  batch[CODEC_AT]! &= ~TRANSACTIONAL_BIT;
  batch.fill(0xff, PRODUCER_ID_AT, RECORD_COUNT_AT);
}

/** Writes what depends on the records of `bytes[at, end)`, which has the rest of its header. */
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
