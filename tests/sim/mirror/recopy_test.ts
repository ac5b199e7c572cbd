/** Rule MR14: no group skips a record because of a recopy. */

import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/mod.ts";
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

Deno.test("Before finalization, recopy names the groups whose offsets it would delete", async () => {
  const { pair, target } = await movedGroups("unfinalized");
  stateOf(pair).format = 2;
  await assert.rejects(recopy(pair), /"running","stopped".*upgrade finalize/);
  for (const group of ["running", "stopped"]) {
    await target.administer((broker) => broker.deleteGroup(group));
  }
  await recopy(pair);
  assert.ok(stateOf(pair).topics.get("t")!.topicEpoch > 1);
  await pair.assertCopied("t");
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
