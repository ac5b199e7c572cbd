/**
 * Reads a partition's queue state records, and the parts of its delay lists (indexes of delayed
 * messages).
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { assertLocal, joinBytes } from "../../../world/mod.ts";
import type { BoundedLog } from "./bounded_log.ts";
import { decodeControl, decodeQueues } from "./control_record.ts";

/**
 * Returns the content of the record at `position`, or of the last queue state record if `position`
 * is `null`. The result is empty if there is no such record. For a change record, the result is the
 * last snapshot followed by all changes up to that record.
 *
 * @throws {UnavailableError} if the replica is missing the record, or isn't aligned with the seal
 * yet.
 * @throws {CorruptionError | MalformedError}
 */
export async function readQueues(log: BoundedLog, position: number | null): Promise<Uint8Array> {
  const last = position === null ? await log.readLastControl() : null;
  const queuesAt = position ?? (last && decodeControl(last).queuesAt);
  const chain: Uint8Array[] = [];
  for (let at = queuesAt; at !== null;) {
    const read = await log.readAt(at, { maxBytes: 1, maxRecords: 1 });
    const reader = new RecordReader(read.bytes);
    assertLocal(
      reader.next() && reader.isControl,
      "a queue state position must reference a control record",
    );
    const { bytes, previousAt } = decodeQueues(reader.payload());
    assertLocal(previousAt === null || previousAt < at, "a change record must link backward");
    chain.push(bytes.slice());
    at = previousAt;
  }
  return joinBytes(chain.reverse());
}

/**
 * Identifies a record in a sealed segment of this length. A `null` position selects the last queue
 * state record.
 */
export interface QueueRecordQuery {
  readonly length: number;
  readonly position: number | null;
}
