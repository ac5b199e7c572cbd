import assert from "node:assert/strict";
import { AdaptiveWait } from "./adaptive_wait.ts";

/** A clock whose event loop turns are triggered manually. */
class HandClock {
  atMs = 0;
  tasks: (() => void)[] = [];
  readonly nowMs = () => this.atMs;
  readonly soon = (task: () => void) => {
    this.tasks.push(task);
  };

  async turn(tookMs: number): Promise<void> {
    this.atMs += tookMs;
    for (const task of this.tasks.splice(0)) task();
    for (let depth = 0; depth < 4; depth++) await undefined;
  }
}

/** Returns the number of upcoming inline commits that skip the wait. */
function skipped(wait: AdaptiveWait): number {
  let count = 0;
  while (!wait.mayWait()) count++;
  return count;
}

Deno.test("AdaptiveWait waits as long as commits complete in time and the event loop is idle", async () => {
  const clock = new HandClock();
  const wait = new AdaptiveWait(clock);
  for (let commit = 0; commit < 100; commit++) {
    assert(wait.mayWait());
    wait.recordWait(true);
    await clock.turn(0.01);
  }
});

Deno.test("AdaptiveWait yields to the event loop after several waits", async () => {
  const clock = new HandClock();
  const wait = new AdaptiveWait(clock);
  let rest: Promise<void> | null = null;
  let waits = 0;
  for (; rest === null && waits < 1000; waits++) rest = wait.recordWait(true);
  assert(rest !== null && waits < 20, `${waits} waits without a turn`);
  let isOver = false;
  rest.then(() => isOver = true);
  for (let depth = 0; depth < 10; depth++) await undefined;
  assert(!isOver, "it waits for the turn itself");
  await clock.turn(0.01);
  assert(isOver);
  assert.equal(wait.recordWait(true), null, "it counts from 0 again");
});

Deno.test("AdaptiveWait stops waiting after a slow commit, and retries later", () => {
  const wait = new AdaptiveWait(new HandClock());
  assert(wait.mayWait());
  assert.equal(wait.recordWait(false), null);
  const first = skipped(wait);
  assert(first > 10 && first < 1000, `${first} were not waited for`);
  wait.recordWait(true);
  assert.equal(skipped(wait), 0);
});

Deno.test("AdaptiveWait stops waiting if the event loop has other work", async () => {
  const clock = new HandClock();
  const wait = new AdaptiveWait(clock);
  wait.recordWait(true);
  await clock.turn(5);
  assert(skipped(wait) > 10);
});
