/**
 * Packs the values of `PUT`, and the cluster's own entries, into record batches, so that the log has one form of messages. The
 * layout is in record_batch.ts and records.ts: each message has a value, no headers, and no key unless it is one of
 * {@link KeyedMessages}.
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

/** Longer appends get several batches: a read of one message must read a whole one. */
const BATCH_BYTES_MAX = 16 * 1024;
/** A longer append leaves no buffer of its size behind. */
const KEPT_BYTES_MAX = 2 * 1024 * 1024;
/** The most bytes of a message besides its value: 5 for each of two lengths, 3 for its offset, 4 others. */
const MESSAGE_HEAD_BYTES_MAX = 17;
/** Attributes, the timestamp's difference, and no headers: a byte for each. */
const FIXED_BYTES = 3;
/** The signed number −1: there is no key, or no value. */
const ABSENT = 1;
/** {@link KeyedMessages} whose keys have more bytes than this on average are compressed. */
const LONG_KEY_BYTES = 128;
/** A batch with fewer messages is never compressed. */
const COMPRESSED_MESSAGES_MIN = 4;
/** How long a date is used again, milliseconds. To find one, the clocks of all nodes are compared. */
const DATE_MS = 1;

/** Messages with keys that the cluster writes itself. Each entry has the key and the value as a record has them. */
export class KeyedMessages {
  count = 0;
  readonly #writer = new ByteWriter(256);
  #keyBytes = 0;

  /** Whether its batches are compressed. Long keys repeat a name: that of a group, for each of its partitions. */
  get hasLongKeys(): boolean {
    return this.#keyBytes > LONG_KEY_BYTES * this.count;
  }

  get bytes(): Uint8Array {
    return this.#writer.view;
  }

  /** A view of each entry. */
  views(): Uint8Array[] {
    const views: Uint8Array[] = [];
    for (const each = new RecordReader(this.bytes); each.next();) views.push(each.payload());
    return views;
  }

  /** `value`: `null` for a tombstone. */
  addMessage(key: Uint8Array, value: Uint8Array | null): void {
    const valueBytes = value === null ? 1 : numberBytes(value.length) + value.length;
    this.#writer.u32(numberBytes(key.length) + key.length + valueBytes);
    this.#addField(key);
    this.#keyBytes += key.length;
    if (value === null) this.#writer.u8(ABSENT);
    else this.#addField(value);
    this.count++;
  }

  #addField(field: Uint8Array): void {
    let rest = asU32(2 * field.length);
    for (; rest >= 128; rest >>>= 7) this.#writer.u8(rest & 127 | 128);
    this.#writer.u8(rest).raw(field);
  }
}

/** The buffer is used again. So one is enough for a node. */
export class ValueBatches {
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #crc32c: Crc32c;
  /** The last date, and until when it is used. */
  #dateMs = 0;
  #untilMs = -Infinity;
  #own = new RecordBatchBuilder();
  /** Where the batches are written, how many there are, and at most how many bytes the remaining messages take. */
  #records = this.#own;
  #batches = 0;
  #leftBytes = 0;
  /** The header of a batch with `#timestampMs`. */
  readonly #header = new Uint8Array(BATCH_HEADER_BYTES);
  #timestampMs = -1;
  #hasKeys = false;
  #isCompressing = false;
  /** The batch that is being written: where it begins, where it ends so far and at most, and its messages. */
  #start = 0;
  #to = 0;
  #endMax = 0;
  #messages = 0;

  constructor({ clock, crc32c }: { clock: Pick<Clock, "wallMs">; crc32c: Crc32c }) {
    this.#clock = clock;
    this.#crc32c = crc32c;
  }

  /**
   * The date for what is appended now.
   *
   * @param nowMs The time by the clock.
   */
  dateMs(nowMs: number): number {
    if (nowMs >= this.#untilMs) {
      this.#dateMs = Math.round(this.#clock.wallMs());
      this.#untilMs = nowMs + DATE_MS;
    }
    return this.#dateMs;
  }

  /** Returns the record batches of values, or of keyed entries. ⚠ They are valid until the next call. */
  pack(entries: readonly Uint8Array[] | KeyedMessages, timestampMs: number): RecordBatch {
    const records = this.#own;
    records.clear();
    this.encodeBatchesInto(records, entries, timestampMs);
    if (records.capacityBytes > KEPT_BYTES_MAX) {
      this.#records = this.#own = new RecordBatchBuilder();
    }
    return records;
  }

