/**
 * Decodes the records of a batch with any codec, for clients that consume individual messages.
 * `batch_writer.ts` encodes them.
 *
 * @module
 */

import type { HeaderCounts } from "../../wire/batch_header.ts";
import { RecordCursor } from "../../wire/record_reader.ts";
import { decompressRecords } from "./codecs.ts";
import { type Message, MESSAGE_OVERHEAD_BYTES } from "./message.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  decodeBatchHeader,
  RecordBatchError,
  validateHeaderCount,
} from "./record_batch.ts";
import { ELEMENT_BYTES } from "./decompression_budget.ts";

/**
 * Iterates over the messages of a batch. Their byte fields are views of the batch or of its
 * decompressed records.
 *
 * @param decompressedBytesMax Maximum decompressed size of the records. Default:
 * `DECOMPRESSED_BYTES_MAX`.
 * @throws {RecordBatchError} if the batch is corrupt or too large. The messages before a corrupt
 * one are yielded first.
 */
export function* readMessages(
  batch: Uint8Array,
  decompressedBytesMax?: number,
): Generator<Message, void, undefined> {
  const reader = new BatchReader(batch, { bytesMax: decompressedBytesMax });
  while (reader.next()) yield reader.message(reader.header.baseOffset + reader.offsetDelta);
}

/** A `RecordCursor` over a whole batch. It throws {@link RecordBatchError}. */
export class BatchReader extends RecordCursor<BatchHeader> {
  /**
   * @param decompressed The decompressed records if the caller has them, or else their maximum
   * size.
   */
  constructor(
    batch: Uint8Array,
    decompressed?: { bytes?: Uint8Array; bytesMax?: number | undefined },
  ) {
    const header = decodeBatchHeader(batch);
    const records = batch.subarray(BATCH_HEADER_BYTES, header.lengthBytes);
    super(
      header,
      decompressed?.bytes ?? decompressRecords(header.codec, records, decompressed?.bytesMax),
    );
  }

  /** See `MessageReader.sizeBytes`. */
  get sizeBytes(): number {
    return MESSAGE_OVERHEAD_BYTES + this.fieldsBytes + ELEMENT_BYTES * this.headerCount;
  }

  protected override corrupt(message: string): Error {
    return new RecordBatchError("CORRUPT_MESSAGE", message);
  }

  protected override validateHeaderCount(counts: HeaderCounts): void {
    validateHeaderCount(counts);
  }
}
