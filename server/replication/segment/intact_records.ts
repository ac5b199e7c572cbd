/**
 * Reads what is left of a damaged replica (docs/internals/placement.md). A frame can hold thousands
 * of record batches, and each has a checksum of its own. When a frame fails its checksum, the
 * batches in it whose own checksums still match can therefore be recovered.
 *
 * @module
 */

import {
  type CorruptBytes,
  CorruptColdListError,
  CorruptionError,
  countRecords,
  type Crc32c,
  type Log,
  peekRecord,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import { wrapU32 } from "../../../world/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import { checksumErrorOf, intactBatchHeader } from "../../records/mod.ts";
import { BoundedLog } from "./bounded_log.ts";
import { type Control, decodeControl, lastControlOf } from "./control_record.ts";
import type { SealedEnd } from "./read_producers.ts";

/** A frame is followed by fewer bytes of padding than this. Every record of a segment is larger. */
const PADDING_BYTES = 8;

/** Adjacent log records, and their position and offset in the segment. */
export interface IntactRun {
  readonly position: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** The result of one read from a damaged copy of a segment. */
export interface IntactRecords {
  /** In log order. The first ones may start before the requested position. */
  readonly runs: IntactRun[];
  /** The position for the next read. The copy has no other records before it. */
  readonly next: number;
}

/**
 * Reads the intact records from `position` on.
 *
 * @param log The replica of a sealed segment, which may be corrupt, short or missing.
 */
export async function readIntact(
  log: Log | undefined,
  { baseOffset, crc32c, length, position }: SealedEnd & { position: number; crc32c: Crc32c },
): Promise<IntactRecords> {
  if (log === undefined || position >= log.endPosition) return { runs: [], next: length };
  try {
    const limits = { maxBytes: READ_BYTES_MAX, treatsLostAsCorrupt: true };
    const { bytes, count, firstOffset } = await new BoundedLog(log, length).readAt(
      position,
      limits,
    );
    return { runs: [{ position, offset: firstOffset, bytes }], next: position + count };
  } catch (error) {
    if (error instanceof CorruptColdListError) return { runs: [], next: length };
    if (!(error instanceof CorruptionError)) throw error;
    const range = await log.readCorrupt(error.position);
    if (range.next.position <= position) throw error;
    return { runs: intactRunsIn(range, { baseOffset, crc32c }), next: range.next.position };
  }
}

/** Returns the records of a corrupt range that a checksum vouches for. */
export function intactRunsIn(range: CorruptBytes, check: BatchCheck): IntactRun[] {
  return verifiedRecords(range, check.crc32c) ?? verifiedBatches(range, check);
}

/**
 * Returns the newest readable control state of an open segment, and whether it is the last one that
 * was written.
 */
export async function lastIntactControl(
  log: Log | undefined,
  crc32c: Crc32c,
): Promise<{ control: Control | null; isLast: boolean }> {
  const control = await lastControlOf(log);
  if (control !== null || !log?.damage.length) return { control, isLast: true };
  let last = await log.lastControl({ skipsCorrupt: true });
  let isLast = true;
  for (const { firstPosition } of log.damage) {
    if (firstPosition < (last?.position ?? 0)) continue;
    const range = await log.readCorrupt(firstPosition);
    if (controlCountOf(range.next) > controlCountOf(range.first)) isLast = false;
    for (const { bytes, position } of verifiedRecords(range, crc32c) ?? []) {
      const reader = new RecordReader(bytes);
      if (!reader.next() || !reader.isControl) continue;
      last = { position, payload: reader.payload() };
      isLast = true;
    }
  }
  return { control: last && decodeControl(last.payload), isLast };
}

/** Returns the number of control records before a point of a log. */
export function controlCountOf({ offset, position }: { position: number; offset: number }): number {
  return position - offset;
}

/**
 * Recovers the records of a corrupt frame, if all of its damage lies inside record batches. Returns
 * every record except the damaged batches, each as its own `IntactRun`. Returns `null` if other
 * bytes are damaged too.
 *
 * Control records and record headers have no checksum of their own, so only the frame's CRC can
 * verify them. A CRC is linear: damage inside a batch flips the same bits in the frame's running
 * CRC as in the batch's CRC. So after each batch, the loop XORs the running CRC with the difference
 * between that batch's stored and computed CRC. If the result equals the frame's stored CRC, all
 * bytes outside the damaged batches are intact.
 */
function verifiedRecords(range: CorruptBytes, crc32c: Crc32c): IntactRun[] | null {
  const { first, frame, next } = range;
  const body = range.bytes.subarray(0, frame.bodyBytes);
  if (countRecords(body)?.count !== next.position - first.position) return null;
  const reader = new RecordReader(body);
  const runs: IntactRun[] = [];
  let { offset, position } = first;
  let checksum = frame.seed;
  for (; reader.next(); position += reader.positions, offset += reader.offsets) {
    const { end, isControl, recordStart } = reader;
    const error = isControl ? 0 : checksumErrorOf(reader.payload(), crc32c);
    checksum = wrapU32(crc32c(body, recordStart, end, checksum) ^ error);
    if (error === 0) runs.push({ position, offset, bytes: body.subarray(recordStart, end) });
  }
  return checksum === frame.checksum ? runs : null;
}

interface BatchCheck {
  readonly baseOffset: number;
  readonly crc32c: Crc32c;
}

/**
 * Returns the record batches in a corrupt range of a log whose own checksum and offset are right.
 *
 * ⛔ Bytes that merely look like a batch may be a message's value, or stale data of another log. So
 * a batch counts only if an unbroken chain of record headers, each giving the start of the next,
 * connects it to the start or the end of the range.
 */
function verifiedBatches({ bytes, first, next }: CorruptBytes, check: BatchCheck): IntactRun[] {
  const { runs, verifiedEnd } = walk(bytes, { ...check, ...first, at: 0 });
  for (let at = verifiedEnd; at < bytes.length; at++) {
    const record = peekRecord(bytes, at);
    const header = record && intactBatchHeader(record.payload, check.crc32c);
    if (!header) continue;
    const offset = header.baseOffset - check.baseOffset;
    const tail = walk(bytes, { ...check, at, offset, position: 0 });
    at = Math.max(at, tail.verifiedEnd - 1);
    if (bytes.length - tail.at >= PADDING_BYTES || tail.offset !== next.offset) continue;
    const shift = next.position - tail.position;
    for (const run of tail.runs) runs.push({ ...run, position: run.position + shift });
  }
  let end = first;
  return runs.filter((run) => {
    const { count } = countRecords(run.bytes)!;
    const fits = run.offset >= end.offset && run.offset + count <= next.offset &&
      controlCountOf(run) >= controlCountOf(end) && controlCountOf(run) <= controlCountOf(next);
    if (fits) end = { position: run.position + count, offset: run.offset + count };
    return fits;
  });
}

/**
 * Follows record headers from byte `at` until one is invalid. Returns the verified batches, and
 * where it stopped.
 */
function walk(
  bytes: Uint8Array,
  { at, baseOffset, crc32c, offset, position }:
    & BatchCheck
    & Record<"at" | "position" | "offset", number>,
) {
  const runs: IntactRun[] = [];
  // Gap records have no checksum. They count only directly between verified offsets.
  let gaps: IntactRun[] | null = [];
  let verifiedEnd = at;
  while (bytes.length - at >= PADDING_BYTES) {
    const record = peekRecord(bytes, at);
    if (!record) break;
    const { end, offsets: messages, payload } = record;
    const header = intactBatchHeader(payload, crc32c);
    const runOf = (prefix: { isBlank: boolean; timestampMs: number }) => {
      const builder = new RecordBatchBuilder(0);
      builder.addBatch(payload, { ...prefix, messages });
      return { position, offset, bytes: builder.bytes };
    };
    if (header?.baseOffset === baseOffset + offset && header.lastOffsetDelta + 1 === messages) {
      const timestampMs = header.isControl ? -1 : header.maxTimestampMs;
      runs.push(...gaps ?? [], runOf({ isBlank: header.isControl, timestampMs }));
      gaps = [];
      verifiedEnd = end;
    } else if (messages > 0 && payload.length === 0) {
      gaps?.push(runOf({ isBlank: true, timestampMs: -1 }));
    } else gaps = null;
    position += Math.max(1, messages);
    offset += messages;
    at = end;
  }
  return { runs, verifiedEnd, at, position, offset };
}
