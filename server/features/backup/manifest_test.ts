import assert from "node:assert/strict";
import { type FoldedRange, foldedRange, offloadedSegment, summaryOf } from "../../metadata/mod.ts";
import { encodeManifest, Manifest } from "./manifest.ts";

const SHA256 = "0".repeat(64);
const FUTURE_MS = 4e12;

/**
 * A range with one segment per given time, which is both its seal time and its largest timestamp.
 */
function folded(timesMs: readonly number[]): { manifest: Manifest; range: FoldedRange } {
  const segments = timesMs.map((ms, at) =>
    offloadedSegment({
      number: at + 1,
      generation: 0,
      leader: 1,
      baseOffset: at,
      count: 1,
      length: 1,
      bytes: 1,
      sealedMs: Math.max(1, ms),
      timestampMsMax: ms,
      abortedFrom: null,
      sha256: SHA256,
    }, "prefix")
  );
  const object = { prefix: "prefix", sha256: SHA256, sequence: 1, lastNumber: segments.length };
  const range = foldedRange(summaryOf(segments), object) as FoldedRange;
  return { manifest: new Manifest(encodeManifest(segments)), range };
}

Deno.test("A future seal time does not delay retention within a range", () => {
  assert.equal(folded([FUTURE_MS, 200, 300]).range.manifest.first.sealedMs, 200);
});

Deno.test("M8: a restore that corrects a future seal time does not age the other segments", () => {
  const { manifest, range } = folded([100, 200, FUTURE_MS]);
  // The restore runs at time 1000, which is 50 ms after the restore point.
  const first = { ...range.manifest.first, sealedMs: 150 };
  const restored = { ...range, sealedMs: 1000, manifest: { ...range.manifest, first } };
  const dates = manifest.segmentsOf(restored).all().map(({ sealedMs }) => sealedMs);
  assert.deepEqual(dates, [150, 250, 1000]);
});

Deno.test("RangeSegments.reaching() yields the segments that may contain a timestamp", () => {
  const { manifest, range } = folded([100, -1, 300, 200, 400]);
  const found = manifest.segmentsOf(range).reaching(300);
  assert.deepEqual(Array.from(found, ({ number }) => number), [2, 3, 5]);
});
