/**
 * Reads which transactions were aborted in a segment. Each record that aborts one names the one before it, so the lists
 * are read from the newest to the oldest.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { type AbortedRange, type AbortList, decodeControl, stepIn } from "./control_record.ts";
import type { SealedLog } from "./stored_log.ts";

/** With so many ranges a result ends, and names where to go on. It may have those of one more record. */
const RANGES_MAX = 16 * 1024;

/** Which lists to read. */
export interface WantedAborts {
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
export async function readAborts(log: SealedLog, wanted: WantedAborts): Promise<AbortList> {
  let at = wanted.isLength ? await lastListOf(log, wanted.position) : wanted.position;
  const lists: (readonly AbortedRange[])[] = [];
  for (let count = 0; at !== null && at >= wanted.knownBefore && count < RANGES_MAX;) {
    const { beforeAt, ranges } = await listAt(log, at);
    lists.push(ranges);
    count += ranges.length;
    at = beforeAt;
  }
  return { ranges: lists.reverse().flat(), beforeAt: at };
}

async function lastListOf(log: SealedLog, length: number): Promise<number | null> {
  // What is on its way to the disk can't be read yet.
  if (log.durablePosition < length) await log.sync();
  const isAligned = () => log.endPosition === length && log.durablePosition === length;
  const last = isAligned() ? await log.lastControl() : null;
  if (!isAligned()) throw new UnavailableError(`this node's replica doesn't end at ${length} yet`);
  return last && decodeControl(last.payload).transactions.abortsAt;
}

async function listAt(log: SealedLog, position: number): Promise<AbortList> {
  if (position < log.endPosition) {
    const { bytes } = await log.read(position, { maxBytes: 1, maxRecords: 1 });
    const reader = new RecordReader(bytes);
    const aborts = reader.next() && reader.isControl ? stepIn(reader.payload())?.aborts : null;
    if (aborts) return aborts;
  }
  throw new UnavailableError(`this node's replica has no aborted transaction at ${position} yet`);
}
