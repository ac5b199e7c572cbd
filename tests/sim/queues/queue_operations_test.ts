/**
 * Tests the admin operations on a queue over HTTP: purge, seek, and redrive of a single dead
 * letter.
 *
 * @module
 */

import assert from "node:assert/strict";
import { REDRIVEN_MAX } from "../../../server/features/queues/mod.ts";
import type { DeadLetterPage } from "../../../server/protocols/http/api.ts";
import { sendHttp } from "../clients/http_client.ts";
import { ENTRIES_PER_SEGMENT, STEP_MS_MAX } from "../directed_cluster.ts";
import { QUEUE, setUp as setUpQueues } from "./directed.ts";

const upTo = (end: number, first = 0) => Array.from({ length: end - first }, (_, at) => first + at);

async function setUp(...args: Parameters<typeof setUpQueues>) {
  const cluster = await setUpQueues(...args);
  const { clock, leader, machines, put, say, take, wait } = cluster;
  const send = (method: string, path: string, body?: unknown) => {
    const { host } = machines.findLast(({ state }) => state === "up")!;
    const line = `${method} /v1/topics/t/queues/q${path}`;
    return clock.settle(sendHttp(cluster, { line, body }, host));
  };
  return {
    ...cluster,
    send,
    deadLetters: async (after?: number): Promise<DeadLetterPage> =>
      (await send("GET", `/dead-letters${after === undefined ? "" : `?after=${after}`}`)).json,
    redriveMessages: (deadLetterOffset: number) =>
      send("POST", `/dead-letters/${deadLetterOffset}/redrive`),
    /** Dead-letters the first messages of the topic. */
    kill: async (count: number, first = 0) => {
      await put(count);
      assert.equal((await take("a", count)).length, count);
      assert.ok(await say("a", "reject", first, first + count));
      await wait(5000);
    },
    failOver: async () => {
      leader().kill();
      await wait(5000);
    },
  };
}

Deno.test("A purge permanently drops available and delayed messages, but not acquired ones", async () => {
  const { delay, failOver, finish, put, report, say, send, take, wait } = await setUp("purge");
  await delay(...upTo(600).map((index) => 30_000 + index)); // enough for a delay list
  await put(5);
  assert.deepEqual(await take("a", 2), [600, 601]);
  assert.ok(await say("a", "renew", 600, 602));
  assert.deepEqual((await send("POST", "/purge")).json, { purged: 603 });
  await failOver();
  const { delayed, lostTotal, acquired, available } = await report();
  assert.deepEqual(
    { delayed, lostTotal, acquired, available },
    { delayed: 0, lostTotal: 0, acquired: 2, available: 0 },
  );
  assert.ok(await say("a", "accept", 600, 602));
  await put(1);
  await wait(30_000);
  assert.deepEqual(await take("b"), [605]);
  finish();
});

Deno.test("A seek to an offset, a timestamp or the end replays or skips messages, and survives a failover", async () => {
  const { clock, failOver, finish, put, say, send, take, wait } = await setUp("seek");
  const seek = async (body: object) => (await send("POST", "/seek", body)).json.changes;
  await put(3);
  await wait(1000);
  const time = new Date(clock.wallMs()).toISOString();
  await put(3);
  assert.deepEqual(await take("a"), upTo(6));
  assert.ok(await say("a", "accept", 0, 5));
  assert.deepEqual(await seek({ time, dryRun: true }), [{
    partition: 0,
    from: 5,
    to: 3,
    replayed: 2,
  }]);
  assert.deepEqual(await take("b"), []);
  await seek({ time });
  assert.equal(await say("a", "accept", 5), false);
  await failOver();
  assert.deepEqual(await take("b"), [3, 4, 5]);
  await seek({ to: "earliest" });
  assert.deepEqual(await take("c", 2), [0, 1]);
  await seek({ offset: 5 });
  assert.deepEqual(await take("d"), [5]);
  assert.deepEqual(await seek({ to: "latest" }), [{ partition: 0, from: 5, to: 6, replayed: 0 }]);
  await put(1);
  assert.deepEqual(await take("e"), [6]);
  finish();
});

