/**
 * Encodes `PUT` values and internal records as record batches, so that the log has a single message
 * format. See record_batch.ts and records.ts for the layout. Messages have no headers, and only
 * {@link KeyedMessages} have keys.
 *
 * @module
 */

import {
  type Crc32c,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../storage/mod.ts";
import { asU32, ByteWriter, type Clock } from "../../world/mod.ts";
import { compressRecords } from "./codecs.ts";
import {
  BATCH_HEADER_BYTES,
  encodeBatchHeader,
  finishBatch,
  NO_PRODUCER,
  setCodec,
} from "./record_batch.ts";

/**
 * Target batch size. Larger appends are split, because reading one message requires reading its
 * entire batch.
 */
const BATCH_BYTES_MAX = 16 * 1024;
/** Maximum size of the buffer that is retained between appends. */
const RETAINED_BYTES_MAX = 2 * 1024 * 1024;
/**
 * Maximum record overhead: 5 bytes for each of two lengths, 3 for the offset delta, and 4 fixed
 * bytes.
 */
const MESSAGE_HEAD_BYTES_MAX = 17;
/** One byte each for the attributes, the timestamp delta and the header count. */
const FIXED_BYTES = 3;
/** The varint encoding of -1, the length of a null key or value. */
const NULL_LENGTH = 1;
/** {@link KeyedMessages} are compressed if their average key size exceeds this many bytes. */
const LONG_KEY_BYTES = 128;
/** A batch with fewer messages is never compressed. */
const COMPRESSED_MESSAGES_MIN = 4;
/**
 * Time for which a timestamp is cached, in milliseconds. Computing one compares the clocks of all
 * nodes.
 */
const TIMESTAMP_CACHE_MS = 1;

/**
 * Collects internal messages with keys. Each key and value is stored in Kafka's record encoding.
 */
export class KeyedMessages {
  count = 0;
  readonly #writer = new ByteWriter(256);
  #keyBytes = 0;

  /**
   * Whether the batches should be compressed. Long keys are repetitive, such as a group id for each
   * partition.
   */
  get hasLargeKeys(): boolean {
    return this.#keyBytes > LONG_KEY_BYTES * this.count;
  }

  get bytes(): Uint8Array {
    return this.#writer.view;
  }

  /** Returns a view of each encoded message. */
  views(): Uint8Array[] {
    const views: Uint8Array[] = [];
    for (const each = new RecordReader(this.bytes); each.next();) views.push(each.payload());
    return views;
  }

  /** Adds a message. A `null` value is a tombstone. */
  addMessage(key: Uint8Array, value: Uint8Array | null): void {
    const valueBytes = value === null ? 1 : varintBytes(value.length) + value.length;
    this.#writer.u32(varintBytes(key.length) + key.length + valueBytes);
    this.#addField(key);
    this.#keyBytes += key.length;
    if (value === null) this.#writer.u8(NULL_LENGTH);
    else this.#addField(value);
    this.count++;
  }

  #addField(field: Uint8Array): void {
    let rest = asU32(2 * field.length);
    for (; rest >= 128; rest >>>= 7) this.#writer.u8(rest & 127 | 128);
    this.#writer.u8(rest).raw(field);
  }
}

/**
 * Encodes appends into batches, in a reusable buffer. All segment writers on a node share one
 * instance.
 */
export class ValueBatches {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #crc32c: Crc32c;
  /** The cached timestamp, and its expiry time. */
  #cachedMs = 0;
  #cacheExpiryMs = -Infinity;
  #ownBuffer = new RecordBatchBuilder();
  /**
   * The output buffer, the number of batches so far, and an upper bound for the size of the
   * remaining messages.
   */
  #records = this.#ownBuffer;
  #batches = 0;
  #remainingBytes = 0;
  /** A template batch header with `#timestampMs`. */
  readonly #header = new Uint8Array(BATCH_HEADER_BYTES);
  #timestampMs = -1;
  #batchBytesMax = BATCH_BYTES_MAX;
  #hasKeys = false;
  #isCompressing = false;
  /** The current batch: its start, its current end, its maximum end, and its message count. */
  #start = 0;
  #end = 0;
  #endMax = 0;
  #messages = 0;

  constructor({ clock, crc32c }: { clock: Pick<Clock, "wallMs">; crc32c: Crc32c }) {
    this.#clock = clock;
    this.#crc32c = crc32c;
  }

  /**
   * Returns the timestamp for messages that are appended now.
   *
   * @param nowMs The current time on the monotonic clock.
   */
  dateMs(nowMs: number): number {
    if (nowMs >= this.#cacheExpiryMs) {
      this.#cachedMs = Math.round(this.#clock.wallMs());
      this.#cacheExpiryMs = nowMs + TIMESTAMP_CACHE_MS;
    }
    return this.#cachedMs;
  }

  /**
   * Encodes values or keyed messages as record batches. ⚠ The result is valid only until the next
   * call.
   */
  pack(entries: readonly Uint8Array[] | KeyedMessages, timestampMs: number): RecordBatch {
    const records = this.#ownBuffer;
    records.clear();
    this.encodeBatchesInto(records, entries, { timestampMs, batchBytesMax: Infinity });
    if (records.capacityBytes > RETAINED_BYTES_MAX) {
      this.#ownBuffer = new RecordBatchBuilder();
      this.#records = this.#ownBuffer;
    }
    return records;
  }

