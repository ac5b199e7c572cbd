/**
 * Reads a segment's aborted transactions. Each abort record links to the previous one, so the lists
 * are read from newest to oldest.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { BoundedLog, type LogSource } from "./bounded_log.ts";
import { type AbortedRange, type AbortList, decodeControl, decodeStep } from "./control_record.ts";

/**
 * Number of ranges at which a result ends with a continuation position. The last record's ranges
 * may exceed it.
 */
const RANGES_MAX = 16 * 1024;

/** Specifies which abort lists to read. */
export interface AbortListQuery {
  /** Position of a committed record with an abort list, or the length of a sealed segment. */
  readonly position: number;
  /** Whether `position` is the sealed length. */
  readonly isLength: boolean;
  /** The caller already has the lists before this position. */
  readonly knownBefore: number;
}

/**
 * Returns the offset ranges of a segment's aborted transactions, reading backward from
 * `query.position`. If there are too many for one result, the result's `beforeAt` is the position
 * at which to continue. The result may repeat ranges that the caller already has.
 *
 * @throws {UnavailableError} if the replica is missing the records, or hasn't yet been truncated or
 * completed to the sealed length.
 * @throws {CorruptionError | MalformedError}
 */
export async function readAborts(source: LogSource, query: AbortListQuery): Promise<AbortList> {
  const { isLength, position } = query;
  const log = new BoundedLog(source, isLength ? position : position + 1);
  let at = isLength ? await lastListOf(log) : position;
  const lists: (readonly AbortedRange[])[] = [];
  for (let count = 0; at !== null && at >= query.knownBefore && count < RANGES_MAX;) {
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
  const aborts = reader.next() && reader.isControl ? decodeStep(reader.payload())?.aborts : null;
  if (aborts) return aborts;
  throw new UnavailableError(`the local replica has no abort record at position ${position} yet`);
}