Deno.test("An invalid seek reports the reason, and changes nothing", async () => {
  const { finish, put, send, take } = await setUp("bad seeks", "partitions=2", { nodes: 1 });
  assert.equal((await send("POST", "/seek", { to: "latest" })).json.code, "unknownQueue");
  await put(2);
  await send("PUT", "", { settings: {} });
  const refusals = [
    [{ offset: 1 }, 400, /requires a partition: the topic has 2 partitions/],
    [{ offset: 3, partition: 0 }, 410, /offset 3 is out of range for t: expected 0 to 2/],
    [{ to: "latest", partition: 2 }, 404, /t\/2/],
  ] as const;
  for (const [body, status, detail] of refusals) {
    const { json } = await send("POST", "/seek", body);
    assert.equal(json.status, status);
    assert.match(json.detail, detail);
  }
  assert.deepEqual(await take("a"), [0, 1]);
  finish();
});

Deno.test("A purge and a seek keep the messages whose dead letters are not written yet", async () => {
  const { ask, finish, kill, report, send, wait } = await setUp("archiving", "", { nodes: 1 });
  assert.equal(await ask("REGISTER dlq.t.q"), "OK");
  await kill(1);
  await send("POST", "/purge");
  await send("POST", "/seek", { to: "latest" });
  assert.equal(await ask("REGISTER dlq.t.q errors.deadletterqueue.group.enable=true"), "OK");
  await wait(10_000);
  assert.equal((await report()).deadLetters, 1);
  finish();
});

Deno.test("A single dead letter is redriven once, even after a failover or a later redrive", async () => {
  const { failOver, finish, kill, deadLetters, report, say, send, redriveMessages, take } =
    await setUp(
      "one",
    );
  await kill(3);
  const { deadLetters: [, { timestamp: _, ...second } = { timestamp: null }], next, topic } =
    await deadLetters();
  assert.deepEqual([topic, next], ["dlq.t.q", null]);
  const job = {
    partition: 0,
    offset: 1,
    attempts: 1,
    reason: "rejected by the worker",
    preview: "1",
  };
  assert.deepEqual(second, { deadLetterOffset: 1, ...job });
  assert.equal((await redriveMessages(1)).status, 204);
  assert.deepEqual(await take("b"), [1]);
  assert.ok(await say("b", "accept", 1));
  await failOver();
  for (const offset of [1, 3]) {
    assert.equal((await redriveMessages(offset)).json?.code, "unknownDeadLetter");
  }
  assert.deepEqual((await deadLetters()).deadLetters.map(({ offset }) => offset), [0, 2]);
  assert.equal((await report()).deadLetters, 2);
  assert.deepEqual((await send("POST", "/redrive")).json, {
    before: 3,
    redriven: 2,
    deleted: 0,
    remaining: 0,
  });
  assert.deepEqual(await take("c"), [0, 2]);
  finish();
});

Deno.test("Redriving dead letters one by one uses bounded state, and leaves none behind", async () => {
  const count = REDRIVEN_MAX + 2;
  const shape = { nodes: 1, maxSegmentEntries: 1000 };
  const { finish, kill, deadLetters, report, redriveMessages, take } = await setUp(
    "bounded",
    "",
    shape,
  );
  await kill(count);
  const page = await deadLetters();
  assert.equal(
    (await deadLetters(page.next!)).deadLetters[0]!.deadLetterOffset,
    page.deadLetters.length,
  );
  for (const offset of upTo(count - 1, 1)) {
    assert.equal((await redriveMessages(offset)).status, 204);
  }
  assert.match((await redriveMessages(count - 1)).json.detail, /the oldest one \(offset 0\)/);
  for (const offset of [0, count - 1]) assert.equal((await redriveMessages(offset)).status, 204);
  assert.equal((await report()).deadLetters, 0);
  assert.equal((await take("b", 1000)).length, count);
  finish();
});

Deno.test("Redriving a dead letter whose message was deleted needs a write ACL, and affects only its queue", async () => {
  const { call, finish, kill, redriveMessages, take } = await setUp("copy", "", { nodes: 1 });
  await kill(2);
  await call((broker) => broker.deleteRecords("t", 2));
  const options = { deadLetterOffset: 1, mayAppend: false };
  await assert.rejects(call(({ queues }) => queues.redriveSingle(QUEUE, options)), /write ACL/);
  assert.equal((await redriveMessages(1)).status, 204);
  assert.deepEqual([await take("b"), await take("c", 10, "other")], [[2], []]);
  finish();
});

