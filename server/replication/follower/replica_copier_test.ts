import assert from "node:assert/strict";
import { DiskFullError } from "../../../storage/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { CopyLimiter } from "./replica_copier.ts";

Deno.test("CopyLimiter periodically retries a full disk with a single chunk", async () => {
  const clock = new SimClock();
  const scheduler = new CopyLimiter(clock, 16);
  let isFull = true;
  let copies = 0;
  const copyAll = async () => {
    copies = 0;
    const taken = Array.from({ length: 100 }, () =>
      scheduler.take(async () => {
        copies++;
        await clock.soon(() => {});
        if (isFull) throw new DiskFullError("no diskSpace");
      }));
    const results = await Promise.allSettled(taken);
    return results.filter(({ status }) => status === "fulfilled").length;
  };
  await copyAll();
  assert.ok(copies <= 16, "only those that had begun");
  await copyAll();
  assert.equal(copies, 0);
  await clock.runFor(5000);
  await copyAll();
  assert.equal(copies, 1);
  isFull = false;
  await clock.runFor(5000);
  assert.ok(await copyAll() > 0);
  assert.equal(await copyAll(), 100, "after one has found diskSpace");
});

Deno.test("CopyLimiter lets another chunk try a full disk if the first failed for another reason", async () => {
  const clock = new SimClock();
  const scheduler = new CopyLimiter(clock, 16);
  await assert.rejects(scheduler.take(() => Promise.reject(new DiskFullError("no diskSpace"))));
  await clock.runFor(5000);
  await assert.rejects(scheduler.take(() => Promise.reject(new Error("nobody has it"))), /nobody/);
  await scheduler.take(() => Promise.resolve());
});
