/**
 * Reads which transactions were aborted in a segment. Each record that aborts one names the one before it, so the lists
 * are read from the newest to the oldest.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { BoundedLog, type LogSource } from "./bounded_log.ts";
import { type AbortedRange, type AbortList, decodeControl, stepIn } from "./control_record.ts";

/** With so many ranges a result ends, and names where to go on. It may have those of one more record. */
const RANGES_MAX = 16 * 1024;

/** Which lists to read. */
export interface AbortListQuery {
  /** Position of a committed record with a list, or the length of a sealed segment. */
  readonly position: number;
  /** The position is that length. */
  readonly isLength: boolean;
  /** Lists before this position are known already. */
  readonly knownBefore: number;
}

/**
 * Returns the newest ranges, and perhaps some that are known.
 *
 * @throws {UnavailableError} This replica lacks the records, or isn't aligned with the seal yet.
 * @throws {CorruptionError | MalformedError}
 */
export async function readAborts(source: LogSource, wanted: AbortListQuery): Promise<AbortList> {
  const { isLength, position } = wanted;
  const log = new BoundedLog(source, isLength ? position : position + 1);
  let at = isLength ? await lastListOf(log) : position;
  const lists: (readonly AbortedRange[])[] = [];
  for (let count = 0; at !== null && at >= wanted.knownBefore && count < RANGES_MAX;) {
    const { beforeAt, ranges } = await listAt(log, at);
    lists.push(ranges);
    count += ranges.length;
    at = beforeAt;
  }
  return { ranges: lists.reverse().flat(), beforeAt: at };
}

async function lastListOf(log: BoundedLog): Promise<number | null> {
  const last = await log.readLastControl();
  return last && decodeControl(last).transactions.abortsAt;
}

async function listAt(log: BoundedLog, position: number): Promise<AbortList> {
  const { bytes } = await log.readAt(position, { maxBytes: 1, maxRecords: 1 });
  const reader = new RecordReader(bytes);
  const aborts = reader.next() && reader.isControl ? stepIn(reader.payload())?.aborts : null;
  if (aborts) return aborts;
  throw new UnavailableError(`this node's replica has no aborted transaction at ${position} yet`);
}
