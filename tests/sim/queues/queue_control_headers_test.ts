/**
 * Tests how control headers and node clocks determine when a queue delivers a message.
 *
 * @module
 */

import assert from "node:assert/strict";
import { DELIVER_AFTER, TARGET_QUEUE_HEADER } from "../../../server/features/queues/mod.ts";
import { sendHttp } from "../clients/http_client.ts";
import { QUEUE, setUp } from "./directed.ts";

const HOUR_MS = 3_600_000;
const INVALID = { headers: { [DELIVER_AFTER]: "tomorrow" } };

Deno.test("HTTP rejects an invalid walrus-deliver-after header, and stores nothing from the request", async () => {
  const cluster = await setUp("invalid over HTTP", "", { nodes: 1 });
  const bad = { value: "bad", headers: [{ name: DELIVER_AFTER, value: "86400000" }] };
  const messages = [{ value: "good" }, bad];
  const inTopic = messages.map((message) => ({ ...message, topic: "t" }));
  const requests = [
    { line: "POST /v1/topics/t/messages", body: messages },
    { line: "POST /v1/transactions", body: { messages: inTopic } },
  ];
  for (const request of requests) {
    const { json, status } = await cluster.clock.settle(sendHttp(cluster, request));
    assert.equal(status, 400, request.line);
    assert.match(
      json.detail,
      /^message 2: header walrus-deliver-after="86400000" looks like seconds/,
    );
  }
  assert.equal((await cluster.call((broker) => broker.listOffsets("t"))).highWatermark, 0);
  cluster.finish();
});

Deno.test("A produced message with an invalid walrus-deliver-after header is dead-lettered, and can be redriven", async () => {
  const { call, finish, produce, report, take, wait } = await setUp("invalid", "", { nodes: 1 });
  await produce(INVALID);
  await produce({});
  assert.deepEqual(await take("a"), [1]);
  await wait(3000);
  const { deadLetters, problem } = await report();
  assert.equal(deadLetters, 1);
  assert.match(
    problem!,
    /message 0\/0 was dead-lettered because its header walrus-deliver-after="tomorrow"/,
  );
  await call(({ queues }) => queues.redriveMessages(QUEUE));
  assert.deepEqual(await take("a"), [0]);
  finish();
});

Deno.test("A queue without a dead-letter topic holds a message with an invalid walrus-deliver-after header", async () => {
  const { call, configure, finish, leader, produce, report, say, take, wait } = await setUp("held");
  await configure("errors.deadletterqueue.topic.name", "");
  await produce(INVALID);
  await produce({});
  assert.deepEqual(await take("a"), [1]);
  assert.ok(await say("a", "accept", 1));
  leader().kill();
  await wait(3000);
  assert.deepEqual(await take("a"), []);
  assert.match((await report()).problem!, /are on hold/);
  const released = await call(({ queues }) =>
    queues.decide({ ...QUEUE, partition: 0 }, 0, "release")
  );
  assert.equal(released.outcome, "done");
  assert.deepEqual([await take("a"), (await report()).problem], [[0], null]);
  finish();
});

Deno.test("A client's __dlq.queue header does not hide a message from any queue", async () => {
  const { finish, produce, take } = await setUp("passed on", "", { nodes: 1 });
  await produce({ headers: { [TARGET_QUEUE_HEADER]: "another" } });
  assert.deepEqual(await take("a"), [0]);
  finish();
});

for (const slowMs of [HOUR_MS / 6, 400 * 24 * HOUR_MS]) {
  Deno.test(`Delayed messages are on time after a clock that was ${slowMs} ms slow is corrected`, async () => {
    const { clock, delay, finish, report, take, wait } = await setUp("step", "", { nodes: 1 });
    assert.deepEqual(await take("a"), []);
    clock.jumpWall(slowMs);
    await delay(1000, HOUR_MS);
    assert.deepEqual(await take("a"), []);
    await wait(1100);
    assert.deepEqual(await take("a"), [0]);
    const { delayed, problem } = await report();
    assert.deepEqual([delayed, problem], [1, null]);
    finish();
  });
}

Deno.test("A queue with delayed messages reports clock skew on its leader", async () => {
  const { delay, finish, machines, report, take, wait } = await setUp("skew", "", { nodes: 2 });
  machines[1]!.kill();
  machines[1]!.dateErrorMs = -HOUR_MS;
  machines[1]!.start();
  await wait(15_000);
  await delay(1000);
  assert.deepEqual(await take("a"), []);
  assert.match((await report()).problem!, /the leader has a clock skew of 3600 s/);
  finish();
});