Deno.test("A dead letter in a new dead-letter topic is pending, even at the offset of a redriven one", async () => {
  const cluster = await setUp("new topic", "", { nodes: 1 });
  const { call, finish, kill, put, say, send, redriveMessages, take, wait } = cluster;
  await kill(3);
  assert.equal((await redriveMessages(1)).status, 204);
  await call((broker) => broker.deleteTopic("dlq.t.q"));
  await put(1);
  assert.deepEqual((await take("b")).sort(), [1, 3]);
  for (const offset of [1, 3]) assert.ok(await say("b", "reject", offset));
  await wait(5000);
  assert.equal((await send("POST", "/redrive")).json.redriven, 2);
  assert.deepEqual(await take("c"), [1, 3]);
  finish();
});

Deno.test("A redrive keeps a dead letter whose message compaction has removed", async () => {
  const { clock, deadLetters, finish, partition, put, redriveMessages, say, send, take, wait } =
    await setUp(
      "compacted redrive",
      "cleanup.policy=compact min.cleanable.dirty.ratio=0",
    );
  for (const key of ["replaced", "kept"]) await put(1, key);
  assert.deepEqual(await take("a", 2), [0, 1]);
  assert.ok(await say("a", "reject", 0, 2));
  await wait(5000);
  await put(1, "replaced");
  await put(2 * ENTRIES_PER_SEGMENT);
  await clock.runUntil(() => partition().compaction.cleanedBefore >= 3, { maxMs: STEP_MS_MAX });
  assert.equal((await redriveMessages(0)).status, 410);
  assert.deepEqual((await send("POST", "/redrive")).json, {
    before: 2,
    redriven: 1,
    deleted: 1,
    remaining: 0,
  });
  assert.deepEqual(await take("a", 1), [1]);
  assert.deepEqual((await deadLetters()).deadLetters.map(({ offset }) => offset), [0]);
  await send("POST", "/redrive?discardDeleted=true");
  assert.deepEqual((await deadLetters()).deadLetters, []);
  finish();
});

Deno.test("An operator's release redelivers a job on its last attempt", async () => {
  const { call, finish, put, report, say, send, take } = await setUp("last release");
  await call(({ queues }) => queues.configure("q", { "share.delivery.count.limit": "2" }));
  await put(1);
  assert.deepEqual(await take("a", 1), [0]);
  assert.equal((await send("POST", "/jobs/0/0/release")).status, 204);
  assert.deepEqual(await take("a", 1), [0]);
  assert.equal((await send("POST", "/jobs/0/0/release")).status, 204);
  assert.deepEqual(await take("a", 1), [0]);
  assert.ok(await say("a", "accept", 0));
  assert.equal((await report()).deadLetters, 0);
  finish();
});

Deno.test("A purge or seek with a preview refuses to drop more than that showed", async () => {
  const { delay, finish, kill, put, report, say, send, take } = await setUp("previews");
  await kill(5);
  await put(1);
  const offsets = [{ partition: 0, offset: 6 }];
  await send("POST", "/redrive");
  assert.equal((await send("POST", "/purge", { offsets: [...offsets, ...offsets] })).status, 400);
  assert.equal(
    (await send("POST", "/seek", { offsets: [{ ...offsets[0], from: 5 }] })).status,
    412,
  );
  assert.deepEqual((await send("POST", "/purge", { offsets })).json, { purged: 6 });

  await delay(...upTo(600).map((index) => 30_000 + index)); // enough for a delay list
  await put(2);
  assert.deepEqual(await take("a", 1), [606]);
  assert.ok(await say("a", "accept", 606));
  const purgeTo = (offset: number) =>
    send("POST", "/purge", { offsets: [{ partition: 0, offset }] });
  assert.deepEqual((await purgeTo(10)).json, { purged: 4 });
  assert.deepEqual((await purgeTo(606)).json, { purged: 596 });
  assert.equal((await report()).available, 1);
  const passed = { offsets: [{ partition: 0, from: 6, offset: 606 }] };
  assert.equal((await send("POST", "/seek", passed)).status, 200);
  assert.equal((await report()).available, 1, "job 606 is not replayed");
  finish();
});

