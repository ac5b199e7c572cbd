import assert from "node:assert/strict";
import fc from "fast-check";
import { hasMoreValues } from "../../../../world/mod.ts";

/** Reference implementation: counts the commas, arrays and objects from the parsed value. */
function countOf(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  const inside = Object.values(value);
  return 1 + Math.max(0, inside.length - 1) + inside.reduce((sum, each) => sum + countOf(each), 0);
}

Deno.test("hasMoreValues() ignores the content of strings", async () => {
  const text = fc.stringMatching(/^[\\",[{}\] a]*$/);
  const { json } = fc.letrec((tie) => ({
    json: fc.oneof(text, fc.integer(), fc.array(tie("json")), fc.dictionary(text, tie("json"))),
  }));
  await fc.assert(fc.property(json, fc.boolean(), (value, isIndented) => {
    const written = JSON.stringify(value, null, isIndented ? 2 : 0);
    const count = countOf(value);
    assert.equal(hasMoreValues(written, count), false);
    if (count > 0) assert.equal(hasMoreValues(written, count - 1), true);
  }));
  assert.equal(hasMoreValues('"a string without an end', 0), false);
});
