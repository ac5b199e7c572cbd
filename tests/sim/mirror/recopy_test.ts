/** Rule MR14: no group skips a record because of a recopy. */

import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { batchOf, ClusterPair, commit, committed, MIRROR } from "./cluster_pair.ts";
import { DefaultConsumer } from "./default_consumer.ts";

/** The groups `running` and `stopped` have moved, and have read `a`, `b` and `c`. */
async function movedGroups(seed: string, options?: Parameters<typeof ClusterPair.start>[1]) {
  const pair = await ClusterPair.start(seed, options);
  const { target } = pair;
  const running = new DefaultConsumer("running", "t");
  const stopped = new DefaultConsumer("stopped", "t");
  await pair.startMirror();
  for (const each of [running, stopped]) await each.drain(target);
  await pair.produce("t", ..."abc");
  await target.clock.runFor(300);
  for (const each of [running, stopped]) {
    await each.poll(target);
    assert.deepEqual(each.received.splice(0), [..."abc"]);
  }
  stopped.restart();
  const assertReceived = async (values: string) => {
    for (const each of [running, stopped]) {
      await each.drain(target);
      assert.equal(each.received.join(""), values, each.group);
    }
  };
  return { assertReceived, pair, running, source: pair.source, target };
}

function stateOf({ target }: ClusterPair) {
  return target.machines[0]!.node!.inspect().metadata;
}

function recopy({ target }: ClusterPair): Promise<void> {
  return target.administer(({ mirrors }) => mirrors.recopy(MIRROR, ["t"]));
}

/** The new copy stays empty until the network heals. */
async function recopyAndCut(pair: ClusterPair): Promise<void> {
  await recopy(pair);
  pair.target.network.partition(["n1"], ["s1"]);
  assert.equal(
    (await pair.target.administer((broker) => broker.listOffsets("t"))).highWatermark,
    0,
  );
}

Deno.test("recopy keeps offsets and local settings, until their group is deleted", async () => {
  const { assertReceived, pair, source, target } = await movedGroups("keeps");
  await source.administer((broker) =>
    commit(broker, { group: "stopped", partition: "t", offset: 1 })
  );
  await target.administer((broker) =>
    broker.changeSettings("t", { "auto.create.queues.enable": "false" })
  );
  await pair.produce("t", "d");
  for (let count = 0; count < 2; count++) {
    await recopy(pair);
    await pair.assertCopied("t");
  }
  await target.clock.runFor(700_000); // The sweep deletes the offsets of deleted topics.
  const topic = decodeSnapshot(encodeSnapshot(stateOf(pair))).topics.get("t")!;
  assert.equal(topic.firstTopicEpoch, 1);
  assert.deepEqual(topic.recopy, { startOffsets: [0], sourceEpochs: [1], lastMessages: [null] });
  assert.equal(topic.ownSettings["auto.create.queues.enable"], "false");
  await assertReceived("d");
  await target.administer((broker) => broker.deleteGroup("running"));
  assert.equal(await committed(target, "t", "running"), undefined);
  pair.finish();
});

Deno.test("Consumers that are ahead of a replaced copy wait for it", async () => {
  const { assertReceived, pair, target } = await movedGroups("waits");
  await pair.produce("t", "d");
  await recopyAndCut(pair);
  await assertReceived("");
  target.network.healAll();
  await pair.assertCopied("t");
  await assertReceived("d");
  pair.finish();
});

const ENDINGS: Record<string, (broker: Broker) => Promise<unknown>> = {
  promote: ({ mirrors }) => mirrors.promote({ name: MIRROR, topics: null, isForced: true }),
  remove: ({ mirrors }) => mirrors.remove(MIRROR, "keep"),
};
for (const [name, end] of Object.entries(ENDINGS)) {
  Deno.test(`Consumers go back to the end of an unfinished recopy after ${name}`, async () => {
    const { assertReceived, pair, running, target } = await movedGroups(name);
    await recopyAndCut(pair);
    running.restart();
    await running.drain(target);
    await target.administer((broker) => commit(broker, { partition: "t", offset: 3 }));
    await target.administer(end);
    assert.equal(await committed(target, "t"), 0, "a commit without a leader epoch");
    await target.administer((broker) => broker.openAppends().append("t", batchOf([..."wxyz"])));
    await assertReceived("wxyz");
    pair.finish();
  });
}

