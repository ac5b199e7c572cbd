/**
 * Log records encoded back to back in one buffer. The same encoding is used between sockets, logs,
 * disks and replicas, so nothing is allocated per record.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | little-endian: bits 0–29 payload length in bytes; bits 30–31 the record's kind |
 * | n | payload |
 *
 * … repeated, without padding.
 *
 * | bits 31, 30 | kind | payload |
 * | ----------- | ---- | ------- |
 * | 0 0 | `entry` | a value |
 * | 1 0 | `control` | a value |
 * | 0 1 | `batch` | message count (4), maximum timestamp so far (8), then a Kafka record batch |
 * | 0 1 | `blank` | like `batch`, with the count's highest bit set: a gap record, which has offsets but no messages |
 *
 * A gap record either ends after the timestamp, or wraps a Kafka batch that only Kafka clients can
 * interpret. ⛔ Every offset must belong to a record. Recovery expects each frame to start at
 * exactly the next offset, so it would treat everything after an unrecorded gap as a torn write and
 * truncate it.
 *
 * Timestamps are signed milliseconds since the Unix epoch. Each record stores the segment's maximum
 * timestamp up to and including itself. That value never decreases, which allows a binary search by
 * time.
 *
 * **Positions and offsets count messages, not records**: a `batch` occupies one of each per
 * message. A record is never split, so a position may fall inside a record. Use
 * {@link splitRecords} to advance by `n` positions.
 *
 * @module
 */

import {
  asInt32,
  assertLocal,
  asU32,
  getU32,
  joinHalves,
  putU32,
  putU64,
  wrapInt32,
  wrapU32,
} from "../../world/mod.ts";

/** Size of the header before each payload, in bytes. */
export const RECORD_HEADER_BYTES = 4;
/** Maximum number of messages in a record. */
export const BATCH_MESSAGES_MAX: number = 2 ** 19;
/**
 * Maximum number of positions (messages and control records) in a frame or journal record. ⛔ Their
 * count fields have 32 bits, and the size limits don't prevent an overflow. A gap record takes a
 * few bytes and stands for many removed messages, so 128 KiB of them can span 2^32 positions.
 */
export const FRAME_POSITIONS_MAX: number = 2 ** 31;
const LENGTH_MASK = 0x3fffffff;
/** Flag in the message count that marks a gap record. */
const BLANK_BIT = 0x80000000;
const KIND_SHIFT = 30;
const MESSAGES_BYTES = 4;
const TIMESTAMP_BYTES = 8;
/** Size of the fields that precede the Kafka batch in its record, in bytes. */
const BATCH_PREFIX_BYTES = MESSAGES_BYTES + TIMESTAMP_BYTES;
/** Sentinel for a record without a timestamp. */
const NO_TIMESTAMP = -1;

/** Record kinds, as encoded in the length word. */
enum Kind {
  Entry,
  Batch,
  Control,
}

/** Encodes the 4-byte header of a record. */
function lengthWord(lengthBytes: number, kind: Kind): number {
  assertLocal(lengthBytes <= LENGTH_MASK, "a record must be smaller than 1 GiB");
  return wrapU32(lengthBytes | kind << KIND_SHIFT);
}

/** Encodes the 4-byte header of a control record with the given payload length. */
export function controlLengthWord(lengthBytes: number): number {
  return lengthWord(lengthBytes, Kind.Control);
}

/** A view of consecutive encoded log records. It does not own `bytes`. */
export interface RecordBatch {
  /** The encoded records, with no leading or trailing bytes. */
  readonly bytes: Uint8Array;
  /** Number of positions: one per message and one per control record. */
  readonly count: number;
  /** Number of offsets: one per message. */
  readonly entryCount: number;
}

/** The fields that precede a Kafka batch in its log record. */
export interface BatchPrefix {
  readonly messages: number;
  readonly timestampMs: number;
  readonly isBlank?: boolean;
}

/** Encodes records into a growable buffer that is reused after `clear`. */
export class RecordBatchBuilder implements RecordBatch {
  #buffer: Uint8Array;
  #view: DataView;
  /**
   * The last view returned by `bytes`. It is cached, because successive batches often have the same
   * length.
   */
  #bytes: Uint8Array | null = null;
  #length = 0;
  #count = 0;
  #entryCount = 0;

