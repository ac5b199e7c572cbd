/**
 * Records packed in one buffer. They have this form on the whole way from a socket to the log, to
 * the disk and to replicas, and back, so nothing is allocated per record.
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
 * | 0 1 | `batch` | number of messages (4), largest timestamp so far (8), then a batch as Kafka clients send it |
 * | 0 1 | `blank` | the same, and the number's highest bit is set: it takes offsets, and has no messages |
 *
 * A blank is a batch that only Kafka's clients understand, or a gap: then nothing follows. ⛔ Each offset is in one record.
 * Recovery wants the next frame at exactly the next offset. If a gap had no record, all behind it would look torn, and be cut.
 *
 * Timestamps are signed milliseconds since 1970. The largest one of the segment, up to and including the record, rises
 * from record to record, so that a time can be looked up by a binary search.
 *
 * **Positions and offsets count messages, not records**: a `batch` takes as many as it has messages.
 * ⛔ It is never divided. So a position may be inside a record, and whoever goes `n` positions ahead calls
 * {@link splitRecords}.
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

/** Bytes before each payload. */
export const RECORD_HEADER_BYTES = 4;
/** The most messages in a record. */
export const BATCH_MESSAGES_MAX: number = 2 ** 19;
/**
 * The most positions in a frame or a journal record. ⛔ Their counts have 32 bits, and no limit of bytes
 * implies this one: 128 KiB of gap records take 2^32 positions.
 */
export const FRAME_POSITIONS_MAX: number = 2 ** 31;
const LENGTH_MASK = 0x3fffffff;
/** Set in a record's number of messages when it has none. */
const BLANK_BIT = 0x80000000;
const KIND_SHIFT = 30;
const MESSAGES_BYTES = 4;
const TIMESTAMP_BYTES = 8;
/** Bytes before the batch in its record. */
const BATCH_PREFIX_BYTES = MESSAGES_BYTES + TIMESTAMP_BYTES;
/** The timestamp of a record that has none. */
const NO_TIMESTAMP = -1;

/** The kinds as they are in a length word. */
enum Kind {
  Entry,
  Batch,
  Control,
}

/** The first 4 bytes of a record. */
function lengthWord(lengthBytes: number, kind: Kind): number {
  assertLocal(lengthBytes <= LENGTH_MASK, "a record is shorter than 1 GiB");
  return wrapU32(lengthBytes | kind << KIND_SHIFT);
}

/** The first 4 bytes of a control record with a payload of this length. */
export function controlLengthWord(lengthBytes: number): number {
  return lengthWord(lengthBytes, Kind.Control);
}

/** Adjacent packed records. A view: it does not own `bytes`. */
export interface RecordBatch {
  /** Exactly the packed records. */
  readonly bytes: Uint8Array;
  /** Number of positions that they take: one for each message and each control record. */
  readonly count: number;
  /** Number of offsets that they take: one for each message. */
  readonly entryCount: number;
}

/** What the record of a batch says besides it. */
export interface BatchLocation {
  readonly messages: number;
  readonly timestampMs: number;
  readonly isBlank?: boolean;
}

/** Packs records into a buffer that grows and is reused after `clear`. */
export class RecordBatchBuilder implements RecordBatch {
  #buffer: Uint8Array;
  #view: DataView;
  /** The last view of the buffer: often the next records have the same length. */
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
    return this.#bytes = this.#buffer.subarray(0, this.#length);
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
  /** Bytes that fit without growing the buffer. */
  get capacityBytes(): number {
    return this.#buffer.length;
  }

  /** Copies one record without a timestamp, `source[start, end)`, to the end. */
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
   * Copies a Kafka batch to the end.
   *
   * @param batch.messages Number of messages in it, 1 to {@link BATCH_MESSAGES_MAX}.
   * @param batch.isBlank It has no messages, and takes so many offsets. Without bytes it is a gap.
   * @param batch.timestampMs The largest timestamp of the segment up to and including this batch.
   */
  addBatch(source: Uint8Array, batch: BatchLocation): void {
    const at = this.beginBatch(source.length);
    this.#buffer.set(source, at);
    this.endBatch(at + source.length, batch);
  }

