/**
 * Encodes uncompressed record batches, for messages that didn't arrive in one. See record_batch.ts
 * and records.ts for the layout.
 *
 * @module
 */

import { fieldBytes, putSigned, signedBytes } from "../../client/wire/varint.ts";
import type { Crc32c } from "../../storage/mod.ts";
import { assertLocal } from "../../world/mod.ts";
import type { Message } from "./message.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchProducer,
  encodeBatchHeader,
  NO_PRODUCER,
  validateHeaderCount,
} from "./record_batch.ts";

const ENCODER = new TextEncoder();

/** The inputs of a batch other than its messages. */
export interface BatchOptions {
  readonly leaderEpoch: number;
  readonly crc32c: Crc32c;
  /** Default: no producer, so the batch is not idempotent. */
  readonly producer?: BatchProducer | undefined;
}

/** Builds one record batch incrementally. */
export class BatchWriter {
  #bytes: Uint8Array;
  #at = BATCH_HEADER_BYTES;
  #count = 0;
  #headers = 0;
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

  /** Adds a message. */
  add({ headers, key, value, ...position }: Message): void {
    const fields = [key, value];
    for (const header of headers) fields.push(ENCODER.encode(header.name), header.value);
    this.addFields(position, fields);
  }

  /**
   * Adds a message from its fields: the key and value, followed by the name and value of each
   * header.
   *
   * @throws {RecordBatchError} if there are too many headers.
   */
  addFields(
    position: { offset: number; timestampMs: number },
    fields: readonly (Uint8Array | null)[],
  ): void {
    const headers = fields.length / 2 - 1;
    this.#headers += headers;
    validateHeaderCount({ message: this.#count, headers, allHeaders: this.#headers });
    let bodyBytes = signedBytes(headers);
    for (const field of fields) bodyBytes += fieldBytes(field);
    this.#begin(position, bodyBytes);
    this.#field(fields[0]!);
    this.#field(fields[1]!);
    this.#varint(headers);
    for (let index = 2; index < fields.length; index++) this.#field(fields[index]!);
  }

  /** Completes and returns the batch. No messages may be added afterwards. */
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

  /**
   * Writes the record's fields before the key. `bodyBytes` is the size of the key and everything
   * after it.
   */
  #begin(
    { offset, timestampMs }: { offset: number; timestampMs: number },
    bodyBytes: number,
  ): void {
    if (this.#count++ === 0) {
      this.#baseOffset = offset;
      this.#baseTimestampMs = timestampMs;
      this.#maxTimestampMs = timestampMs;
    }
    this.#lastOffset = offset;
    this.#maxTimestampMs = Math.max(this.#maxTimestampMs, timestampMs);
    const timestampDelta = timestampMs - this.#baseTimestampMs;
    const offsetDelta = offset - this.#baseOffset;
    const length = 1 + signedBytes(timestampDelta) + signedBytes(offsetDelta) + bodyBytes;
    this.#reserve(signedBytes(length) + length);
    this.#varint(length);
    this.#at++; // the attributes
    this.#varint(timestampDelta);
    this.#varint(offsetDelta);
  }

  #field(value: Uint8Array | null): void {
    if (value === null) return this.#varint(-1);
    this.#varint(value.length);
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
  }

  #varint(value: number): void {
    this.#at = putSigned(this.#bytes, this.#at, value);
  }

  #reserve(lengthBytes: number): void {
    const neededBytes = this.#at + lengthBytes;
    if (neededBytes <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(neededBytes, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = grown;
  }
}
