/**
 * Decodes uncompressed Kafka record batches (magic 2) for the client.
 *
 * @module
 */

import { getInt32, getInt64 } from "../../world/big_endian.ts";
import type { MessageHeader, MessagePosition, OffsetRange } from "./message_types.ts";
import { ReceivedMessage } from "./received_message.ts";
import * as layout from "../../wire/batch_header.ts";
import { RecordCursor } from "../../wire/record_reader.ts";

const CODEC_BITS = 7;
const NO_HEADERS: readonly MessageHeader[] = [];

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
 * A cursor over the messages of concatenated batches, which allocates nothing for a message:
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
  /** The records of the current batch. */
  #records: RecordCursor | null = null;
  /** The position of its records, and of its end, in `bytes`. */
  #recordsAt = 0;
  #batchEnd = 0;
  #baseOffset = 0;

  constructor(bytes: Uint8Array, { endOffset = Infinity, offset, partition }: DecodedRange) {
    this.bytes = bytes;
    this.partition = partition;
    this.offset = offset - 1;
    this.#endOffset = endOffset;
  }

  /** Advances to the next message. Returns false at the end. */
  next(): boolean {
    for (;;) {
      const records = this.#records ??= this.#openBatch();
      if (records === null) return false;
      if (!this.#readRecord(records)) {
        this.#records = null;
        continue;
      }
      const offset = this.#baseOffset + records.relativeOffset;
      if (offset >= this.#endOffset) return false;
      if (offset <= this.offset) continue;
      this.offset = offset;
      this.start = this.#recordsAt + records.start;
      this.end = this.#recordsAt + records.end;
      return true;
    }
  }

  /** The current message's timestamp in Unix milliseconds, or `null` if it has none. */
  get timestampMs(): number | null {
    const ms = this.#records!.timestampMs;
    return ms >= 0 && Number.isSafeInteger(ms) ? ms : null;
  }

  /** Returns the current message. Its bytes are views of `bytes`. */
  message(): ReceivedMessage {
    const { offset, partition, timestampMs } = this;
    const { headers, key, value } = this.#records!.message(offset);
    return new ReceivedMessage({
      partition,
      offset,
      timestampMs,
      key,
      headers: headers.length === 0 ? NO_HEADERS : headers,
      value,
    });
  }

  /** Returns the records of the next batch, or `null` if there is none. */
  #openBatch(): RecordCursor | null {
    const { bytes } = this;
    const at = this.#batchEnd;
    if (at + layout.BATCH_HEADER_BYTES > bytes.length) return null;
    const attributes = bytes[at + layout.CODEC_AT]!;
    this.#recordsAt = at + layout.BATCH_HEADER_BYTES;
    this.#batchEnd = Math.max(this.#recordsAt, at + layout.LENGTH_END + getInt32(bytes, at + 8));
    this.#baseOffset = getInt64(bytes, at);
    const header = {
      baseTimestampMs: getInt64(bytes, at + layout.BASE_TIMESTAMP_AT),
      maxTimestampMs: getInt64(bytes, at + layout.MAX_TIMESTAMP_AT),
      hasAppendTime: (attributes & layout.APPEND_TIME_BIT) !== 0,
      lastOffsetDelta: getInt32(bytes, at + 23),
      recordCount: getInt32(bytes, at + layout.RECORD_COUNT_AT),
    };
    // A node leaves a batch compressed only if it is corrupt. Without records, it is reported so.
    const end = (attributes & CODEC_BITS) === 0 ? this.#batchEnd : this.#recordsAt;
    return new RecordCursor(header, bytes.subarray(this.#recordsAt, end));
  }

  /** Returns false at the end of the batch, or if its remainder is corrupt. */
  #readRecord(records: RecordCursor): boolean {
    try {
      return records.next();
    } catch {
      const offset = Math.max(this.offset + 1, this.#baseOffset);
      const batchEndOffset = this.#baseOffset + records.header.lastOffsetDelta + 1;
      const count = Math.min(batchEndOffset, this.#endOffset) - offset;
      if (count > 0) this.unreadable.push({ partition: this.partition, offset, count });
      return false;
    }
  }
}
