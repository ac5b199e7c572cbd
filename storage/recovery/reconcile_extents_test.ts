import assert from "node:assert/strict";
import { reconcileExtents } from "./reconcile_extents.ts";
import type { ExtentImage, LogImage } from "../layout/mod.ts";

const START = { position: 0, offset: 0, payload: 0 };

function extent(fileNumber: number, start: number, sizeBytes: number): ExtentImage {
  const rest = { journalEpoch: 1, generation: 1, first: START, usedBytes: 0, lastControl: -1 };
  return { fileNumber, start, sizeBytes, hasStaleTail: false, ...rest };
}

function logOf(...extents: ExtentImage[]): LogImage {
  const rest = { durability: null, isUncertain: false, start: START, knownEnd: START, damage: [] };
  return { id: 2, name: "log", extents, ...rest };
}

/**
 * Reconciles the log with these journal extents. Returns the file, start and size of its remaining
 * extents.
 */
function cut(log: LogImage, ...journal: ExtentImage[]): number[][] {
  reconcileExtents([log], journal);
  return log.extents.map(({ fileNumber, start, sizeBytes }) => [fileNumber, start, sizeBytes]);
}

Deno.test("reconcileExtents() removes exactly the part of a log's extent that the journal overlaps", () => {
  const journal = extent(6, 4096, 4096);
  assert.deepEqual(cut(logOf(extent(6, 0, 8192)), journal), [[6, 0, 4096]]);
  assert.deepEqual(cut(logOf(extent(6, 0, 4096)), journal), [[6, 0, 4096]]);
  assert.deepEqual(cut(logOf(extent(6, 8192, 4096)), journal), [[6, 8192, 4096]]);
  assert.deepEqual(cut(logOf(extent(5, 0, 8192)), journal), [[5, 0, 8192]]);
  assert.deepEqual(cut(logOf(extent(6, 0, 5000)), journal), [[6, 0, 4096]]);
});

Deno.test("reconcileExtents() removes an extent whose start the journal overlaps", () => {
  const journal = extent(6, 4096, 8192);
  const log = logOf(extent(6, 0, 4096), extent(6, 4096, 16384));
  assert.deepEqual(cut(log, journal), [[6, 0, 4096]]);
  assert.deepEqual(cut(logOf(extent(6, 8192, 4096)), journal), []);
});
