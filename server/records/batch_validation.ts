/**
 * Validates the records of a produced batch. The producer gets an error for an unreadable batch,
 * instead of an acknowledgement for messages that would block every consumer.
 *
 * The compression frame is always checked. Parsing the records is expensive, so that is done only
 * while a small CPU budget lasts, and skipped otherwise. Under heavy load only a sample is checked,
 * so producers aren't slowed down. `BatchChecks` decides which batches are checked regardless of
 * the budget, and checks the samples of large batches in slices.
 *
 * @module
 */

import { BATCH_HEADERS_MAX, HEADERS_MAX } from "../../wire/batch_header.ts";
import { DECOMPRESSED_BYTES_MAX, decompressedBytesMaxOf } from "./decompressed_size.ts";
import {
  BATCH_HEADER_BYTES,
  type Codec,
  codecOf,
  firstTimestampOf,
  maxTimestampOf,
  RecordBatchError,
  recordCountOf,
} from "./record_batch.ts";
import { BatchReader } from "./records.ts";
import type { DecompressionBudget } from "./decompression_budget.ts";
import { runSync, type Steps } from "../../world/mod.ts";
import { decompressInSteps } from "./codecs.ts";
import { hasContentInLaterMember, mayHaveSecondMember } from "./gzip_members.ts";
import { hasLz4Checksums, lz4ContentBytesOf, requireStrictLz4Frame } from "./lz4_frame.ts";
import { zstdFramesOf } from "./zstd_frames.ts";

/** Fixed cost of a check, expressed in bytes, for an uncompressed and for a compressed batch. */
const CHECK_BYTES = 4 * 1024;
const CODEC_BYTES = 32 * 1024;
/** Decompression cost per byte, relative to the fastest codec. */
const RELATIVE_COST: Readonly<Record<Codec, number>> = {
  none: 1,
  gzip: 2,
  snappy: 4,
  lz4: 4,
  zstd: 1,
};

/** Number of records in one step of a validation. */
const RECORDS_PER_STEP = 1024;

/** The properties of a batch's records that a topic's settings restrict. */
export interface RecordSummary {
  /** The oldest timestamp, or `Infinity` if no record has one. */
  readonly timestampMsMin: number;
  /** The newest timestamp, or -1 if no record has one. */
  readonly timestampMsMax: number;
  /** The indexes of the records without a key. */
  readonly keyless: number[];
  /** The decompressed size of the records, in bytes. */
  readonly lengthBytes: number;
}

/**
 * Validates the records of a batch with a valid header. Returns `null` if the budget didn't allow
 * the check.
 *
 * @param options.isRequired Whether to check the records regardless of the budget.
 * @throws {RecordBatchError} with a non-retriable code.
 */
export function validateBatchRecords(
  batch: Uint8Array,
  decompression: DecompressionBudget,
  { isRequired = false } = {},
): RecordSummary | null {
  const codec = codecOf(batch);
  const bytesMax = recordBytesMaxOf(batch);
  const canExceedLimit = codec !== "none" && bytesMax > DECOMPRESSED_BYTES_MAX;
  if (canExceedLimit && decompression.isSpent) throw tooLargeError();
  const isChecked = isRequired || canExceedLimit ||
    decompression.tryChargeCheck(checkCostOf(codec, bytesMax), recordCountOf(batch));
  if (!isChecked) return null;
  const startMs = decompression.nowMs();
  // A failed attempt allocates up to the limit.
  let workBytes = codec === "none" ? 0 : Math.min(bytesMax, DECOMPRESSED_BYTES_MAX);
  try {
    const summary = runSync(validateInSteps(batch));
    if (!canExceedLimit) workBytes = Math.min(workBytes, summary.lengthBytes);
    return summary;
  } finally {
    decompression.spendSince(startMs, workBytes);
  }
}

/** Returns the cost of validating records of this decompressed size, expressed in bytes. */
export function checkCostOf(codec: Codec, recordBytes: number): number {
  return RELATIVE_COST[codec] * recordBytes + (codec === "none" ? CHECK_BYTES : CODEC_BYTES);
}

/**
 * Validates all records of a batch with a valid header, in steps.
 *
 * @param allocate Provides memory for the decompressed records.
 * @throws {RecordBatchError} with a non-retriable code.
 */
export function* validateInSteps(
  batch: Uint8Array,
  allocate?: (lengthBytes: number) => Uint8Array,
): Steps<RecordSummary> {
  const codec = codecOf(batch);
  try {
    const compressed = batch.subarray(BATCH_HEADER_BYTES);
    const bytes = yield* decompressInSteps(codec, compressed, { allocate, isStrict: true });
    if (codec === "lz4" && !hasLz4Checksums(compressed, bytes)) {
      throw new RecordBatchError("INVALID_RECORD", "A checksum of the LZ4 frame is wrong.");
    }
    const declaredBytes = codec === "gzip"
      ? decompressedBytesMaxOf(codec, compressed)
      : codec === "lz4"
      ? lz4ContentBytesOf(compressed)
      : null;
    if (declaredBytes !== null && declaredBytes !== bytes.length) {
      const text = `The ${codec} data has ${bytes.length} bytes, but declares ${declaredBytes}.`;
      throw new RecordBatchError(
        "INVALID_RECORD",
        `${text} Send one frame or member, with its true size.`,
      );
    }
    if (codec === "gzip" && hasContentInLaterMember(compressed, bytes.length)) {
      throw new RecordBatchError("INVALID_RECORD", "The gzip data has several members. Send one.");
    }
    return yield* summarize(new BatchReader(batch, { bytes }), bytes.length);
  } catch (error) {
    if (!(error instanceof RecordBatchError) || error.code !== "CORRUPT_MESSAGE") throw error;
    if (codec !== "none" && recordBytesMaxOf(batch) > DECOMPRESSED_BYTES_MAX) throw tooLargeError();
    // CORRUPT_MESSAGE means corruption in transit and is retriable, so clients would resend the
    // batch for minutes.
    throw new RecordBatchError("INVALID_RECORD", `The batch is malformed. ${error.message}`);
  }
}

