/**
 * With `WALRUS_TRACE=DIR`, a node writes its replication events as JSON lines to
 * `DIR/node-N.jsonl`. `tests/conformance/replication/merge.ts` checks them against the
 * specification. This is a test feature: each event is written synchronously, so that `kill -9`
 * loses none.
 *
 * @module
 */

import { type SegmentEvents, SegmentTrace } from "../../server/replication/mod.ts";
import { FailureError, systemReason, writeAll } from "../common/mod.ts";

/**
 * Opens the node's trace file for appending.
 * @throws {FailureError} if the file can't be opened.
 */
export function openTraceFile(directory: string, nodeId: number): SegmentEvents {
  const file = openFile(directory, nodeId);
  const encoder = new TextEncoder();
  return new SegmentTrace(
    nodeId,
    (event) => writeAll(file, encoder.encode(`${JSON.stringify(event)}\n`)),
  );
}

function openFile(directory: string, nodeId: number): Deno.FsFile {
  try {
    Deno.mkdirSync(directory, { recursive: true });
    return Deno.openSync(`${directory}/node-${nodeId}.jsonl`, { append: true, create: true });
  } catch (error) {
    throw new FailureError(`Can't write a trace to ${directory}: ${systemReason(error)}.`);
  }
}
