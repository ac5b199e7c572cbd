import assert from "node:assert/strict";
import { DataFile, Extent, EXTENT_POINTS, FrameIndex, FrameIndexes } from "./mod.ts";

const FIRST = { position: 0, offset: 0, payload: 0 };

function extentWith(points: number): Extent {
  const extent = new Extent({
    file: new DataFile(1, null),
    start: 0,
    sizeBytes: 4096,
    journalEpoch: 1,
    generation: 1,
    first: FIRST,
    usedBytes: 4096,
    lastControl: -1,
  });
  extent.index = new FrameIndex();
  for (let at = 1; at <= points; at++) extent.index.add({ ...FIRST, position: at }, at);
  return extent;
}

Deno.test("FrameIndexes evicts the least recently used indexes", () => {
  const indexes = new FrameIndexes({ indexPointsMax: 10 + 3 * EXTENT_POINTS });
  const extents = [4, 3, 3].map(extentWith);
  const kept = () => extents.map(({ index }) => index !== null);
  for (const extent of extents) indexes.markUsed(extent);
  indexes.markUsed(extents[0]!);
  assert.deepEqual(kept(), [true, true, true]);
  extents[2]!.index!.add({ ...FIRST, position: 9 }, 9);
  indexes.markUsed(extents[2]!);
  assert.deepEqual(kept(), [true, false, true]);
  // An index that exceeds the limit is retained while it is in use.
  extents.push(extentWith(50));
  indexes.markUsed(extents[3]!);
  assert.deepEqual(kept(), [false, false, false, true]);
  indexes.markUsed(extentWith(1));
  assert.deepEqual(kept(), [false, false, false, false]);
});

Deno.test("FrameIndexes accounts for the memory overhead of each extent", () => {
  const indexes = new FrameIndexes({ indexPointsMax: 1000 });
  const extents = Array.from({ length: 1000 }, () => extentWith(1));
  for (const extent of extents) indexes.markUsed(extent);
  assert.equal(extents.filter(({ index }) => index !== null).length, 76);
});