  /** For a batch that the caller writes: makes room, and returns where it begins in {@link buffer}. */
  beginBatch(lengthBytesMax: number): number {
    const at = this.#length + RECORD_HEADER_BYTES + BATCH_PREFIX_BYTES;
    const next = at + lengthBytesMax;
    if (next > this.#buffer.length) this.#grow(next);
    return at;
  }

  /** Adds the batch that was written up to `end` in {@link buffer}. */
  endBatch(end: number, { isBlank, messages, timestampMs }: BatchLocation): void {
    assertLocal(
      messages > 0 && messages <= BATCH_MESSAGES_MAX,
      "a record has a message, and not too many",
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

  /** ⚠ It is another one after a call that makes it grow. */
  get buffer(): Uint8Array {
    return this.#buffer;
  }

  /** Copies `count` entries that are already packed, `source[start, end)`, to the end. */
  addPacked(source: Uint8Array, start: number, end: number, count: number): void {
    const next = this.#length + end - start;
    if (next > this.#buffer.length) this.#grow(next);
    this.#buffer.set(source.subarray(start, end), this.#length);
    this.#length = next;
    this.#count += count;
    this.#entryCount += count;
  }

  /** Removes the records and keeps the buffer. */
  clear(): void {
    this.#length = 0;
    this.#count = this.#entryCount = 0;
  }

  /** A batch that owns a copy of the bytes. */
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

/** A batch of one record. */
export function batchOf(
  payload: Uint8Array,
  kind: "entry" | "control" = "entry",
): RecordBatch {
  const builder = new RecordBatchBuilder(payload.length + RECORD_HEADER_BYTES);
  builder.add(payload, 0, payload.length, kind);
  const { bytes, count, entryCount } = builder;
  return { bytes, count, entryCount };
}

/** Iterates over packed records without allocating: `while (reader.next()) use(reader.start, reader.end)`. */
export class RecordReader {
  readonly bytes: Uint8Array;
  /** Where the current record's header starts in `bytes`. */
  recordStart = 0;
  /** Where its value starts: for a batch the Kafka batch. */
  start = 0;
  /** Where it ends, and the next record's header starts. */
  end = 0;
  isControl = false;
  isBatch = false;
  /** It takes offsets, and has no messages. */
  isBlank = false;
  /** Number of positions that the current record takes: its number of messages, 1 for others. */
  positions = 0;

  /** It makes no `DataView`: that would cost more than to read a short batch. */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  /** Moves to the next record; false at the end. The bytes were checked before: a bad length is a bug. */
  next(): boolean {
    const at = this.end;
    if (at === this.bytes.length) return false;
    assertLocal(at + RECORD_HEADER_BYTES <= this.bytes.length, "a record header is whole");
    const word = getU32(this.bytes, at);
    const kind = word >>> KIND_SHIFT;
    this.recordStart = at;
    this.start = at + RECORD_HEADER_BYTES;
    this.end = this.start + (word & LENGTH_MASK);
    assertLocal(this.end <= this.bytes.length, "a record is whole");
    this.isControl = kind === Kind.Control;
    this.isBatch = this.isBlank = false;
    this.positions = 1;
    if (kind !== Kind.Batch) return true;
    assertLocal(this.start + BATCH_PREFIX_BYTES <= this.end, "a batch's record has its prefix");
    const messages = getU32(this.bytes, this.start);
    this.isBlank = messages >= BLANK_BIT;
    this.isBatch = !this.isBlank;
    this.positions = messages & ~BLANK_BIT;
    this.start += BATCH_PREFIX_BYTES;
    return true;
  }

  /** Number of offsets that the current record takes. */
  get offsets(): number {
    return this.isControl ? 0 : this.positions;
  }

  /** For a batch or blank: the largest timestamp of the segment up to its end. -1 for others. */
  get largestTimestampMs(): number {
    if (!this.isBatch && !this.isBlank) return NO_TIMESTAMP;
    const at = this.start - TIMESTAMP_BYTES;
    return joinHalves(getU32(this.bytes, at), wrapInt32(getU32(this.bytes, at + 4)));
  }
  set largestTimestampMs(timestampMs: number) {
    assertLocal(this.isBatch, "the record has a timestamp");
    const at = this.start - TIMESTAMP_BYTES;
    putU32(this.bytes, at, wrapU32(timestampMs));
    putU32(this.bytes, at + 4, wrapU32(asInt32(Math.floor(timestampMs / 2 ** 32))));
  }

  /** Turns the current batch into a blank, in the bytes. */
  blankMessages(): void {
    assertLocal(this.isBatch, "the record has messages");
    putU32(this.bytes, this.start - BATCH_PREFIX_BYTES, this.positions + BLANK_BIT);
    this.isBatch = false;
    this.isBlank = true;
  }

  /** A view of the current value. */
  payload(): Uint8Array {
    return this.bytes.subarray(this.start, this.end);
  }
}

/** What packed records take. */
export interface RecordCounts {
  /** See {@link RecordBatch}. */
  count: number;
  entryCount: number;
  /** Bytes of the values, control records and batches alone. */
  payloadBytes: number;
}

/** Counts packed records. `null` if the bytes are not a whole number of records, as far as their headers say. */
export function countRecords(bytes: Uint8Array): RecordCounts | null {
  const counts = { count: 0, entryCount: 0, payloadBytes: 0 };
  return countInto(counts, bytes) ? counts : null;
}

/** The same with a result that the compiler needn't allocate. */
function countInto(counts: RecordCounts, bytes: Uint8Array): boolean {
  let at = 0, count = 0, entryCount = 0, payloadBytes = 0;
  while (at < bytes.length) {
    if (at + RECORD_HEADER_BYTES > bytes.length) return false;
    const word = getU32(bytes, at);
    const start = at + RECORD_HEADER_BYTES;
    at = start + (word & LENGTH_MASK);
    if (at > bytes.length) return false;
    const kind = word >>> KIND_SHIFT;
    let positions = 1;
    payloadBytes += at - start;
    if (kind === Kind.Batch) {
      positions = start + BATCH_PREFIX_BYTES <= at ? getU32(bytes, start) & ~BLANK_BIT : 0;
      if (positions === 0 || positions > BATCH_MESSAGES_MAX) return false;
      payloadBytes -= BATCH_PREFIX_BYTES;
    } else if (kind > Kind.Control) return false;
    count += positions;
    if (kind !== Kind.Control) entryCount += positions;
  }
  counts.count = count;
  counts.entryCount = entryCount;
  counts.payloadBytes = payloadBytes;
  return true;
}

/** Whether any record is neither a control record nor a blank. */
export function hasMessages({ bytes, entryCount }: RecordBatch): boolean {
  if (entryCount === 0) return false;
  const reader = new RecordReader(bytes);
  while (reader.next()) if (!reader.isControl && !reader.isBlank) return true;
  return false;
}

/** Payload bytes of a batch; `null` if it doesn't take what it says. */
export function payloadBytesOf({ bytes, count, entryCount }: RecordBatch): number | null {
  const counted = { count: 0, entryCount: 0, payloadBytes: 0 };
  const isRight = countInto(counted, bytes) && counted.count === count &&
    counted.entryCount === entryCount;
  return isRight ? counted.payloadBytes : null;
}

/**
 * Splits packed records before the record at `positions`. The parts are views.
 *
 * ⛔ A record is never divided: that one begins there is up to the caller.
 */
export function splitRecords(
  records: RecordBatch,
  positions: number,
): { before: RecordBatch; after: RecordBatch } {
  const { bytes, count, entryCount } = records;
  if (positions === count) return { before: records, after: NO_RECORDS };
  if (positions === 0) return { before: NO_RECORDS, after: records };
  const reader = new RecordReader(bytes);
  let at = 0, offsets = 0;
  while (at < positions && reader.next()) {
    at += reader.positions;
    offsets += reader.offsets;
  }
  assertLocal(at === positions, "records are split between two of them");
  return {
    before: { bytes: bytes.subarray(0, reader.end), count: at, entryCount: offsets },
    after: {
      bytes: bytes.subarray(reader.end),
      count: count - at,
      entryCount: entryCount - offsets,
    },
  };
}

/** Not a single record. */
export const NO_RECORDS: RecordBatch = Object.freeze({
  bytes: new Uint8Array(0),
  count: 0,
  entryCount: 0,
});
