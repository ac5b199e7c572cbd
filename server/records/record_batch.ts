/**
 * Decodes, validates and updates the header of a record batch. A batch is the unit that producers
 * send, and it is stored and served unchanged. `batch_header.ts` has the layout.
 *
 * @module
 */

import {
  APPEND_TIME_BIT,
  BASE_SEQUENCE_AT,
  BASE_TIMESTAMP_AT,
  BATCH_HEADER_BYTES,
  type Codec,
  CODEC_AT,
  CODECS,
  CONTROL_BIT,
  CRC_AT,
  CRC_BEGIN,
  headerCountProblem,
  type HeaderCounts,
  HEADERS_MAX,
  LENGTH_END,
  MAGIC,
  MAGIC_AT,
  MAX_TIMESTAMP_AT,
  NO_PRODUCER,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  TRANSACTIONAL_BIT,
} from "../../wire/batch_header.ts";
import {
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

export {
  assignBatch,
  BATCH_HEADER_BYTES,
  type BatchProducer,
  type Codec,
  CODECS,
  encodeBatchHeader,
  finishBatch,
  NO_PRODUCER,
  SEQUENCE_MODULUS,
  setCodec,
} from "../../wire/batch_header.ts";

/** Minimum size of a record: seven one-byte fields. */
const RECORD_BYTES_MIN = 7;
/**
 * A reserved producer epoch that marks the batches that the server writes for queues: dead letters,
 * and messages that are returned from a dead-letter topic (redriven). ⛔ Clients must not use it
 * (rule O2 in docs/internals/queues.md). Queues trust such batches, and deliver a redriven
 * message only in the queue that it is for. A producer could otherwise hide a message from queues,
 * or make a real dead letter look like a duplicate.
 */
export const SERVER_EPOCH = 32_767;

/** A decoded batch header. */
export interface BatchHeader {
  readonly baseOffset: number;
  /** Size of the entire batch, including the header. */
  readonly lengthBytes: number;
  readonly leaderEpoch: number;
  readonly codec: Codec;
  /**
   * Whether the timestamp type is log append time. All records then have the timestamp
   * `maxTimestampMs`.
   */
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

/** The Kafka error names for an invalid batch. */
export type BatchProblem =
  | "CORRUPT_MESSAGE"
  | "INVALID_RECORD"
  | "INVALID_TIMESTAMP"
  | "MESSAGE_TOO_LARGE"
  | "UNSUPPORTED_COMPRESSION_TYPE";

/** A batch was rejected as invalid. */
export class RecordBatchError extends RejectedError {
  override readonly name = "RecordBatchError";
  readonly code: BatchProblem;
  /** The zero-based indexes of the offending records. */
  readonly recordIndexes: readonly number[];

  constructor(code: BatchProblem, message: string, recordIndexes: readonly number[] = [0]) {
    super(message);
    this.code = code;
    this.recordIndexes = recordIndexes;
  }
}

/** A message or a batch exceeds the limit on headers. */
export class TooManyHeadersError extends RecordBatchError {}

/**
 * Decodes the header of the batch at position `at`. Other data may follow the batch.
 *
 * @throws {RecordBatchError} if the batch is truncated or is not in format v2.
 */
export function decodeBatchHeader(bytes: Uint8Array, at = 0): BatchHeader {
  const available = bytes.length - at;
  if (available <= MAGIC_AT) throw truncatedError(BATCH_HEADER_BYTES, available);
  const magic = bytes[at + MAGIC_AT]! << 24 >> 24;
  if (magic !== MAGIC) {
    throw new RecordBatchError(
      "INVALID_RECORD",
      `Unsupported message format v${magic}: only v${MAGIC} is supported. Use a client from 2017 or later.`,
    );
  }
  const lengthBytes = LENGTH_END + getInt32(bytes, at + 8);
  if (lengthBytes < BATCH_HEADER_BYTES) {
    throw new RecordBatchError("CORRUPT_MESSAGE", `Invalid batch size of ${lengthBytes} bytes.`);
  }
  if (lengthBytes > available) throw truncatedError(lengthBytes, available);
  const attributes = getInt16(bytes, at + CRC_BEGIN);
  const codec = CODECS[attributes & 7];
  if (codec === undefined) {
    const message = `Unknown compression type ${attributes & 7}.`;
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
    producerId: producerIdOf(bytes, at),
    producerEpoch: getInt16(bytes, at + 51),
    baseSequence: getInt32(bytes, at + BASE_SEQUENCE_AT),
    recordCount: getInt32(bytes, at + RECORD_COUNT_AT),
  };
}

/** Whether the batch at `at` has a producer id, and therefore a sequence number. Reads one byte. */
export function isSequencedBatch(bytes: Uint8Array, at: number): boolean {
  return bytes[at + PRODUCER_ID_AT]! < 0x80;
}

/** Whether the batch at `at` is transactional, which includes markers. Reads one byte. */
export function isTransactionalBatch(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + CODEC_AT]! & TRANSACTIONAL_BIT) !== 0;
}

