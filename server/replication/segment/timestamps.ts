/**
 * Timestamps of the messages in a segment's log.
 *
 * @module
 */

import { type Log, RecordReader } from "../../../storage/mod.ts";

/** Returns the maximum timestamp of a log, or -1 if its last message has none. */
export async function largestTimestampOf(log: Log): Promise<number> {
  if (log.endOffset === log.startOffset) return -1;
  const { bytes } = await log.readFromOffset(log.endOffset - 1, { maxBytes: 1, maxRecords: 1 });
  const reader = new RecordReader(bytes);
  reader.next();
  return reader.largestTimestampMs;
}
