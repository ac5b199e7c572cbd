/**
 * Encodes and decodes uncompressed Kafka record batches (magic 2) for the client. The layout is
 * documented in server/records/record_batch.ts and records.ts.
 *
 * @module
 */

import { crc32cByTables } from "../storage/common/crc32c.ts";
import { getInt32, getInt64, putInt16, putInt32, putInt64 } from "../world/big_endian.ts";
import { asBigInt64, wrapInt32 } from "../world/fixed_width.ts";
import type { MessageHeader, NewRecord, OffsetRange } from "./message_types.ts";
import { fieldBytes, putSigned, signedBytes } from "./wire/varint.ts";
import { ReceivedMessage } from "./received_message.ts";

const HEADER_BYTES = 61;
/** Size of the base offset and length fields, which the batch length excludes. */
const LENGTH_END = 12;
const CRC_END = 21;
const CODEC_BITS = 7;
const APPEND_TIME_BIT = 8;
/**
 * Maximum overhead of a record: length, attributes, timestamp delta, offset delta and header count.
 */
const RECORD_HEAD_BYTES_MAX = 26;
/**
 * Header limits per record and per batch, as on the nodes. A few kilobytes can decompress to
 * millions of headers.
 */
const HEADERS_MAX = 10_000;
const BATCH_HEADERS_MAX = 1_000_000;
const NO_HEADERS: readonly MessageHeader[] = [];
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** The fields that a partition leader uses to detect duplicate batches. */
export interface BatchSequence {
  readonly producerId: bigint;
  readonly epoch: number;
  readonly sequence: number;
}

/** Returns an upper bound for the encoded size of the records. */
export function recordsBytesMax(records: readonly NewRecord[]): number {
  return records.reduce((sum, record) => sum + RECORD_HEAD_BYTES_MAX + fieldsBytes(record), 0);
}

function fieldsBytes({ fields }: NewRecord): number {
  return fields.reduce((sum, field) => sum + fieldBytes(field), 0);
}

/** Encodes a record batch. `records` must not be empty. */
export function encodeBatch(records: readonly NewRecord[], producer: BatchSequence): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + recordsBytesMax(records));
  const baseMs = records[0]!.timestampMs;
  let at = HEADER_BYTES;
  let maxMs = baseMs;
  for (const [index, record] of records.entries()) {
    const { fields, timestampMs } = record;
    const headers = fields.length / 2 - 1;
    const headBytes = 1 + signedBytes(timestampMs - baseMs) + signedBytes(index);
    at = putSigned(bytes, at, headBytes + fieldsBytes(record) + signedBytes(headers));
    at = putSigned(bytes, putSigned(bytes, at + 1, timestampMs - baseMs), index);
    for (const [i, field] of fields.entries()) {
      at = putSigned(bytes, at, field?.length ?? -1);
      if (field !== null) bytes.set(field, at);
      at += field?.length ?? 0;
      if (i === 1) at = putSigned(bytes, at, headers);
    }
    maxMs = Math.max(maxMs, timestampMs);
  }
  putInt32(bytes, 8, at - LENGTH_END);
  bytes[16] = 2; // magic
  putInt32(bytes, 23, records.length - 1);
  putInt64(bytes, 27, baseMs);
  putInt64(bytes, 35, maxMs);
  new DataView(bytes.buffer).setBigInt64(43, asBigInt64(producer.producerId));
  putInt16(bytes, 51, producer.epoch);
  putInt32(bytes, 53, producer.sequence);
  putInt32(bytes, 57, records.length);
  putInt32(bytes, 17, wrapInt32(crc32cByTables(bytes, CRC_END, at, 0)));
  return bytes.subarray(0, at);
}

/**
 * Decodes the messages at or after `offset`. Their bytes are views of the input. Nodes don't
 * validate every produced record, so a batch may be corrupt. The remainder of such a batch is
 * reported as `unreadable`.
 */
export function decodeBatches(
  bytes: Uint8Array,
  { offset, partition }: { offset: number; partition: number },
): { messages: ReceivedMessage[]; unreadable: OffsetRange[] } {
  const messages: ReceivedMessage[] = [];
  const unreadable: OffsetRange[] = [];
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const lengthBytes = Math.max(HEADER_BYTES, LENGTH_END + getInt32(bytes, at + 8));
    const reader = new BatchDecoder(bytes.subarray(at, at + lengthBytes));
    at += lengthBytes;
    try {
      while (true) {
        const message = reader.next(partition);
        if (message === null) break;
        if (message.offset < offset) continue;
        messages.push(message);
        offset = message.offset + 1;
      }
    } catch {
      const first = Math.max(offset, reader.baseOffset);
      const count = reader.endOffset - first;
      if (count > 0) unreadable.push({ partition, offset: first, count });
    }
  }
  return { messages, unreadable };
}

/** Reads the records of one batch. */
class BatchDecoder {
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly #bytes: Uint8Array;
  readonly #count: number;
  #index = 0;
  #headerCount = 0;
  #at = HEADER_BYTES;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.baseOffset = getInt64(bytes, 0);
    this.endOffset = this.baseOffset + getInt32(bytes, 23) + 1;
    this.#count = getInt32(bytes, 57);
  }

  /**
   * Returns the next message, or `null` at the end of the batch.
   * @throws {RangeError} if the record is corrupt.
   */
  next(partition: number): ReceivedMessage | null {
    const bytes = this.#bytes;
    const index = this.#index++;
    const attributes = bytes[22]!;
    if (index >= this.#count) return null;
    const end = this.#signed() + this.#at++;
    const createTimeMs = getInt64(bytes, 27) + this.#signed();
    const delta = this.#signed();
    const key = this.#field();
    const value = this.#field();
    const headers = this.#headers();
    if (this.#at !== end || attributes & CODEC_BITS) throw new RangeError("corrupt record");
    // Use the record's offset delta only if compaction has removed records from the batch.
    // Otherwise use its index, because nodes don't validate every delta that a producer wrote.
    const offset = this.baseOffset +
      (this.baseOffset + this.#count < this.endOffset ? delta : index);
    const ms = attributes & APPEND_TIME_BIT ? getInt64(bytes, 35) : createTimeMs;
    const timestampMs = ms >= 0 && Number.isSafeInteger(ms) ? ms : null;
    return new ReceivedMessage({ partition, offset, timestampMs, key, headers, value });
  }

  #headers(): readonly MessageHeader[] {
    const count = this.#signed();
    if (count === 0) return NO_HEADERS;
    this.#headerCount += count;
    if (count < 0 || count > HEADERS_MAX || this.#headerCount > BATCH_HEADERS_MAX) {
      throw new RangeError(`invalid header count ${count}`);
    }
    const headers = [];
    while (headers.length < count) {
      headers.push({ name: DECODER.decode(this.#field() ?? undefined), value: this.#field() });
    }
    return headers;
  }

  #field(): Uint8Array | null {
    const length = this.#signed();
    if (length < 0) return null;
    const start = this.#at;
    this.#at += length;
    return this.#bytes.subarray(start, this.#at);
  }

  #signed(): number {
    for (let value = 0, unit = 1; this.#at < this.#bytes.length; unit *= 128) {
      const byte = this.#bytes[this.#at++]!;
      value += (byte & 127) * unit;
      if (byte < 128) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
    }
    throw new RangeError("truncated record");
  }
}