/** Whether the batch at `at` is a control batch, that is, a transaction marker. Reads one byte. */
export function isControlBatch(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + CODEC_AT]! & CONTROL_BIT) !== 0;
}

/** Returns the codec of a validated batch. */
export function codecOf(batch: Uint8Array): Codec {
  return CODECS[batch[CODEC_AT]! & 7]!;
}

/**
 * Tags a batch with its user, so that the partition leader can count the producer's state toward
 * that user's share of memory. The tag uses the leader epoch field, which the checksum doesn't
 * cover and the leader overwrites.
 *
 * @param tag A signed 32-bit integer, or 0 for no user.
 */
export function setWriterTag(batch: Uint8Array, tag: number): void {
  putInt32(batch, LENGTH_END, tag);
}

/**
 * Returns the tag of a user's idempotency keys. They have a share of their own, so that they
 * neither expire nor slow down the user's other producers.
 */
export function keyTagOf(writerTag: number): number {
  return ~writerTag;
}

/**
 * Hints from the node that received a batch to the partition's leader, about how to check the
 * batch's sequence number. They travel in the batch's base offset field, which is unused until the
 * leader assigns it, as values that no client sends. A client that sends one anyway weakens only
 * its own guarantees.
 *
 * The batch of an idempotency key adds the topic's partition count, as its sender knows it, to the
 * hint. See {@link sequenceHintOf}.
 */
export const SEQUENCE_HINTS = {
  /**
   * The producer has no earlier batch that is still to be stored, so it may start at any sequence
   * number.
   */
  isOldest: -(2 ** 40),
  /** The batch is a lookup. The leader returns the offset of its original, and never stores it. */
  isLookup: -(2 ** 41),
} as const;

/** A decoded hint. */
export interface SequenceHint {
  readonly kind: keyof typeof SEQUENCE_HINTS;
  /** The partition count that the leader must compare with its own, or 0 for no comparison. */
  readonly partitionCount: number;
}

/**
 * Writes a hint to the base offset field, which the checksum doesn't cover and the leader
 * overwrites.
 */
export function setSequenceHint(batch: Uint8Array, { kind, partitionCount }: SequenceHint): void {
  putInt64(batch, 0, SEQUENCE_HINTS[kind] + partitionCount);
}

/** Decodes a base offset. Its high word is the kind, and its low word the partition count. */
export function sequenceHintOf(baseOffset: number): SequenceHint | null {
  const partitionCount = wrapU32(baseOffset);
  const high = baseOffset - partitionCount;
  if (high === SEQUENCE_HINTS.isOldest) return { kind: "isOldest", partitionCount };
  return high === SEQUENCE_HINTS.isLookup ? { kind: "isLookup", partitionCount } : null;
}

/** Returns the hint of a batch, if it has one. */
export function sequenceHintIn(batch: Uint8Array): SequenceHint | null {
  return sequenceHintOf(getInt64(batch, 0));
}

/**
 * Like {@link SEQUENCE_HINTS}, the high word of a base offset that no client sends. A hint may
 * replace it.
 */
const KAFKA_PRODUCED = -(2 ** 10);

/**
 * Tells the leader that a Kafka client has produced the batch, also if another node forwards it.
 */
export function markKafkaProduced(batch: Uint8Array): void {
  putInt32(batch, 0, KAFKA_PRODUCED);
}

/**
 * Whether the batch at `at` was marked with {@link markKafkaProduced}. Valid until the leader
 * assigns its offset.
 */
