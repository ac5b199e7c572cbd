/**
 * Reads the record with a partition's queues, and the parts of their lists.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { assertLocal } from "../../../world/mod.ts";
import type { BoundedLog } from "./bounded_log.ts";
import { decodeControl, tableIn } from "./control_record.ts";

/**
 * Returns what the record at `position` has; `null`: the last record with the queues. No bytes: there is none.
 *
 * @throws {UnavailableError} This replica lacks the record, or isn't aligned with the seal yet.
 * @throws {CorruptionError | MalformedError}
 */
export async function readQueues(log: BoundedLog, position: number | null): Promise<Uint8Array> {
  const last = position === null ? await log.readLastControl() : null;
  const queuesAt = position ?? (last && decodeControl(last).queuesAt);
  if (queuesAt === null) return new Uint8Array(0);
  const { bytes } = await log.readAt(queuesAt, { maxBytes: 1, maxRecords: 1 });
  const reader = new RecordReader(bytes);
  assertLocal(
    reader.next() && reader.isControl,
    "the log has the queues that a control record names",
  );
  return tableIn(reader.payload()).rest().slice();
}

/** A record in a sealed segment of this length. `position`: `null` for the last one with the queues. */
export interface SealedQueues {
  readonly length: number;
  readonly position: number | null;
}
