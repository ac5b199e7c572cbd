import assert from "node:assert/strict";
import { fake } from "../tests/helpers/fake.ts";
import type { Clock } from "./clock.ts";
import { CoarseClock } from "./coarse_clock.ts";

Deno.test("CoarseClock reads the clock once per synchronous run", async () => {
  let nowMs = 0;
  const clock = new CoarseClock(fake<Clock>({ nowMs: () => ++nowMs }));
  assert.deepEqual([clock.nowMs(), clock.nowMs()], [1, 1]);
  await undefined;
  assert.deepEqual([clock.nowMs(), clock.nowMs()], [2, 2]);
});
