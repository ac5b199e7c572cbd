import assert from "node:assert/strict";
import { decodeSnapshot, encodeSnapshot, openSegmentOf } from "../../../server/metadata/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { ENTRIES_PER_SEGMENT, STEP_MS_MAX } from "../directed_cluster.ts";
import { setUp } from "../queues/directed.ts";
import { LIGHT_STORAGE, type Shape } from "../shape.ts";
import { SeededRandom } from "../world/mod.ts";

/** A cluster with the topic `t`, and one Kafka connection to each node. */
async function kafkaCluster(seed: string, shape: Partial<Shape> = {}) {
  const cluster = await setUp(seed, "", { replicationFactor: 3, maxSegmentBytes: 1e9, ...shape });
  const { clock, machines } = cluster;
  const connect = (node: number) =>
    clock.settle(SimKafkaClient.connect(cluster, "client", `n${node}`));
  const clients: SimKafkaClient[] = [];
  for (const { nodeId } of machines) clients.push(await connect(nodeId));
  return {
    ...cluster,
    clientOf: (node: number) => clients[node - 1]!,
    /** Returns the leader in a node's Metadata response. */
    async advertisedAt(node: number): Promise<number> {
      using client = await connect(node);
      const { topics } = await clock.settle(
        client.ask("Metadata", 12, { topics: [{ name: "t" }] }),
      );
      return topics[0]!.partitions[0]!.leaderId;
    },
    /** Returns the advertised leaders of topics with one partition. */
    async advertisedOf(names: readonly string[]): Promise<number[]> {
      using client = await connect(1);
      const request = { topics: names.map((name) => ({ name })) };
      const { topics } = await clock.settle(client.ask("Metadata", 12, request));
      return topics.map(({ partitions }) => partitions[0]!.leaderId);
    },
    /** Creates topics with one partition, and returns their names. */
    async register(count: number): Promise<string[]> {
      const names = Array.from({ length: count }, (_, i) => `topic-${i}`);
      for (const name of names) assert.match(await cluster.ask(`REGISTER ${name}`), /^OK/);
      return names;
    },
    /** Writes one segment as a text client does. */
    async rotate(topic = "t"): Promise<void> {
      const { broker } = machines.find(({ state }) => state === "up")!.node!;
      for (let i = 0; i < ENTRIES_PER_SEGMENT; i++) {
        await clock.settle(broker.put(topic, [Uint8Array.of(1)]));
      }
      await clock.runFor(100);
    },
    /** Writes one segment, and returns the leader of the next. */
    async fill(write: () => Promise<unknown>): Promise<number> {
      for (let i = 0; i < ENTRIES_PER_SEGMENT; i++) await clock.settle(write());
      await clock.runFor(100);
      return cluster.leader().nodeId;
    },
  };
}

function batchOf(value = "value"): Uint8Array {
  return keyedBatch([{ key: null, value }]);
}

Deno.test("Rollovers keep the order of a Kafka producer that follows the leader, over slow links between nodes", async () => {
  for (const seed of testSeeds(4)) {
    const random = new SeededRandom(seed);
    const nodes = random.pick([3, 5]);
    const cluster = await kafkaCluster(`${seed}`, { nodes });
    const { clock, machines, network } = cluster;
    const produced: ReturnType<SimKafkaClient["produce"]>[] = [];
    let leader = await cluster.advertisedAt(1);
    for (let number = 0; number < 200; number++) {
      const [from, to] = random.shuffled(machines);
      network.stall(from!.host, to!.host, 2 ** random.between(0, 6));
      if (random.chance(0.3)) leader = await cluster.advertisedAt(1 + random.below(nodes));
      produced.push(cluster.clientOf(leader).produce("t", batchOf()));
      await clock.runFor(random.between(0, 10));
    }
    const offsets = (await clock.settle(Promise.all(produced))).map(({ baseOffset }) => baseOffset);
    assert.deepEqual(offsets, [...produced.keys()], `seed ${seed}`);
    assert.ok(openSegmentOf(cluster.partition()).number > 5, "too few rollovers");
    cluster.finish();
  }
});