export function isKafkaProduced(bytes: Uint8Array, at: number): boolean {
  return getInt32(bytes, at) === KAFKA_PRODUCED;
}

/** Returns the sequence number of the first record of a validated batch, or -1 if it has none. */
export function baseSequenceOf(batch: Uint8Array): number {
  return getInt32(batch, BASE_SEQUENCE_AT);
}

/** Returns the record count of a validated batch. */
export function recordCountOf(batch: Uint8Array): number {
  return getInt32(batch, RECORD_COUNT_AT);
}

/** Returns the maximum timestamp of a validated batch, in milliseconds since the Unix epoch. */
export function maxTimestampOf(batch: Uint8Array): number {
  return getInt64(batch, MAX_TIMESTAMP_AT);
}

/**
 * Returns the timestamp of the first record of a validated batch. It is usually, but not always,
 * the minimum.
 */
export function firstTimestampOf(batch: Uint8Array): number {
  return getInt64(batch, BASE_TIMESTAMP_AT);
}

/**
 * Returns the producer id of the batch at `at`. For -1, it avoids the expensive allocation of a
 * BigInt.
 */
export function producerIdOf(bytes: Uint8Array, at: number): bigint {
  const high = getInt32(bytes, at + PRODUCER_ID_AT);
  const low = getInt32(bytes, at + PRODUCER_ID_AT + 4);
  if (high === -1 && low === -1) return NO_PRODUCER.producerId;
  return BigInt.asIntN(64, BigInt(high) << 32n | BigInt(wrapU32(low)));
}

/** Splits concatenated batches, as in a fetch response. Yields views. @throws {RecordBatchError} */
export function* batchesIn(bytes: Uint8Array): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length;) {
    const end = at + decodeBatchHeader(bytes, at).lengthBytes;
    yield bytes.subarray(at, end);
    at = end;
  }
}

function truncatedError(expected: number, available: number): RecordBatchError {
  return new RecordBatchError(
    "CORRUPT_MESSAGE",
    `The batch is truncated: expected ${expected} bytes, got ${available}.`,
  );
}

/**
 * Validates a producer's data for one partition. It must be exactly one batch, with a correct
 * checksum and a consistent header. The records are not parsed.
 *
 * @throws {RecordBatchError}
 */
export function checkProducedBatch(records: Uint8Array, crc32c: Crc32c): BatchHeader {
  // An empty field is not corrupt: a retry would never succeed.
  const header = records.length === 0 ? null : decodeBatchHeader(records);
  if (header === null || header.lengthBytes < records.length) {
    const message = "A produce request must contain exactly one batch per partition.";
    throw new RecordBatchError("INVALID_RECORD", message);
  }
  const expected = wrapU32(getInt32(records, CRC_AT));
  const actual = crc32c(records, CRC_BEGIN, records.length, 0);
  if (actual !== expected) {
    const message = `Batch checksum mismatch: stored ${expected}, computed ${actual}.`;
    throw new RecordBatchError("CORRUPT_MESSAGE", message);
  }
  if (header.recordCount > BATCH_MESSAGES_MAX) {
    // On this error code, clients split the batch and retry.
    const message =
      `The batch has ${header.recordCount} records, which exceeds the limit of ${BATCH_MESSAGES_MAX}.`;
    throw new RecordBatchError("MESSAGE_TOO_LARGE", message);
  }
  const { baseTimestampMs, maxTimestampMs } = header;
  if (!isTimestamp(baseTimestampMs) || !isTimestamp(maxTimestampMs)) {
    const message = `Invalid batch timestamps: base ${baseTimestampMs}, max ${maxTimestampMs}.`;
    throw new RecordBatchError("INVALID_TIMESTAMP", message);
  }
  const problem = inconsistencyIn(header);
  if (problem !== null) throw new RecordBatchError("INVALID_RECORD", problem);
  return header;
}

/**
 * Checks the header count of a message, and the running total of its batch.
 *
 * @throws {RecordBatchError}
 */
export function validateHeaderCount(counts: HeaderCounts): void {
  const text = headerCountProblem(counts);
  if (text === null) return;
  // On MESSAGE_TOO_LARGE, clients split the batch and retry.
  throw counts.headers > HEADERS_MAX
    ? new TooManyHeadersError("INVALID_RECORD", text, [counts.message])
    : new TooManyHeadersError("MESSAGE_TOO_LARGE", text);
}

