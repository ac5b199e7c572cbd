/**
 * Converts log records to the concatenated record batches of a Kafka fetch response.
 *
 * Each batch gets its base offset and leader epoch, and is otherwise unchanged. Batches are moved
 * in place over the log record headers between them, which gives one buffer to send with no
 * per-message work. Large batches aren't moved at all if the connection supports vectored writes.
 *
 * Kafka also sends aborted batches to `read_committed` consumers, with a list for filtering them.
 * Several clients filter incorrectly or not at all, so aborted batches are omitted here. Clients
 * treat that as an offset gap.
 *
 * A *gap marker* is a commit marker of no transaction, which Walrus writes after a range of offsets
 * without messages. Those are omitted too if there is another batch to send, because some clients
 * pass every marker to the application (rule MR13 in docs/internals/mirror.md).
 *
 * @module
 */

import { RecordReader } from "../../storage/mod.ts";
import { isAbortMarker, isGapMarker } from "./marker.ts";
import type { StoredRecords } from "./message_reader.ts";
import { assignBatch, isControlBatch, producerIdOf } from "./record_batch.ts";

/**
 * Tells a client to drop the producer's transactional batches from `firstOffset` up to the next
 * abort marker.
 */
export interface AbortedTransaction {
  readonly producerId: bigint;
  readonly firstOffset: number;
}

/** One partition's data in a fetch response. */
export interface KafkaRecords {
  /** Non-empty slices that contain complete batches. */
  readonly records: Uint8Array[];
  /**
   * The fetch response's list of aborted transactions, with one entry per abort marker or aborted
   * batch in `records`. Unlike in Kafka, `firstOffset` is the offset of that batch, not the start
   * of its transaction. The reason is KafkaJS, which takes only one entry from the list per
   * message. With the earlier offsets, it could process an abort marker before that marker's entry.
   * It would then treat the transaction as still aborting, and drop the producer's later, committed
   * messages.
   */
  readonly aborted: AbortedTransaction[];
  /**
   * Whether all batches were aborted. The last batch is then included, because a client needs a
   * batch to advance.
   */
  readonly isHidden: boolean;
  /** Set if there was no batch to send except gap markers. `records` then has only the last one. */
  readonly isGapMarker?: true;
}

/** A batch in `bytes[at, end)` that is sent only if there is no other. */
interface OmittedBatch {
  readonly at: number;
  readonly end: number;
  readonly baseOffset: number;
}

/**
 * Converts log records to Kafka batches.
 *
 * @param records Modified in place, so the caller must have exclusive access to the bytes.
 * @param options.sliceBytesMin A batch of at least this size starts a new slice instead of being
 * moved.
 */
export function kafkaRecordsOf(
  { bytes, firstOffset }: StoredRecords,
  leaderEpoch: number,
  { sliceBytesMin = Infinity } = {},
): KafkaRecords {
  const reader = new RecordReader(bytes);
  const aborted: AbortedTransaction[] = [];
  const records: Uint8Array[] = [];
  /** The batches that are contiguous so far are in `bytes[start, end)`. */
  let start = 0;
  let end = 0;
  let hidden: OmittedBatch | null = null;
  let gapMarker: OmittedBatch | null = null;
  for (let baseOffset = firstOffset; reader.next(); baseOffset += reader.offsets) {
    // Send record batches, including markers. Skip a log record that only stands for a range of
    // offsets without messages (a gap). Don't make up a control batch for it, because kafka-go
    // passes every control batch to the application.
    if ((reader.isBatch || reader.isBlank) && reader.start < reader.end) {
      const { start: at } = reader;
      if (reader.isBlank && !isControlBatch(bytes, at)) {
        hidden = { at, end: reader.end, baseOffset };
        continue;
      }
      if (reader.isBlank && isGapMarker(bytes, at)) {
        gapMarker = { at, end: reader.end, baseOffset };
        continue;
      }
      if (reader.isBlank && isAbortMarker(bytes, at)) {
        aborted.push({ producerId: producerIdOf(bytes, at), firstOffset: baseOffset });
      }
      assignBatch(bytes, { baseOffset, leaderEpoch, at });
      if (start === end) {
        start = at;
        end = at;
      } else if (reader.end - at >= sliceBytesMin) {
        records.push(bytes.subarray(start, end));
        start = at;
        end = at;
      } else bytes.copyWithin(end, at, reader.end);
      end += reader.end - at;
    }
  }
  if (start < end) records.push(bytes.subarray(start, end));
  if (start === end && gapMarker !== null) {
    assignBatch(bytes, { ...gapMarker, leaderEpoch });
    records.push(bytes.subarray(gapMarker.at, gapMarker.end));
    return { records, aborted, isHidden: false, isGapMarker: true };
  }
  if (start < end || hidden === null) return { records, aborted, isHidden: false };
  assignBatch(bytes, { ...hidden, leaderEpoch });
  aborted.push({ producerId: producerIdOf(bytes, hidden.at), firstOffset: hidden.baseOffset });
  return { records: [bytes.subarray(hidden.at, hidden.end)], aborted, isHidden: true };
}
