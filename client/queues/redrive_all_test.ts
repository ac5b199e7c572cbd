import assert from "node:assert/strict";
import { redriveAll } from "./redrive_all.ts";

Deno.test("redriveAll() repeats the request with its bound, until it makes no progress", async () => {
  const responses = [[5, 9], [0, 7], [4, 3], [0, 3], [3, 0]];
  const bounds: unknown[] = [];
  const result = await redriveAll((before) => {
    bounds.push(before);
    const [redriven = 0, remaining = 0] = responses.shift()!;
    return Promise.resolve({ redriven, remaining, deleted: 1, before: 40 });
  });
  assert.deepEqual(result, { redriven: 9, deleted: 1, remaining: 3 });
  assert.deepEqual(bounds, [undefined, 40, 40, 40]);
});
