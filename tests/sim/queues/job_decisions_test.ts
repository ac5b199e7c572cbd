/** Directed tests of an operator's decisions on jobs. Three delayed messages form a delay list. */

import assert from "node:assert/strict";
import { identityOf } from "../../../server/common/message_count.ts";
import type { JobRequest } from "../../../server/features/queues/queue_types.ts";
import { sendHttp } from "../clients/http_client.ts";
import { QUEUE, setUp } from "./directed.ts";

const LATER_MS = 40_000;

async function withJobs(seed: string, settings = "") {
  const cluster = await setUp(seed, settings);
  const { call, delay, take, wait } = cluster;
  for (let batch = 0; batch < 5; batch++) {
    await delay(...[3, 0, 2, 1].map((ms) => LATER_MS + ms));
    assert.deepEqual(await take("a"), []);
    await wait(100);
  }
  return {
    ...cluster,
    decide: (action: JobRequest, offset: number) =>
      call(({ queues }) => queues.decide({ ...QUEUE, partition: 0 }, offset, action)).then((
        { outcome },
      ) => outcome),
    takeAll: async () => {
      const got: number[] = [];
      for (let some = [0]; some.length > 0; got.push(...some)) {
        some = await take("a", 100, "q", 500);
      }
      return got.sort((a, b) => a - b);
    },
  };
}

const range = (from: number, end: number) =>
  Array.from({ length: end - from }, (_, at) => from + at);

Deno.test("A job in a delay list, or ahead of the queue, can be cancelled or run, also across a failover", async () => {
  const { decide, delay, finish, leader, report, takeAll, wait } = await withJobs("decisions");
  await delay(LATER_MS, LATER_MS);
  for (const offset of [0, 9, 19, 20]) assert.equal(await decide("cancel", offset), "done");
  for (const offset of [5, 21]) assert.equal(await decide("run", offset), "done");
  for (const offset of [9, 20]) assert.equal(await decide("cancel", offset), "cancelled");
  leader().kill();
  await wait(5000);
  assert.deepEqual(await takeAll(), [5, 21]);
  assert.deepEqual([await decide("cancel", 5), await decide("run", 5)], ["running", "running"]);
  assert.deepEqual(await takeAll(), [], "a running job keeps its lease");
  await wait(LATER_MS);
  assert.deepEqual(await takeAll(), range(1, 19).filter((each) => each !== 5 && each !== 9));
  const { deadTotal, delayed, lostTotal } = await report();
  assert.deepEqual([deadTotal, delayed, lostTotal], [0, 0, 0]);
  finish();
});

Deno.test("A purge drops the delayed jobs that were shown, and keeps later ones in the same list", async () => {
  const { call, decide, finish, takeAll, wait } = await withJobs("purge");
  assert.equal(await decide("cancel", 2), "done");
  const offsets = [{ partition: 0, from: 0, offset: 14 }];
  assert.equal(await call(({ queues }) => queues.purge(QUEUE, { offsets })), 13);
  await wait(LATER_MS);
  assert.deepEqual(await takeAll(), range(14, 20));
  await call(({ queues }) => queues.reset({ ...QUEUE, partition: 0 }, 0));
  const outdated = { offsets: [{ partition: 0, from: 14, offset: 20 }] };
  await assert.rejects(call(({ queues }) => queues.purge(QUEUE, outdated)), /has changed/);
  finish();
});

Deno.test("Lost jobs stay unaccepted across a failover, until an operator accepts them", async () => {
  const { call, finish, leader, report, takeAll, wait } = await withJobs("loss");
  await call((broker) => broker.deleteRecords("t", 6));
  await wait(11_000);
  const trimmed = await report();
  assert.deepEqual([trimmed.lostTotal, trimmed.delayed], [6, 14], "before they are due");
  await wait(LATER_MS);
  assert.deepEqual(await takeAll(), range(6, 20));
  const old = leader();
  old.kill();
  await wait(5000);
  assert.equal((await report()).unacceptedLost, 6);
  assert.equal(await call(({ queues }) => queues.acceptLoss(QUEUE)), 6);
  old.start();
  await wait(5000);
  leader().kill();
  await wait(5000);
  const { lostTotal, unacceptedLost } = await report();
  assert.deepEqual([lostTotal, unacceptedLost], [6, 0]);
  finish();
});

