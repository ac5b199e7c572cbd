import assert from "node:assert/strict";
import { SharedTimers } from "./shared_timers.ts";
import { SimClock } from "../tests/sim/world/mod.ts";

Deno.test("SharedTimers runs tasks when they are due, using few clock timers", async () => {
  const clock = new SimClock();
  let timers = 0;
  const after = clock.after.bind(clock);
  clock.after = (delayMs, task) => {
    timers++;
    return after(delayMs, task);
  };
  const shared = new SharedTimers(clock);
  const ran: number[] = [];
  for (let i = 0; i < 100; i++) shared.after(100 + i / 10, () => ran.push(i));
  const cancelled = shared.after(100, () => assert.fail("it was cancelled"));
  cancelled.cancel();
  await clock.runFor(99);
  assert.deepEqual(ran, []);
  await clock.runFor(61);
  assert.equal(ran.length, 100);
  assert.ok(timers <= 2, `${timers} timers`);
});

Deno.test("SharedTimers skips a task that another due task cancels, and runs the rest", async () => {
  const clock = new SimClock();
  const shared = new SharedTimers(clock);
  const ran: string[] = [];
  shared.after(110, () => {
    ran.push("first");
    second.cancel();
  });
  const second = shared.after(110, () => ran.push("second"));
  shared.after(110, () => ran.push("third"));
  await clock.runFor(200);
  assert.deepEqual(ran, ["first", "third"]);
});
