/**
 * Reads journaled records, which are not yet in their log's extents, from their in-memory copies.
 *
 * @module
 */

import type { LogPoint, LogTarget } from "../layout/mod.ts";
import type { JournaledFrames } from "../writing/mod.ts";
import { ReadBuilder } from "./read_builder.ts";
import { type ReadLimits, RecordReader } from "../common/mod.ts";

/**
 * Builds a read result from the in-memory copies of records that are only in the journal. It starts
 * at the position or offset `at`, which lies in the first of `frames`. `validEnd` is the end
 * position of the last frame. Copy the result at once, because the source buffers are reused.
 */
export function collectJournaled(
  frames: JournaledFrames,
  { at, measure, validEnd }: LogTarget & { validEnd: number },
  limits: ReadLimits,
): ReadBuilder {
  let out: ReadBuilder | null = null;
  while (!out?.isFull && frames.next()) {
    const { bodyStart, chunk, count, end, entryCount, offset, position } = frames;
    const body = chunk.bytes.subarray(bodyStart, end);
    out ??= new ReadBuilder(measure === "position" ? at : positionInBody(body, frames, at), limits);
    const first = { position, offset, payload: 0 };
    out.take({ count, entryCount, body, isContinued: false }, { at: first, validEnd });
  }
  return out!;
}

/**
 * Returns the position of the last frame that contains a control record, or -1 if there is none.
 */
export function lastJournaledControl(frames: JournaledFrames): number {
  let last = -1;
  while (frames.next()) if (frames.count > frames.entryCount) last = frames.position;
  return last;
}

/** Returns the position of the message at `offset`, given encoded records that start at `first`. */
export function positionInBody(
  body: Uint8Array,
  first: Pick<LogPoint, "position" | "offset">,
  offset: number,
): number {
  const reader = new RecordReader(body);
  let { position, offset: at } = first;
  while (reader.next()) {
    if (at + reader.offsets > offset) return position + offset - at;
    position += reader.positions;
    at += reader.offsets;
  }
  return first.position;
}