Deno.test("Consumers continue at the start of a new copy that begins after their position", async () => {
  const { assertReceived, pair, source, target } = await movedGroups("start");
  await target.administer(({ mirrors }) => mirrors.pause(MIRROR));
  for (const value of "def") await pair.produce("t", value);
  await source.administer((broker) => broker.deleteRecords("t", 4));
  await target.administer(({ mirrors }) => mirrors.resume(MIRROR));
  await recopy(pair);
  await pair.assertCopied("t");
  await assertReceived("ef");
  pair.finish();
});

Deno.test("Consumers read all partitions of a re-created topic from their start", async () => {
  const { assertReceived, pair, source, target } = await movedGroups("recreated");
  await source.administer((broker) => broker.deleteTopic("t"));
  await source.administer((broker) => broker.createTopic("t", { partitions: 2, settings: {} }));
  for (const partition of ["t", "t/1"]) await pair.produce(partition, ..."wxyz");
  await recopy(pair);
  await pair.assertCopied("t", "t/1");
  await assertReceived("wxyz");
  const added = new DefaultConsumer("stopped", "t/1");
  await added.drain(target);
  assert.deepEqual(added.received, [..."wxyz"]);
  pair.finish();
});

Deno.test("recopy finds a truncation that the mirror has not reported yet", async () => {
  const { assertReceived, pair, source, target } = await movedGroups("truncated", {
    sourceShape: { durability: "none" },
  });
  target.network.partition(["n1"], ["s1"]);
  source.machines[0]!.crash("lost");
  source.machines[0]!.start();
  await target.clock.runFor(5000);
  await pair.produce("t", ..."wxyz");
  target.network.healAll();
  await recopy(pair);
  await pair.assertCopied("t");
  await assertReceived("wxyz");
  pair.finish();
});

Deno.test("recopy removes the copy of a deleted topic, and no client auto-creates its name", async () => {
  const { pair, source, target } = await movedGroups("deleted");
  const autoCreate = (name: string) =>
    target.administer((broker) => broker.describeTopic(name, { create: true }));
  await pair.startMirror({ exclude: "local" });
  await source.administer((broker) => broker.deleteTopic("t"));
  await recopy(pair);
  await assert.rejects(autoCreate("t"), /the mirror default selects this name/);
  assert.ok(await autoCreate("local"));
  await target.administer((broker) => broker.register("explicit"));
  await target.administer(ENDINGS.promote!);
  assert.ok(await autoCreate("t"));
  pair.finish();
});

/** Replaces the source's topic by one that has `w` to `z` in its first partition. */
async function recreate(pair: ClusterPair): Promise<void> {
  const { administer } = pair.source;
  await administer((broker) => broker.deleteTopic("t"));
  await administer((broker) => broker.createTopic("t", { partitions: 1, settings: {} }));
  await pair.produce("t", ..."wxyz");
}

Deno.test("recopy refuses to replace messages under a group's members", async () => {
  const { assertReceived, pair, target } = await movedGroups("members");
  using client = await target.clock.settle(SimKafkaClient.connect(target, "client", "n1"));
  const heartbeat = (memberEpoch: number) =>
    target.clock.settle(client.ask("ConsumerGroupHeartbeat", 1, {
      groupId: "joined",
      memberId: "m",
      memberEpoch,
      rebalanceTimeoutMs: 1000,
      subscribedTopicNames: ["t"],
      topicPartitions: [],
    }));
  assert.equal((await heartbeat(0)).errorCode, 0);
  await recopy(pair);
  await pair.assertCopied("t");
  await heartbeat(-1);
  await heartbeat(0);
  await recreate(pair);
  await assert.rejects(recopy(pair), /Stop the consumers.*: joined$/);
  await heartbeat(-1);
  await recopy(pair);
  await pair.assertCopied("t");
  await assertReceived("wxyz");
  pair.finish();
});

Deno.test("A refill stops if the source loses records of the old copy, also after a restart", async () => {
  const { assertReceived, pair, source, target } = await movedGroups("refill", {
    sourceShape: { durability: "none" },
  });
  await recopyAndCut(pair);
  for (const { machines } of [source, target]) {
    machines[0]!.crash("lost");
    machines[0]!.start();
  }
  await target.clock.runFor(5000);
  await pair.produce("t", ..."wxyz");
  target.network.healAll();
  await target.clock.runFor(30_000);
  await assertReceived("");
  await pair.until(({ topics }) => topics[0]!.stoppedPartitions === 1);
  await recopy(pair);
  await pair.assertCopied("t");
  await assertReceived("wxyz");
  pair.finish();
});

