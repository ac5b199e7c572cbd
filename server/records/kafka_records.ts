/**
 * Stored records as Kafka's consumers get them: batches, one after the other.
 *
 * They stay as they are, with their offset and leader epoch written into them. The headers of the storage's records
 * between them are overwritten in place, so there is one piece to send, and no work per message. Long batches needn't even
 * move, if the connection takes many pieces at once.
 *
 * Kafka sends aborted batches to readers of committed messages, too, with a list by which these drop them. Several clients
 * do that wrongly or not at all, so hidden batches are left out here: clients take that for a gap.
 *
 * @module
 */

import { RecordReader } from "../../storage/mod.ts";
import { isAbortMarker } from "./marker.ts";
import type { StoredRecords } from "./message_reader.ts";
import { assignBatch, isControlBatch, producerIdOf } from "./record_batch.ts";

/** A shorter batch is moved faster than it is sent as a piece of its own, bytes. */
const PIECE_BYTES_MIN = 32 * 1024;

/** A client drops this producer's transactional batches from the offset on, up to its next abort marker. */
export interface AbortedTransaction {
  readonly producerId: bigint;
  readonly firstOffset: number;
}

/** Batches for a consumer. */
export interface KafkaRecords {
  /** Pieces with whole batches. None is empty. */
  readonly records: Uint8Array[];
  /**
   * One for each abort marker among them, and for a hidden batch. ⛔ Each begins at that batch. KafkaJS takes one off the
   * list for each message: with earlier offsets it would pass a marker before its entry, and drop committed messages.
   */
  readonly aborted: AbortedTransaction[];
  /** There were only hidden batches, so it has the last one of them: without a batch the client would stand still. */
  readonly isHidden: boolean;
}

/**
 * Turns stored records into Kafka's batches.
 *
 * @param records ⛔ Their bytes are changed: nobody else may use them.
 * @param options.mayBePieces Otherwise there is at most one.
 */
export function kafkaRecordsOf(
  { bytes, firstOffset }: StoredRecords,
  leaderEpoch: number,
  { mayBePieces = false } = {},
): KafkaRecords {
  const reader = new RecordReader(bytes);
  const aborted: AbortedTransaction[] = [];
  const records: Uint8Array[] = [];
  /** Batches that were moved together: `bytes[start, end)`. */
  let start = 0, end = 0;
  let hidden: { at: number; end: number; baseOffset: number } | null = null;
  for (let baseOffset = firstOffset; reader.next(); baseOffset += reader.offsets) {
    // ⛔ Of a blank only what Kafka's clients understand. In place of a gap, which has no bytes, they get nothing: kafka-go
    // hands each control batch to the application.
    if ((reader.isBatch || reader.isBlank) && reader.start < reader.end) {
      const { start: at } = reader;
      if (reader.isBlank && !isControlBatch(bytes, at)) {
        hidden = { at, end: reader.end, baseOffset };
        continue;
      }
      if (reader.isBlank && isAbortMarker(bytes, at)) {
        aborted.push({ producerId: producerIdOf(bytes, at), firstOffset: baseOffset });
      }
      assignBatch(bytes, { baseOffset, leaderEpoch, at });
      if (start === end) start = end = at;
      else if (mayBePieces && reader.end - at >= PIECE_BYTES_MIN) {
        records.push(bytes.subarray(start, end));
        start = end = at;
      } else bytes.copyWithin(end, at, reader.end);
      end += reader.end - at;
    }
  }
  if (start < end) records.push(bytes.subarray(start, end));
  if (start < end || hidden === null) return { records, aborted, isHidden: false };
  assignBatch(bytes, { ...hidden, leaderEpoch });
  aborted.push({ producerId: producerIdOf(bytes, hidden.at), firstOffset: hidden.baseOffset });
  return { records: [bytes.subarray(hidden.at, hidden.end)], aborted, isHidden: true };
}
