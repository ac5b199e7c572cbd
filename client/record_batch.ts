/**
 * Decodes uncompressed Kafka record batches (magic 2) for the client. `batch_header.ts` has the
 * layout of the header, and server/records/records.ts that of the records.
 *
 * @module
 */

import { getInt32, getInt64 } from "../world/big_endian.ts";
import type { MessageHeader, MessagePosition, OffsetRange } from "./message_types.ts";
import { ReceivedMessage } from "./received_message.ts";
import * as layout from "../wire/batch_header.ts";

const CODEC_BITS = 7;
const NO_HEADERS: readonly MessageHeader[] = [];
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** The messages of a partition to decode: from `offset`, and before `endOffset` if it is given. */
export type DecodedRange = MessagePosition & { readonly endOffset?: number };

/** Decodes the messages of a range. See {@link MessageCursor}. */
export function decodeBatches(
  bytes: Uint8Array,
  range: DecodedRange,
): { messages: ReceivedMessage[]; unreadable: OffsetRange[] } {
  const cursor = new MessageCursor(bytes, range);
  const messages: ReceivedMessage[] = [];
  while (cursor.next()) messages.push(cursor.message());
  return { messages, unreadable: cursor.unreadable };
}

/**
 * An allocation-free cursor over the messages of concatenated batches:
 * `while (cursor.next()) use(cursor.bytes, cursor.start, cursor.end)`.
 */
export class MessageCursor {
  readonly bytes: Uint8Array;
  readonly partition: number;
  /**
   * The offsets that were skipped so far. Nodes don't validate every produced record, so a batch
   * may be corrupt. The cursor skips the remainder of such a batch.
   */
  readonly unreadable: OffsetRange[] = [];
  /** Offset of the current message. */
  offset: number;
  /** Start and end of the current value in `bytes`. A `null` value is empty. */
  start = 0;
  end = 0;
  readonly #endOffset: number;
  #at = 0;
  #batchEnd = 0;
  #baseOffset = 0;
  #batchEndOffset = 0;
  /** The timestamp to which the records add their deltas, unless `#hasAppendTime`. */
  #baseMs = 0;
  #hasAppendTime = false;
  #isCompressed = false;
  #count = 0;
  #index = 0;
  #batchHeaders = 0;
  #deltaMs = 0;
  #keyAt = 0;
  /** -1 for `null`. */
  #keyBytes = 0;
  #hasValue = false;
  #headerCount = 0;
  #headersAt = 0;

  constructor(bytes: Uint8Array, { endOffset = Infinity, offset, partition }: DecodedRange) {
    this.bytes = bytes;
    this.partition = partition;
    this.offset = offset - 1;
    this.#endOffset = endOffset;
  }