  constructor(capacityBytes = 4096) {
    this.#buffer = new Uint8Array(capacityBytes);
    this.#view = new DataView(this.#buffer.buffer);
  }

  /** A view of the records so far. Valid until the next `add` or `clear`. */
  get bytes(): Uint8Array {
    if (this.#bytes?.length === this.#length) return this.#bytes;
    this.#bytes = this.#buffer.subarray(0, this.#length);
    return this.#bytes;
  }
  get count(): number {
    return this.#count;
  }
  get entryCount(): number {
    return this.#entryCount;
  }
  get lengthBytes(): number {
    return this.#length;
  }
  /** Number of bytes that fit without growing the buffer. */
  get capacityBytes(): number {
    return this.#buffer.length;
  }

  /** Appends a copy of `source[start, end)` as one record without a timestamp. */
  add(
    source: Uint8Array,
    start = 0,
    end: number = source.length,
    kind: "entry" | "control" = "entry",
  ): void {
    const length = end - start;
    const next = this.#length + RECORD_HEADER_BYTES + length;
    if (next > this.#buffer.length) this.#grow(next);
    const isControl = kind === "control";
    this.#view.setUint32(
      this.#length,
      asU32(lengthWord(length, isControl ? Kind.Control : Kind.Entry)),
      true,
    );
    this.#buffer.set(
      start === 0 && end === source.length ? source : source.subarray(start, end),
      this.#length + RECORD_HEADER_BYTES,
    );
    this.#length = next;
    this.#count++;
    if (!isControl) this.#entryCount++;
  }

  /**
   * Appends a copy of a Kafka batch.
   *
   * @param batch.messages Number of messages, from 1 to {@link BATCH_MESSAGES_MAX}.
   * @param batch.isBlank Write a gap record, which occupies `messages` offsets. `source` may then
   * be empty.
   * @param batch.timestampMs The segment's maximum timestamp up to and including this batch.
   */
  addBatch(source: Uint8Array, batch: BatchPrefix): void {
    const at = this.beginBatch(source.length);
    this.#buffer.set(source, at);
    this.endBatch(at + source.length, batch);
  }

