import assert from "node:assert/strict";
import { sleep } from "../../../world/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { SimClient } from "../clients/client.ts";
import {
  directedCluster,
  ENTRIES_PER_SEGMENT,
  startedCluster,
  STEP_MS_MAX,
} from "../directed_cluster.ts";

/** A node that is unresponsive for this long is replaced in its replica sets. */
const LOST_MS = 5000;

Deno.test("A node that holds the only replica of some segments can be removed", async () => {
  const { ask, clock, finish, machines, removeNode } = await startedCluster("the only replica");
  const metadata = () => machines[0]!.node!.inspect().metadata;
  const holders = () =>
    metadata().partitions.get("t")!.segments.flatMap(({ replicas }) => replicas);
  assert.equal(await ask("REGISTER t replication.factor=1"), "OK");
  const entries = 4 * ENTRIES_PER_SEGMENT;
  for (let i = 0; i < entries; i++) assert.equal(await ask(`PUT t value ${i}`), "OK");
  assert.ok(holders().includes(2));

  await removeNode(2);
  await clock.runUntil(() => !metadata().nodes.has(2), { maxMs: STEP_MS_MAX });
  assert.ok(!holders().includes(2));
  for (let i = 0; i < entries; i++) assert.equal(await ask("GET t"), `OK value ${i}`);
  finish();
});

for (const [remaining, removed] of [[1, [2]], [2, [1]], [1, [2, 3]], [3, [1, 2]]] as const) {
  const all = [remaining, ...removed].sort();
  Deno.test(`Removing node ${removed.join(" and ")} of ${all.length} nodes leaves a working single node`, async () => {
    const cluster = directedCluster("one remains");
    const { clock, failures } = cluster;
    const machines = cluster.machines.slice(0, all.length);
    const stays = machines[remaining - 1]!;
    for (const machine of machines) machine.start();
    await clock.runUntil(
      () => machines.every(({ node }) => node?.inspect().voters.length === all.length),
      { maxMs: STEP_MS_MAX },
    );
    const ask = await cluster.connect(`n${remaining}`);
    assert.equal(await ask("REGISTER t"), "OK");
    assert.equal(await ask("PUT t before"), "OK");
    for (const id of removed) await cluster.removeNode(id, stays.host);
    const others = machines.filter((machine) => machine !== stays);
    await clock.settle(Promise.all(others.map(({ node }) => node!.stopped)));
    await clock.runUntil(
      () => stays.node!.inspect().voters.join() === `${remaining}`,
      { maxMs: STEP_MS_MAX },
    );
    assert.equal(await ask("PUT t after"), "OK");
    for (const text of ["before", "after"]) assert.equal(await ask("GET t"), `OK ${text}`);
    assert.deepEqual(failures, []);
    for (const machine of machines) machine.kill();
  });
}

Deno.test("A live node and a dead node can be removed from a three-node cluster", async () => {
  const { ask, clock, finish, machines, removeNode } = await startedCluster("a dead one, too");
  assert.equal(await ask("REGISTER t"), "OK");
  assert.equal(await ask("PUT t before"), "OK");
  machines[2]!.kill();
  await clock.runFor(5000);
  for (const id of [2, 3]) await removeNode(id);
  await clock.runUntil(
    () => machines[0]!.node!.inspect().voters.join() === "1",
    { maxMs: STEP_MS_MAX },
  );
  assert.equal(await ask("PUT t after"), "OK");
  finish();
});

Deno.test("A node does not count the vote of a removed id, which may belong to a new disk", async () => {
  const { clock, machines, removeNode } = await startedCluster("freed ids");
  await removeNode(2);
  const isGone = () =>
    machines.filter(({ node }) => node !== null).map(({ node }) => {
      const { metadata, voters } = node!.inspect();
      const unknown = voters.filter((id) => !metadata.nodes.has(id));
      assert.deepEqual(unknown, [], `of the voters ${voters}`);
      return !metadata.nodes.has(2);
    }).every(Boolean);
  await clock.runUntil(isGone, { maxMs: STEP_MS_MAX });
  for (const machine of machines) machine.kill();
});

