import assert from "node:assert/strict";
import { batchesIn, decodeBatchHeader } from "../../../server/records/mod.ts";
import { directedCluster, ENTRIES_PER_SEGMENT, startedCluster } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

Deno.test("A consumer reads across rollovers and a failover with one leader epoch, and gets no error", async () => {
  const cluster = await startedCluster("one epoch", { shape: { replicationFactor: 3 } });
  const ask = await cluster.connect("n1");
  const kafka = await cluster.connectKafka("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  const { leaderEpoch } = (await kafka.epochOf("t"))!;
  for (let offset = 0; offset < 6 * ENTRIES_PER_SEGMENT; offset++) {
    if (offset === 3 * ENTRIES_PER_SEGMENT + 1) {
      for (const machine of cluster.machines.slice(1)) {
        machine.kill();
        await cluster.clock.runFor(1000);
        machine.start();
        await cluster.clock.runFor(3000);
      }
    }
    assert.equal(await ask(`PUT t ${offset}`), "OK");
    for (const from of [offset, Math.floor(offset / 3)]) {
      const { records, status, values } = await kafka.fetch("t", from, { leaderEpoch });
      assert.deepEqual([status, values[0]], ["records", `${from}`]);
      for (const batch of batchesIn(records!)) {
        assert.equal(decodeBatchHeader(batch).leaderEpoch, leaderEpoch);
      }
    }
    assert.equal((await kafka.epochOf("t"))!.leaderEpoch, leaderEpoch);
    const end = await cluster.administer((broker) => broker.offsetForLeaderEpoch("t", leaderEpoch));
    assert.deepEqual(end, { leaderEpoch, endOffset: offset + 1 });
  }
  cluster.finish();
});

Deno.test("A consumer is told if a power failure has lost messages that it has read", async () => {
  const cluster = directedCluster("lost messages", { nodes: 1 });
  const { clock } = cluster;
  Object.assign(cluster.shape, { durability: "none", maxSegmentEntries: 1000 });
  await cluster.start();
  const put = async (count: number) => {
    const ask = await cluster.connect("n1");
    assert.equal(await ask("REGISTER t"), "OK");
    for (let i = 0; i < count; i++) assert.equal(await ask("PUT t value"), "OK");
  };
  await put(3);
  const client = await clock.settle(SimKafkaClient.connect(cluster, "consumer", "n1"));
  const { leaderEpoch } = (await clock.settle(client.epochOf("t")))!;
  // A consumer that starts at the end gets the epoch of its position from ListOffsets.
  const partitions = [{ partitionIndex: 0, currentLeaderEpoch: leaderEpoch, timestamp: -1 }];
  const { topics } = await clock.settle(
    client.ask("ListOffsets", 7, { topics: [{ name: "t", partitions }] }),
  );
  assert.equal(topics[0]!.partitions[0]!.leaderEpoch, leaderEpoch);
  cluster.machines[0]!.crash("lost");
  cluster.machines[0]!.start();
  await clock.runFor(3000);
  await put(5);
  const kafka = await cluster.connectKafka();
  assert.equal((await kafka.fetch("t", 3, { leaderEpoch })).status, "FENCED_LEADER_EPOCH");
  assert.ok((await kafka.epochOf("t"))!.leaderEpoch > leaderEpoch);
  const end = await cluster.administer((broker) => broker.offsetForLeaderEpoch("t", leaderEpoch));
  assert.deepEqual(end, { leaderEpoch, endOffset: 0 });
  cluster.finish();
});

Deno.test("A committed offset is lowered to the end of its leader epoch, if it has one", async () => {
  const shape = { durability: "each", maxSegmentEntries: 1000 } as const;
  const cluster = await startedCluster("lost commits", { nodes: 1, shape });
  const { administer, clock, machines: [machine] } = cluster;
  const put = async (count: number) => {
    const ask = await cluster.connect("n1");
    assert.equal(await ask("REGISTER t fsync=none"), "OK");
    for (let i = 0; i < count; i++) assert.equal(await ask("PUT t value"), "OK");
  };
  const commit = async (
    groupId: string,
    { leaderEpoch, offset }: { leaderEpoch: number; offset: number },
  ) => {
    const kafka = await cluster.connectKafka();
    assert.equal(await kafka.commit(groupId, { partition: "t", leaderEpoch, offset }), "NONE");
  };
  await put(2);
  machine!.stop();
  await clock.runFor(3000);
  machine!.start();
  await clock.runFor(3000);
  await commit("none", { leaderEpoch: -1, offset: 5 });
  await commit("zero", { leaderEpoch: 0, offset: 5 });
  await commit("behind", { leaderEpoch: 1, offset: 1 });
  await commit("ahead", { leaderEpoch: 1, offset: 5 });
  await put(3);
  machine!.crash("lost");
  machine!.start();
  await clock.runFor(3000);
  await put(6);
  const kafka = await cluster.connectKafka();
  const { leaderEpoch } = (await kafka.epochOf("t"))!;
  await commit("current", { leaderEpoch, offset: 5 });
  for (
    const [group, offset] of Object.entries({ none: 5, zero: 5, behind: 1, ahead: 2, current: 5 })
  ) {
    assert.equal(await kafka.committed(group, "t"), offset, group);
    const [report] = await administer((broker) => broker.groupReports(group));
    assert.equal(report!.lag, 8 - offset, group);
  }
  const served = await administer(({ groups }) => groups.fetchOffsets("ahead", null));
  assert.partialDeepStrictEqual(served.get("t"), { commitMetadata: { leaderEpoch } });
  cluster.finish();
});

Deno.test("The leader rejects an invalid offset or epoch before it redirects a consumer to its zone", async () => {
  const cluster = directedCluster("redirect");
  Object.assign(cluster.shape, { maxSegmentEntries: 1000, replicationFactor: 3 });
  for (const machine of cluster.machines) machine.location = { zone: `zone ${machine.nodeId}` };
  await cluster.start();
  const ask = await cluster.connect("n1");
  assert.equal(await ask("REGISTER t"), "OK");
  for (let i = 0; i < 5; i++) assert.equal(await ask("PUT t value"), "OK");
  await cluster.administer((broker) => broker.deleteRecords("t", 2));
  await cluster.clock.runFor(1000);
  // Any node may be the leader in a client's metadata.
  for (const { host, nodeId } of cluster.machines) {
    const kafka = await cluster.connectKafka(host);
    const nearby = nodeId % 3 + 1;
    const fetch = async (offset: number, leaderEpoch = -1) => {
      const fetched = await kafka.fetch("t", offset, { rack: `zone ${nearby}`, leaderEpoch });
      return fetched.errorCode === 0 ? fetched.preferredReadReplica : fetched.status;
    };
    assert.deepEqual([await fetch(2), await fetch(5)], [nearby, nearby]);
    for (const offset of [1, 6]) assert.equal(await fetch(offset), "OFFSET_OUT_OF_RANGE");
    assert.equal(await fetch(2, 99), "UNKNOWN_LEADER_EPOCH");
  }
  cluster.finish();
});

Deno.test("Leader epoch 0 neither fences a client nor reports a truncation", async () => {
  const { administer, ask, connectKafka, finish } = await startedCluster("epoch 0");
  for (const line of ["REGISTER t", "PUT t a", "PUT t b"]) assert.equal(await ask(line), "OK");
  const kafka = await connectKafka();
  assert.deepEqual((await kafka.fetch("t", 1, { leaderEpoch: 0 })).values, ["b"]);
  const endOf = (epoch: number) => administer((broker) => broker.offsetForLeaderEpoch("t", epoch));
  assert.equal((await endOf(0)).endOffset, 2);
  assert.deepEqual(await endOf(-1), { leaderEpoch: -1, endOffset: -1 });
  finish();
});