  /**
   * Reserves space for a batch that the caller writes in place, and returns its start index in
   * {@link buffer}.
   */
  beginBatch(lengthBytesMax: number): number {
    const at = this.#length + RECORD_HEADER_BYTES + BATCH_PREFIX_BYTES;
    const next = at + lengthBytesMax;
    if (next > this.#buffer.length) this.#grow(next);
    return at;
  }

  /** Completes the batch that the caller wrote to {@link buffer}, up to index `end`. */
  endBatch(end: number, { isBlank, messages, timestampMs }: BatchPrefix): void {
    assertLocal(
      messages > 0 && messages <= BATCH_MESSAGES_MAX,
      "the message count of a record must be in range",
    );
    const at = this.#length + RECORD_HEADER_BYTES;
    const length = end - at;
    this.#view.setUint32(this.#length, asU32(lengthWord(length, Kind.Batch)), true);
    this.#view.setUint32(at, asU32(isBlank ? messages + BLANK_BIT : messages), true);
    putU64(this.#view, at + MESSAGES_BYTES, timestampMs);
    this.#length = end;
    this.#count += messages;
    this.#entryCount += messages;
  }

  /** The backing buffer. ⚠ It is replaced whenever the builder grows. */
  get buffer(): Uint8Array {
    return this.#buffer;
  }

  /** Appends a copy of `count` already encoded entries from `source[start, end)`. */
  addPacked(source: Uint8Array, start: number, end: number, count: number): void {
    const next = this.#length + end - start;
    if (next > this.#buffer.length) this.#grow(next);
    this.#buffer.set(source.subarray(start, end), this.#length);
    this.#length = next;
    this.#count += count;
    this.#entryCount += count;
  }

  /** Removes all records, but retains the buffer. */
  clear(): void {
    this.#length = 0;
    this.#count = 0;
    this.#entryCount = 0;
  }

  /** Returns a batch that owns a copy of the bytes. */
  copy(): RecordBatch {
    return {
      bytes: this.#buffer.slice(0, this.#length),
      count: this.#count,
      entryCount: this.#entryCount,
    };
  }

  #grow(needBytes: number): void {
    const grown = new Uint8Array(Math.max(needBytes, this.#buffer.length * 2));
    grown.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = grown;
    this.#view = new DataView(grown.buffer);
    this.#bytes = null;
  }
}

/** Returns a batch that contains one record. */
export function batchOf(
  payload: Uint8Array,
  kind: "entry" | "control" = "entry",
): RecordBatch {
  const builder = new RecordBatchBuilder(payload.length + RECORD_HEADER_BYTES);
  builder.add(payload, 0, payload.length, kind);
  const { bytes, count, entryCount } = builder;
  return { bytes, count, entryCount };
}

/**
 * Iterates over encoded records without allocating:
 * `while (reader.next()) use(reader.start, reader.end)`.
 */
export class RecordReader {
  readonly bytes: Uint8Array;
  /** Index of the current record's header in `bytes`. */
  recordStart = 0;
  /** Start index of the current value. For a batch record, the value is the Kafka batch. */
  start = 0;
  /** End index of the current record, where the next header starts. */
  end = 0;
  isControl = false;
  isBatch = false;
  /** Whether the current record is a gap record, which has offsets but no messages. */
  isBlank = false;
  /**
   * Number of positions in the current record: the message count of a batch or gap record,
   * otherwise 1.
   */
  positions = 0;

  /** Avoids a `DataView`, which costs more to create than reading a small batch. */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  /**
   * Advances to the next record, or returns false at the end. The bytes must already have been
   * validated.
   */
  next(): boolean {
    const at = this.end;
    if (at === this.bytes.length) return false;
    assertLocal(at + RECORD_HEADER_BYTES <= this.bytes.length, "truncated record header");
    const word = getU32(this.bytes, at);
    const kind = word >>> KIND_SHIFT;
    this.recordStart = at;
    this.start = at + RECORD_HEADER_BYTES;
    this.end = this.start + (word & LENGTH_MASK);
    assertLocal(this.end <= this.bytes.length, "truncated record");
    this.isControl = kind === Kind.Control;
    this.isBatch = false;
    this.isBlank = false;
    this.positions = 1;
    if (kind !== Kind.Batch) return true;
    assertLocal(this.start + BATCH_PREFIX_BYTES <= this.end, "truncated batch prefix");
    const messages = getU32(this.bytes, this.start);
    this.isBlank = messages >= BLANK_BIT;
    this.isBatch = !this.isBlank;
    this.positions = messages & ~BLANK_BIT;
    this.start += BATCH_PREFIX_BYTES;
    return true;
  }

  /** Number of offsets in the current record. */
  get offsets(): number {
    return this.isControl ? 0 : this.positions;
  }

  /**
   * The segment's maximum timestamp up to the end of this batch or gap record. -1 for other
   * records.
   */
  get largestTimestampMs(): number {
    if (!this.isBatch && !this.isBlank) return NO_TIMESTAMP;
    const at = this.start - TIMESTAMP_BYTES;
    return joinHalves(getU32(this.bytes, at), wrapInt32(getU32(this.bytes, at + 4)));
  }
  set largestTimestampMs(timestampMs: number) {
    assertLocal(this.isBatch || this.isBlank, "the record must be a batch or a gap");
    const at = this.start - TIMESTAMP_BYTES;
    putU32(this.bytes, at, wrapU32(timestampMs));
    putU32(this.bytes, at + 4, wrapU32(asInt32(Math.floor(timestampMs / 2 ** 32))));
  }

  /** Converts the current batch to a gap record, in place. */
  blankMessages(): void {
    assertLocal(this.isBatch, "the record must be a batch");
    putU32(this.bytes, this.start - BATCH_PREFIX_BYTES, this.positions + BLANK_BIT);
    this.isBatch = false;
    this.isBlank = true;
  }

  /** A view of the current value. */
  payload(): Uint8Array {
    return this.bytes.subarray(this.start, this.end);
  }
}

/** Totals for a sequence of encoded records. */
export interface RecordCounts {
  /** See {@link RecordBatch}. */
  count: number;
  entryCount: number;
  /** Size of the values, control records and Kafka batches, excluding headers. */
  payloadBytes: number;
}

/**
 * Counts encoded records. Returns `null` if a header is invalid or the last record is incomplete.
 */
export function countRecords(bytes: Uint8Array): RecordCounts | null {
  let at = 0;
  let count = 0;
  let entryCount = 0;
  let payloadBytes = 0;
  while (at < bytes.length) {
    if (at + RECORD_HEADER_BYTES > bytes.length) return null;
    const word = getU32(bytes, at);
    const start = at + RECORD_HEADER_BYTES;
    at = start + (word & LENGTH_MASK);
    if (at > bytes.length) return null;
    const kind = word >>> KIND_SHIFT;
    let positions = 1;
    payloadBytes += at - start;
    if (kind === Kind.Batch) {
      positions = start + BATCH_PREFIX_BYTES <= at ? getU32(bytes, start) & ~BLANK_BIT : 0;
      if (positions === 0 || positions > BATCH_MESSAGES_MAX) return null;
      payloadBytes -= BATCH_PREFIX_BYTES;
    } else if (kind > Kind.Control) return null;
    count += positions;
    if (kind !== Kind.Control) entryCount += positions;
  }
  return { count, entryCount, payloadBytes };
}

/**
 * Decodes a batch, gap or control record at `at` in unverified bytes. Returns `null` if there can
 * be none.
 */
export function peekRecord(
  bytes: Uint8Array,
  at: number,
): { payload: Uint8Array; offsets: number; end: number } | null {
  if (at + RECORD_HEADER_BYTES > bytes.length) return null;
  const word = getU32(bytes, at);
  const end = at + RECORD_HEADER_BYTES + (word & LENGTH_MASK);
  if (word >>> KIND_SHIFT === Kind.Entry || end > bytes.length) return null;
  const reader = new RecordReader(bytes.subarray(at, end));
  if (countRecords(reader.bytes) === null) return null;
  reader.next();
  return { payload: reader.payload(), offsets: reader.offsets, end };
}

/** Returns whether any record is neither a control record nor a gap record. */
export function hasMessages({ bytes, entryCount }: RecordBatch): boolean {
  if (entryCount === 0) return false;
  const reader = new RecordReader(bytes);
  while (reader.next()) if (!reader.isControl && !reader.isBlank) return true;
  return false;
}

/**
 * Returns the payload size of a batch, or `null` if its bytes are malformed or do not match its
 * counts.
 */
export function payloadBytesOf({ bytes, count, entryCount }: RecordBatch): number | null {
  const counted = countRecords(bytes);
  const isValid = counted?.count === count && counted.entryCount === entryCount;
  return isValid ? counted.payloadBytes : null;
}

/**
 * Splits encoded records after the first `positions` positions. Both halves are views.
 *
 * A record is never split. The caller must ensure that `positions` is on a record boundary.
 */
export function splitRecords(
  records: RecordBatch,
  positions: number,
): { before: RecordBatch; after: RecordBatch } {
  const { bytes, count, entryCount } = records;
  if (positions === count) return { before: records, after: NO_RECORDS };
  if (positions === 0) return { before: NO_RECORDS, after: records };
  const reader = new RecordReader(bytes);
  let at = 0;
  let offsets = 0;
  while (at < positions && reader.next()) {
    at += reader.positions;
    offsets += reader.offsets;
  }
  assertLocal(at === positions, "the split must be on a record boundary");
  return {
    before: { bytes: bytes.subarray(0, reader.end), count: at, entryCount: offsets },
    after: {
      bytes: bytes.subarray(reader.end),
      count: count - at,
      entryCount: entryCount - offsets,
    },
  };
}

/** An empty batch. */
export const NO_RECORDS: RecordBatch = Object.freeze({
  bytes: new Uint8Array(0),
  count: 0,
  entryCount: 0,
});
