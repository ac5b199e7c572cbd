/**
 * The encoder of uncompressed record batches, for clients and nodes. `batch_header.ts` has the
 * layout of the header, and `record_reader.ts` that of the records.
 *
 * @module
 */

import type { Crc32c } from "../storage/common/crc32c.ts";
import { assertLocal } from "../world/assert.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchProducer,
  encodeBatchHeader,
  NO_PRODUCER,
} from "./batch_header.ts";
import { fieldBytes, putSigned, signedBytes } from "./varint.ts";

/**
 * Maximum overhead of a record: length, attributes, timestamp delta, offset delta and header count.
 */
const RECORD_HEAD_BYTES_MAX = 26;
const ENCODER = new TextEncoder();

/** The key and the value of a record, followed by the name and the value of each header. */
export type RecordFields = readonly (Uint8Array | null)[];

/** The place of a record in its batch. */
export interface RecordPosition {
  readonly offset: number;
  /** Milliseconds since the Unix epoch, or -1 for none. */
  readonly timestampMs: number;
}

/** The content of a message, with its headers by name. */
export interface RecordContent {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly { readonly name: string; readonly value: Uint8Array | null }[];
}

/** The inputs of a batch other than its records. */
export interface BatchOptions {
  readonly leaderEpoch: number;
  readonly crc32c: Crc32c;
  /** Default: no producer, so the batch is not idempotent. */
  readonly producer?: BatchProducer | undefined;
}

/** Returns the fields of a message. */
export function fieldsOf({ headers, key, value }: RecordContent): (Uint8Array | null)[] {
  const fields = [key, value];
  for (const header of headers) fields.push(ENCODER.encode(header.name), header.value);
  return fields;
}

/** Returns an upper bound for the encoded size of a record. */
export function recordBytesMax(fields: RecordFields): number {
  return RECORD_HEAD_BYTES_MAX + fieldsBytes(fields);
}

function fieldsBytes(fields: RecordFields): number {
  let sum = 0;
  for (let index = 0; index < fields.length; index++) sum += fieldBytes(fields[index]!);
  return sum;
}

/** Builds one record batch incrementally. It copies the fields, and allocates nothing for them. */
export class RecordWriter {
  #bytes: Uint8Array;
  #at = BATCH_HEADER_BYTES;
  #count = 0;
  #baseOffset = 0;
  #lastOffset = 0;
  #baseTimestampMs = 0;
  #maxTimestampMs = 0;

  /** @param capacityBytes Initial size of the buffer, which grows as needed. */
  constructor(capacityBytes = 1024) {
    this.#bytes = new Uint8Array(BATCH_HEADER_BYTES + capacityBytes);
  }

  /** The current size of the batch. */
  get lengthBytes(): number {
    return this.#at;
  }

  /** The number of records. */
  get count(): number {
    return this.#count;
  }

  /** Adds a message. */
  add(message: RecordContent & RecordPosition): void {
    this.addFields(message, fieldsOf(message));
  }

  /** Adds a record. */
  addFields({ offset, timestampMs }: RecordPosition, fields: RecordFields): void {
    if (this.#count++ === 0) {
      this.#baseOffset = offset;
      this.#baseTimestampMs = timestampMs;
      this.#maxTimestampMs = timestampMs;
    }
    this.#lastOffset = offset;
    if (timestampMs > this.#maxTimestampMs) this.#maxTimestampMs = timestampMs;
    const timestampDelta = timestampMs - this.#baseTimestampMs;
    const offsetDelta = offset - this.#baseOffset;
    const headers = (fields.length >> 1) - 1;
    const length = 1 + signedBytes(timestampDelta) + signedBytes(offsetDelta) +
      signedBytes(headers) + fieldsBytes(fields);
    const bytes = this.#reserve(signedBytes(length) + length);
    let at = putSigned(bytes, this.#at, length);
    bytes[at++] = 0; // the attributes
    at = putSigned(bytes, putSigned(bytes, at, timestampDelta), offsetDelta);
    for (let index = 0; index < fields.length; index++) {
      const field = fields[index]!;
      at = putSigned(bytes, at, field === null ? -1 : field.length);
      if (field !== null) {
        bytes.set(field, at);
        at += field.length;
      }
      if (index === 1) at = putSigned(bytes, at, headers);
    }
    this.#at = at;
  }

  /**
   * Writes the header, and returns the batch. No records may be added afterwards. Another call
   * overwrites the header.
   */
  finish({ crc32c, leaderEpoch, producer = NO_PRODUCER }: BatchOptions): Uint8Array {
    assertLocal(this.#count > 0, "a batch must not be empty");
    const batch = this.#bytes.subarray(0, this.#at);
    encodeBatchHeader(batch, {
      ...producer,
      baseOffset: this.#baseOffset,
      leaderEpoch,
      lastOffsetDelta: this.#lastOffset - this.#baseOffset,
      baseTimestampMs: this.#baseTimestampMs,
      maxTimestampMs: this.#maxTimestampMs,
      recordCount: this.#count,
    }, crc32c);
    return batch;
  }

  /** Starts another batch in the same buffer. */
  clear(): void {
    this.#at = BATCH_HEADER_BYTES;
    this.#count = 0;
  }

  #reserve(lengthBytes: number): Uint8Array {
    const neededBytes = this.#at + lengthBytes;
    if (neededBytes <= this.#bytes.length) return this.#bytes;
    const grown = new Uint8Array(Math.max(neededBytes, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = grown;
    return grown;
  }
}
