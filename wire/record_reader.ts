/**
 * The decoder of the records in a batch, for clients and nodes. `batch_header.ts` has the layout of
 * the header. Each record has these fields:
 *
 * | field           | encoding                            |
 * | --------------- | ----------------------------------- |
 * | length          | varint: size of the following fields |
 * | attributes      | 1 byte, unused                      |
 * | timestamp delta | varint                              |
 * | offset delta    | varint                              |
 * | key             | varint length (-1 for null), bytes  |
 * | value           | varint length (-1 for null), bytes  |
 * | header count    | varint; the headers follow          |
 * | header key      | varint length, UTF-8 bytes          |
 * | header value    | varint length (-1 for null), bytes  |
 *
 * Varints are zigzag-encoded (n becomes 2n, or −2n − 1 if negative) and written in up to ten groups
 * of 7 bits, least significant first.
 *
 * @module
 */

import { MalformedError } from "../world/bytes.ts";
import { headerCountProblem, type HeaderCounts, type PlainBatchHeader } from "./batch_header.ts";
import type { RecordContent, RecordPosition } from "./record_writer.ts";

const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });
const SIGNED_BYTES_MAX = 10;
const NO_TIMESTAMP = -1;

type Header = RecordContent["headers"][number];

/** The fields of a batch's header on which its records depend. */
export type RecordsHeader =
  & Pick<PlainBatchHeader, "baseTimestampMs" | "lastOffsetDelta" | "maxTimestampMs" | "recordCount">
  & { readonly hasAppendTime: boolean };

/** The state of a cursor before a message. Another cursor over that batch can start there. */
export interface RecordMark {
  readonly at: number;
  readonly remaining: number;
  readonly allHeaders: number;
}

/**
 * An allocation-free cursor over a batch's messages:
 * `while (reader.next()) use(reader.start, reader.end)`.
 */
export class RecordCursor<BatchHeader extends RecordsHeader = RecordsHeader> {
  readonly header: BatchHeader;
  /** The decompressed records. */
  readonly bytes: Uint8Array;
  /** Start of the current message's value in `bytes`. */
  start = 0;
  /** End of the value in `bytes`. A `null` value is empty. */
  end = 0;
  offsetDelta = 0;
  /** Milliseconds since the Unix epoch, or -1 if the timestamp is missing or invalid. */
  timestampMs = 0;
  /** Start and end of the current message's key in `bytes`. */
  keyStart = 0;
  keyEnd = 0;
  /** Positions of the current record's attributes, offset delta and key length. */
  attributesAt = 0;
  offsetAt = 0;
  fieldsAt = 0;
  /** End of the current record in `bytes`. */
  recordEnd = 0;
  hasKey = false;
  /** Whether the message has a value. False for a tombstone. */
  hasValue = false;
  /** Number of headers of the current message. */
  headerCount = 0;
  #remaining: number;
  #at = 0;
  #recordStart = 0;
  #headersAt = 0;
  #allHeaders = 0;

  constructor(header: BatchHeader, bytes: Uint8Array) {
    this.header = header;
    this.bytes = bytes;
    this.#remaining = header.recordCount;
  }

  /**
   * The current message's offset relative to the batch's base offset. Normally this is the
   * message's index, because the `offsetDelta` that a producer wrote may never have been validated.
   * `offsetDelta` is used only if the batch has fewer messages than offsets. Only compaction writes
   * such batches, and its deltas are correct.
   */
  get relativeOffset(): number {
    const { lastOffsetDelta, recordCount } = this.header;
    return recordCount > lastOffsetDelta ? recordCount - this.#remaining - 1 : this.offsetDelta;
  }

  /** The size of the current message's key, value and encoded headers. */
  get fieldsBytes(): number {
    return this.keyEnd - this.keyStart + this.end - this.start + this.recordEnd - this.#headersAt -
      1;
  }

