import assert from "node:assert/strict";
import { startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

const SILENCE_MS = 10_000;

/**
 * A cluster whose topic `t` has three messages. `recreate()` recreates the topic with five other
 * messages.
 */
async function setUp(seed: string) {
  const cluster = await startedCluster(seed);
  const { ask: admin } = cluster;
  const fill = async (what: string, count: number) => {
    assert.equal(await admin("REGISTER t"), "OK");
    for (let i = 0; i < count; i++) assert.equal(await admin(`PUT t ${what}-${i}`), "OK");
  };
  await fill("old", 3);
  const recreate = async () => {
    await cluster.administer((broker) => broker.deleteTopic("t"));
    await fill("new", 5);
  };
  return { ...cluster, admin, recreate };
}

Deno.test("A consumer with the leader epoch of a deleted topic is fenced until it refreshes its metadata", async () => {
  const { connectKafka, recreate, ...cluster } = await setUp("read on");
  const kafka = await connectKafka("n2");
  const old = (await kafka.epochOf("t"))!;
  assert.equal((await kafka.fetch("t", 0, old)).values[0], "old-0");
  assert.equal((await kafka.fetch("t", 3, old)).status, "end");
  assert.equal(await kafka.commit("billing", { partition: "t", offset: 3 }), "NONE");
  await recreate();
  assert.equal((await kafka.fetch("t", 3, old)).status, "FENCED_LEADER_EPOCH");
  assert.equal(await kafka.offsets("t", old), "FENCED_LEADER_EPOCH");
  assert.equal(await kafka.committed("billing", "t"), -1);
  const now = (await kafka.epochOf("t"))!;
  assert.deepEqual(await kafka.offsets("t", now), [0, 5]);
  assert.equal((await kafka.fetch("t", 3, now)).values[0], "new-3");
  cluster.finish();
});

Deno.test("A fetch that waits at the high watermark fails when the topic is recreated", async () => {
  const { clock, network, recreate, ...cluster } = await setUp("waiting");
  const waitAt = async (host: string) => {
    using client = await SimKafkaClient.connect({ clock, network }, "waiter", host);
    const { leaderEpoch } = (await client.epochOf("t"))!;
    for (;;) {
      const { status } = await client.fetch("t", 3, { leaderEpoch, waitMs: 10_000 });
      // A consumer retries if it gets an unknown-topic error in between.
      if (status !== "UNKNOWN_TOPIC_OR_PARTITION") return status;
    }
  };
  const waits = Promise.all(cluster.machines.map(({ host }) => waitAt(host)));
  await clock.runFor(100);
  await recreate();
  assert.deepEqual(await clock.settle(waits), Array(3).fill("FENCED_LEADER_EPOCH"));
  cluster.finish();
});

Deno.test("All nodes report the same topic id, and none confuses a recreated topic with its predecessor", async () => {
  const { admin, clock, connectKafka, network, recreate, ...cluster } = await setUp("ids");
  const epochAt = async (host: string) => (await (await connectKafka(host)).epochOf("t"))!;
  const old = await epochAt("n1");
  assert.equal(JSON.parse(await admin("STATE t")).topic_id, old.topicId);
  assert.deepEqual(await epochAt("n3"), old);
  const late = await connectKafka("n3");
  assert.equal((await late.fetch("t", 1, old)).values[0], "old-1");

  network.partition(["n3"], ["n1", "n2"]);
  await clock.runFor(SILENCE_MS); // the other nodes stop assigning it segments to lead
  await recreate();
  const now = await epochAt("n1");
  assert.notEqual(now.topicId, old.topicId);
  assert.equal((await epochAt("n2")).topicId, now.topicId);
  // The metadata of node 3 doesn't have the new topic yet.
  assert.equal((await late.fetch("t", 1, now)).status, "NOT_LEADER_OR_FOLLOWER");
  network.healAll();
  const deadlineMs = clock.nowMs() + STEP_MS_MAX;
  while (await late.offsets("t") === "NOT_LEADER_OR_FOLLOWER") {
    assert.ok(clock.nowMs() < deadlineMs, "it is connected again");
  }
  assert.equal((await late.fetch("t", 1, now)).values[0], "new-1");
  assert.equal((await late.fetch("t", 1, old)).status, "FENCED_LEADER_EPOCH");
  await assert.rejects(
    cluster.administer((broker) => broker.deleteTopic("t", { expected: [old.topicId] }), "n3"),
    /has changed/,
  );
  const { topicId } = await epochAt("n1");
  assert.equal(topicId, now.topicId, "the topic with the old id is already deleted");
  cluster.finish();
});
