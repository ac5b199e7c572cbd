/**
 * The transaction marker: a control batch with one record, which ends a transaction in a partition.
 * Kafka consumers require it.
 *
 * | field | bytes | content |
 * | ----- | ----- | ------- |
 * | key | 2, 2 | version (0); type (0 abort, 1 commit) |
 * | value | 2, 4 | version (0); coordinator epoch |
 *
 * @module
 */

import { type Crc32c, crc32cByTables } from "../../storage/mod.ts";
import { putInt32 } from "../../world/mod.ts";
import {
  coordinatorEpochOf,
  GAP_PRODUCER_ID,
  type TransactionEnd,
  transactionNumber,
} from "../common/mod.ts";
import { BatchWriter } from "./batch_writer.ts";
import {
  assignBatch,
  BATCH_HEADER_BYTES,
  decodeBatchHeader,
  finishBatch,
  isControlBatch,
  producerIdOf,
} from "./record_batch.ts";

/**
 * Five one-byte fields precede the key: length, attributes, timestamp delta, offset delta and key
 * length.
 */
const IS_COMMIT_AT = BATCH_HEADER_BYTES + 5 + 3;
const RECORD_BYTES = 17;
const OFFSET_DELTA_MAX = 2 ** 31 - 1;

/** Encodes a transaction marker. */
export function encodeMarker(
  end: Pick<TransactionEnd, "isCommit" | "producerEpoch" | "producerId" | "transaction">,
  { crc32c, leaderEpoch, ...position }: {
    offset: number;
    timestampMs: number;
    leaderEpoch: number;
    crc32c: Crc32c;
  },
): Uint8Array {
  const { isCommit, producerEpoch, producerId, transaction } = end;
  const value = new Uint8Array(6);
  putInt32(value, 2, coordinatorEpochOf(transaction));
  const writer = new BatchWriter(RECORD_BYTES);
  writer.addFields(position, [Uint8Array.of(0, 0, 0, Number(isCommit)), value]);
  const producer = {
    producerId,
    producerEpoch,
    baseSequence: -1,
    isTransactional: true,
    isControl: true,
  };
  return writer.finish({ crc32c, leaderEpoch, producer });
}

/** Whether the marker at position `at`, written by {@link encodeMarker}, is an abort marker. */
export function isAbortMarker(bytes: Uint8Array, at: number): boolean {
  return bytes[at + IS_COMMIT_AT] === 0;
}

/**
 * Encodes a gap marker: a commit marker that belongs to no transaction. It is written after a range
 * of offsets without messages, because a Kafka consumer moves past such a range only when it
 * receives a batch.
 */
export function encodeGapMarker(
  { crc32c, timestampMs }: { timestampMs: number; crc32c: Crc32c },
): Uint8Array {
  const end = {
    isCommit: true,
    producerId: GAP_PRODUCER_ID,
    producerEpoch: 0,
    transaction: transactionNumber(0, 0),
  };
  return encodeMarker(end, { offset: 0, timestampMs, leaderEpoch: 0, crc32c });
}

/**
 * Whether the batch at position `at` only ends a gap. Mirrors, topic imports and salvages write
 * such markers.
 */
export function isGapMarker(bytes: Uint8Array, at: number): boolean {
  return isControlBatch(bytes, at) && producerIdOf(bytes, at) === GAP_PRODUCER_ID;
}

/**
 * Rewrites a gap marker in place, so that a consumer skips it without showing it to the
 * application. A *gap marker* is a control batch that follows a range of offsets without messages,
 * because a Kafka consumer advances only when it receives a batch.
 *
 * The marker's one record gets the offset `fetchOffset − 1`, so the consumer drops it as already
 * read. The batch keeps its last offset, as a compacted batch does, so the consumer continues after
 * the gap. An empty batch is no alternative: kafka-python 2.0 crashes, and kafka-go returns to
 * offset 1.
 */
export function moveGapMarkerBelow(marker: Uint8Array, fetchOffset: number): void {
  const header = decodeBatchHeader(marker);
  const baseOffset = fetchOffset - 1;
  const lastOffsetDelta = Math.min(header.baseOffset - baseOffset, OFFSET_DELTA_MAX);
  assignBatch(marker, { baseOffset, leaderEpoch: header.leaderEpoch });
  finishBatch(marker, { ...header, lastOffsetDelta, at: 0, end: marker.length }, crc32cByTables);
}