for (const nodes of [3, 5]) {
  Deno.test(`Leadership rotates among ${nodes} nodes unless a Kafka client writes, and Kafka clients see no change`, async () => {
    const cluster = await kafkaCluster("rotation", { nodes });
    const { broker } = cluster.machines[0]!.node!;
    const first = cluster.leader().nodeId;
    const put = () => broker.put("t", [Uint8Array.of(1)]);
    const appendAsHttp = () => broker.openAppends().append("t", batchOf());
    for (const write of [put, appendAsHttp]) {
      const leaders = new Set<number>();
      for (const { nodeId } of cluster.machines) {
        leaders.add(await cluster.fill(write));
        assert.equal(await cluster.advertisedAt(nodeId), first);
      }
      assert.equal(leaders.size, nodes);
    }
    assert.notEqual(await cluster.fill(put), first);
    const snapshot = encodeSnapshot(cluster.leader().node!.inspect().metadata);
    assert.equal(decodeSnapshot(snapshot).partitions.get("t")!.advertisedLeader, first);
    for (const { nodeId } of cluster.machines) {
      const produce = () => cluster.clientOf(nodeId).produce("t", batchOf());
      assert.equal(await cluster.fill(produce), first, `through node ${nodeId}`);
    }
    cluster.finish();
  });
}

Deno.test("Kafka clients move once if their node stops while leadership rotates", async () => {
  for (const stop of ["stop", "kill"] as const) {
    const cluster = await kafkaCluster("stop");
    const first = cluster.leader();
    const { node, nodeId } = cluster.machines.find((machine) => machine !== first)!;
    const put = () => node!.broker.put("t", [Uint8Array.of(1)]);
    const second = await cluster.fill(put);
    first[stop]();
    await cluster.wait(3000);
    for (let segment = 0; segment < 5; segment++) {
      assert.equal(await cluster.advertisedAt(nodeId), second);
      await cluster.fill(put);
      if (segment === 1) await cluster.start();
    }
    cluster.finish();
  }
});

Deno.test("After a leader has moved, only one of two waiting fetches gets a message", async () => {
  const cluster = await kafkaCluster("move", { balanceAfterMs: 1000 });
  const { clientOf, clock } = cluster;
  const old = cluster.leader().nodeId;
  const next = old % 3 + 1;
  const fetchAt = (node: number) => clientOf(node).fetch("t", 0, { waitMs: 4000 });
  await clock.settle(fetchAt(old));
  const assignments = [{ index: 0, nodes: [next, next % 3 + 1, old] }];
  await cluster.call((broker) => broker.reassign("t", { replicationFactor: 3, assignments }));
  await clock.runUntil(() => cluster.leader().nodeId === next, { maxMs: STEP_MS_MAX });
  const waiting = Promise.all([fetchAt(old), fetchAt(next)]);
  await cluster.wait(100);
  assert.equal(await cluster.ask("PUT t a"), "OK");
  assert.deepEqual((await clock.settle(waiting)).map(({ values }) => values), [[], ["a"]]);
  assert.deepEqual(
    (await clock.settle(fetchAt(old))).values,
    ["a"],
    "a client that stays is served",
  );
  cluster.finish();
});

Deno.test("A former leader redirects a consumer that is behind, and serves one that stays", async () => {
  const cluster = await kafkaCluster("move", { balanceAfterMs: 1000 });
  const { clientOf, clock } = cluster;
  const old = cluster.leader().nodeId;
  const next = old % 3 + 1;
  const other = next % 3 + 1;
  assert.equal(await cluster.ask("PUT t a"), "OK");
  const { leaderEpoch } = (await clock.settle(clientOf(old).epochOf("t")))!;
  const fetchAt = (node: number) =>
    clock.settle(clientOf(node).fetch("t", 0, { leaderEpoch, waitMs: 500 }));
  const moveTo = async (leader: number, follower: number) => {
    const assignments = [{ index: 0, nodes: [leader, follower, other] }];
    await cluster.call((broker) => broker.reassign("t", { replicationFactor: 3, assignments }));
    await clock.runUntil(() => cluster.leader().nodeId === leader, { maxMs: STEP_MS_MAX });
    await cluster.wait(100);
  };
  await fetchAt(old);
  await moveTo(next, old);
  assert.deepEqual((await fetchAt(old)).values, ["a"], "@platformatic/kafka gets no error");
  await moveTo(old, next);
  for (const node of [old, other]) await clock.settle(clientOf(node).ask("ApiVersions", 3, {}));
  for (const pollMs of [1000, 6000, 60_000]) {
    for (const node of [old, other]) assert.deepEqual((await fetchAt(node)).values, ["a"]);
    await moveTo(next, old);
    assert.equal((await fetchAt(old)).status, "NOT_LEADER_OR_FOLLOWER");
    for (let poll = 0; poll < 3; poll++) {
      await cluster.wait(pollMs);
      assert.deepEqual((await fetchAt(old)).values, ["a"], `polls every ${pollMs} ms`);
    }
    await moveTo(old, next);
  }
  cluster.finish();
});

