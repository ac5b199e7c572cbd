/**
 * Reads the records inside a batch, for clients that want single messages. `batch_writer.ts` writes them.
 *
 * | field                          | bytes                                |
 * | ------------------------------ | ------------------------------------ |
 * | length of what follows         | signed                               |
 * | attributes                     | 1, unused                            |
 * | timestamp − base timestamp     | signed                               |
 * | offset − base offset           | signed                               |
 * | key                            | signed length (-1: null), the bytes  |
 * | value                          | signed length (-1: null), the bytes  |
 * | header count, then each header | signed                               |
 * | header's name, UTF-8           | signed length, the bytes             |
 * | header's value                 | signed length (-1: null), the bytes  |
 *
 * A signed number has its sign in the lowest bit (n becomes 2n, or −2n − 1 if it is negative), and is written in groups
 * of 7 bits, the lowest first, at most 10 of them.
 *
 * @module
 */

import { decompressRecords } from "./codecs.ts";
import {
  type Message,
  MESSAGE_OVERHEAD_BYTES,
  type MessageHeader,
  NO_TIMESTAMP,
} from "./message.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  decodeBatchHeader,
  isTimestamp,
  mustHoldHeaders,
  RecordBatchError,
} from "./record_batch.ts";
import { ELEMENT_BYTES } from "./decompression_budget.ts";

const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });
const SIGNED_BYTES_MAX = 10;

/**
 * Reads a batch's messages one by one. Their bytes are views: of the batch, or of its unpacked records.
 *
 * @param decompressedBytesMax The most bytes that compressed records may have. Default: `DECOMPRESSED_BYTES_MAX`.
 * @throws {RecordBatchError} The batch is corrupt, or its records are too long. Messages before the bad one were
 * returned.
 */
export function* readMessages(
  batch: Uint8Array,
  decompressedBytesMax?: number,
): Generator<Message, void, undefined> {
  const reader = new BatchReader(batch, decompressedBytesMax);
  while (reader.next()) yield reader.message(reader.header.baseOffset + reader.offsetDelta);
}

/**
 * Checks that each message has a key: compaction keeps the last one of each. Returns how many bytes its records have,
 * unpacked.
 *
 * @throws {RecordBatchError} with the messages that have none, or if the batch can't be read.
 */
export function mustHaveKeys(batch: Uint8Array, decompressedBytesMax?: number): number {
  const without: number[] = [];
  const reader = new BatchReader(batch, decompressedBytesMax);
  for (let index = 0; reader.next(); index++) if (!reader.hasKey) without.push(index);
  if (without.length === 0) return reader.bytes.length;
  const text = "the topic's cleanup.policy is compact, so its messages need a key";
  throw new RecordBatchError("INVALID_RECORD", text, without);
}

/** Goes through a batch's messages without an object for each: `while (reader.next()) use(reader.start, reader.end)`. */
export class BatchReader {
  readonly header: BatchHeader;
  /** The records, unpacked. */
  readonly bytes: Uint8Array;
  /** Where the current message's value starts in `bytes`. */
  start = 0;
  /** Where it ends. A value of `null` has no bytes. */
  end = 0;
  offsetDelta = 0;
  /** Milliseconds since 1970; −1 if the message has none, or an impossible one. */
  timestampMs = 0;
  /** Where the current message's key is in `bytes`. */
  keyStart = 0;
  keyEnd = 0;
  /** Where its record has the attributes, the offset, and the length of the key. */
  attributesAt = 0;
  offsetAt = 0;
  fieldsAt = 0;
  #left: number;
  #at = 0;
  /** Where the current record ends. */
  #recordEnd = 0;
  #hasKey = false;
  #hasValue = false;
  #headersAt = 0;
  #headers = 0;
  #allHeaders = 0;

  /** @throws {RecordBatchError} */
  constructor(batch: Uint8Array, decompressedBytesMax?: number) {
    const header = decodeBatchHeader(batch);
    const records = batch.subarray(BATCH_HEADER_BYTES, header.lengthBytes);
    this.header = header;
    this.bytes = decompressRecords(header.codec, records, decompressedBytesMax);
    this.#left = header.recordCount;
  }

  /**
   * The current message's offset, counted from the batch's first one. In a client's batch nobody may have checked
   * `offsetDelta`. Only compaction writes batches with fewer messages than offsets, and there it is right.
   */
  get place(): number {
    const { lastOffsetDelta, recordCount } = this.header;
    return recordCount > lastOffsetDelta ? recordCount - this.#left - 1 : this.offsetDelta;
  }

  get hasKey(): boolean {
    return this.#hasKey;
  }

  /** False for a tombstone. */
  get hasValue(): boolean {
    return this.#hasValue;
  }

  /** See `MessageReader.sizeBytes`. */
  get sizeBytes(): number {
    const fieldsBytes = this.keyEnd - this.keyStart + this.end - this.start +
      this.#recordEnd - this.#headersAt - 1;
    return MESSAGE_OVERHEAD_BYTES + fieldsBytes + ELEMENT_BYTES * this.#headers;
  }