/** Whether the value is a valid timestamp: milliseconds since the Unix epoch, or -1 for none. */
export function isTimestamp(value: number): boolean {
  return value >= -1 && value <= Number.MAX_SAFE_INTEGER;
}

function inconsistencyIn(header: BatchHeader): string | null {
  const { recordCount, lastOffsetDelta, codec, lengthBytes } = header;
  if (recordCount < 1) return `Invalid record count ${recordCount}: a batch must not be empty.`;
  if (lastOffsetDelta !== recordCount - 1) {
    return `The batch has ${recordCount} records, but its last offset delta is ${lastOffsetDelta}.`;
  }
  const recordsBytes = lengthBytes - BATCH_HEADER_BYTES;
  if (codec === "none" && recordCount * RECORD_BYTES_MIN > recordsBytes) {
    return `The batch declares ${recordCount} records, but has only ${recordsBytes} bytes of records.`;
  }
  if (header.isControl) return "Clients are not allowed to write control batches.";
  if (header.producerEpoch === SERVER_EPOCH) {
    return `Producer epoch ${SERVER_EPOCH} is reserved for the broker. Request a new producer id.`;
  }
  if (header.isTransactional && header.producerId < 0n) {
    return "A transactional batch requires a producer id.";
  }
  if (header.producerId >= 0n && (header.producerEpoch < 0 || header.baseSequence < 0)) {
    return `Producer ${header.producerId} sent an invalid epoch or sequence: ` +
      `epoch ${header.producerEpoch}, sequence ${header.baseSequence}.`;
  }
  return null;
}

/**
 * Returns the bits in which a stored batch's actual checksum differs from its header's. 0 if it has
 * no header.
 */
export function checksumErrorOf(batch: Uint8Array, crc32c: Crc32c): number {
  if (batch.length < BATCH_HEADER_BYTES) return 0;
  return crc32c(batch, CRC_BEGIN, batch.length, 0) ^ getInt32(batch, CRC_AT);
}

/**
 * Returns the header if the bytes are exactly one batch with a valid checksum, and `null`
 * otherwise.
 */
export function intactBatchHeader(bytes: Uint8Array, crc32c: Crc32c): BatchHeader | null {
  const isBatch = bytes.length >= BATCH_HEADER_BYTES && bytes[MAGIC_AT] === MAGIC &&
    LENGTH_END + getInt32(bytes, 8) === bytes.length && (bytes[CODEC_AT]! & 7) < CODECS.length;
  return isBatch && checksumErrorOf(bytes, crc32c) === 0 ? decodeBatchHeader(bytes) : null;
}

/**
 * Sets the log append time of the batch in `bytes[at, end)`. Only the header and its checksum
 * change.
 */
export function setLogAppendTime(
  bytes: Uint8Array,
  { at, end, appendMs }: { at: number; end: number; appendMs: number },
  crc32c: Crc32c,
): void {
  bytes[at + CODEC_AT]! |= APPEND_TIME_BIT;
  setMaxTimestamp(bytes.subarray(at, end), appendMs, crc32c);
}

/** Sets the maximum timestamp of a batch, and updates its checksum. */
export function setMaxTimestamp(batch: Uint8Array, timestampMs: number, crc32c: Crc32c): void {
  putInt64(batch, MAX_TIMESTAMP_AT, timestampMs);
  putInt32(batch, CRC_AT, wrapInt32(crc32c(batch, CRC_BEGIN, batch.length, 0)));
}

/**
 * Clears the producer fields and the transactional flag of a batch. The caller must recompute the
 * checksum. The producer epoch {@link SERVER_EPOCH} is retained, because it marks the batches that
 * the server wrote for a queue (rule O2 in docs/internals/queues.md). Without it, a message
 * that was sent back from a dead-letter topic to one queue would be delivered in all queues of its
 * topic.
 */
export function clearProducerFields(batch: Uint8Array): void {
  const isFromServer = getInt16(batch, 51) === SERVER_EPOCH;
  batch[CODEC_AT]! &= ~TRANSACTIONAL_BIT;
  batch.fill(0xff, PRODUCER_ID_AT, RECORD_COUNT_AT);
  if (isFromServer) putInt16(batch, 51, SERVER_EPOCH);
}