Deno.test("Rotations never make the balancer move an advertised leader", async () => {
  const cluster = await kafkaCluster("churn", { balanceAfterMs: 500, monitorCheckMs: 200 });
  const random = new SeededRandom("churn");
  const topics = await cluster.register(17);
  const before = await cluster.advertisedOf(topics);
  for (let i = 0; i < 40; i++) {
    await cluster.rotate(random.pick(topics.slice(8)));
    await cluster.wait(1200);
    assert.deepEqual(await cluster.advertisedOf(topics), before);
  }
  cluster.finish();
});

for (const load of ["idle", "busy"]) {
  Deno.test(`The advertised leaders of ${load} rotating topics are balanced after a restart`, async () => {
    const cluster = await kafkaCluster("balance", { balanceAfterMs: 5000, monitorCheckMs: 500 });
    const topics = ["t", ...await cluster.register(17)];
    const rotateAll = async () => {
      for (const topic of topics) await cluster.rotate(topic);
    };
    cluster.machines[2]!.stop();
    await cluster.wait(8000);
    await cluster.start();
    await rotateAll();
    assert.ok(!(await cluster.advertisedOf(topics)).includes(3));
    // With some seeds, half of the moves follow 10 s later, which is one backoff.
    for (let i = 0; i < 10; i++) await (load === "busy" ? rotateAll() : cluster.wait(2000));
    const leaders = await cluster.advertisedOf(topics);
    for (const led of Map.groupBy(leaders, (id) => id).values()) {
      assert.ok(led.length <= 7, `${leaders}`);
    }
    await rotateAll();
    await cluster.wait(12_000);
    assert.deepEqual(await cluster.advertisedOf(topics), leaders);
    cluster.finish();
  });
}

Deno.test("A topic with a queue returns to its advertised leader only when a Kafka client writes", async () => {
  const cluster = await kafkaCluster("queue");
  const first = cluster.leader().nodeId;
  await cluster.rotate();
  await cluster.take("w");
  await cluster.rotate();
  assert.notEqual(cluster.leader().nodeId, first);
  assert.equal(await cluster.fill(() => cluster.clientOf(first).produce("t", batchOf())), first);
  assert.equal(await cluster.advertisedAt(first), first);
  cluster.finish();
});

Deno.test("Kafka producers move to the leader if their node is too low on space to lead", async () => {
  const cluster = await kafkaCluster("low space");
  const first = cluster.leader().nodeId;
  await cluster.rotate();
  for (const machine of cluster.machines) {
    machine.volumeBytes = 1e12;
    machine.freeBytes = machine.nodeId === first ? 5e10 : 9e11;
  }
  await cluster.wait(2000);
  const leader = await cluster.fill(() => cluster.clientOf(first).produce("t", batchOf()));
  assert.notEqual(leader, first);
  assert.equal(await cluster.advertisedAt(first), leader);
  cluster.finish();
});

