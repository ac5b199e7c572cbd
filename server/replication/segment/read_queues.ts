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
 * Reads the queues' control record at `position`, or the log's last queue state record if
 * `position` is `null`. The result is empty if there is none. Queue state is stored as a snapshot,
 * followed by records with changes. For one of those, the result is the snapshot and all changes up
 * to that record, concatenated.
 *
 * @throws {UnavailableError} if the replica is missing the record, or hasn't yet been truncated or
 * completed to the sealed length.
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
