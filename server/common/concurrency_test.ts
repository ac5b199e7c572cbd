import assert from "node:assert/strict";
import { forEachConcurrently, mapConcurrently, SerialTasks } from "./concurrency.ts";

async function yieldTimes(count: number): Promise<void> {
  for (let left = count; left > 0; left--) await undefined;
}

Deno.test("mapConcurrently() preserves the order and respects the concurrency limit", async () => {
  let running = 0;
  let runningMax = 0;
  const results = await mapConcurrently([50, 10, 30, 20], async (delay) => {
    runningMax = Math.max(runningMax, ++running);
    await yieldTimes(delay);
    running--;
    return delay;
  }, { concurrency: 2 });
  assert.deepEqual(results, [50, 10, 30, 20]);
  assert.equal(runningMax, 2);
});

Deno.test("forEachConcurrently() starts nothing after a failure, and awaits the visits in progress", async () => {
  const finished: number[] = [];
  const visit = async (item: number) => {
    if (item === 2) throw new Error("second");
    await yieldTimes(50);
    finished.push(item);
  };
  await assert.rejects(forEachConcurrently([1, 2, 3], visit, { concurrency: 2 }), /second/);
  assert.deepEqual(finished, [1]);
});

Deno.test("SerialTasks.run() waits for the previous task, even if it fails", async () => {
  const tasks = new SerialTasks();
  const order: string[] = [];
  const failed = tasks.run(async () => {
    await yieldTimes(20);
    order.push("first");
    throw new Error("first");
  });
  await tasks.run(() => Promise.resolve(order.push("second")));
  await assert.rejects(failed, /first/);
  assert.deepEqual(order, ["first", "second"]);
});
