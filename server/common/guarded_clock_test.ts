import assert from "node:assert/strict";
import { NO_JITTER } from "../../tests/helpers/no_jitter.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { sleep } from "../../world/mod.ts";
import { GuardedClock } from "./guarded_clock.ts";

function guarded() {
  const clock = new SimClock();
  const reported: unknown[] = [];
  const bugs = {
    report: (error: unknown) => {
      reported.push(error);
    },
  };
  return {
    clock,
    reported,
    guard: new GuardedClock(clock, { bugs, name: "groups", random: NO_JITTER }),
  };
}

Deno.test("GuardedClock reports a timer's exception, and retries its task with a backoff", async () => {
  const { clock, guard, reported } = guarded();
  const startMs = clock.nowMs();
  const runsMs: number[] = [];
  guard.after(10, () => {
    if (runsMs.push(Math.round(clock.nowMs() - startMs)) < 3) throw new TypeError("bug");
  });
  await clock.runFor(100_000);
  assert.deepEqual([runsMs, reported.length], [[10, 1010, 3010], 2]);
});

Deno.test("GuardedClock does not retry a task whose timer is cancelled", async () => {
  const { clock, guard, reported } = guarded();
  const timer = guard.after(10, () => assert.fail("bug"));
  await clock.runFor(500);
  timer.cancel();
  await clock.runFor(100_000);
  assert.equal(reported.length, 1);
});

Deno.test("GuardedClock retries a task whose promise rejects, unless its timer was cancelled", async () => {
  const { clock, guard, reported } = guarded();
  const runs = { after: 0, soon: 0, cancelled: 0 };
  const task = (name: keyof typeof runs) => async () => {
    await sleep(clock, 100);
    if (++runs[name] < 3) throw new TypeError("bug");
  };
  guard.after(10, task("after"));
  guard.soon(task("soon"));
  const timer = guard.after(10, task("cancelled"));
  await clock.runFor(50);
  timer.cancel();
  await clock.runFor(100_000);
  assert.deepEqual([runs, reported.length], [{ after: 3, soon: 3, cancelled: 1 }, 5]);
});