  /** The state before the current message. */
  get mark(): RecordMark {
    const allHeaders = this.#allHeaders - this.headerCount;
    return { at: this.#recordStart, remaining: this.#remaining + 1, allHeaders };
  }

  /** Makes {@link next} return the marked message, without decoding those before it. */
  seek({ allHeaders, at, remaining }: RecordMark): void {
    this.recordEnd = at;
    this.#remaining = remaining;
    this.#allHeaders = allHeaders;
  }

  /** Advances to the next message. Returns false at the end. @throws {MalformedError} */
  next(): boolean {
    this.#at = this.recordEnd;
    this.#recordStart = this.recordEnd;
    this.recordEnd = this.bytes.length;
    if (this.#remaining <= 0) {
      if (this.#at === this.recordEnd) return false;
      throw this.corrupt(`Unexpected data after the last record, at byte ${this.#at}.`);
    }
    this.#remaining--;
    const length = this.#varint();
    const recordEnd = this.#at + length;
    if (length < 0 || recordEnd > this.bytes.length) {
      throw this.corrupt(`Invalid record length ${length} near byte ${this.#at}.`);
    }
    this.recordEnd = recordEnd;
    this.attributesAt = this.#at;
    this.#skip(1);
    const { baseTimestampMs, hasAppendTime, maxTimestampMs } = this.header;
    const timestampMs = baseTimestampMs + this.#varint();
    // Only the timestamps in the batch header were validated on produce. A record's own may be
    // invalid.
    const recordMs = timestampMs >= 0 && timestampMs <= Number.MAX_SAFE_INTEGER
      ? timestampMs
      : NO_TIMESTAMP;
    this.timestampMs = hasAppendTime ? maxTimestampMs : recordMs;
    this.offsetAt = this.#at;
    this.offsetDelta = this.#varint();
    this.fieldsAt = this.#at;
    this.#readKeyAndValue();
    this.#headersAt = this.#at;
    this.#readHeaders(null);
    if (this.#at !== recordEnd) {
      throw this.corrupt(`Expected the record to end at byte ${recordEnd}.`);
    }
    return true;
  }

  /** Returns the current message. Its byte fields are views. */
  message(offset: number): RecordContent & RecordPosition {
    const { timestampMs } = this;
    const key = this.hasKey ? this.bytes.subarray(this.keyStart, this.keyEnd) : null;
    const value = this.hasValue ? this.bytes.subarray(this.start, this.end) : null;
    this.#at = this.#headersAt;
    return { offset, timestampMs, key, value, headers: this.#readHeaders([]) };
  }

  /**
   * Returns views of the current message's key and value, followed by the key and value of each
   * header.
   */
  fields(): (Uint8Array | null)[] {
    const { bytes } = this;
    const fields = [
      this.hasKey ? bytes.subarray(this.keyStart, this.keyEnd) : null,
      this.hasValue ? bytes.subarray(this.start, this.end) : null,
    ];
    this.#at = this.#headersAt;
    for (let left = this.#varint(); left > 0; left--) {
      fields.push(this.#fieldView(), this.#fieldView());
    }
    return fields;
  }

  /** Returns the error for a malformed record. */
  protected corrupt(message: string): Error {
    return new MalformedError(message);
  }

  protected validateHeaderCount(counts: HeaderCounts): void {
    const problem = headerCountProblem(counts);
    if (problem !== null) throw this.corrupt(problem);
  }

  #fieldView(): Uint8Array | null {
    const length = this.#fieldLength();
    const start = this.#at;
    return length < 0 ? null : this.bytes.subarray(start, this.#skip(length));
  }

  #readKeyAndValue(): void {
    const keyBytes = this.#fieldLength();
    this.hasKey = keyBytes >= 0;
    this.keyStart = this.#at;
    this.keyEnd = this.#skip(Math.max(keyBytes, 0));
    const valueBytes = this.#fieldLength();
    this.hasValue = valueBytes >= 0;
    this.start = this.#at;
    this.end = this.#skip(Math.max(valueBytes, 0));
  }

  /** Decodes the headers into `headers`, or only validates them if it is `null`. */
  #readHeaders<T extends Header[] | null>(headers: T): T {
    const count = this.#varint();
    if (count < 0) throw this.corrupt(`Invalid header count ${count} near byte ${this.#at}.`);
    if (headers === null) {
      this.headerCount = count;
      if (count > 0) this.#countHeaders(count);
    }
    for (let index = 0; index < count; index++) {
      const nameBytes = this.#fieldLength();
      if (nameBytes < 0) throw this.corrupt(`Null header key near byte ${this.#at}.`);
      const keyAt = this.#at;
      const nameEnd = this.#skip(nameBytes);
      const valueBytes = this.#fieldLength();
      const valueAt = this.#at;
      const valueEnd = this.#skip(Math.max(valueBytes, 0));
      headers?.push({
        name: DECODER.decode(this.bytes.subarray(keyAt, nameEnd)),
        value: valueBytes < 0 ? null : this.bytes.subarray(valueAt, valueEnd),
      });
    }
    return headers;
  }

  #countHeaders(count: number): void {
    this.#allHeaders += count;
    const message = this.header.recordCount - this.#remaining - 1;
    this.validateHeaderCount({ message, headers: count, allHeaders: this.#allHeaders });
  }

  /** Reads a field's length, which is -1 for null. */
  #fieldLength(): number {
    const length = this.#varint();
    if (length < -1) throw this.corrupt(`Invalid field length ${length} near byte ${this.#at}.`);
    return length;
  }

  /** Skips bytes, and returns the new position. */
  #skip(lengthBytes: number): number {
    if (lengthBytes > this.recordEnd - this.#at) {
      throw this.corrupt(
        `Expected ${lengthBytes} bytes at byte ${this.#at}, but the record ends at byte ${this.recordEnd}.`,
      );
    }
    this.#at += lengthBytes;
    return this.#at;
  }

  /**
   * Reads a zigzag varint, rounded above 2^53. The common sizes of one and two bytes are handled
   * inline.
   */
  #varint(): number {
    const at = this.#at;
    if (at >= this.recordEnd) return this.#longVarint();
    let value = this.bytes[at]!;
    let end = at + 1;
    if (value >= 0x80) {
      if (end >= this.recordEnd || this.bytes[end]! >= 0x80) return this.#longVarint();
      value = value & 0x7f | this.bytes[end++]! << 7;
    }
    this.#at = end;
    return value >> 1 ^ -(value & 1);
  }

  #longVarint(): number {
    let value = 0;
    let unit = 1;
    for (let length = 0; length < SIGNED_BYTES_MAX; length++) {
      if (this.#at >= this.recordEnd) {
        throw this.corrupt(`Truncated varint at byte ${this.recordEnd}.`);
      }
      const byte = this.bytes[this.#at++]!;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
      unit *= 128;
    }
    throw this.corrupt(`The varint near byte ${this.#at} exceeds ${SIGNED_BYTES_MAX} bytes.`);
  }
}