  /** Moves to the next message; false at the end. @throws {RecordBatchError} */
  next(): boolean {
    this.#at = this.#recordEnd;
    this.#recordEnd = this.bytes.length;
    if (this.#left <= 0) {
      if (this.#at === this.#recordEnd) return false;
      throw corrupt(`Bytes follow the last record, at ${this.#at}.`);
    }
    this.#left--;
    const length = this.#signed();
    const recordEnd = this.#at + length;
    if (length < 0 || recordEnd > this.bytes.length) {
      throw corrupt(`The record before byte ${this.#at} has a length of ${length}.`);
    }
    this.#recordEnd = recordEnd;
    this.attributesAt = this.#at;
    this.#skip(1);
    const { baseTimestampMs, hasAppendTime, maxTimestampMs } = this.header;
    const timestampMs = baseTimestampMs + this.#signed();
    // ⛔ Only the header's times were checked when the batch came. A record may have any other.
    const own = isTimestamp(timestampMs) ? timestampMs : NO_TIMESTAMP;
    this.timestampMs = hasAppendTime ? maxTimestampMs : own;
    this.offsetAt = this.#at;
    this.offsetDelta = this.#signed();
    this.fieldsAt = this.#at;
    this.#readKeyAndValue();
    this.#headersAt = this.#at;
    this.#readHeaders(null);
    if (this.#at !== recordEnd) throw corrupt(`The record doesn't end at byte ${recordEnd}.`);
    return true;
  }

  /** Where the current message's record ends in `bytes`. */
  get recordEnd(): number {
    return this.#recordEnd;
  }

  /** Number of headers of the current message. */
  get headerCount(): number {
    return this.#headers;
  }

  /** The current message. Its bytes are views. */
  message(offset: number): Message {
    const { timestampMs } = this;
    const key = this.#hasKey ? this.bytes.subarray(this.keyStart, this.keyEnd) : null;
    const value = this.#hasValue ? this.bytes.subarray(this.start, this.end) : null;
    this.#at = this.#headersAt;
    return { offset, timestampMs, key, value, headers: this.#readHeaders([]) };
  }

  /** The fields of the current message, as views: key, value, and name and value of each header. */
  fields(): (Uint8Array | null)[] {
    const { bytes } = this;
    const fields = [
      this.#hasKey ? bytes.subarray(this.keyStart, this.keyEnd) : null,
      this.#hasValue ? bytes.subarray(this.start, this.end) : null,
    ];
    this.#at = this.#headersAt;
    for (let left = this.#signed(); left > 0; left--) {
      fields.push(this.#fieldView(), this.#fieldView());
    }
    return fields;
  }

  #fieldView(): Uint8Array | null {
    const length = this.#fieldLength();
    const start = this.#at;
    return length < 0 ? null : this.bytes.subarray(start, this.#skip(length));
  }

  #readKeyAndValue(): void {
    const keyBytes = this.#fieldLength();
    this.#hasKey = keyBytes >= 0;
    this.keyStart = this.#at;
    this.keyEnd = this.#skip(Math.max(keyBytes, 0));
    const valueBytes = this.#fieldLength();
    this.#hasValue = valueBytes >= 0;
    this.start = this.#at;
    this.end = this.#skip(Math.max(valueBytes, 0));
  }

  /** Adds the headers to `headers`, or only checks them. */
  #readHeaders<T extends MessageHeader[] | null>(headers: T): T {
    const count = this.#signed();
    if (count < 0) throw corrupt(`The record before byte ${this.#at} has ${count} headers.`);
    if (headers === null) {
      this.#headers = count;
      if (count > 0) this.#countHeaders(count);
    }
    for (let index = 0; index < count; index++) {
      const nameBytes = this.#fieldLength();
      if (nameBytes < 0) throw corrupt(`The header before byte ${this.#at} has no name.`);
      const nameAt = this.#at;
      const nameEnd = this.#skip(nameBytes);
      const valueBytes = this.#fieldLength();
      const valueAt = this.#at;
      const valueEnd = this.#skip(Math.max(valueBytes, 0));
      headers?.push({
        name: DECODER.decode(this.bytes.subarray(nameAt, nameEnd)),
        value: valueBytes < 0 ? null : this.bytes.subarray(valueAt, valueEnd),
      });
    }
    return headers;
  }

  #countHeaders(count: number): void {
    this.#allHeaders += count;
    const message = this.header.recordCount - this.#left - 1;
    mustHoldHeaders({ message, headers: count, allHeaders: this.#allHeaders });
  }

  /** -1: there is no such field. */
  #fieldLength(): number {
    const length = this.#signed();
    if (length < -1) throw corrupt(`The length before byte ${this.#at} is ${length}.`);
    return length;
  }

  /** Returns where the skipped bytes end. */
  #skip(lengthBytes: number): number {
    if (lengthBytes > this.#recordEnd - this.#at) {
      throw corrupt(
        `${lengthBytes} bytes expected at byte ${this.#at}, but the record ends at ${this.#recordEnd}.`,
      );
    }
    return this.#at += lengthBytes;
  }

  /** Rounded if it is beyond 2^53. Most have one or two bytes, and this much is inlined. */
  #signed(): number {
    const at = this.#at;
    if (at >= this.#recordEnd) return this.#longSigned();
    let value = this.bytes[at]!, end = at + 1;
    if (value >= 0x80) {
      if (end >= this.#recordEnd || this.bytes[end]! >= 0x80) return this.#longSigned();
      value = value & 0x7f | this.bytes[end++]! << 7;
    }
    this.#at = end;
    return value >> 1 ^ -(value & 1);
  }

  #longSigned(): number {
    let value = 0;
    let unit = 1;
    for (let length = 0; length < SIGNED_BYTES_MAX; length++) {
      if (this.#at >= this.#recordEnd) {
        throw corrupt(`A number doesn't end before byte ${this.#recordEnd}.`);
      }
      const byte = this.bytes[this.#at++]!;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
      unit *= 128;
    }
    throw corrupt(`The number before byte ${this.#at} has more than ${SIGNED_BYTES_MAX} bytes.`);
  }
}

function corrupt(message: string): RecordBatchError {
  return new RecordBatchError("CORRUPT_MESSAGE", message);
}