Deno.test("A redrive appends no copy that it can't record", async () => {
  const { call, finish, kill, report, send } = await setUp("blocked copies");
  const copy = (value: string) =>
    call(({ queues }) =>
      queues.configure("q", { "errors.deadletterqueue.copy.record.enable": value })
    );
  await copy("false");
  await kill(1);
  await copy("true");
  for (let first = 1; first < 2 * REDRIVEN_MAX; first += 50) await kill(50, first);
  await call((broker) => broker.deleteRecords("t", 2 * REDRIVEN_MAX + 1));
  const statuses = [];
  for (const _ of upTo(5)) statuses.push((await send("POST", "/redrive")).status);
  assert.deepEqual([statuses.at(-1), (await report()).available], [409, REDRIVEN_MAX]);
  for (const _ of upTo(5)) await send("POST", "/redrive?discardDeleted=true");
  const { available, deadLetters } = await report();
  assert.deepEqual([available, deadLetters], [2 * REDRIVEN_MAX, 0]);
  finish();
});

Deno.test("A deletion is refused if its condition is outdated, or would be ignored", async () => {
  const cluster = await setUp("conditions");
  await cluster.put(3);
  await cluster.send("PUT", "", { settings: {} });
  assert.equal((await cluster.report()).available, 3);
  const statusOf = async (line: string, body: unknown, headers: Record<string, string>) =>
    (await cluster.clock.settle(sendHttp(cluster, { line, body, headers }))).status;
  const outdated = { "if-match": "outdated" };
  const scope = { offsets: [{ partition: 0, offset: 1 }] };
  assert.deepEqual(
    [
      await statusOf("DELETE /v1/topics/t", undefined, outdated),
      await statusOf("POST /v1/topics/t/trim", { to: "latest" }, outdated),
      await statusOf("POST /v1/groups/g/offsets", { topic: "t", ...scope }, outdated),
      await statusOf("POST /v1/topics/t/queues/q/purge", scope, { "content-type": "text/plain" }),
    ],
    [412, 412, 400, 415],
  );
  assert.equal((await cluster.report()).available, 3);
  cluster.finish();
});

Deno.test("Of concurrent creations with If-None-Match, one wins and keeps its settings", async () => {
  const cluster = await setUp("creations");
  await cluster.put(3);
  const headers = { "if-none-match": "*" };
  const send = (line: string, body?: unknown) => sendHttp(cluster, { line, body, headers });
  const limits = ["2", "3", "4"];
  const responses = await cluster.clock.settle(
    Promise.all(limits.map((limit) =>
      send("PUT /v1/topics/t/queues/new", {
        settings: { "share.delivery.count.limit": limit, "share.auto.offset.reset": "latest" },
      })
    )),
  );
  const statuses = responses.map(({ status }) => status);
  assert.deepEqual(statuses.toSorted(), [200, 412, 412]);
  const stored = await cluster.call(({ queues }) => queues.explicitSettings("new"));
  assert.equal(stored["share.delivery.count.limit"], limits[statuses.indexOf(200)]);
  const [report] = await cluster.call(({ queues }) =>
    queues.reports([{ topic: "t", queue: "new" }])
  );
  assert.equal(report!.available, 0, "the queue starts at the latest offset");

  const statusOf = async (line: string, body?: unknown) =>
    (await cluster.clock.settle(send(line, body))).status;
  const offsets = { topic: "t", to: "earliest" };
  assert.equal(await statusOf("POST /v1/groups/g/reset", offsets), 200);
  assert.equal(await statusOf("POST /v1/groups/g/reset", offsets), 412);
  for (const path of ["topics/t/queues/new", "topics/t", "groups/g"]) {
    assert.equal(await statusOf(`DELETE /v1/${path}`), 412, path);
  }
  for (const path of ["topics/t/queues/missing", "topics/missing", "groups/missing"]) {
    assert.equal(await statusOf(`DELETE /v1/${path}`), 404, path);
  }
  cluster.finish();
});

Deno.test("A purge succeeds while the segment rotates", async () => {
  const { call, finish, partition, put, wait } = await setUp("purge and rotation");
  let purged = 0;
  let count = 0;
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  for (; partition().segments.length < 5; count++) {
    await put(1);
    await wait(count % 3);
    purged += await call(({ queues }) => queues.purge(QUEUE));
  }
  assert.equal(purged, count);
  finish();
});
