import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { LazyTimers } from "./lazy_timers.ts";

Deno.test("LazyTimers runs each task on time, unless it is cancelled before or after it is armed", async () => {
  const clock = new SimClock();
  const timers = new LazyTimers(clock);
  const ran: number[] = [];
  const startMs = clock.nowMs();
  const after = (ms: number) => timers.after(ms, () => ran.push(clock.nowMs() - startMs));
  for (const ms of [5, 1000, 3000]) after(ms);
  after(1500).cancel();
  const late = after(2000);
  await clock.runFor(100);
  late.cancel();
  after(1000);
  await clock.runFor(5000);
  assert.deepEqual(ran, [5, 1000, 1100, 3000]);
});

Deno.test("LazyTimers uses one clock timer for many timeouts that are cancelled early", async () => {
  const clock = new SimClock();
  let set = 0;
  const timers = new LazyTimers({
    nowMs: () => clock.nowMs(),
    after: (ms, task) => (set++, clock.after(ms, task)),
  });
  for (let count = 0; count < 100; count++) timers.after(5000, () => assert.fail()).cancel();
  await clock.runFor(10_000);
  assert.equal(set, 1);
});
