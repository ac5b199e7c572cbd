import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { BufferPool } from "../../common/mod.ts";
import { ReadBuffers } from "./read_buffers.ts";

Deno.test("ReadBuffers.begin() limits concurrent reads, and starts queued reads in order", async () => {
  const clock = new SimClock();
  const buffers = new ReadBuffers(clock, new BufferPool(clock, () => 0));
  await clock.settle(Promise.all(Array.from({ length: 32 }, () => buffers.begin(1000))));
  await clock.runFor(1);
  const begun: number[] = [];
  const waiting = [1, 2].map((i) => buffers.begin(1000)!.then(() => begun.push(i)));
  buffers.end(1000);
  await waiting[0];
  assert.deepEqual(begun, [1]);
  buffers.end(1000);
  await waiting[1];
  assert.deepEqual(begun, [1, 2]);
  for (let i = 0; i < 32; i++) buffers.end(1000);
  assert.equal(buffers.begin(1000), undefined);
});

Deno.test("ReadBuffers yields to the event loop when reads have used their time budget", async () => {
  const rounds: (() => void)[] = [];
  let nowMs = 0;
  const clock = Object.assign(new SimClock(), {
    nowMs: () => nowMs,
    soon: (task: () => void) => rounds.push(task),
  });
  const endRound = async () => {
    for (const task of rounds.splice(0)) task();
    await new Promise((resolve) => setTimeout(resolve));
  };
  const buffers = new ReadBuffers(clock, new BufferPool(clock, () => 0));
  let done = 0;
  const read = async () => {
    await buffers.begin(1000);
    nowMs += 3;
    done++;
    buffers.end(1000);
  };
  for (let i = 0; i < 100; i++) read();
  for (let most = 4, round = 0; done < 100; most = done + 2, round++) {
    await endRound();
    assert.ok(done <= most, `${done} reads in round ${round}`);
    assert.ok(round < 1000);
  }
});
