import assert from "node:assert/strict";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";
import { Routes } from "../../../server/controller/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import {
  type DirectedCluster,
  directedCluster,
  type DirectedKafkaClient,
  ENTRIES_PER_SEGMENT,
  startedCluster,
  STEP_MS_MAX,
} from "../directed_cluster.ts";
import type { Shape } from "../shape.ts";

/** Sentinel for a group without a committed offset. */
const NONE = -1;

/** Commits an offset in `t`. */
async function commit(client: DirectedKafkaClient, group: string, offset: number): Promise<void> {
  assert.equal(await client.commit(group, { partition: "t", offset }), "NONE");
}

/** The committed offsets of some groups in `t`. */
async function committed(client: DirectedKafkaClient, ...groups: string[]): Promise<unknown[]> {
  const offsets = [];
  for (const group of groups) offsets.push(await client.committed(group, "t"));
  return offsets;
}

Deno.test("Committed offsets are identical on all nodes, survive a failover, and use bounded space", async () => {
  const cluster = await startedCluster("cursors");
  const { administer, ask, clock, connect, connectKafka, finish, machines } = cluster;
  const first = await connectKafka("n1");
  const other = await connectKafka("n2");
  const early = await first.commit("billing", { partition: "t", offset: 0 });
  assert.equal(early, "UNKNOWN_TOPIC_OR_PARTITION");
  assert.equal(await ask("REGISTER t"), "OK");
  assert.equal(await other.committed("billing", "t"), NONE);
  for (let i = 0; i < 10; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  await commit(first, "billing", 7);
  assert.equal(await other.committed("billing", "t"), 7);
  await commit(other, "audit", 3);
  assert.deepEqual(await committed(first, "audit", "billing"), [3, 7]);

  // Each commit is a record. Compaction removes all but the latest ones.
  const topic = () => machines[1]!.node!.inspect().metadata.partitions.get(INTERNAL_OFFSETS_TOPIC)!;
  for (let i = 0; i < 200; i++) await commit(other, "billing", i % 10);
  await clock.runUntil(
    () => topic().segments.length < 5,
    { maxMs: STEP_MS_MAX },
  );

  const leader = machines.find(({ nodeId }) => nodeId === topic().segments.at(-1)!.leader)!;
  leader.kill();
  const [asked] = machines.filter((machine) => machine !== leader);
  const survivor = await connectKafka(asked!.host);
  assert.deepEqual(await committed(survivor, "audit", "billing"), [3, 9]);
  await commit(survivor, "billing", NONE);
  assert.equal(await survivor.committed("billing", "t"), NONE);
  // A recreated topic has no committed offsets.
  await administer((broker) => broker.deleteTopic("t"), asked!.host);
  assert.equal(await (await connect(asked!.host))("REGISTER t"), "OK");
  assert.deepEqual(await committed(survivor, "audit", "billing"), [NONE, NONE]);
  finish();
});

/** A cluster with 100 messages in `t`. */
async function withMessages(name: string, shape: Partial<Shape> = {}) {
  const cluster = await startedCluster(name, {
    shape: { monitorCheckMs: 500, keyBytes: 1e6, ...shape },
  });
  const { ask, clock, machines } = cluster;
  const fill = async () => {
    assert.equal(await ask("REGISTER t"), "OK");
    for (let i = 0; i < 100; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  };
  await fill();
  const topic = () => machines[0]!.node!.inspect().metadata.partitions.get(INTERNAL_OFFSETS_TOPIC)!;
  const isLeader = ({ nodeId }: { nodeId: number }) => nodeId === topic().segments.at(-1)!.leader;
  const kafka = await cluster.connectKafka();
  let commits = 0;
  /** Commits for another group until all current commits are in sealed segments. */
  const seal = async (count = 2 * ENTRIES_PER_SEGMENT) => {
    for (let i = 0; i < count; i++) {
      // An unchanged commit stores nothing.
      const next = { partition: "t", offset: 1, metadata: `${commits++}` };
      assert.equal(await kafka.commit("busy", next), "NONE");
    }
  };
  const compact = async () => {
    await seal();
    const end = topic().segments.at(-2)!.baseOffset;
    await clock.runUntil(() => topic().compaction.cleanedBefore >= end, { maxMs: STEP_MS_MAX });
  };
  const bystander = () => machines.find((each) => each.host !== "n1" && !isLeader(each))!;
  return { ...cluster, bystander, compact, fill, isLeader, kafka, seal, topic };
}

Deno.test("A late commit for a deleted topic does not overwrite the offset in a recreated topic", async () => {
  const cluster = await withMessages("late move");
  const { administer, clock, compact, connectKafka, finish, kafka, machines } = cluster;
  const { topicEpoch } = machines[0]!.node!.inspect().metadata.partitions.get("t")!;
  await administer((broker) => broker.deleteTopic("t"));
  await cluster.fill();
  await commit(kafka, "billing", 50);
  const late = {
    partition: { name: "t", topicEpoch },
    groupId: "billing",
    offset: 7,
    commitMetadata: null,
  };
  const { groups } = machines.find(cluster.isLeader)!.node!.broker as ClusterBroker;
  await clock.settle(groups.committer.commitAsNonMember(null, "billing", [late], ""));
  assert.equal(await kafka.committed("billing", "t"), 50);
  await compact();
  assert.equal(await (await connectKafka(cluster.bystander().host)).committed("billing", "t"), 50);
  finish();
});

Deno.test("An isolated coordinator appends nothing after its successor's commit", async () => {
  const cluster = await withMessages("old coordinator");
  const { clock, connectKafka, finish, kafka, machines, network } = cluster;
  await commit(kafka, "billing", 1);
  const old = machines.find(cluster.isLeader)!;
  const others = machines.filter((machine) => machine !== old).map(({ host }) => host);
  const other = await connectKafka(others[0]!);
  network.partition([old.host], others);
  const { groups } = old.node!.broker as ClusterBroker;
  const partition = old.node!.inspect().metadata.partitions.get("t")!;
  const move = { partition, groupId: "billing", offset: 7, commitMetadata: null };
  const late = groups.committer.commitAsNonMember(null, "billing", [move], "").catch(() => {});
  await clock.runFor(2000);
  await commit(other, "billing", 50);
  network.healAll();
  await clock.settle(late);
  assert.equal(await other.committed("billing", "t"), 50);
  finish();
});

Deno.test("A node reloads the offsets topic if its last read is older than the tombstone retention", async () => {
  const { administer, ask, bystander, clock, compact, connectKafka, finish, kafka, topic } =
    await withMessages(
      "idle table",
    );
  assert.equal(await ask("REGISTER u"), "OK");
  await commit(kafka, "billing", 5);
  assert.equal(await kafka.commit("audit", { partition: "u", offset: 0 }), "NONE");
  const idle = bystander();
  const asked = await connectKafka(idle.host);
  assert.equal(await asked.committed("billing", "t"), 5);
  await commit(kafka, "billing", NONE);
  await administer((broker) => broker.deleteTopic("u"));
  await clock.runFor(2000);
  await compact();
  assert.ok(topic().compaction.tombstones.length > 0);
  await clock.runUntil(() => topic().compaction.tombstones.length === 0, { maxMs: STEP_MS_MAX });
  assert.deepEqual(await committed(asked, "billing", "busy"), [NONE, 1]);
  assert.deepEqual([
    ...(idle.node!.broker as ClusterBroker).committedOffsets.table.groups.values().map(({ id }) =>
      id
    ),
  ], [
    "busy",
  ]);
  finish();
});

Deno.test("A node that reads the offsets topic during compaction also reads the later commits", async () => {
  const { bystander, clock, finish, kafka, seal, topic } = await withMessages("slow reader");
  await seal(40);
  await commit(kafka, "billing", 1);
  // The node gets the high watermark of the offsets topic, and is then delayed for a long time.
  const { node, nodeId } = bystander();
  const { committedOffsets } = node!.broker as ClusterBroker;
  const { promise: isCompacted, resolve } = Promise.withResolvers<void>();
  const { mustFindPartition } = Routes.prototype;
  Routes.prototype.mustFindPartition = async function (...all) {
    if (this.nodeId === nodeId && committedOffsets.table.end > 0) {
      Routes.prototype.mustFindPartition = mustFindPartition;
      await isCompacted;
    }
    return await mustFindPartition.apply(this, all);
  };
  const positions = committedOffsets.fetchOffsets("billing", ["t"]);
  await clock.runUntil(() => committedOffsets.table.end > 0, { maxMs: STEP_MS_MAX });
  await seal();
  await commit(kafka, "billing", 2);
  await seal();
  await clock.runUntil(() => topic().compaction.readBefore > 50, { maxMs: STEP_MS_MAX });
  resolve();
  assert.equal((await clock.settle(positions)).get("t")?.offset, 2);
  finish();
});

Deno.test("The offsets topic is compacted even if there is too little free space to compact other topics", async () => {
  const { clock, compact, finish, machines, seal, topic } = await withMessages("little room");
  for (const machine of machines) machine.freeBytes = 20e6;
  await seal(40);
  await compact();
  assert.ok(topic().segments.length < 5);
  await clock.runFor(1000);
  const runs = machines.map(({ node }) => metricValue(node!.broker, "walrus_compactions_total"));
  assert.ok((await clock.settle(Promise.all(runs))).some((count) => count > 0), "metrics count it");
  finish();
});

Deno.test("Committed offsets are identical on all nodes after a reported data loss", async () => {
  const lost: number[] = [];
  for (let run = 0; run < 4; run++) lost.push(await loseMoves(`cursors after loss ${run}`));
  // A power loss loses nothing if the disks have just flushed all writes.
  assert.ok(lost.some((count) => count > 0), "something must have been lost");
});

Deno.test("A node reloads the offsets topic once after a data loss, not after each compaction", async () => {
  const cluster = await withMessages("old loss", { durability: "none" });
  const { clock, connectKafka, machines, topic } = cluster;
  await commit(cluster.kafka, "billing", 0);
  // Compaction merges the marked segment only if it has a record.
  const logs = machines.flatMap(({ node }) => node!.inspect().store.list());
  await clock.settle(Promise.all(logs.map((log) => log.sync())));
  for (const machine of machines) machine.crash("lost");
  for (const machine of machines) machine.start();
  await clock.runFor(10_000);
  assert.ok(topic().segments.some(({ mayHaveLost }) => mayHaveLost));
  const kafka = await connectKafka();
  const readVersions = async () => {
    for (const { host } of machines) await (await connectKafka(host)).committed("billing", "t");
    return machines.map(({ node }) =>
      (node!.broker as ClusterBroker).committedOffsets.table.version
    );
  };
  const versions = await readVersions();
  const { baseOffset } = topic().segments.at(-1)!;
  for (let i = 1; i <= 2 * ENTRIES_PER_SEGMENT; i++) await commit(kafka, "billing", i);
  const isMerged = () => topic().segments[1]!.baseOffset > baseOffset;
  await clock.runUntil(isMerged, { maxMs: STEP_MS_MAX });
  assert.deepEqual(await readVersions(), versions);
  cluster.finish();
});

/** Cuts the power of all replicas of the offsets topic. Returns the number of lost commits. */
async function loseMoves(name: string): Promise<number> {
  const { ask, clock, connectKafka, finish, machines } = await startedCluster(name, {
    nodes: 5,
    shape: { durability: "none", maxSegmentEntries: 1000, monitorCheckMs: 10_000 },
  });
  assert.equal(await ask("REGISTER t"), "OK");
  for (let i = 0; i < 100; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  const moves = 20;
  const kafka = await connectKafka();
  for (let i = 0; i < moves; i++) await commit(kafka, "billing", i);
  const topicOn = (id: number) =>
    machines[id - 1]!.node!.inspect().metadata.partitions.get(INTERNAL_OFFSETS_TOPIC)!;
  const { replicas } = topicOn(1).segments.at(-1)!;
  const [other] = machines.filter(({ nodeId }) => !replicas.includes(nodeId));
  const bystander = await connectKafka(other!.host);
  assert.equal(await bystander.committed("billing", "t"), moves - 1);

  // All replicas of the segment lose power, and all unsynced writes.
  const rack = machines.filter(({ nodeId }) => replicas.includes(nodeId));
  for (const machine of rack) machine.crash("lost");
  for (const machine of rack) machine.start();
  const isTold = () => topicOn(other!.nodeId).segments.some((segment) => segment.mayHaveLost);
  await clock.runUntil(isTold, { maxMs: STEP_MS_MAX });
  const { baseOffset } = topicOn(other!.nodeId).segments.at(-1)!;
  const survivor = await connectKafka(rack[0]!.host);
  await commit(survivor, "audit", 77);
  for (let i = 50; i < 60; i++) await commit(survivor, "billing", i);
  for (const { host } of machines) {
    assert.deepEqual(await committed(await connectKafka(host), "audit", "billing"), [77, 59]);
  }
  finish();
  return moves - baseOffset;
}

const SEEDS = 25;
const ENTRIES = 150;
const FAULTS = 6;

/**
 * Sends one request. Returns `null` if the connection closed; the request may or may not have been
 * executed.
 */
async function send<T>(
  cluster: DirectedCluster,
  host: string,
  request: (client: SimKafkaClient) => Promise<T>,
): Promise<T | "not connected" | null> {
  using client = await SimKafkaClient.connect(cluster, "client", host).catch(() => null);
  return client === null ? "not connected" : await request(client).catch(() => null);
}

/** Kills or powers off one node at a time, and restarts it, until `isOver` returns true. */
async function restartNodes(
  cluster: DirectedCluster,
  { isOver, random }: { isOver: () => boolean; random: SeededRandom },
): Promise<void> {
  const { clock, machines } = cluster;
  for (let i = 0; i < FAULTS; i++) {
    await sleep(clock, random.between(200, 1200));
    const machine = random.pick(machines);
    if (random.below(2) === 0) machine.kill();
    else machine.crash();
    await sleep(clock, random.between(100, 2500));
    machine.start();
    // The cluster doesn't survive the failure of two of three nodes. An uncertain replica counts
    // again in the next segments, which start only while there are commits.
    while (machine.state !== "up" || !machine.isCertain) {
      if (isOver()) return;
      await sleep(clock, 50);
    }
  }
}

async function run(seed: number): Promise<void> {
  const cluster = directedCluster(`cursor faults ${seed}`);
  const { clock, failures, machines } = cluster;
  const random = new SeededRandom(`cursor faults ${seed}`);
  await cluster.start();
  const first = await cluster.connect("n1");
  assert.equal(await first("REGISTER t"), "OK");
  for (let i = 0; i < ENTRIES; i++) assert.equal(await first(`PUT t ${i}`), "OK");
  await commit(await cluster.connectKafka(), "idle", 42);

  /** The last acknowledged commit, and all commits with an unknown outcome. */
  let acknowledged = NONE;
  const unknown: number[] = [];
  const mustBeKnownPlace = (place: number, host: string) =>
    assert.ok(
      [acknowledged, ...unknown].includes(place),
      `seed ${seed}: ${host} has ${place}, ${acknowledged} was acknowledged`,
    );
  const move = async () => {
    for (let offset = 1; offset <= ENTRIES; offset++) {
      const { host } = random.pick(machines);
      const next = { partition: "t", offset };
      const response = await send(cluster, host, (client) => client.commit("busy", next));
      if (response === "NONE") acknowledged = offset;
      // A coordinator also returns NOT_COORDINATOR for a commit that it was writing.
      else if (response === null || response === "NOT_COORDINATOR") unknown.push(offset);
      else assert.equal(response, "not connected");
      const other = random.pick(machines).host;
      const place = await send(cluster, other, (client) => client.committed("busy", "t"));
      if (typeof place === "number") mustBeKnownPlace(place, other);
      await sleep(clock, random.between(0, 40));
    }
  };
  let isOver = false;
  const faults = restartNodes(cluster, { isOver: () => isOver, random: random.fork("faults") });
  const moved = move().then(() => isOver = true);
  await clock.settle(Promise.all([moved, faults]), { maxMs: 10 * STEP_MS_MAX });

  const committedAt = async (host: string, group: string) => {
    for (const deadlineMs = clock.nowMs() + STEP_MS_MAX;;) {
      const response = await clock.settle(
        send(cluster, host, (client) => client.committed(group, "t")),
      );
      if (typeof response === "number") return response;
      assert.ok(clock.nowMs() < deadlineMs, `seed ${seed}: ${host} says ${response}`);
    }
  };
  for (const { host } of machines) {
    assert.equal(await committedAt(host, "idle"), 42, `seed ${seed}`);
    mustBeKnownPlace(await committedAt(host, "busy"), host);
  }
  assert.deepEqual(failures, [], `seed ${seed}`);
  for (const machine of machines) machine.kill();
}

Deno.test("No acknowledged commit is lost if any node is killed while offsets are compacted", async () => {
  for (const seed of testSeeds(SEEDS)) await run(seed);
});

Deno.test("Compressed commits of a group with a long name survive compaction and a failover", async () => {
  const { administer, ask, clock, finish, machines } = await startedCluster("long name");
  assert.equal(await ask("REGISTER t partitions=8"), "OK");
  const group = "g".repeat(1000);
  const partitions = ["t", ...[1, 2, 3, 4, 5, 6, 7].map((i) => `t/${i}`)];
  const commitAll = async (names: string[], offset: number) => {
    const offsets = names.map((partition) => ({
      partition,
      offset,
      leaderEpoch: -1,
      metadata: "",
    }));
    const errors = await administer(({ groups }) => groups.commit(group, NON_MEMBER, offsets));
    assert.deepEqual(errors, names.map(() => null));
  };
  await administer(({ groups }) => groups.coordinator());
  // Compaction retains half of the first batch.
  await commitAll(partitions, 1);
  for (let i = 0; i < 30; i++) await commitAll(partitions.slice(4), 2);
  const topic = () => machines[1]!.node!.inspect().metadata.partitions.get(INTERNAL_OFFSETS_TOPIC)!;
  await clock.runUntil(() => topic().segments[0]!.generation > 0, { maxMs: STEP_MS_MAX });
  const leader = machines.find(({ nodeId }) => nodeId === topic().segments.at(-1)!.leader)!;
  leader.kill();
  const { host } = machines.find((machine) => machine !== leader)!;
  const positions = await administer(({ groups }) => groups.fetchOffsets(group, partitions), host);
  assert.deepEqual([...positions.values()].map((each) => "offset" in each && each.offset), [
    1,
    1,
    1,
    1,
    2,
    2,
    2,
    2,
  ]);
  finish();
});
