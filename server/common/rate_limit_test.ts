import assert from "node:assert/strict";
import { RateLimit } from "./rate_limit.ts";

Deno.test("RateLimit saves up at most one burst", () => {
  const limit = new RateLimit(2000, 0, { burstMs: 50 });
  limit.take(300, 10_000);
  assert.equal(limit.balance(10_000), -200);
  assert.equal(limit.waitMs(10_000), 100);
});

Deno.test("RateLimit.change() carries the debt over, also through a rate of 0", () => {
  const limit = new RateLimit(1000, 0, { burstMs: 0 });
  limit.take(500, 0);
  limit.change(0, 100);
  limit.change(4000, 9000);
  assert.equal(limit.waitMs(9000), 100);
});

Deno.test("RateLimit.ofTime() is charged in milliseconds", () => {
  const limit = RateLimit.ofTime(0, { burstMs: 20 });
  limit.take(100, 0);
  assert.equal(limit.waitMs(30), 50);
});

Deno.test("RateLimit never waits at an infinite rate, and limits again after it", () => {
  const limit = new RateLimit(Infinity, 0, { burstMs: 0 });
  limit.take(500, 0);
  assert.equal(limit.waitMs(0), 0);
  limit.change(1000, 0);
  limit.take(500, 0);
  assert.equal(limit.waitMs(0), 500);
  limit.change(Infinity, 0);
  assert.equal(limit.waitMs(0), 0);
});
