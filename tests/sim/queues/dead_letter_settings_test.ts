/**
 * Tests the settings that a dead-letter topic inherits from its source topic `t`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { messagesOf } from "../../../server/records/mod.ts";
import { setUp as setUpQueues } from "./directed.ts";

const PRIVATE = "backup.enable=false";
const SECRET = "private-4711";
const DAY_MS = 86_400_000;
const DECODER = new TextDecoder();

async function setUp(seed: string, settings: string) {
  const bucket = { everyMs: 500, keepMs: 3_600_000 };
  const cluster = await setUpQueues(seed, settings, { bucket, nodes: 1 });
  const { call, put, say, take, wait } = cluster;
  return {
    ...cluster,
    /** Rejects a new message, and waits for its dead letter and for the backup. */
    reject: async (value: string) => {
      await put(1, value);
      const [offset] = await take("a");
      assert.ok(await say("a", "reject", offset!));
      await wait(3000);
    },
    isInBucket: (value: string) =>
      cluster.bucket.objects.values().some(({ bytes }) => DECODER.decode(bytes).includes(value)),
    settingsOf: async (topic: string) =>
      (await call((broker) => broker.describeTopic(topic)))!.settings,
    letter: async (topic: string, offset: number) => {
      const range = { offset, count: 1, maxBytes: 1e6 };
      const { bytes, firstOffset } = await call((broker) => broker.fetch(topic, range));
      const [letter] = messagesOf({ bytes, firstOffset: firstOffset! }, { offset });
      return {
        value: letter!.value && DECODER.decode(letter!.value),
        isOmitted: letter!.headers.some(({ name }) => name === "__dlq.errors.omitted"),
      };
    },
  };
}

Deno.test("A new dead-letter topic inherits the backup exclusion and the retention of its source", async () => {
  const cluster = await setUp("inherits", `${PRIVATE} retention.ms=60000`);
  await cluster.reject(SECRET);
  assert.deepEqual(await cluster.letter("dlq.t.q", 0), { value: SECRET, isOmitted: false });
  assert.equal(cluster.isInBucket(SECRET), false);
  assert.equal((await cluster.settingsOf("dlq.t.q"))["retention.ms"], `${14 * DAY_MS}`);
  cluster.finish();
});

Deno.test("A queue's default dead-letter topic is excluded from the backup when its source is", async () => {
  const cluster = await setUp("later", "");
  await cluster.reject("public-4711");
  assert.ok(cluster.isInBucket("public-4711"));
  await cluster.call((broker) => broker.changeSettings("t", { "backup.enable": "false" }));
  const { "backup.enable": isBackedUp, "retention.ms": ms } = await cluster.settingsOf(
    "dlq.t.q",
  );
  assert.deepEqual([isBackedUp, ms], ["false", undefined]);
  await cluster.reject(SECRET);
  assert.deepEqual(await cluster.letter("dlq.t.q", 1), { value: SECRET, isOmitted: false });
  assert.equal(cluster.isInBucket(SECRET), false);
  cluster.finish();
});

Deno.test("A shared dead-letter topic that is backed up gets no copy of a message that is excluded from the backup", async () => {
  const cluster = await setUp("shared", PRIVATE);
  assert.equal(
    await cluster.ask("REGISTER dlq.all errors.deadletterqueue.group.enable=true"),
    "OK",
  );
  await cluster.configure("errors.deadletterqueue.topic.name", "dlq.all");
  await cluster.reject(SECRET);
  assert.equal(cluster.isInBucket(SECRET), false);
  assert.deepEqual(await cluster.letter("dlq.all", 0), { value: null, isOmitted: true });
  assert.equal((await cluster.settingsOf("dlq.all"))["backup.enable"], undefined);
  const { redriven: sent } = await cluster.call(({ queues }) =>
    queues.redriveMessages({ queue: "q", topic: "t" })
  );
  assert.deepEqual([sent, await cluster.take("b")], [1, [0]]);
  cluster.finish();
});

Deno.test("A new dead-letter topic has the replicas of its source, or the default if that is higher", async () => {
  for (const [source, replicationFactor] of [[3, 1], [1, 3], [5, 1]] as const) {
    const { call, finish, put, say, take, wait } = await setUpQueues(
      "replicas",
      `replication.factor=${source}`,
      { replicationFactor },
    );
    await put(1);
    assert.ok(await say("a", "reject", (await take("a"))[0]!));
    await wait(3000);
    assert.equal((await call((broker) => broker.describeTopic("dlq.t.q")))!.replicationFactor, 3);
    finish();
  }
});