Deno.test("A seek forward keeps the cancels, and a seek to the earliest offset replays them", async () => {
  const { call, decide, delay, finish, leader, takeAll, wait } = await withJobs("seek");
  const seek = (offset: number) =>
    call(({ queues }) => queues.reset({ ...QUEUE, partition: 0 }, offset));
  await delay(...Array<number>(20).fill(0));
  for (const offset of [10, 38]) await decide("cancel", offset);
  leader().kill();
  await wait(LATER_MS + 1000);
  await seek(5);
  await seek(5);
  assert.deepEqual(await takeAll(), range(5, 40).filter((each) => each !== 10 && each !== 38));
  await seek(0);
  assert.deepEqual(await takeAll(), range(0, 40));
  finish();
});

Deno.test("An accept fails after a cancel of a job whose lease a failover has lost", async () => {
  const { call, finish, leader, put, say, take, wait } = await setUp("both");
  const failOver = async () => {
    const old = leader();
    old.kill();
    await wait(5000);
    old.start();
    await wait(5000);
  };
  await put(2);
  assert.deepEqual(await take("a"), [0, 1]);
  assert.ok(await say("a", "accept", 1));
  await failOver();
  const decision = await call(({ queues }) =>
    queues.decide({ ...QUEUE, partition: 0 }, 0, "cancel")
  );
  assert.deepEqual(decision, { outcome: "done", mayHaveRun: true });
  assert.ok(!await say("a", "accept", 0));
  await failOver();
  assert.deepEqual([await say("a", "accept", 0), await say("a", "accept", 1)], [false, true]);
  finish();
});

async function overHttp(seed: string) {
  const cluster = await setUp(seed, "", { nodes: 1 });
  const post = (path: string, body?: object) =>
    cluster.clock.settle(
      sendHttp(cluster, { line: `POST /v1/topics/t/queues/q/jobs/${path}`, body }),
    );
  const cancel = (offsets: number[], more = {}) =>
    post("cancel", { jobs: offsets.map((offset) => ({ partition: 0, offset })), ...more });
  return { ...cluster, cancel, post };
}

Deno.test("A cancel works before the first worker, and reports why it leaves other jobs alone", async () => {
  const { call, cancel, delay, finish, post, say, take, wait } = await overHttp("outcomes");
  await delay(0, 0, 0, 0, LATER_MS, 0);
  assert.equal((await post("0/5/cancel")).status, 204);
  assert.deepEqual(await take("a"), [0, 1, 2, 3]);
  assert.ok(await say("a", "accept", 0, 2) && await say("a", "reject", 2));
  await wait(3000);
  await call((broker) => broker.deleteRecords("t", 1));
  const { results } = (await cancel([0, 1, 2, 3, 4, 5, 6])).json;
  assert.deepEqual(
    results.map(({ code }: { code: string }) => code),
    ["deleted", "finished", "deadLettered", "running", "done", "cancelled", "noSuchJob"],
  );
  assert.equal(results[4].mayHaveRun, false);
  assert.match((await post("0/3/cancel")).json.detail, /is running on a/);
  const { version } = (await call(({ queues }) => queues.reports([QUEUE])))[0]!;
  const target = { ...QUEUE, partition: 0, expected: [identityOf(version)] };
  assert.deepEqual(await call(({ queues }) => queues.decide(target, 99, "cancel")), {
    outcome: "noSuchJob",
  });
  finish();
});

Deno.test("A position with a topic id cancels no job of a re-created topic", async () => {
  const { ask, call, cancel, finish, post, put, take } = await overHttp("re-created");
  const { topicId } = (await call((broker) => broker.describeTopic("t")))!;
  await put(1);
  assert.equal((await cancel([0], { topicId })).json.results[0].code, "done");
  await call((broker) => broker.deleteTopic("t"));
  assert.equal(await ask("REGISTER t"), "OK");
  await put(1);
  assert.equal((await cancel([0], { topicId })).status, 410);
  assert.deepEqual(await call(({ queues }) => queues.list()), []);
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  assert.equal((await post(`0/0/cancel?topicId=${topicId}`)).status, 410);
  assert.deepEqual(await take("a"), [0]);
  finish();
});
