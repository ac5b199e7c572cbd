import assert from "node:assert/strict";
import fc from "fast-check";
import { FreeSpace } from "./free_space.ts";

const SIZE = 64;
const LONG = 5;

Deno.test("FreeSpace matches a naive bitmap, and never allocates a byte twice", async () => {
  const operations = fc.array(
    fc.tuple(fc.nat(3), fc.nat(SIZE - 1), fc.integer({ min: 1, max: 20 })),
    {
      maxLength: 60,
    },
  );
  await fc.assert(fc.property(operations, (list) => {
    const space = new FreeSpace(SIZE, LONG);
    const isFree = new Array<boolean>(SIZE).fill(true);
    const owned: [number, number][] = [];
    for (const [what, location, length] of list) {
      if (what === 0 || what === 3) {
        const within = what === 0
          ? { from: 0, to: SIZE }
          : { from: location, to: location + 2 * length };
        const start = what === 0 ? space.allocate(length) : space.allocateWithin(length, within);
        const naive = isFree.findIndex((_, at) =>
          at >= within.from && at + length <= Math.min(SIZE, within.to) &&
          isFree.slice(at, at + length).every(Boolean)
        );
        assert.equal(start, naive);
        if (start < 0) continue;
        isFree.fill(false, start, start + length);
        owned.push([start, start + length]);
      } else if (what === 1 && owned.length > 0) {
        const [[start, end]] = owned.splice(location % owned.length, 1) as [[number, number]];
        space.release(start, end);
        isFree.fill(true, start, end);
      } else if (what === 2) {
        const end = Math.min(SIZE, location + length);
        for (let at = location; at < end; at++) if (isFree[at]) owned.push([at, at + 1]);
        space.remove(location, end);
        isFree.fill(false, location, end);
      }
      assert.equal(space.freeBytes, isFree.filter(Boolean).length);
      const ranges = isFree.map(Number).join("").split("0");
      assert.equal(
        space.largeRangeBytes,
        ranges.filter(({ length }) => length >= LONG).join("").length,
      );
    }
  }));
});
