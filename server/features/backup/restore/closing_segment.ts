/**
 * The closing segment that a restore appends to a partition. It contains the producer state,
 * markers for all open transactions, and the queue state. The next leader loads them as it would
 * after any seal.
 *
 * ⛔ Each open transaction is committed or aborted here, or it would hang forever (rule M3 in
 * docs/internals/backup.md).
 *
 * @module
 */

import { type Crc32c, type RecordBatch, RecordBatchBuilder } from "../../../../storage/mod.ts";
import type { TransactionNumber } from "../../../common/mod.ts";
import { encodeMarker } from "../../../records/mod.ts";
import { decodeQueues, encodeQueues } from "../../queues/queue_record.ts";
import { QueueState } from "../../queues/queue_state.ts";
import { LOST_QUEUES } from "../../../replication/mod.ts";
import {
  type Control,
  decodeControl,
  encodeQueuesRecords,
  encodeStep,
  encodeTable,
  NO_CONTROL,
  type ProducerTable,
} from "../../../replication/segment/mod.ts";

/** The state to write into a closing segment. */
export interface Closing {
  /** The number of the closing segment. */
  readonly number: number;
  readonly baseOffset: number;
  /** The shared cursor. */
  readonly cursor: number;
  /** The producer state, read with `nowMs` 0. `null` if the partition has none. */
  readonly producers: ProducerTable | null;
  /** See {@link restoredQueues}. Empty if the partition has no queues. */
  readonly queues: Uint8Array;
  readonly listsFrom: number | null;
  readonly isCommitted: (transaction: TransactionNumber) => boolean;
}

/**
 * Returns the segment's records and its final control state. There are no records without producers
 * or queues.
 */
export function encodeClosing(
  { baseOffset, cursor, isCommitted, listsFrom, number, producers: table, queues }: Closing,
  { crc32c, wallMs: timestampMs }: { crc32c: Crc32c; wallMs: number },
): { records: RecordBatch; control: Control } {
  const records = new RecordBatchBuilder();
  let control: Control = { ...NO_CONTROL, cursor };
  const add = (record: Uint8Array) => {
    records.add(record, 0, record.length, "control");
    control = decodeControl(record);
  };
  if (table !== null) {
    table.allowGaps();
    add(encodeTable(control, { table, position: 0, nowMs: 0 }));
  }
  // End every open transaction (rule M3 in docs/internals/backup.md). The restored coordinator does
  // not know the transactions that started after its state was captured, so it would never end
  // them.
  for (const { openFrom, ...open } of [...table?.openTransactions() ?? []]) {
    const end = { ...open, isCommit: isCommitted(open.transaction) };
    const offset = baseOffset + records.entryCount;
    table!.recordTransaction(end, { openFrom: null, nowMs: 0 });
    const { abortedFrom, abortsAt: beforeAt } = control.transactions;
    const ranges = [{ producerId: end.producerId, first: openFrom, last: offset }];
    add(encodeStep(control, {
      step: { ...end, isBegin: false, aborts: end.isCommit ? null : { ranges, beforeAt } },
      transactions: {
        firstUnstableOffset: table!.firstUnstableOffset(),
        abortedFrom: end.isCommit ? abortedFrom : abortedFrom ?? openFrom,
        abortsAt: end.isCommit ? beforeAt : records.count,
      },
    }));
    const marker = encodeMarker(end, { offset, timestampMs, leaderEpoch: number, crc32c });
    records.addBatch(marker, { messages: 1, isBlank: true, timestampMs: -1 });
  }
  if (queues.length > 0) {
    const place = { parts: [], listsFrom, position: records.count };
    encodeQueuesRecords(control, { ...place, queues }).forEach(add);
  }
  return { records, control };
}

/**
 * Returns a partition's queue state record for the restored cluster. All leases are released, so
 * those messages are delivered again. Delayed messages keep their due times.
 *
 * @param options.atEnd Ids of the queues that were created to receive only new messages. If one has
 *   no state in the record yet, it starts at `endOffset`. Starting it at the end of the restored
 *   partition would skip the messages that arrived during the backup cycle.
 */
export function restoredQueues(
  record: Uint8Array,
  { atEnd, endOffset }: { atEnd: readonly number[]; endOffset: number },
): Uint8Array {
  if (record[0] === LOST_QUEUES) return record;
  const at = { nowMs: 0, dateMs: 0 };
  const queues = decodeQueues(record, at);
  for (const queue of queues.values()) {
    queue.runs = queue.runs.map((run) => ({ ...run, lease: null }));
  }
  for (const id of atEnd) if (!queues.has(id)) queues.set(id, QueueState.at(endOffset).stored);
  return encodeQueues(queues, at);
}