for (const removed of [[2], [2, 1]]) {
  const what = removed.length === 1 ? "a live node" : "all live nodes";
  Deno.test(`The removal of ${what} keeps topics available while another node is down, and succeeds after that`, async () => {
    const cluster = await startedCluster("needed meanwhile");
    const { ask, clock, connect, finish, machines, removeNode, shape } = cluster;
    assert.equal(await ask("REGISTER t"), "OK");
    machines[2]!.kill();
    await clock.runFor(LOST_MS);
    for (const id of removed) await removeNode(id);
    assert.equal(await ask("REGISTER u"), "OK");
    const metadata = () => machines[0]!.node!.inspect().metadata;
    const segments = () => metadata().partitions.get("t")!.segments.at(-1)!.number;
    for (let i = 0; i < ENTRIES_PER_SEGMENT; i++) {
      for (const topic of ["t", "u"]) assert.equal(await ask(`PUT ${topic} ${i}`), "OK");
      await clock.runFor(shape.monitorCheckMs);
    }
    assert.ok(segments() <= 4, `${segments()} segments for ${ENTRIES_PER_SEGMENT} entries`);

    machines[2]!.start();
    const left = () => machines[2]!.node?.inspect().metadata.nodes.size;
    await clock.runUntil(() => left() === 3 - removed.length, { maxMs: STEP_MS_MAX });
    const last = await connect("n3");
    for (const topic of ["t", "u"]) assert.equal(await last(`GET ${topic}`), "OK 0");
    finish();
  });
}

Deno.test("A node that learns of a removal from a snapshot drops the removed node's address", async () => {
  const { ask, clock, machines, removeNode } = await startedCluster("removed", { nodes: 4 });
  const away = machines[2]!;
  away.kill();
  await removeNode(4);
  const known = () => machines[0]!.node!.inspect().metadata;
  await clock.runUntil(() => !known().nodes.has(4), { maxMs: STEP_MS_MAX });
  // Writes enough metadata that the node receives a snapshot instead of the missing log entries.
  assert.equal(await ask("REGISTER t"), "OK");
  for (let i = 0; i < 600 * ENTRIES_PER_SEGMENT; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  away.start();
  await clock.runUntil(() => away.node !== null, { maxMs: STEP_MS_MAX });
  await clock.runFor(3000);
  assert.ok(!away.node!.inspect().metadata.nodes.has(4));
  const { peers } = JSON.parse(new TextDecoder().decode(away.drive.copyFile("node.json")));
  assert.deepEqual(peers.map(({ id }: { id: number }) => id).sort(), [1, 2]);
  for (const machine of machines) machine.kill();
});

Deno.test("A removed node finishes a request in progress, and refuses new anonymous ones", async () => {
  const cluster = await startedCluster("rights", { nodes: 4 });
  const { ask, clock, finish, machines, removeNode } = cluster;
  assert.equal(await ask("REGISTER t"), "OK");
  const node = machines[3]!.node!;
  const { metadata } = node.inspect();
  // The authorizer checks the topics of the result, which arrives after the removal.
  node.broker.groups.fetchOffsets = async () => {
    while (metadata.nodes.has(4)) await sleep(clock, 1);
    return new Map([["t", { offset: 7, commitMetadata: null }]]);
  };
  const client = await clock.settle(SimKafkaClient.connect(cluster, "client", "n4"));
  const text = await clock.settle(SimClient.connect(cluster, "text", "n4"));
  // An idle Kafka client delays the stop.
  const idle = await clock.settle(SimKafkaClient.connect(cluster, "idle", "n4"));
  await clock.settle(idle.ask("Metadata", 4, { topics: [], allowAutoTopicCreation: false }));
  const topics = [{ name: "t", partitionIndexes: [0] }];
  const response = client.ask("OffsetFetch", 5, { groupId: "g", topics });
  await removeNode(4);
  const { committedOffset, errorCode } = (await clock.settle(response)).topics![0]!.partitions[0]!;
  assert.deepEqual({ committedOffset, errorCode }, { committedOffset: 7, errorCode: 0 });
  assert.match(
    await clock.settle(text.ask((out) => out.addTextFrame("PUT t late"))),
    /^ERR unavailable/,
  );
  finish();
});
