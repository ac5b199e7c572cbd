import assert from "node:assert/strict";
import { sleep } from "../../../world/clock.ts";
import { SimClock, SimStalledError } from "./clock.ts";
import { saltedPassword } from "../../../wire/scram_keys.ts";

Deno.test("SimClock runs events in time order, and simultaneous events in insertion order", async () => {
  const clock = new SimClock();
  const ran: string[] = [];
  clock.after(5, () => ran.push("5a"));
  clock.after(1, () => ran.push("1"));
  clock.after(5, () => ran.push("5b"));
  clock.soon(() => ran.push("soon"));
  clock.after(-3, () => ran.push("past"));
  await clock.runFor(4);
  assert.deepEqual(ran, ["soon", "past", "1"]);
  assert.equal(clock.nowMs(), 4);
  await clock.runFor(1);
  assert.deepEqual(ran, ["soon", "past", "1", "5a", "5b"]);
  assert.equal(clock.pending, 0);
});

Deno.test("SimClock completes long promise chains between two events", async () => {
  const clock = new SimClock();
  const ran: string[] = [];
  clock.after(1, async () => {
    for (let i = 0; i < 1000; i++) await null;
    ran.push("chain");
  });
  clock.after(1, () => ran.push("next"));
  await clock.runFor(1);
  assert.deepEqual(ran, ["chain", "next"]);
});

Deno.test("SimClock.after() returns a timer that can be cancelled, even twice or too late", async () => {
  const clock = new SimClock();
  let ran = 0;
  const first = clock.after(1, () => ran++);
  const second = clock.after(2, () => ran++);
  first.cancel();
  first.cancel();
  assert.equal(clock.pending, 1);
  await clock.runFor(3);
  second.cancel();
  assert.equal(ran, 1);
  assert.equal(clock.pending, 0);
});

Deno.test("SimClock.settle() runs until the promise is settled, and throws if that never happens", async () => {
  const clock = new SimClock();
  await clock.settle(sleep(clock, 30));
  assert.equal(clock.nowMs(), 30);
  await assert.rejects(clock.settle(new Promise(() => {})), SimStalledError);
  await assert.rejects(clock.settle(sleep(clock, 30), { maxMs: 10 }), SimStalledError);
  await assert.rejects(clock.settle(Promise.reject(new Error("its own"))), /its own/);
});

Deno.test("SimClock runs events in order after random inserts and cancels", async () => {
  const clock = new SimClock();
  const ran: number[] = [];
  let state = 1;
  for (let i = 0; i < 2000; i++) {
    state = (state * 48271) % 2147483647;
    const atMs = state % 50;
    const timer = clock.after(atMs, () => ran.push(atMs));
    if (state % 3 === 0) timer.cancel();
  }
  await clock.runFor(50);
  assert.ok(ran.length > 1000);
  assert.deepEqual(ran, ran.toSorted((a, b) => a - b));
});

Deno.test("SimClock.jumpWall() changes only the wall clock", () => {
  const clock = new SimClock();
  const before = clock.wallMs();
  clock.jumpWall(-5000);
  assert.equal(clock.wallMs(), before - 5000);
  assert.equal(clock.nowMs(), 0);
});

Deno.test("SimClock stands still while Web Crypto works, whose calls complete in order", async () => {
  const clock = new SimClock();
  const done: number[] = [];
  clock.after(1, () => {});
  const derive = async (iterations: number) => {
    await saltedPassword("SCRAM-SHA-256", Uint8Array.of(1), { iterations, salt: Uint8Array.of(2) });
    done.push(iterations);
  };
  await clock.settle(Promise.all([derive(200_000), derive(1)]));
  assert.deepEqual([clock.nowMs(), done], [0, [200_000, 1]]);
});
