/** Tests delayed jobs that retention would delete before they are due. No worker polls. */

import assert from "node:assert/strict";
import { logStartOffsetOf } from "../../../server/metadata/mod.ts";
import { QUEUE, setUp } from "./directed.ts";

const DAY_MS = 86_400_000;
const TRIM_MS_MAX = 120_000;

async function withQueue(seed: string, settings: string) {
  const cluster = await setUp(seed, settings);
  const { call, clock, partition, report } = cluster;
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  return {
    ...cluster,
    /** Waits until retention has deleted the offsets before `end`, and returns the counts. */
    afterTrim: async (end: number) => {
      await clock.runUntil(() => logStartOffsetOf(partition()) >= end, { maxMs: TRIM_MS_MAX });
      const { deadLetters, delayed, lostTotal } = await report();
      return { deadLetters, delayed, lostTotal };
    },
  };
}

Deno.test("A job whose delay exceeds the retention is dead-lettered with its value, and can be redriven", async () => {
  const { afterTrim, call, delay, finish, take } = await withQueue("beyond", "retention.ms=8000");
  await delay(DAY_MS);
  assert.deepEqual(await afterTrim(1), { deadLetters: 1, delayed: 0, lostTotal: 0 });
  const { deadLetters } = await call(({ queues }) => queues.deadLetters(QUEUE, { from: 0 }));
  assert.deepEqual([deadLetters[0]!.preview, deadLetters[0]!.attempts], ["0", 0]);
  assert.match(deadLetters[0]!.reason, /retention deletes the message before it is due/);
  await call(({ queues }) => queues.redriveMessages(QUEUE));
  assert.deepEqual(await take("a"), [1]);
  finish();
});

Deno.test("Jobs in delay lists are dead-lettered when the retention is lowered after a failover", async () => {
  const { afterTrim, call, delay, finish, leader, wait } = await withQueue("lowered", "");
  for (let batch = 0; batch < 10; batch++) {
    await delay(DAY_MS + 3, DAY_MS, DAY_MS, DAY_MS + 1);
    await wait(600);
  }
  await call(({ queues }) => queues.decide({ ...QUEUE, partition: 0 }, 5, "cancel"));
  leader().kill();
  await wait(5000);
  await call((broker) => broker.changeSettings("t", { "retention.ms": "1000" }));
  assert.deepEqual(await afterTrim(40), { deadLetters: 39, delayed: 0, lostTotal: 0 });
  finish();
});

Deno.test("A delayed job behind a backlog is dead-lettered, and only the backlog is lost", async () => {
  const { afterTrim, delay, finish } = await withQueue("backlog", "retention.ms=8000");
  await delay(...Array<number>(5000).fill(0), DAY_MS, 0);
  assert.deepEqual(await afterTrim(5002), { deadLetters: 1, delayed: 0, lostTotal: 5001 });
  finish();
});

Deno.test("A delayed job behind a backlog that exceeds the scan window is dead-lettered", async () => {
  const { afterTrim, call, delay, finish, put, wait } = await withQueue("large backlog", "");
  // With a backlog on both sides, the job is not in the open segment, which a later trim deletes.
  await put(120, "k".repeat(50_000));
  await delay(DAY_MS);
  await put(20, "k".repeat(50_000));
  await wait(2000);
  await call((broker) => broker.changeSettings("t", { "retention.ms": "1000" }));
  assert.deepEqual(await afterTrim(141), { deadLetters: 1, delayed: 0, lostTotal: 140 });
  finish();
});

Deno.test("Retention proceeds if a queue can't write its dead letters", async () => {
  const { afterTrim, ask, delay, finish, report } = await withQueue("stuck", "retention.ms=8000");
  assert.equal(await ask("REGISTER dlq.t.q"), "OK");
  await delay(DAY_MS);
  assert.deepEqual(await afterTrim(1), { deadLetters: 0, delayed: 0, lostTotal: 0 });
  assert.equal((await report()).deadLettersPending, 1);
  finish();
});