/** Returns the decompressed size that a batch declares, in bytes. @throws {RecordBatchError} */
export function recordBytesMaxOf(batch: Uint8Array): number {
  const codec = codecOf(batch);
  if (codec === "none") return batch.length;
  try {
    const compressed = batch.subarray(BATCH_HEADER_BYTES);
    const bytesMax = decompressedBytesMaxOf(codec, compressed);
    if (codec === "lz4") requireStrictLz4Frame(compressed);
    // Our readers accept this, as earlier releases have stored it. Kafka's clients stop there.
    if (codec === "zstd" && !zstdFramesOf(compressed).at(-1)?.isWhole) {
      throw new Error("the last frame is incomplete.");
    }
    return bytesMax;
  } catch (error) {
    const text = `The batch is not valid ${codec} data: ${(error as Error).message}`;
    throw new RecordBatchError("INVALID_RECORD", text);
  }
}

function* summarize(reader: BatchReader, lengthBytes: number): Steps<RecordSummary> {
  const keyless: number[] = [];
  let timestampMsMin = Infinity;
  let timestampMsMax = -1;
  for (let index = 0; reader.next(); index++) {
    if (index % RECORDS_PER_STEP === 0) yield;
    const { hasKey, timestampMs } = reader;
    if (!hasKey) keyless.push(index);
    if (timestampMs >= 0) timestampMsMin = Math.min(timestampMsMin, timestampMs);
    timestampMsMax = Math.max(timestampMsMax, timestampMs);
    if (reader.offsetDelta === index) continue;
    const text =
      `Record ${index} of the batch has offset delta ${reader.offsetDelta}, expected ${index}.`;
    throw new RecordBatchError("INVALID_RECORD", text, [index]);
  }
  return { keyless, lengthBytes, timestampMsMax, timestampMsMin };
}

/**
 * Whether a compressed batch has a sign of a fault that only its decompression can confirm. Such a
 * batch is validated regardless of the budget:
 *
 * - gzip with a second member, which librdkafka would skip in silence.
 * - LZ4 with a content size, which few clients write, and many check.
 */
export function hasSuspectFrame(batch: Uint8Array): boolean {
  const codec = codecOf(batch);
  const compressed = batch.subarray(BATCH_HEADER_BYTES);
  if (codec === "lz4") return lz4ContentBytesOf(compressed) !== null;
  return codec === "gzip" && mayHaveSecondMember(compressed);
}

/**
 * Whether the maximum timestamp in the header of an uncompressed batch is that of its records. This
 * runs for every batch, so it reads only the length and the timestamp of each record. Returns false
 * for anything unusual, which includes more headers than a reader accepts.
 */
export function hasExactMaxTimestamp(batch: Uint8Array): boolean {
  let deltaMax = -Infinity;
  let at = BATCH_HEADER_BYTES;
  // A header has at least two bytes, so only large records and batches can have too many.
  const countsAll = batch.length > 2 * BATCH_HEADERS_MAX;
  let allHeaders = 0;
  while (at < batch.length) {
    const length = shortVarintAt(batch, at);
    if (!(length > 0)) return false;
    while (batch[at++]! >= 0x80);
    deltaMax = Math.max(deltaMax, shortVarintAt(batch, at + 1)); // after the attributes
    if (countsAll || length > 2 * HEADERS_MAX) {
      const headers = headerCountAt(batch, at + 1);
      allHeaders += headers;
      if (!(headers <= HEADERS_MAX && allHeaders <= BATCH_HEADERS_MAX)) return false;
    }
    at += length;
  }
  return at === batch.length && firstTimestampOf(batch) + deltaMax === maxTimestampOf(batch);
}

/** Returns the number of headers of the record whose timestamp is at `at`, or NaN. */
function headerCountAt(batch: Uint8Array, at: number): number {
  // The timestamp and the offset are only a varint. The key and the value have bytes after it.
  for (let field = 0; field < 4; field++) {
    const lengthBytes = field < 2 ? 0 : Math.max(0, shortVarintAt(batch, at));
    while (batch[at++]! >= 0x80);
    at += lengthBytes;
  }
  return at < batch.length ? shortVarintAt(batch, at) : NaN;
}

/** Returns the zigzag varint at `at`, or NaN if it has more than four bytes. */
function shortVarintAt(bytes: Uint8Array, at: number): number {
  for (let value = 0, shift = 0; shift < 28; shift += 7) {
    const byte = bytes[at++]!;
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return value >> 1 ^ -(value & 1);
  }
  return NaN;
}

function tooLargeError(): RecordBatchError {
  // On this error code, clients split the batch and retry.
  const text = `The decompressed batch exceeds the limit of ${DECOMPRESSED_BYTES_MAX} bytes.`;
  return new RecordBatchError("MESSAGE_TOO_LARGE", text);
}