  /**
   * Appends the encoded batches to `records`, and returns their number. This runs for every `PUT`,
   * and is ten times as fast as the general-purpose `BatchWriter`. Only a batch with a single
   * message can exceed `batchBytesMax`.
   */
  encodeBatchesInto(
    records: RecordBatchBuilder,
    entries: readonly Uint8Array[] | KeyedMessages,
    { batchBytesMax, timestampMs }: { timestampMs: number; batchBytesMax: number },
  ): number {
    this.#records = records;
    this.#batchBytesMax = Math.min(batchBytesMax, BATCH_BYTES_MAX);
    if (timestampMs !== this.#timestampMs) this.#setTimestamp(timestampMs);
    this.#hasKeys = entries instanceof KeyedMessages;
    this.#isCompressing = entries instanceof KeyedMessages && entries.hasLargeKeys;
    this.#end = 0;
    this.#endMax = 0;
    this.#messages = 0;
    this.#batches = 0;
    this.#remainingBytes = 0;
    const values = entries instanceof KeyedMessages ? entries.views() : entries;
    for (const { length } of values) this.#remainingBytes += MESSAGE_HEAD_BYTES_MAX + length;
    for (const value of values) this.#add(value);
    this.#endBatch();
    this.#records = this.#ownBuffer;
    return this.#batches;
  }

  #add(value: Uint8Array): void {
    const valueBytes = value.length;
    if (this.#end + MESSAGE_HEAD_BYTES_MAX + valueBytes > this.#endMax) {
      this.#beginBatch(valueBytes);
    }
    const { buffer } = this.#records;
    const index = this.#messages++;
    const bodyBytes = FIXED_BYTES + varintBytes(index) + valueBytes +
      (this.#hasKeys ? 0 : 1 + varintBytes(valueBytes));
    let to = putVarint(buffer, this.#end, bodyBytes);
    buffer[to++] = 0;
    buffer[to++] = 0;
    to = putVarint(buffer, to, index);
    if (!this.#hasKeys) {
      buffer[to++] = NULL_LENGTH;
      to = putVarint(buffer, to, valueBytes);
    }
    buffer.set(value, to);
    to += valueBytes;
    buffer[to] = 0;
    this.#end = to + 1;
    this.#remainingBytes -= MESSAGE_HEAD_BYTES_MAX + valueBytes;
  }

  /** Starts a batch. `valueBytes` is the size of its first message. */
  #beginBatch(valueBytes: number): void {
    this.#endBatch();
    const neededBytes = BATCH_HEADER_BYTES + MESSAGE_HEAD_BYTES_MAX + valueBytes;
    const targetBytes = Math.min(this.#batchBytesMax, BATCH_HEADER_BYTES + this.#remainingBytes);
    const lengthMax = Math.max(targetBytes, neededBytes);
    this.#batches++;
    const start = this.#records.beginBatch(lengthMax);
    this.#start = start;
    this.#records.buffer.set(this.#header, start);
    this.#end = start + BATCH_HEADER_BYTES;
    this.#endMax = start + lengthMax;
  }

  #endBatch(): void {
    const messages = this.#messages;
    if (messages === 0) return;
    if (this.#isCompressing && messages >= COMPRESSED_MESSAGES_MIN) this.#compress();
    const end = this.#end;
    this.#messages = 0;
    finishBatch(this.#records.buffer, {
      at: this.#start,
      end,
      lastOffsetDelta: messages - 1,
      recordCount: messages,
      maxTimestampMs: this.#timestampMs,
    }, this.#crc32c);
    this.#records.endBatch(end, { messages, timestampMs: this.#timestampMs });
  }

  /** Compresses the records of the current batch in place, if that reduces their size. */
  #compress(): void {
    const batch = this.#records.buffer.subarray(this.#start, this.#end);
    const compressed = compressRecords("zstd", batch.subarray(BATCH_HEADER_BYTES));
    if (BATCH_HEADER_BYTES + compressed.length >= batch.length) return;
    batch.set(compressed, BATCH_HEADER_BYTES);
    setCodec(batch, "zstd");
    this.#end = this.#start + BATCH_HEADER_BYTES + compressed.length;
  }

  #setTimestamp(timestampMs: number): void {
    this.#timestampMs = timestampMs;
    const times = { baseTimestampMs: timestampMs, maxTimestampMs: timestampMs };
    const empty = { baseOffset: 0, leaderEpoch: 0, lastOffsetDelta: -1, recordCount: 0 };
    encodeBatchHeader(this.#header, { ...NO_PRODUCER, ...times, ...empty }, () => 0);
  }
}

/** Returns the size of a batch that has only one value of this size, and no key. */
export function singleValueBatchBytes(valueBytes: number): number {
  // The offset delta and the null key have one byte each.
  const bodyBytes = FIXED_BYTES + 2 + varintBytes(valueBytes) + valueBytes;
  return BATCH_HEADER_BYTES + varintBytes(bodyBytes) + bodyBytes;
}

/** Returns the size of a non-negative number as a zigzag varint. */
function varintBytes(value: number): number {
  return value < 2 ** 6 ? 1 : value < 2 ** 13 ? 2 : value < 2 ** 20 ? 3 : value < 2 ** 27 ? 4 : 5;
}

function putVarint(bytes: Uint8Array, at: number, value: number): number {
  let rest = asU32(2 * value);
  for (; rest >= 128; rest >>>= 7) bytes[at++] = rest & 127 | 128;
  bytes[at] = rest;
  return at + 1;
}
