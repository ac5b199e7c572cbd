import assert from "node:assert/strict";
import { checked } from "./source_results.ts";

Deno.test("checked() refuses an offset whose successors can't be represented", () => {
  assert.equal(checked({}, [-1, 2 ** 52]).error, null);
  assert.notEqual(checked({}, [2 ** 53 - 2]).error, null);
});