  /** Advances to the next message. Returns false at the end. */
  next(): boolean {
    while (this.#index < this.#count || this.#openBatch()) {
      const offset = this.#readRecord();
      if (Number.isNaN(offset)) this.#skipBatch();
      else if (offset >= this.#endOffset) return false;
      else if (offset > this.offset) {
        this.offset = offset;
        return true;
      }
    }
    return false;
  }

  /** The current message's timestamp in Unix milliseconds, or `null` if it has none. */
  get timestampMs(): number | null {
    const ms = this.#hasAppendTime ? this.#baseMs : this.#baseMs + this.#deltaMs;
    return ms >= 0 && Number.isSafeInteger(ms) ? ms : null;
  }

  /** Returns the current message. Its bytes are views of `bytes`. */
  message(): ReceivedMessage {
    const { bytes, offset, partition, timestampMs } = this;
    return new ReceivedMessage({
      partition,
      offset,
      timestampMs,
      key: this.#keyBytes < 0 ? null : bytes.subarray(this.#keyAt, this.#keyAt + this.#keyBytes),
      headers: this.#headerCount === 0 ? NO_HEADERS : this.#headers(),
      value: this.#hasValue ? bytes.subarray(this.start, this.end) : null,
    });
  }

  /** Moves to the next batch that has records. Returns false if there is none. */
  #openBatch(): boolean {
    const { bytes } = this;
    for (let at = this.#batchEnd; at + layout.BATCH_HEADER_BYTES <= bytes.length;) {
      const attributes = bytes[at + layout.CODEC_AT]!;
      const lengthBytes = layout.LENGTH_END + getInt32(bytes, at + 8);
      this.#at = at + layout.BATCH_HEADER_BYTES;
      this.#batchEnd = Math.min(bytes.length, Math.max(this.#at, at + lengthBytes));
      this.#baseOffset = getInt64(bytes, at);
      this.#batchEndOffset = this.#baseOffset + getInt32(bytes, at + 23) + 1;
      this.#hasAppendTime = (attributes & layout.APPEND_TIME_BIT) !== 0;
      this.#isCompressed = (attributes & CODEC_BITS) !== 0;
      const timeAt = this.#hasAppendTime ? layout.MAX_TIMESTAMP_AT : layout.BASE_TIMESTAMP_AT;
      this.#baseMs = getInt64(bytes, at + timeAt);
      this.#count = getInt32(bytes, at + layout.RECORD_COUNT_AT);
      this.#index = 0;
      this.#batchHeaders = 0;
      if (this.#count > 0) return true;
      at = this.#batchEnd;
    }
    return false;
  }

  /** Returns the offset of the record, or NaN if it is corrupt. */
  #readRecord(): number {
    const index = this.#index++;
    const recordEnd = this.#signed() + this.#at++;
    this.#deltaMs = this.#signed();
    const offsetDelta = this.#signed();
    this.#keyBytes = this.#signed();
    this.#keyAt = this.#at;
    this.#skip(this.#keyBytes);
    const valueBytes = this.#signed();
    this.#hasValue = valueBytes >= 0;
    this.start = this.#at;
    this.#skip(valueBytes);
    this.end = this.#at;
    const headers = this.#signed();
    this.#headerCount = headers;
    this.#headersAt = this.#at;
    if (headers !== 0) {
      // A few kilobytes can decompress to millions of headers.
      this.#batchHeaders += headers;
      const isInRange = headers > 0 && headers <= layout.HEADERS_MAX;
      if (!isInRange || this.#batchHeaders > layout.BATCH_HEADERS_MAX) return NaN;
      for (let left = 2 * headers; left > 0; left--) this.#skip(this.#signed());
    }
    if (this.#at !== recordEnd || recordEnd > this.#batchEnd || this.#isCompressed) return NaN;
    // Use the record's offset delta only if compaction has removed records from the batch.
    // Otherwise use its index, because nodes don't validate every delta that a producer wrote.
    const hasGaps = this.#baseOffset + this.#count < this.#batchEndOffset;
    return this.#baseOffset + (hasGaps ? offsetDelta : index);
  }

  #skipBatch(): void {
    this.#index = this.#count;
    const offset = Math.max(this.offset + 1, this.#baseOffset);
    const count = Math.min(this.#batchEndOffset, this.#endOffset) - offset;
    if (count > 0) this.unreadable.push({ partition: this.partition, offset, count });
  }

  #headers(): MessageHeader[] {
    this.#at = this.#headersAt;
    const headers: MessageHeader[] = [];
    while (headers.length < this.#headerCount) {
      headers.push({ name: DECODER.decode(this.#field() ?? undefined), value: this.#field() });
    }
    return headers;
  }

  #field(): Uint8Array | null {
    const length = this.#signed();
    this.#skip(length);
    return length < 0 ? null : this.bytes.subarray(this.#at - length, this.#at);
  }

  #skip(lengthBytes: number): void {
    if (lengthBytes > 0) this.#at += lengthBytes;
  }

  /** Reads a zigzag varint. Beyond the end of the batch, it returns NaN. */
  #signed(): number {
    const { bytes } = this;
    let value = 0;
    // Four bytes fit the bit operators, which are several times as fast as division.
    for (let shift = 0; shift < 28 && this.#at < this.#batchEnd; shift += 7) {
      const byte = bytes[this.#at++]!;
      value |= (byte & 127) << shift;
      if (byte < 128) return value >> 1 ^ -(value & 1);
    }
    for (let unit = 2 ** 28; this.#at < this.#batchEnd; unit *= 128) {
      const byte = bytes[this.#at++]!;
      value += (byte & 127) * unit;
      if (byte < 128) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
    }
    this.#at = Infinity;
    return NaN;
  }
}
