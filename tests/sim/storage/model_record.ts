/**
 * The representation of a record in the log models.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";

/** One record of any kind. */
export interface ModelRecord {
  kind: RecordKind;
  payload: Uint8Array;
  /** Number of messages; 1 for control records. */
  positions: number;
  /** -1 if the record has no timestamp. */
  timestampMs: number;
}

/** A control record has only a position. All others have offsets, too. */
export type RecordKind = "entry" | "control" | "batch" | "blank";

/** Adds the record to a batch. */
export function addRecord(builder: RecordBatchBuilder, record: ModelRecord): void {
  const { kind, payload, positions, timestampMs } = record;
  const place = { messages: positions, timestampMs, isBlank: kind === "blank" };
  if (kind === "batch" || kind === "blank") builder.addBatch(payload, place);
  else builder.add(payload, 0, payload.length, kind);
}

/** Returns a copy of the current record after `reader.next()`. */
export function copyRecord(reader: RecordReader): ModelRecord {
  const { isBatch, isBlank, isControl, largestTimestampMs: timestampMs, positions } = reader;
  const kind = isControl ? "control" : isBatch ? "batch" : isBlank ? "blank" : "entry";
  return { kind, payload: reader.payload().slice(), positions, timestampMs };
}

/** Whether two records are equal. */
export function areSame(a: ModelRecord, b: ModelRecord): boolean {
  return a.kind === b.kind && a.positions === b.positions && a.timestampMs === b.timestampMs &&
    Buffer.compare(a.payload, b.payload) === 0;
}

/** Adds a record to a list that has an item for each position. */
export function pushPositions<T extends ModelRecord>(records: T[], record: T): void {
  for (let at = 0; at < record.positions; at++) records.push(record);
}

/** Returns the start position of the record that contains `position`. */
export function startOf(records: readonly ModelRecord[], position: number): number {
  let start = position;
  while (start > 0 && start < records.length && records[start - 1] === records[start]) start--;
  return start;
}
