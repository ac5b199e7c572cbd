/**
 * Tests the creation, the deletion and the start offsets of queues.
 *
 * @module
 */

import assert from "node:assert/strict";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/snapshot.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { QUEUE, setUp, SHARE_WAIT_MS, shareMember } from "./directed.ts";

const PATH = "/v1/topics/t/queues/q";

Deno.test("A deleted queue stays deleted for an HTTP worker, until PUT creates it", async () => {
  const cluster = await setUp("stays deleted");
  const { clock, finish, leader, put, take, wait } = cluster;
  const send = (line: string, body?: unknown) => clock.settle(sendHttp(cluster, { line, body }));
  await put(2);
  assert.deepEqual(await take("a"), [0, 1]);
  const waiting = sendHttp(cluster, { line: `POST ${PATH}/acquire?waitMs=20000` }, "n2");
  await wait(100);
  assert.equal((await send(`DELETE ${PATH}`)).status, 204);
  for (const { json } of [await clock.settle(waiting), await send(`POST ${PATH}/acquire`)]) {
    assert.deepEqual([json.status, json.code], [404, "unknownQueue"]);
    assert.match(json.detail, /queue q of t was deleted: create it with a PUT request/);
  }
  const snapshot = decodeSnapshot(encodeSnapshot(leader().node!.inspect().metadata));
  assert.ok(snapshot.queues.deleted.find("t", "q"));
  assert.equal(
    (await send(`PUT ${PATH}`, { settings: { "share.auto.offset.reset": "latest" } })).status,
    200,
  );
  await put(1);
  assert.deepEqual(await take("a"), [2]);
  finish();
});

Deno.test("A deleted queue stays deleted for a share group, unless Kafka's tools deleted it", async () => {
  const cluster = await setUp("share group deleted", "", { nodes: 1 });
  const { call, clock, configure, finish, put, take } = cluster;
  await configure("share.auto.offset.reset", "earliest");
  await put(1);
  const fetch = await shareMember(cluster);
  assert.deepEqual((await fetch()).offsets, [0]);
  await call(({ queues }) => queues.delete(QUEUE, { withSettings: false }));
  const startMs = clock.nowMs();
  const refused = await fetch();
  assert.deepEqual(
    [refused.errorCode, refused.offsets],
    [ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, []],
  );
  assert.match(refused.errorMessage!, /was deleted/);
  assert.ok(clock.nowMs() - startMs >= SHARE_WAIT_MS, "the member doesn't spin");
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: true }));
  assert.deepEqual((await fetch()).offsets, [0]);

  const admin = await clock.settle(SimKafkaClient.connect(cluster, "admin", "n1"));
  const request = { groupId: "q", topics: [{ topicName: "t" }] };
  await clock.settle(admin.ask("DeleteShareGroupOffsets", 0, request));
  await assert.rejects(take("http"), /was deleted/);
  assert.deepEqual((await fetch()).offsets, [0]);
  finish();
});

Deno.test("With auto.create.queues.enable=false, a mistyped name creates no queue", async () => {
  const { call, finish, put, take } = await setUp("typo", "auto.create.queues.enable=false", {
    nodes: 1,
  });
  await put(1);
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: false }));
  await assert.rejects(
    take("a", 1, "qq"),
    /queue qq of t does not exist, and auto.create.queues.enable=false/,
  );
  assert.deepEqual(await take("a"), [0]);
  finish();
});

Deno.test("A queue with start=latest skips no message if a leader was down at its creation", async () => {
  const { call, configure, finish, leader, produce, put, take, wait } = await setUp("late start");
  await configure("share.auto.offset.reset", "latest");
  await put(2);
  await wait(100);
  const down = leader();
  down.pause();
  await call(({ queues }) => queues.create(QUEUE, { isShareGroup: true }));
  down.kill();
  await wait(5000);
  await produce({ timestampMs: 1 });
  await put(1);
  assert.deepEqual(await take("a"), [2, 3]);
  finish();
});

Deno.test("A queue with start=latest starts by timestamp if a leader is notified late", async () => {
  const { clock, finish, leader, put, take, wait } = await setUp("slow start", "", { nodes: 1 });
  await put(2);
  await wait(100);
  // The creating node dies before it notifies the leader.
  const { metadata } = leader().node!.inspect();
  const queue = { name: "q", topic: "t", owner: "", isShareGroup: false, partitions: 1 };
  metadata.queues.add({
    ...queue,
    id: ++metadata.queues.lastId,
    fromMs: null,
    createdMs: clock.wallMs(),
    startStates: [],
  });
  await wait(2000);
  await put(1);
  assert.deepEqual(await take("a"), [2]);
  finish();
});
