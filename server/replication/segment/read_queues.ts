/**
 * Reads the records with a partition's queues, and the parts of their lists.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { assertLocal, joinBytes } from "../../../world/mod.ts";
import type { BoundedLog } from "./bounded_log.ts";
import { decodeControl, queuesIn } from "./control_record.ts";

/**
 * Returns what the record at `position` has; `null`: the last record with the queues. No bytes: there is none.
 * ⛔ For a record of changes, that is its snapshot and all changes up to it, concatenated.
 *
 * @throws {UnavailableError} This replica lacks the record, or isn't aligned with the seal yet.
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
      "the log has the queues that a control record names",
    );
    const { bytes, previousAt } = queuesIn(reader.payload());
    assertLocal(previousAt === null || previousAt < at, "changes follow the record they continue");
    chain.push(bytes.slice());
    at = previousAt;
  }
  return joinBytes(chain.reverse());
}

/** A record in a sealed segment of this length. `position`: `null` for the last one with the queues. */
export interface SealedQueues {
  readonly length: number;
  readonly position: number | null;
}
