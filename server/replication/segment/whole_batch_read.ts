/**
 * Reads a segment's log for another replica.
 *
 * ⛔ Each read ends where an append ended. A client's batch is one append. So a replica that only gets whole appends
 * has only whole batches at every moment, and so has the sealed segment, since a recovery takes the length of one
 * replica. If a batch were sent in two messages, its leader could die between them, and half of it would be sealed.
 *
 * @module
 */

import type { Log, RecordBatch } from "../../../storage/mod.ts";

/**
 * Records from `position` on, control records included: about `maxBytes` of them, or more if one append is longer.
 * None at the log's end. `maxRecords` must itself be the end of an append.
 */
export async function readWholeBatches(
  log: Pick<Log, "read">,
  position: number,
  limits: { maxBytes: number; maxRecords?: number },
): Promise<RecordBatch> {
  const maxRecords = limits.maxRecords ?? Infinity;
  let run = await log.read(position, { ...limits, wholeFrames: true });
  if (!run.isContinued) return run;
  const parts: RecordBatch[] = [run];
  let count = run.count;
  while (run.isContinued && count < maxRecords) {
    // Read one frame at a time: after the batch's end, another batch of several frames may begin.
    const rest = { maxBytes: 1, maxRecords: maxRecords - count, wholeFrames: true };
    run = await log.read(position + count, rest);
    if (run.count === 0) break;
    parts.push(run);
    count += run.count;
  }
  return joined(parts);
}

function joined(parts: readonly RecordBatch[]): RecordBatch {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.bytes.length, 0));
  let at = 0, count = 0, entryCount = 0;
  for (const part of parts) {
    bytes.set(part.bytes, at);
    at += part.bytes.length;
    count += part.count;
    entryCount += part.entryCount;
  }
  return { bytes, count, entryCount };
}
