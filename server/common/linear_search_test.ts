import assert from "node:assert/strict";
import fc from "fast-check";
import { LinearSearch } from "./linear_search.ts";

const text = (maxLength: number) => fc.string({ unit: fc.constantFrom("a", "a", "b"), maxLength });

Deno.test("LinearSearch agrees with String.includes(), even across chunks", async () => {
  const chunks = fc.array(text(20), { maxLength: 5 });
  await fc.assert(
    fc.property(text(8), chunks, (pattern, chunks) => {
      const whole = chunks.join("");
      const expected = whole.includes(pattern);
      const search = new LinearSearch(pattern);
      const encoder = new TextEncoder();
      const matched = chunks.reduce((matched, chunk) => search.scan(chunk, matched), 0);
      assert.equal(matched === search.length, expected);
      assert.equal(new LinearSearch(encoder.encode(pattern)).isIn(encoder.encode(whole)), expected);
    }),
    { numRuns: 2000 },
  );
});

Deno.test("LinearSearch reads each byte once, even with a near match at every position", () => {
  let reads = 0;
  const bytes = new Proxy(
    { length: 10_000 },
    { get: (target, key) => key === "length" ? target.length : (reads++, 1) },
  );
  const pattern = new Uint8Array(100).fill(1, 0, 99);
  assert.equal(new LinearSearch(pattern).isIn(bytes as Uint8Array), false);
  assert.equal(reads, 10_000);
});
