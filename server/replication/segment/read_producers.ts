/**
 * Rebuilds producer state from a log: loads the last snapshot, and replays the batches and
 * transaction records after it.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { assertLocal } from "../../../world/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import { decodeBatchHeader } from "../../records/mod.ts";
import type { BoundedLog } from "./bounded_log.ts";
import { bodyReaderOf, decodeControl, decodeStep } from "./control_record.ts";
import { ProducerTable } from "./producer_table.ts";

/** Describes a sealed segment whose producer state is requested. */
export interface SealedEnd {
  /** The sealed length, in log records. */
  readonly length: number;
  readonly baseOffset: number;
}

/**
 * Returns the producer table at the end of a sealed segment. It is empty if the log has no snapshot
 * of the table, because one is always written before the first batch of an idempotent producer.
 *
 * @throws {UnavailableError} if the replica hasn't yet been truncated or completed to the sealed
 * length.
 * @throws {CorruptionError | MalformedError}
 */
export async function readProducers(
  log: BoundedLog,
  { baseOffset, nowMs }: { baseOffset: number; nowMs: number },
): Promise<ProducerTable> {
  const last = await log.readLastControl();
  const tableAt = last && decodeControl(last).tableAt;
  if (tableAt === null) return new ProducerTable();
  return await replayProducers(log, { tableAt, baseOffset, nowMs });
}

/**
 * Rebuilds a producer table: loads the snapshot at position `tableAt`, and replays all later
 * records. Throws like {@link readProducers}.
 *
 * Expiry needs the time of each producer's last use, which the log doesn't store. For a producer in
 * the snapshot, it is taken to be `tableMs` minus the stored idle time. For a producer in a later
 * record, it is `nowMs`. If either time is too early, producers look older than they are, and
 * expire too soon.
 */
export async function replayProducers(
  log: BoundedLog,
  { baseOffset, nowMs, tableAt, tableMs = nowMs }: {
    tableAt: number;
    baseOffset: number;
    nowMs: number;
    tableMs?: number;
  },
): Promise<ProducerTable> {
  let table: ProducerTable | null = null;
  for (let position = tableAt; position < log.length;) {
    const read = await log.readAt(position, { maxBytes: READ_BYTES_MAX });
    const reader = new RecordReader(read.bytes);
    let offset = baseOffset + read.firstOffset;
    while (reader.next()) {
      if (table === null) {
        table = ProducerTable.read(bodyReaderOf(reader.payload()), tableMs);
      } else if (reader.isBatch) {
        const header = decodeBatchHeader(reader.bytes, reader.start);
        if (header.producerId >= 0n) table.replay(header, { offset, nowMs });
      } else if (reader.isControl) {
        const step = decodeStep(reader.payload());
        if (step !== null) {
          table.recordTransaction(step, { openFrom: step.isBegin ? offset : null, nowMs });
        }
      }
      offset += reader.offsets;
    }
    position += read.count;
  }
  assertLocal(table !== null, "the last control record must reference a producer table");
  return table;
}
