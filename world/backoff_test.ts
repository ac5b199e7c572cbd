import assert from "node:assert/strict";
import { Backoff } from "./backoff.ts";

Deno.test("Backoff doubles up to its maximum, for any number of failures", () => {
  const backoff = new Backoff({ minMs: 10, maxMs: 50 });
  assert.deepEqual([1, 2, 3, 4, 1e6].map((n) => backoff.ceilingMs(n)), [10, 20, 40, 50, 50]);
  assert.equal(new Backoff({ minMs: 0, maxMs: 50 }).ceilingMs(1e6), 0);
});

Deno.test("Backoff.delayMs() subtracts up to 25% jitter, even at the maximum", () => {
  const backoff = new Backoff({ minMs: 10, maxMs: 80 });
  const delays = [0, 2 ** 31, 2 ** 32 - 1].map((n) => backoff.delayMs(9, { nextU32: () => n }));
  assert.deepEqual(delays.map(Math.round), [80, 70, 60]);
});
