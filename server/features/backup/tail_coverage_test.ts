import assert from "node:assert/strict";
import fc from "fast-check";
import { TailCoverage } from "./tail_coverage.ts";

const RANGE = fc.tuple(fc.nat(1), fc.nat(40), fc.integer({ min: 1, max: 12 }))
  .map(([segment, from, count]) => ({ partition: "t", segment, from, to: from + count }));

function positionsOf(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, at) => from + at);
}

Deno.test("TailCoverage.gapsIn() returns exactly the positions that no chunk contains", async () => {
  await fc.assert(fc.property(fc.array(RANGE), RANGE, (chunks, range) => {
    const coverage = new TailCoverage();
    for (const chunk of chunks) coverage.add(chunk);
    const isUncovered = (at: number) =>
      !chunks.some(({ from, segment, to }) => segment === range.segment && from <= at && at < to);
    assert.deepEqual(
      coverage.gapsIn(range).flatMap(([from, to]) => positionsOf(from, to)),
      positionsOf(range.from, range.to).filter(isUncovered),
    );
  }));
});
