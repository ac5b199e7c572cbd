/**
 * A naive model of a log: a list of records in memory, and the states that a crash may leave.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type Log, RecordReader } from "../../../storage/mod.ts";
import { areSame, copyRecord, type ModelRecord, pushPositions, startOf } from "./model_record.ts";

/** A truncation, trim or deletion that was requested but is not confirmed yet. */
export type OpenChange =
  | { kind: "truncate"; position: number }
  | { kind: "trim"; position: number }
  | { kind: "delete" };

/** Records that were rejected because the disk was full. They may still be on disk. */
interface Refusal {
  /** Whether the rejected operation was a truncation of these records, not their append. */
  isCut: boolean;
  position: number;
  records: ModelRecord[];
  batchEnds: number[];
}

/** One log of the model. */
export class LogModel {
  readonly name: string;
  /** All appended records by position, including trimmed ones. A batch appears once per message. */
  records: ModelRecord[] = [];
  /** Positions at which a batch ends. After a crash the log may end at any of them. */
  batchEnds = new Set<number>([0]);
  start = 0;
  /** The end of the acknowledged records. */
  acknowledged = 0;
  /** The end of the acknowledged records that are known to be synced. */
  durable = 0;
  /** Whether the log was ever uncertain. It must remain uncertain then. */
  isUncertain = false;
  /** Whether the log's creation is known to be durable. */
  isDurable = false;
  /** Whether any process has sealed the log. Other logs must not be sealed. */
  wasSealed = false;
  isEach: boolean;
  change: OpenChange | null = null;
  /** Rejections since the store last had free space. */
  refusals: Refusal[] = [];

  constructor(name: string, { isEach }: { isEach: boolean }) {
    this.name = name;
    this.isEach = isEach;
  }

  get end(): number {
    return this.records.length;
  }

  offsetAt(position: number): number {
    let offset = 0;
    for (let at = 0; at < position; at++) if (this.records[at]!.kind !== "control") offset++;
    return offset;
  }

  append(batch: ModelRecord[]): void {
    for (const record of batch) pushPositions(this.records, record);
    this.batchEnds.add(this.records.length);
  }

  /**
   * Removes all records from `position` on, after their append or their truncation failed on a full
   * disk.
   */
  refuse(position: number, { isCut = false } = {}): void {
    const batchEnds = [...this.batchEnds].filter((end) => end > position);
    this.refusals.push({ isCut, position, records: this.records.slice(position), batchEnds });
    this.cut(position);
  }

  /**
   * Records an accepted append. A rejected truncation is written with it, and becomes durable with
   * it.
   */
  clearRejections({ isSynced }: { isSynced: boolean }): void {
    this.refusals = isSynced ? [] : this.refusals.filter(({ isCut }) => isCut);
  }

  /** Adopts rejected records that are in the log, if no append was accepted since. */
  maybeRetryElsewhere(found: ModelRecord[]): void {
    const end = found.length;
    // Trimmed records can't be compared.
    const isSame = (record: ModelRecord | undefined, at: number) =>
      record !== undefined && (found[at] === undefined || areSame(record, found[at]));
    const hasOwn = end <= this.end && this.records.slice(0, end).every(isSame);
    if (hasOwn && this.batchEnds.has(end)) return;
    const back = this.refusals.find(({ position, records, batchEnds }) =>
      position < end && batchEnds.includes(end) &&
      records.slice(0, end - position).every((record, at) => isSame(record, position + at))
    );
    if (back === undefined) return;
    this.cut(back.position);
    this.records.push(...back.records.slice(0, end - back.position));
    for (const batchEnd of back.batchEnds) this.batchEnds.add(batchEnd);
  }

  cut(position: number): void {
    this.records.length = position;
    this.acknowledged = Math.min(this.acknowledged, position);
    this.durable = Math.min(this.durable, position);
    this.batchEnds = new Set([...this.batchEnds].filter((end) => end < position));
    this.batchEnds.add(position);
  }
}

/** Returns the records of a log by position, without the trimmed ones. */
export async function recordsOf(log: Log): Promise<ModelRecord[]> {
  const records: ModelRecord[] = [];
  records.length = log.startPosition;
  while (records.length < log.endPosition) {
    const result = await log.read(records.length, { maxBytes: 2000 });
    const reader = new RecordReader(result.bytes);
    while (reader.next()) pushPositions(records, copyRecord(reader));
  }
  return records;
}

/** @throws {AssertionError} if the records differ from the model. */
export function compareRecords(
  model: LogModel,
  result: { bytes: Uint8Array; firstPosition: number },
): void {
  const reader = new RecordReader(result.bytes);
  for (let position = result.firstPosition; reader.next(); position += reader.positions) {
    const record = model.records[position];
    assert(record !== undefined, `${model.name}: nobody appended the record at ${position}`);
    const isSame = areSame(record, copyRecord(reader)) &&
      startOf(model.records, position) === position;
    assert(isSame, `${model.name}: not the record that was appended at ${position}`);
  }
}
