/**
 * A segment object that repeats one block. It uses one MiB of memory regardless of its size.
 *
 * @module
 */

import { DataObjectWriter } from "../../../server/features/backup/mod.ts";
import { type Crc32c, RECORD_HEADER_BYTES, RecordBatchBuilder } from "../../../storage/mod.ts";
import { keyedBatch } from "../records/mod.ts";

/** The layout of a block. It reaches the block size only with its last batch. */
const BLOCK = { batches: 4, messages: 256, valueBytes: 1024 } as const;

/**
 * A generated segment object. Its messages have the current time, so a timestamp lookup ends in the
 * first segment that the metadata allows. Its header identifies no real segment, but the server
 * never reads those fields.
 */
export class RepeatedSegment {
  /** Number of messages. */
  readonly count: number;
  readonly payloadBytes: number;
  /** Size of the object. */
  readonly lengthBytes: number;
  /** See `SegmentInfo.sha256`. */
  readonly sha256: string;
  /** The object is the concatenation of these chunks. */
  readonly #parts: Uint8Array[];

  constructor({ crc32c, mib, wallMs }: { mib: number; crc32c: Crc32c; wallMs: number }) {
    const { batches, messages, valueBytes } = BLOCK;
    const records = new RecordBatchBuilder(0);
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

  /** Returns a copy of the object's bytes from `start` to `end`. */
  slice(start: number, end: number): Uint8Array {
    const bytes = new Uint8Array(end - start);
    let at = 0;
    for (const part of this.#parts) {
      const from = Math.max(start, at);
      const to = Math.min(end, at + part.length);
      if (from < to) bytes.set(part.subarray(from - at, to - at), from - start);
      at += part.length;
    }
    return bytes;
  }
}
