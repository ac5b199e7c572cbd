import assert from "node:assert/strict";
import { CATALOG_LOG_ID, FrameHeader } from "../layout/mod.ts";
import { UnsyncedFrames } from "./unsynced_frames.ts";

const ORIGIN = { position: 0, offset: 0, payload: 0 };

/** Returns the positions to rewrite after three one-record frames, each with a lag of 0. */
function unsyncedOf(logId: number): [first: number, end: number][] {
  const extent = {
    fileNumber: 1,
    start: 0,
    sizeBytes: 4096,
    journalEpoch: 1,
    generation: 1,
    first: ORIGIN,
    usedBytes: 0,
    hasStaleTail: false,
    lastControl: 0,
  };
  const frames = new UnsyncedFrames(logId);
  for (let position = 0; position < 3; position++) {
    const header = {
      ...new FrameHeader(),
      logId,
      count: 1,
      unsyncedPositions: 0,
      firstPosition: position,
    };
    frames.add(extent, { location: position * 100, at: { ...ORIGIN, position }, header });
  }
  return frames.ranges.map(({ at, endPosition }) => [at.position, endPosition]);
}

Deno.test("UnsyncedFrames trusts the synced position only in journal frames", () => {
  assert.deepEqual(unsyncedOf(CATALOG_LOG_ID), [[2, 3]]);
  assert.deepEqual(unsyncedOf(CATALOG_LOG_ID + 1), [[0, 3]]);
});
