/**
 * Writes record batches, for messages that came without one. They are not compressed. The
 * layout is in record_batch.ts and records.ts.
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
  mustHoldHeaders,
  NO_PRODUCER,
} from "./record_batch.ts";

const ENCODER = new TextEncoder();

/** What a batch needs besides its messages. */
export interface BatchOptions {
  readonly leaderEpoch: number;
  readonly crc32c: Crc32c;
  /** Default: nobody that the leader would recognize. */
  readonly producer?: BatchProducer | undefined;
}

/** Makes a batch, message by message. */
export class BatchWriter {
  #bytes: Uint8Array;
  #at = BATCH_HEADER_BYTES;
  #count = 0;
  #headers = 0;
  #baseOffset = 0;
  #lastOffset = 0;
  #baseTimestampMs = 0;
  #maxTimestampMs = 0;

  /** @param capacityBytes The first size of the buffer, which grows. */
  constructor(capacityBytes = 1024) {
    this.#bytes = new Uint8Array(BATCH_HEADER_BYTES + capacityBytes);
  }

  /** Length of the batch until now. */
  get lengthBytes(): number {
    return this.#at;
  }

  /** Adds a message. */
  add({ headers, key, value, ...place }: Message): void {
    const fields = [key, value];
    for (const header of headers) fields.push(ENCODER.encode(header.name), header.value);
    this.addFields(place, fields);
  }

  /**
   * Adds a message by its fields: key, value, and name and value of each header.
   *
   * @throws {RecordBatchError} if there are too many headers.
   */
  addFields(
    place: { offset: number; timestampMs: number },
    fields: readonly (Uint8Array | null)[],
  ): void {
    const headers = fields.length / 2 - 1;
    this.#headers += headers;
    mustHoldHeaders({ message: this.#count, headers, allHeaders: this.#headers });
    let bodyBytes = signedBytes(headers);
    for (const field of fields) bodyBytes += fieldBytes(field);
    this.#begin(place, bodyBytes);
    this.#field(fields[0]!);
    this.#field(fields[1]!);
    this.#signed(headers);
    for (let index = 2; index < fields.length; index++) this.#field(fields[index]!);
  }

  /** Returns the batch. Add no more messages. */
  finish({ crc32c, leaderEpoch, producer = NO_PRODUCER }: BatchOptions): Uint8Array {
    assertLocal(this.#count > 0, "a batch has messages");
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

  /** Writes what comes before the key. `bodyBytes`: length of the record from the key on. */
  #begin(
    { offset, timestampMs }: { offset: number; timestampMs: number },
    bodyBytes: number,
  ): void {
    if (this.#count++ === 0) {
      this.#baseOffset = offset;
      this.#baseTimestampMs = this.#maxTimestampMs = timestampMs;
    }
    this.#lastOffset = offset;
    this.#maxTimestampMs = Math.max(this.#maxTimestampMs, timestampMs);
    const timestampDelta = timestampMs - this.#baseTimestampMs;
    const offsetDelta = offset - this.#baseOffset;
    const length = 1 + signedBytes(timestampDelta) + signedBytes(offsetDelta) + bodyBytes;
    this.#reserve(signedBytes(length) + length);
    this.#signed(length);
    this.#at++; // the attributes
    this.#signed(timestampDelta);
    this.#signed(offsetDelta);
  }

  #field(value: Uint8Array | null): void {
    if (value === null) return this.#signed(-1);
    this.#signed(value.length);
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
  }

  #signed(value: number): void {
    this.#at = putSigned(this.#bytes, this.#at, value);
  }

  #reserve(lengthBytes: number): void {
    const need = this.#at + lengthBytes;
    if (need <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(need, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = grown;
  }
}
