/**
 * The object of a segment that repeats one block. It takes a MiB of memory, however long it is.
 *
 * @module
 */

import { DataObjectWriter } from "../../../server/features/backup/mod.ts";
import { type Crc32c, RECORD_HEADER_BYTES, RecordBatchBuilder } from "../../../storage/mod.ts";
import { keyedBatch } from "../records/mod.ts";

/** Only all batches of a block together reach its size. */
const BLOCK = { batches: 4, messages: 256, valueBytes: 1024 } as const;

/**
 * Its messages have the present time, so a lookup by time ends in the first segment that metadata allows. Its header names
 * no real segment: the server never reads that.
 */
export class RepeatedSegment {
  /** Messages. */
  readonly count: number;
  readonly payloadBytes: number;
  /** Of the object. */
  readonly lengthBytes: number;
  /** See `SegmentInfo.sha256`. */
  readonly sha256: string;
  /** The object is these, one after the other. */
  readonly #parts: Uint8Array[];

  constructor({ crc32c, mib, wallMs }: { mib: number; crc32c: Crc32c; wallMs: number }) {
    const { batches, messages, valueBytes } = BLOCK, records = new RecordBatchBuilder(0);
    const row = { key: null, value: "x".repeat(valueBytes), timestampMs: wallMs };
    const batch = keyedBatch(Array(messages).fill(row));
    for (let left = batches; left > 0; left--) {
      records.addBatch(batch, { messages, timestampMs: wallMs });
    }
    const { bytes, count, entryCount } = records;
    this.count = mib * entryCount;
    this.payloadBytes = mib * (bytes.length - batches * RECORD_HEADER_BYTES);
    const id = { partition: "", topicEpoch: 0, segment: 0, baseOffset: 0, generation: 0 };
    const header = { ...id, count: this.count, length: this.count, timestampMsMax: wallMs };
    const writer = new DataObjectWriter(header, crc32c);
    for (let at = 0; at < this.count; at += count) {
      writer.add({ bytes, count, entryCount, firstOffset: at, firstPosition: at });
    }
    this.#parts = [writer.start, ...Array(mib).fill(bytes), writer.end()];
    this.lengthBytes = this.#parts.reduce((sum, { length }) => sum + length, 0);
    this.sha256 = writer.sha256!;
  }

  /** A copy of the object's bytes from `start` to `end`. */
  slice(start: number, end: number): Uint8Array {
    const bytes = new Uint8Array(end - start);
    let at = 0;
    for (const part of this.#parts) {
      const from = Math.max(start, at), to = Math.min(end, at + part.length);
      if (from < to) bytes.set(part.subarray(from - at, to - at), from - start);
      at += part.length;
    }
    return bytes;
  }
}
