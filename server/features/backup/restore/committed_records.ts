/**
 * Reads a partition's committed messages from a backup, as non-transactional batches. Offsets
 * without a committed message are returned as *gap records*.
 *
 * The outcome of a transactional batch is determined by its producer's next transaction marker.
 * From the first such batch onward, the data is therefore read twice, and the first pass only finds
 * the markers.
 *
 * @module
 */

import { type RecordBatch, RecordBatchBuilder, RecordReader } from "../../../../storage/mod.ts";
import { GAP_PRODUCER_ID, type TransactionNumber } from "../../../common/mod.ts";
import { addGap } from "../../compaction/cleaner.ts";
import {
  type BatchReader,
  filterBatch,
  isAbortMarker,
  isTransactionalBatch,
  plainBatch,
  producerIdOf,
} from "../../../records/mod.ts";
import { lastNumberOf } from "../../../metadata/mod.ts";
import { decodeStep } from "../../../replication/segment/mod.ts";
import { inBatches } from "./folded_ranges.ts";
import type { RestorePlan, SegmentToRestore } from "./plan.ts";
import { bisect } from "../../../../world/mod.ts";

/** Log records, excluding control records. `firstOffset` is a partition offset. */
export interface CommittedRecords extends RecordBatch {
  readonly firstOffset: number;
}

/**
 * Passes the committed messages of adjacent segments of one partition to `sink`, in order. It skips
 * the records that the backup lacks, and the transactions whose commit or abort marker may be among
 * them. It also omits the messages below `deleteRecordsOffset`. The bytes are valid until
 * the sink resolves.
 */
export async function readCommitted(
  plan: RestorePlan,
  { deleteRecordsOffset = 0, segments }: {
    segments: readonly SegmentToRestore[];
    deleteRecordsOffset?: number;
  },
  sink: (records: CommittedRecords) => void | Promise<void>,
): Promise<void> {
  const { backup: { crc32c }, coordinator, records } = plan;
  const outcomes = new Outcomes();
  const out = new RecordBatchBuilder();
  const emit = async ({ bytes }: RecordBatch, firstOffset: number) => {
    const reader = new RecordReader(bytes);
    out.clear();
    for (let offset = firstOffset; reader.next(); offset += reader.offsets) {
      const { largestTimestampMs: timestampMs, offsets: messages } = reader;
      const isVisible = reader.isBatch && offset + messages > deleteRecordsOffset &&
        !outcomes.isAborted(reader, offset);
      const stays = (batch: BatchReader) => offset + batch.relativeOffset >= deleteRecordsOffset;
      const kept = !isVisible
        ? null
        : offset < deleteRecordsOffset
        ? filterBatch(reader.payload(), { crc32c, stays })
        : { bytes: plainBatch(reader.payload(), crc32c), start: 0 };
      const gap = kept?.start ?? messages;
      addGap(out, { gap, timestampMs });
      if (kept !== null) out.addBatch(kept.bytes, { messages: messages - gap, timestampMs });
    }
    const { count, entryCount } = out;
    if (count > 0) await sink({ bytes: out.bytes, count, entryCount, firstOffset });
  };
  /** The start of the second pass. */
  let secondPass: { number: number; position: number } | undefined;
  const unread = segments.map((wanted) => ({ ...wanted }));
  for await (const batch of inBatches(plan, segments)) {
    for (const wanted of batch) {
      await records.readAroundGaps(wanted, async (_, run) => {
        const offset = wanted.id.baseOffset + run.firstOffset;
        outcomes.scan(run.bytes, offset);
        if (!outcomes.hasTransactions) await emit(run, offset);
        else secondPass ??= { number: wanted.id.segment, position: run.firstPosition };
      });
    }
  }
  if (secondPass === undefined) return;
  outcomes.endAll((transaction) => transaction !== null && coordinator.isCommitted(transaction));
  const { number, position } = secondPass;
  const rest = unread.filter(({ segment }) => lastNumberOf(segment) >= number);
  for await (const batch of inBatches(plan, rest)) {
    for (const wanted of batch.filter(({ id }) => id.segment >= number)) {
      const { baseOffset, segment } = wanted.id;
      if (segment === number) wanted.position = position;
      await records.readAroundGaps(wanted, (_, run) => emit(run, baseOffset + run.firstOffset));
    }
  }
}

/** Tracks the offset ranges of transactions that did not commit. */
class Outcomes {
  hasTransactions = false;
  /** Open transactions, by producer id. `transaction` is `null` if its start was not read. */
  readonly #open: Map<bigint, { first: number; transaction: TransactionNumber | null }> = new Map();
  /**
   * Aborted ranges in offset order, by producer id. `passed` counts those that the second pass has
   * passed.
   */
  readonly #aborted: Map<bigint, { ranges: [first: number, end: number][]; passed: number }> =
    new Map();
  #end = 0;

  /** Processes the records of the first pass. */
  scan(bytes: Uint8Array, offset: number): void {
    if (offset > this.#end) this.endAll(() => false);
    const reader = new RecordReader(bytes);
    for (this.#end = offset; reader.next(); this.#end += reader.offsets) {
      const step = reader.isControl ? decodeStep(reader.payload()) : null;
      const first = this.#end;
      if (step?.isBegin) this.#open.set(step.producerId, { first, transaction: step.transaction });
      // ⛔ After data loss, a transaction may be aborted without a marker.
      for (const { first, last, producerId } of step?.aborts?.ranges ?? []) {
        this.#abort(producerId, [first, last]);
      }
      const producer = producerOf(reader);
      if (producer === null) continue;
      this.hasTransactions = true;
      if (reader.isBlank) this.#close(producer, !isAbortMarker(bytes, reader.start));
      else if (!this.#open.has(producer)) this.#open.set(producer, { first, transaction: null });
    }
  }

  /** Ends all open transactions. */
  endAll(isCommitted: (transaction: TransactionNumber | null) => boolean): void {
    for (const [id, { transaction }] of this.#open) this.#close(id, isCommitted(transaction));
  }

  /** Whether a batch belongs to an aborted transaction. Call it in the second pass. */
  isAborted(batch: RecordReader, offset: number): boolean {
    const producer = producerOf(batch);
    return producer !== null &&
      (this.#hides(producer, offset) || this.#hides(GAP_PRODUCER_ID, offset));
  }

  #hides(producer: bigint, offset: number): boolean {
    const aborted = this.#aborted.get(producer);
    if (aborted === undefined) return false;
    while ((aborted.ranges[aborted.passed]?.[1] ?? Infinity) <= offset) aborted.passed++;
    return (aborted.ranges[aborted.passed]?.[0] ?? Infinity) <= offset;
  }

  #close(producer: bigint, isCommit: boolean): void {
    const open = this.#open.get(producer);
    this.#open.delete(producer);
    if (!isCommit && open !== undefined) this.#abort(producer, [open.first, this.#end - 1]);
  }

  #abort(producer: bigint, [first, last]: [number, number]): void {
    const { ranges } = this.#aborted.getOrInsert(producer, { ranges: [], passed: 0 });
    const at = bisect(ranges.length, (at) => ranges[at]![0] < first);
    const known = ranges[at];
    if (known?.[0] === first) known[1] = Math.max(known[1], last + 1);
    else ranges.splice(at, 0, [first, last + 1]);
  }
}

/** Returns the producer id of a transactional batch or a marker, or `null` for any other record. */
function producerOf({ bytes, end, isControl, start }: RecordReader): bigint | null {
  const isTransactional = !isControl && start < end && isTransactionalBatch(bytes, start);
  return isTransactional ? producerIdOf(bytes, start) : null;
}