  /**
   * Adds these batches to `records`, and returns their number. It runs for each `PUT`. `BatchWriter` takes ten times as long,
   * as it can write any message.
   */
  encodeBatchesInto(
    records: RecordBatchBuilder,
    entries: readonly Uint8Array[] | KeyedMessages,
    timestampMs: number,
  ): number {
    this.#records = records;
    if (timestampMs !== this.#timestampMs) this.#setTimestamp(timestampMs);
    this.#hasKeys = entries instanceof KeyedMessages;
    this.#isCompressing = entries instanceof KeyedMessages && entries.hasLongKeys;
    this.#to =
      this.#endMax =
      this.#messages =
      this.#batches =
      this.#leftBytes =
        0;
    const values = entries instanceof KeyedMessages ? entries.views() : entries;
    for (const { length } of values) this.#leftBytes += MESSAGE_HEAD_BYTES_MAX + length;
    for (const value of values) this.#add(value);
    this.#endBatch();
    this.#records = this.#own;
    return this.#batches;
  }

  #add(value: Uint8Array): void {
    const valueBytes = value.length;
    if (this.#to + MESSAGE_HEAD_BYTES_MAX + valueBytes > this.#endMax) this.#beginBatch(valueBytes);
    const { buffer } = this.#records;
    const index = this.#messages++;
    const bodyBytes = FIXED_BYTES + numberBytes(index) + valueBytes +
      (this.#hasKeys ? 0 : 1 + numberBytes(valueBytes));
    let to = putNumber(buffer, this.#to, bodyBytes);
    buffer[to++] = 0;
    buffer[to++] = 0;
    to = putNumber(buffer, to, index);
    if (!this.#hasKeys) {
      buffer[to++] = ABSENT;
      to = putNumber(buffer, to, valueBytes);
    }
    buffer.set(value, to);
    to += valueBytes;
    buffer[to] = 0;
    this.#to = to + 1;
    this.#leftBytes -= MESSAGE_HEAD_BYTES_MAX + valueBytes;
  }

  /** `valueBytes`: of its first message. */
  #beginBatch(valueBytes: number): void {
    this.#endBatch();
    const neededBytes = BATCH_HEADER_BYTES + MESSAGE_HEAD_BYTES_MAX + valueBytes;
    const usualBytes = Math.min(BATCH_BYTES_MAX, BATCH_HEADER_BYTES + this.#leftBytes);
    const lengthMax = Math.max(usualBytes, neededBytes);
    this.#batches++;
    const start = this.#start = this.#records.beginBatch(lengthMax);
    this.#records.buffer.set(this.#header, start);
    this.#to = start + BATCH_HEADER_BYTES;
    this.#endMax = start + lengthMax;
  }

  #endBatch(): void {
    const messages = this.#messages;
    if (messages === 0) return;
    if (this.#isCompressing && messages >= COMPRESSED_MESSAGES_MIN) this.#compress();
    const end = this.#to;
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

  /** Compresses the records of the current batch in place, if that makes them shorter. */
  #compress(): void {
    const batch = this.#records.buffer.subarray(this.#start, this.#to);
    const compressed = compressRecords("zstd", batch.subarray(BATCH_HEADER_BYTES));
    if (BATCH_HEADER_BYTES + compressed.length >= batch.length) return;
    batch.set(compressed, BATCH_HEADER_BYTES);
    setCodec(batch, "zstd");
    this.#to = this.#start + BATCH_HEADER_BYTES + compressed.length;
  }

  #setTimestamp(timestampMs: number): void {
    this.#timestampMs = timestampMs;
    const times = { baseTimestampMs: timestampMs, maxTimestampMs: timestampMs };
    const empty = { baseOffset: 0, leaderEpoch: 0, lastOffsetDelta: -1, recordCount: 0 };
    encodeBatchHeader(this.#header, { ...NO_PRODUCER, ...times, ...empty }, () => 0);
  }
}

/** The bytes of a signed number that isn't negative. */
function numberBytes(value: number): number {
  return value < 2 ** 6 ? 1 : value < 2 ** 13 ? 2 : value < 2 ** 20 ? 3 : value < 2 ** 27 ? 4 : 5;
}

function putNumber(bytes: Uint8Array, at: number, value: number): number {
  let rest = asU32(2 * value);
  for (; rest >= 128; rest >>>= 7) bytes[at++] = rest & 127 | 128;
  bytes[at] = rest;
  return at + 1;
}
