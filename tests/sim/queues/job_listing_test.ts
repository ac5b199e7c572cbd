/** Directed tests of the listing of jobs. Three delayed messages form a delay list. */

import assert from "node:assert/strict";
import { decideByKey, type Http, jobPages } from "../../../client/calls/job_listing.ts";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import type { DeadLetterPage, JobPage } from "../../../server/protocols/http/api.ts";
import { partitionOfKey } from "../../../wire/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { sendHttp } from "../clients/http_client.ts";
import { STEP_MS_MAX } from "../directed_cluster.ts";
import { QUEUE, setUp } from "./directed.ts";

const LATER_MS = 600_000;
const PATH = "/v1/topics/t/queues/q";

async function start(seed: string, { nodes = 1, settings = "" } = {}) {
  const cluster = await setUp(seed, settings, { nodes });
  const run = <T>(promise: Promise<T>) => cluster.clock.settle(promise);
  const http: Http = async (line, body) => {
    const { json, status } = await sendHttp(cluster, { line, body });
    if (status >= 400) throw new Error(`${status} ${json.code}`);
    return json;
  };
  return {
    ...cluster,
    run,
    http,
    send: (messages: object[]) => run(http("POST /v1/topics/t/messages", messages)),
    cancel: (key: string) => run(decideByKey(http, { ...QUEUE, action: "cancel", key })),
    /** Appends delayed jobs, and lets the queue move them to delay lists. */
    fillLists: async (batches: number) => {
      for (let batch = 0; batch < batches; batch++) {
        await cluster.delay(...[3, 0, 2, 1].map((ms) => LATER_MS + ms));
        await cluster.take("a");
        await cluster.wait(100);
      }
    },
  };
}

const statesOf = ({ jobs }: JobPage) => jobs.map(({ state }) => state);
const offsetsOf = ({ jobs }: JobPage) => jobs.map(({ offset }) => offset);

Deno.test("A listing shows each state with its attempts, also after a failover", async () => {
  const { cancel, delay, finish, leader, list, say, take, wait } = await start("states", {
    nodes: 3,
  });
  await delay(0, 0, 0, 0, LATER_MS, 0);
  assert.deepEqual(await take("a", 3), [0, 1, 2]);
  assert.ok(
    await say("a", "accept", 0) && await say("a", "reject", 1) && await say("a", "renew", 2),
  );
  await cancel("3");
  await wait(3000);
  const expected = ["finished", "deadLettered", "acquired", "cancelled", "delayed", "available"];
  const page = await list("state=all");
  assert.deepEqual(statesOf(page), expected);
  assert.deepEqual(page.jobs.map(({ attempts }) => attempts), [null, 1, 0, null, 0, 0]);
  const { dueTime, timestamp } = page.jobs[4]!;
  assert.equal(Date.parse(dueTime!) - Date.parse(timestamp!), LATER_MS);
  assert.deepEqual([page.jobs[2]!.worker, page.isEnd, page.unscanned], ["a", true, []]);
  assert.deepEqual(offsetsOf(await list()), [2, 4, 5]);
  assert.deepEqual(offsetsOf(await list("state=finished&state=delayed")), [0, 4]);
  assert.deepEqual(offsetsOf(await list("partition=0&offset=3&endOffset=4")), []);
  leader().kill();
  await wait(5000);
  assert.deepEqual(statesOf(await list("state=all")), expected);
  finish();
});

Deno.test("A listing creates no queue, and a cancel by key works before the first worker", async () => {
  const { call, cancel, delay, finish, list, take } = await start("no queue");
  await delay(0, LATER_MS, 0);
  const page = await list();
  assert.deepEqual(
    [page.queueExists, statesOf(page)],
    [false, ["available", "delayed", "available"]],
  );
  assert.deepEqual(await cancel(""), { outcomes: [], gaps: [] }, "an empty key is a key");
  assert.deepEqual(await call(({ queues }) => queues.list()), []);
  assert.equal((await cancel("0")).outcomes[0]!.code, "done");
  assert.equal((await cancel("0")).outcomes[0]!.code, "cancelled");
  assert.deepEqual(await take("a"), [2]);
  await call(({ queues }) => queues.delete(QUEUE, { withSettings: true }));
  await assert.rejects(cancel("1"), /404 unknownQueue/);
  finish();
});

// github.com/felixmosh/bull-board/issues/1447 and github.com/taskforcesh/bullmq/issues/1990
Deno.test("The pages have each counted job once, and respect the limit with several states", async () => {
  const { fillLists, finish, http, put, report, run, say, take } = await start("pages");
  await put(4);
  assert.ok((await take("a")).length === 4 && await say("a", "accept", 0, 3));
  await fillLists(5);
  await put(2);
  const pages = await run(
    Array.fromAsync(jobPages(http, { ...QUEUE, limit: 5, state: ["delayed", "available"] })),
  );
  assert.deepEqual(pages.map(({ jobs }) => jobs.length), [5, 5, 5, 5, 2]);
  const jobs = pages.flatMap(({ jobs }) => jobs);
  assert.deepEqual(jobs.map(({ offset }) => offset), Array.from({ length: 22 }, (_, at) => 4 + at));
  assert.equal(jobs.filter(({ state }) => state === "delayed").length, (await report()).delayed);
  assert.deepEqual(pages[0]!.unscanned, [{ partition: 0, firstOffset: 9, endOffset: 26 }]);
  finish();
});