for (const rack of ["", "elsewhere"]) {
  Deno.test(`A connection's first fetch, with rack "${rack}", gets nothing from a leader that has since moved`, async () => {
    const cluster = await kafkaCluster("move", { balanceAfterMs: 1000 });
    const { clientOf, clock } = cluster;
    const old = cluster.leader().nodeId;
    const next = old % 3 + 1;
    const fetchAt = (node: number) => clientOf(node).fetch("t", 0, { waitMs: 5000, rack });
    await cluster.wait(5000);
    const stale = fetchAt(old);
    await cluster.wait(10);
    const assignments = [{ index: 0, nodes: [next, next % 3 + 1, old] }];
    await cluster.call((broker) => broker.reassign("t", { replicationFactor: 3, assignments }));
    await clock.runUntil(() => cluster.leader().nodeId === next, { maxMs: STEP_MS_MAX });
    const waiting = Promise.all([stale, fetchAt(next)]);
    await cluster.wait(20);
    assert.equal(await cluster.ask("PUT t a"), "OK");
    assert.deepEqual((await clock.settle(waiting)).map(({ values }) => values), [[], ["a"]]);
    cluster.finish();
  });
}

Deno.test("A node withholds nothing of a partition that it has never led", async () => {
  const cluster = await kafkaCluster("load balancer");
  const { nodeId } = cluster.leader();
  const client = cluster.clientOf(nodeId);
  await cluster.ask("REGISTER u");
  assert.notDeepEqual(await cluster.advertisedOf(["u"]), [nodeId]);
  await cluster.clock.settle(client.fetch("t", 0));
  const waiting = client.fetch("u", 0, { waitMs: 4000 });
  await cluster.wait(100);
  assert.equal(await cluster.ask("PUT u a"), "OK");
  assert.deepEqual((await cluster.clock.settle(waiting)).values, ["a"]);
  cluster.finish();
});

Deno.test("Kafka clients don't return to an advertised leader that restarts without a rollover", async () => {
  const cluster = await kafkaCluster("restart");
  const first = cluster.leader();
  await cluster.rotate();
  const { nodeId } = cluster.leader();
  first.kill();
  await cluster.wait(8000);
  first.start();
  for (let i = 0; i < 200; i++) {
    assert.equal(await cluster.advertisedAt(nodeId), nodeId);
    await cluster.wait(5);
  }
  assert.equal(await cluster.advertisedAt(first.nodeId), nodeId);
  cluster.finish();
});

Deno.test("A stopping node is no longer advertised while it still serves clients", async () => {
  const cluster = await kafkaCluster("stopping");
  const first = cluster.leader();
  await cluster.rotate();
  const { nodeId } = cluster.leader();
  await cluster.clock.settle(cluster.clientOf(first.nodeId).produce("t", batchOf()));
  first.stop();
  await cluster.wait(5);
  assert.equal(await cluster.advertisedAt(nodeId), nodeId);
  assert.notEqual(first.state, "off");
  cluster.finish();
});

Deno.test("On five nodes, a partition that a Kafka client writes holds more than one node's disk", async () => {
  const volumeBytes = 20e6;
  const value = "x".repeat(16_000);
  const storage = { ...LIGHT_STORAGE, extentBytesMax: 64 * 1024 };
  const cluster = await kafkaCluster("capacity", { nodes: 5, maxSegmentEntries: 16, storage });
  for (const machine of cluster.machines) {
    machine.volumeBytes = volumeBytes;
    machine.drive.capacityBytes = volumeBytes;
  }
  for (let bytes = 0; bytes < 1.25 * volumeBytes; bytes += value.length) {
    const client = cluster.clientOf(await cluster.advertisedAt(1));
    const { errorMessage } = await cluster.clock.settle(client.produce("t", batchOf(value)));
    assert.equal(errorMessage, null, `after ${bytes} bytes`);
    await cluster.wait(50);
  }
  cluster.finish();
});

Deno.test("A node that is being removed is no longer advertised, even if it has no open segment", async () => {
  const cluster = await kafkaCluster("draining", { nodes: 5 });
  const first = cluster.leader().nodeId;
  while (openSegmentOf(cluster.partition()).replicas.includes(first)) await cluster.rotate();
  assert.equal(await cluster.advertisedAt(first), first);
  await cluster.removeNode(first);
  assert.notEqual(await cluster.advertisedAt(first), first);
  cluster.finish();
});
