/**
 * Reads a segment's log for another replica.
 *
 * Every read ends at an append boundary, and a client's batch is one append. Replicas therefore
 * contain only complete batches, and so does the sealed segment, since a recovery uses one
 * replica's length. If a batch were split across two requests, the leader could fail between them,
 * and half of the batch would be sealed.
 *
 * @module
 */

import type { Log, RecordBatch } from "../../../storage/mod.ts";
import { concatBytes } from "../../../world/mod.ts";

/**
 * Reads about `maxBytes` of records starting at `position`, including control records. It never
 * splits the records of one append, so it may return more. Returns nothing at the log end. If the
 * caller sets `maxRecords`, that limit must not split an append either.
 */
export async function readWholeBatches(
  log: Pick<Log, "read">,
  position: number,
  limits: { maxBytes: number; maxRecords?: number },
): Promise<RecordBatch> {
  const maxRecords = limits.maxRecords ?? Infinity;
  let run = await log.read(position, { ...limits, wholeFrames: true });
  if (!run.isContinued) return run;
  const chunks = [run.bytes];
  let { count, entryCount } = run;
  while (run.isContinued && count < maxRecords) {
    // Read one frame at a time, because another multi-frame append may follow this one.
    const rest = { maxBytes: 1, maxRecords: maxRecords - count, wholeFrames: true };
    run = await log.read(position + count, rest);
    if (run.count === 0) break;
    chunks.push(run.bytes);
    count += run.count;
    entryCount += run.entryCount;
  }
  return { bytes: concatBytes(chunks), count, entryCount };
}