// github.com/sidekiq/sidekiq/issues/866 and github.com/taskforcesh/bullmq/pull/3034
Deno.test("Cancelling the jobs of each page makes the next page skip none", async () => {
  const { fillLists, finish, http, list, report, run } = await start("shifting");
  await fillLists(5);
  await run((async () => {
    for await (const page of jobPages(http, { ...QUEUE, limit: 3 })) {
      for (const { offset } of page.jobs) await http(`POST ${PATH}/jobs/0/${offset}/cancel`);
    }
  })());
  assert.deepEqual([(await report()).delayed, (await list()).jobs], [0, []]);
  finish();
});

// github.com/OptimalBits/bull/issues/2487
Deno.test("A cancel by key reaches all of its delayed jobs, also from before the topic grew", async () => {
  const { cancel, finish, http, list, run, send, clock } = await start("key");
  const key = "order-17";
  const headers = [{
    name: "walrus-deliver-after",
    value: `${Math.round(clock.wallMs()) + LATER_MS}`,
  }];
  await send([{ key, headers, value: "old" }, { key: `${key}0`, headers, value: "other" }]);
  await run(http("PATCH /v1/topics/t", { partitions: 12 }));
  await send(Array(120).fill({ key, headers, value: "new" }));
  const { partitions } = await list(`key=${key}`);
  assert.ok(partitions.includes(partitionOfKey(new TextEncoder().encode(key), 12)));
  assert.ok(partitions.length <= 4, `${partitions}`);
  const next = await list(`key=${key}&after=${(await list(`key=${key}&limit=1`)).after}`);
  assert.deepEqual(next.partitions, partitions);
  const { outcomes } = await cancel(key);
  assert.deepEqual(outcomes.map(({ code }) => code), Array(121).fill("done"));
  assert.deepEqual((await list()).jobs.map(({ value }) => value), ["other"]);
  finish();
});

Deno.test("A listing of pending jobs skips the finished ones without reading them", async () => {
  const { delay, finish, list, say, take } = await start("skip");
  await delay(LATER_MS, ...Array<number>(60).fill(0));
  assert.ok((await take("a")).length === 60 && await say("a", "accept", 1, 61));
  await delay(0);
  const first = await list("limit=1");
  const second = await list(`after=${first.after}`);
  assert.deepEqual([offsetsOf(first), offsetsOf(second), second.scanned], [[0], [61], 1]);
  finish();
});

Deno.test("A listing says what an open transaction hides from the queue", async () => {
  const { call, cancel, configure, finish, list, put } = await start("transaction");
  await call(async (broker) => {
    const { transactionAdmin } = broker as ClusterBroker;
    const producer = await transactionAdmin.init("open", { timeoutMs: STEP_MS_MAX, owner: "" });
    const batch = producedBatch({ ...producer, sequence: 0, values: ["a"], isTransactional: true });
    await broker.openAppends().append("t", batch, { transactionalId: "open", mayAdd: true });
  });
  await put(1, "late");
  const { isEnd, jobs, unscanned } = await list();
  assert.deepEqual(
    [isEnd, jobs, unscanned],
    [true, [], [{ partition: 0, firstOffset: 0, endOffset: 2 }]],
  );
  assert.match((await cancel("late")).gaps.join(), /open transaction/);
  await configure("share.isolation.level", "read_uncommitted");
  const all = await list();
  assert.deepEqual([offsetsOf(all), all.unscanned], [[0, 1], []]);
  finish();
});

Deno.test("A cursor of a deleted topic lists no job of the re-created one", async () => {
  const { ask, call, finish, http, list, put, run } = await start("re-created");
  await put(2);
  const { after } = await list("limit=1");
  await call((broker) => broker.deleteTopic("t"));
  assert.equal(await ask("REGISTER t"), "OK");
  await assert.rejects(run(http(`GET ${PATH}/jobs?after=${after}`)), /410 topicRecreated/);
  finish();
});

Deno.test("The list of dead letters takes a key", async () => {
  const { finish, http, put, run, say, take, wait } = await start("dead letters");
  await put(3);
  assert.ok((await take("a")).length === 3 && await say("a", "reject", 0, 3));
  await wait(3000);
  const { deadLetters } = await run(http<DeadLetterPage>(`GET ${PATH}/dead-letters?key=1`));
  assert.deepEqual(deadLetters.map(({ offset }) => offset), [1]);
  finish();
});

Deno.test("A listing omits another queue's redriven copy, but not a producer's message with its header", async () => {
  const { call, finish, list, produce, put, take, wait } = await start("copies");
  const other = { queue: "other", topic: "t" };
  await put(1);
  assert.deepEqual(await take("a", 1, other.queue), [0]);
  await call(({ queues }) => queues.decide({ ...other, partition: 0 }, 0, "reject"));
  await wait(3000);
  await call((broker) => broker.deleteRecords("t", 1));
  assert.equal((await call(({ queues }) => queues.redriveMessages(other))).redriven, 1);
  await produce({ headers: { "__dlq.queue": other.queue } });
  assert.deepEqual(offsetsOf(await list("state=all")), [2]);
  assert.deepEqual(await take("a"), [2]);
  finish();
});
