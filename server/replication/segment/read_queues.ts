/**
 * Reads the record with a partition's queues, and the parts of their lists.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { assert } from "../../../world/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { decodeControl, tableIn } from "./control_record.ts";
import type { SealedLog } from "./stored_log.ts";

/** Returns what the record at this position has. It is durable here. @throws {CorruptionError | MalformedError} */
export async function readQueues(log: SealedLog, position: number): Promise<Uint8Array> {
  const { bytes } = await log.read(position, { maxBytes: 1, maxRecords: 1 });
  const reader = new RecordReader(bytes);
  assert(reader.next() && reader.isControl, "the log has the queues that a control record names");
  return tableIn(reader.payload()).rest().slice();
}

/** A record in a sealed segment of this length. `position`: `null` for the last one with the queues. */
export interface SealedQueues {
  readonly length: number;
  readonly position: number | null;
}

/**
 * The same for a sealed segment. No bytes: it has no queues.
 *
 * @throws {UnavailableError} ⛔ This replica isn't aligned with the seal yet. A shorter one lacks acknowledgements.
 */
export async function readSealedQueues(
  log: SealedLog | undefined,
  { length, position }: SealedQueues,
): Promise<Uint8Array> {
  await log?.sync();
  const isAligned = () => log?.endPosition === length && log.durablePosition === length;
  const last = isAligned() && position === null ? await log!.lastControl() : null;
  if (!isAligned()) throw new UnavailableError(`this node's replica doesn't end at ${length} yet`);
  const queuesAt = position ?? (last && decodeControl(last.payload).queuesAt);
  return queuesAt === null ? new Uint8Array(0) : await readQueues(log!, queuesAt);
}