Deno.test("A position below the new start stays valid after a trim and a promotion", async () => {
  const { pair, source, target } = await movedGroups("late");
  for (const value of "def") await pair.produce("t", value);
  await source.administer((broker) => broker.deleteRecords("t", 4));
  await recopy(pair);
  await pair.assertCopied("t");
  await source.administer((broker) => broker.deleteRecords("t", 5));
  await target.clock.runFor(10_000);
  const client = await target.connectKafka();
  assert.deepEqual((await client.fetch("t", 3)).values, ["f"]);
  await target.administer(ENDINGS.promote!);
  assert.deepEqual((await client.fetch("t", 3)).values, ["f"]);
  assert.equal((await client.fetch("t", 4)).status, "OFFSET_OUT_OF_RANGE");
  pair.finish();
});

Deno.test("An old offset doesn't apply to a partition that was removed and added again", async () => {
  const { pair, source, target } = await movedGroups("fewer", { partitions: 2 });
  const early = new DefaultConsumer("early", "t/1");
  const late = new DefaultConsumer("late", "t/1");
  for (const each of [early, late]) await each.drain(target);
  await pair.produce("t/1", ..."abc");
  await pair.assertCopied("t/1");
  for (const each of [early, late]) await each.drain(target);
  await recreate(pair);
  await recopy(pair);
  await source.administer((broker) => broker.addPartitions("t", 2));
  await pair.produce("t/1", ..."wxyz");
  await target.clock.runFor(10_000);
  for (const each of [early, late]) {
    await pair.assertCopied("t/1");
    await each.drain(target);
    assert.equal(each.received.join(""), "abcwxyz", each.group);
    await recopy(pair);
  }
  pair.finish();
});

Deno.test("A second recopy during the refill keeps the groups' positions", async () => {
  const { assertReceived, pair, target } = await movedGroups("twice");
  await pair.produce("t", "d".repeat(5000));
  await pair.produce("t", "e");
  await pair.assertCopied("t");
  await assertReceived(`${"d".repeat(5000)}e`);
  await pair.startMirror({ bytesPerSecond: 10 });
  await recopy(pair);
  await recopy(pair);
  assert.equal(await committed(target, "t", "stopped"), 5);
  pair.finish();
});

Deno.test("A queue delivers the new copy from its start, on three nodes", async () => {
  const pair = await ClusterPair.start("queue", { nodes: 3 });
  const { target } = pair;
  const take = async () => {
    const [taken] = await target.administer(({ queues }) =>
      queues.take({
        queue: "q",
        topics: [{ topic: "t", partitions: null }],
        holder: "h",
        worker: "h",
        count: 10,
        isPortable: true,
        bytesMax: () => 100_000,
        leaseMs: 600_000,
        waitMs: 500,
        signals: [],
      })
    );
    return taken?.spans.map(({ end, first }) => [first, end]);
  };
  await pair.startMirror();
  await target.administer(({ queues }) =>
    queues.create({ topic: "t", queue: "q" }, { isShareGroup: false })
  );
  await pair.produce("t", ..."abc");
  await pair.assertCopied("t");
  assert.deepEqual(await take(), [[0, 3]]);
  await recreate(pair);
  await recopy(pair);
  await pair.assertCopied("t");
  assert.deepEqual(await take(), [[0, 4]]);
  pair.finish();
});

Deno.test("recopy keeps a topic that is still mirrored after --topics has changed", async () => {
  const { assertReceived, pair } = await movedGroups("narrowed");
  await pair.startMirror({ include: "other" });
  await pair.produce("t", "d");
  await recopy(pair);
  assert.ok(stateOf(pair).topics.has("t"));
  await pair.assertCopied("t");
  await assertReceived("d");
  pair.finish();
});

Deno.test("A consumer that has read past the common end waits for the refill", async () => {
  const { pair, target } = await movedGroups("past");
  await recopyAndCut(pair);
  const client = await target.connectKafka();
  assert.notEqual((await client.fetch("t", 4, { waitMs: 50 })).status, "OFFSET_OUT_OF_RANGE");
  target.network.healAll();
  await pair.assertCopied("t");
  assert.equal((await client.fetch("t", 4)).status, "OFFSET_OUT_OF_RANGE");
  pair.finish();
});
