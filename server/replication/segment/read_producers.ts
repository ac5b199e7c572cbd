/**
 * Reads what a log says of its producers: the last table in it, and the batches, beginnings and ends behind that.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { assert } from "../../../world/mod.ts";
import { READ_BYTES_MAX, UnavailableError } from "../../common/mod.ts";
import { decodeBatchHeader } from "../../messages/mod.ts";
import { decodeControl, stepIn, tableIn } from "./control_record.ts";
import { ProducerTable } from "./producer_table.ts";
import type { SealedLog } from "./stored_log.ts";

/** A sealed segment whose producers are asked for. */
export interface SealedEnd {
  /** Number of positions. */
  readonly length: number;
  readonly baseOffset: number;
}

/**
 * Returns the table of producers at the end of a sealed segment.
 *
 * @throws {UnavailableError} ⛔ This replica isn't aligned with the seal yet: it lacks batches, or has some that were
 * cut off.
 */
export function readSealedProducers(
  log: SealedLog | undefined,
  { length, baseOffset, nowMs }: SealedEnd & { nowMs: number },
): Promise<ProducerTable> {
  if (log?.endPosition === length) return readProducers(log, { baseOffset, nowMs });
  throw new UnavailableError(`this node's replica doesn't end at ${length} yet`);
}

/**
 * Returns the table of producers at the log's end. It is empty if the log has none, since the first batch with a
 * sequence number comes behind a table.
 *
 * @throws {CorruptionError | MalformedError}
 */
export async function readProducers(
  log: SealedLog,
  { baseOffset, nowMs }: { baseOffset: number; nowMs: number },
): Promise<ProducerTable> {
  // What is on its way to the disk can't be read yet.
  await log.sync();
  const end = log.durablePosition;
  const last = await log.lastControl();
  const tableAt = last && decodeControl(last.payload).tableAt;
  if (tableAt === null) return new ProducerTable();
  let table: ProducerTable | null = null;
  for (let position = tableAt; position < end;) {
    const read = await log.read(position, { maxBytes: READ_BYTES_MAX });
    const reader = new RecordReader(read.bytes);
    let offset = baseOffset + read.firstOffset;
    while (reader.next()) {
      if (table === null) {
        table = ProducerTable.read(tableIn(reader.payload()), nowMs);
      } else if (reader.isBatch) {
        const header = decodeBatchHeader(reader.bytes, reader.start);
        if (header.producerId >= 0n) table.found(header, { offset, nowMs });
      } else if (reader.isControl) {
        const step = stepIn(reader.payload());
        if (step !== null) {
          table.noteTransaction(step, { openFrom: step.isBegin ? offset : null, nowMs });
        }
      }
      offset += reader.offsets;
    }
    position += read.count;
  }
  assert(table !== null, "the log has the table that its last control record names");
  return table;
}
