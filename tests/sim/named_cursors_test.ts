import assert from "node:assert/strict";
import { CURSORS_TOPIC } from "../../server/cursors/mod.ts";
import type { ClusterBroker } from "../../server/broker/mod.ts";
import { NOBODY } from "../../server/groups/mod.ts";
import { Routes } from "../../server/partitions/mod.ts";
import { sleep } from "../../world/mod.ts";
import { SeededRandom } from "./world/mod.ts";
import { SimClient } from "./client.ts";
import {
  type DirectedCluster,
  directedCluster,
  ENTRIES_PER_SEGMENT,
  startedCluster,
  STEP_MS_MAX,
} from "./directed_cluster.ts";

Deno.test("Named cursors are the same on each node, survive their leader, and take no growing space", async () => {
  const cluster = await startedCluster("cursors");
  const { administer, ask, clock, connect, finish, machines } = cluster;
  const other = await connect("n2");
  assert.match(await ask("CURSOR t billing"), /^ERR unknown topic/);
  assert.equal(await ask("REGISTER t"), "OK");
  assert.equal(await other("CURSOR t billing"), "EMPTY");
  for (let i = 0; i < 10; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  assert.match(await ask("MOVE t billing 11"), /^ERR offset out of range: 11 is beyond 10/);
  assert.equal(await ask("MOVE t billing 7"), "OK");
  assert.equal(await other("CURSOR t billing"), "OK 7");
  assert.equal(await other("MOVE t audit 3"), "OK");
  assert.equal(await ask("CURSOR t"), '{"cursors":{"audit":3,"billing":7}}');

  // Each move is an entry. Only the last ones count, and compaction removes the others.
  const topic = () => machines[1]!.node!.inspect().metadata.partitions.get(CURSORS_TOPIC)!;
  for (let i = 0; i < 200; i++) assert.equal(await other(`MOVE t billing ${i % 10}`), "OK");
  await clock.runUntil(
    () => topic().segments.length < 5,
    { maxMs: STEP_MS_MAX },
  );

  const leader = machines.find(({ nodeId }) => nodeId === topic().segments.at(-1)!.leader)!;
  leader.kill();
  const [asked] = machines.filter((machine) => machine !== leader);
  const survivor = await connect(asked!.host);
  assert.equal(await survivor("CURSOR t"), '{"cursors":{"audit":3,"billing":9}}');
  assert.equal(await survivor("MOVE t billing forget"), "OK");
  assert.equal(await survivor("CURSOR t billing"), "EMPTY");
  // A topic that is created again has no cursors.
  await administer((broker) => broker.deleteTopic("t"), asked!.host);
  assert.equal(await survivor("REGISTER t"), "OK");
  assert.equal(await survivor("CURSOR t"), '{"cursors":{}}');
  finish();
});

/** A cluster with 100 messages in `t`. */
async function withMessages(name: string) {
  const cluster = await startedCluster(name, { shape: { monitorCheckMs: 500, keyBytes: 1e6 } });
  const { ask, clock, machines } = cluster;
  const fill = async () => {
    assert.equal(await ask("REGISTER t"), "OK");
    for (let i = 0; i < 100; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  };
  await fill();
  const topic = () => machines[0]!.node!.inspect().metadata.partitions.get(CURSORS_TOPIC)!;
  const isLeader = ({ nodeId }: { nodeId: number }) => nodeId === topic().segments.at(-1)!.leader;
  /** Moves another cursor until all that is there now is in sealed segments. */
  const seal = async (moves = 2 * ENTRIES_PER_SEGMENT) => {
    for (let i = 0; i < moves; i++) assert.equal(await ask("MOVE t busy 1"), "OK");
  };
  const compact = async () => {
    await seal();
    const end = topic().segments.at(-2)!.baseOffset;
    await clock.runUntil(() => topic().compaction.cleanedBefore >= end, { maxMs: STEP_MS_MAX });
  };
  const bystander = () => machines.find((each) => each.host !== "n1" && !isLeader(each))!;
  return { ...cluster, bystander, compact, fill, isLeader, seal, topic };
}

Deno.test("A late move in a deleted topic doesn't replace the cursor of the next topic of that name", async () => {
  const cluster = await withMessages("late move");
  const { administer, ask, clock, compact, connect, finish, machines } = cluster;
  const { bornSegment } = machines[0]!.node!.inspect().metadata.partitions.get("t")!;
  await administer((broker) => broker.deleteTopic("t"));
  await cluster.fill();
  assert.equal(await ask("MOVE t billing 50"), "OK");
  const late = { partition: { name: "t", bornSegment }, cursor: "billing", offset: 7, note: null };
  const { groups } = machines.find(cluster.isLeader)!.node!.broker as ClusterBroker;
  await clock.settle(groups.move(null, "billing", NOBODY, [late], ""));
  assert.equal(await ask("CURSOR t billing"), "OK 50");
  await compact();
  assert.equal(await (await connect(cluster.bystander().host))("CURSOR t billing"), "OK 50");
  finish();
});

Deno.test("A coordinator that was cut off appends nothing behind the next one's move", async () => {
  const cluster = await withMessages("old coordinator");
  const { ask, clock, connect, finish, machines, network } = cluster;
  assert.equal(await ask("MOVE t billing 1"), "OK");
  const old = machines.find(cluster.isLeader)!;
  const others = machines.filter((machine) => machine !== old).map(({ host }) => host);
  const other = await connect(others[0]!);
  network.partition([old.host], others);
  const { groups } = old.node!.broker as ClusterBroker;
  const partition = old.node!.inspect().metadata.partitions.get("t")!;
  const move = { partition, cursor: "billing", offset: 7, note: null };
  const late = groups.move(null, "billing", NOBODY, [move], "").catch(() => {});
  await clock.runFor(2000);
  assert.equal(await other("MOVE t billing 50"), "OK");
  network.healAll();
  await clock.settle(late);
  assert.equal(await other("CURSOR t billing"), "OK 50");
  finish();
});

Deno.test("A node that hasn't read cursors for longer than tombstones stay reads them anew", async () => {
  const { administer, ask, bystander, clock, compact, connect, finish, topic } = await withMessages(
    "idle table",
  );
  assert.equal(await ask("REGISTER u"), "OK");
  for (const move of ["t billing 5", "u audit 0"]) assert.equal(await ask(`MOVE ${move}`), "OK");
  const idle = bystander();
  const asked = await connect(idle.host);
  assert.equal(await asked("CURSOR t"), '{"cursors":{"billing":5}}');
  assert.equal(await ask("MOVE t billing forget"), "OK");
  await administer((broker) => broker.deleteTopic("u"));
  await clock.runFor(2000);
  await compact();
  assert.ok(topic().compaction.tombstones.length > 0);
  await clock.runUntil(() => topic().compaction.tombstones.length === 0, { maxMs: STEP_MS_MAX });
  assert.equal(await asked("CURSOR t"), '{"cursors":{"busy":1}}');
  assert.deepEqual([...(idle.node!.broker as ClusterBroker).cursors.table.names.keys()], ["busy"]);
  finish();
});

Deno.test("A node that reads cursors while they are compacted reads the later moves, too", async () => {
  const { ask, bystander, clock, finish, seal, topic } = await withMessages("slow reader");
  await seal(40);
  assert.equal(await ask("MOVE t billing 1"), "OK");
  // The node knows where the topic of cursors ends, and then it waits for long.
  const { node, nodeId } = bystander();
  const { cursors } = node!.broker as ClusterBroker;
  const { promise: isCompacted, resolve } = Promise.withResolvers<void>();
  const { mustFindPartition } = Routes.prototype;
  Routes.prototype.mustFindPartition = async function (...all) {
    if (this.nodeId === nodeId && cursors.table.end > 0) {
      Routes.prototype.mustFindPartition = mustFindPartition;
      await isCompacted;
    }
    return await mustFindPartition.apply(this, all);
  };
  const positions = cursors.positionsOf("billing", ["t"]);
  await clock.runUntil(() => cursors.table.end > 0, { maxMs: STEP_MS_MAX });
  await seal();
  assert.equal(await ask("MOVE t billing 2"), "OK");
  await seal();
  await clock.runUntil(() => topic().compaction.readBefore > 50, { maxMs: STEP_MS_MAX });
  resolve();
  assert.equal((await clock.settle(positions)).get("t")?.offset, 2);
  finish();
});

Deno.test("Cursors are compacted on disks that have too little room to compact other topics", async () => {
  const { compact, finish, machines, seal, topic } = await withMessages("little room");
  for (const machine of machines) machine.freeBytes = 20e6;
  await seal(40);
  await compact();
  assert.ok(topic().segments.length < 5);
  finish();
});

Deno.test("Named cursors are the same on each node after a reported loss", async () => {
  const lost: number[] = [];
  for (let run = 0; run < 4; run++) lost.push(await loseMoves(`cursors after loss ${run}`));
  // A power loss takes nothing if the disks have just written everything back.
  assert.ok(lost.some((count) => count > 0), "something must have been lost");
});

/** All replicas of the topic of cursors lose power. Returns how many moves were lost. */
async function loseMoves(name: string): Promise<number> {
  const { ask, clock, connect, finish, machines } = await startedCluster(name, {
    nodes: 5,
    shape: { durability: "none", maxSegmentEntries: 1000, monitorCheckMs: 10_000 },
  });
  assert.equal(await ask("REGISTER t"), "OK");
  for (let i = 0; i < 100; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  const moves = 20;
  for (let i = 0; i < moves; i++) assert.equal(await ask(`MOVE t billing ${i}`), "OK");
  const topicOn = (id: number) =>
    machines[id - 1]!.node!.inspect().metadata.partitions.get(CURSORS_TOPIC)!;
  const { replicas } = topicOn(1).segments.at(-1)!;
  const [other] = machines.filter(({ nodeId }) => !replicas.includes(nodeId));
  const bystander = await connect(other!.host);
  assert.equal(await bystander("CURSOR t billing"), `OK ${moves - 1}`);

  // All of the segment's replicas lose power, and everything that they have not synced.
  const rack = machines.filter(({ nodeId }) => replicas.includes(nodeId));
  for (const machine of rack) machine.crash("lost");
  for (const machine of rack) machine.start();
  const isTold = () => topicOn(other!.nodeId).segments.some((segment) => segment.mayHaveLost);
  await clock.runUntil(isTold, { maxMs: STEP_MS_MAX });
  const { baseOffset } = topicOn(other!.nodeId).segments.at(-1)!;
  const survivor = await connect(rack[0]!.host);
  assert.equal(await survivor("MOVE t audit 77"), "OK");
  for (let i = 50; i < 60; i++) assert.equal(await survivor(`MOVE t billing ${i}`), "OK");
  for (const { host } of machines) {
    assert.equal(await (await connect(host))("CURSOR t"), '{"cursors":{"audit":77,"billing":59}}');
  }
  finish();
  return moves - baseOffset;
}

Deno.test("A node counts entries that were trimmed before a named cursor reached them, whichever node moved the cursor", async () => {
  const cluster = await startedCluster("trimmed before it was read");
  const { ask, clock, connect, finish } = cluster;
  const other = await connect("n2");
  assert.equal(await ask("REGISTER t"), "OK");
  for (let i = 0; i < 3 * ENTRIES_PER_SEGMENT; i++) assert.equal(await ask(`PUT t ${i}`), "OK");
  assert.equal(await ask("MOVE t billing 1"), "OK");
  assert.equal(await other("MOVE t billing 3"), "OK");
  const first = 2 * ENTRIES_PER_SEGMENT;
  await cluster.administer((broker) => broker.deleteRecords("t", first));
  assert.equal(await ask("OFFSETS t"), `OK ${first} ${3 * ENTRIES_PER_SEGMENT}`);
  const counted = async () => JSON.parse(await ask("METRICS")).cursors;
  // The cursor was at offset 3 when the entries were trimmed.
  assert.equal(await other("MOVE t billing 5"), "OK");
  assert.equal(await ask("MOVE t billing 6"), "OK");
  assert.deepEqual(await counted(), { trimmed_entries: 0, trimmed: [] });
  for (const offset of [first + 1, first + 2]) {
    assert.equal(await ask(`MOVE t billing ${offset}`), "OK");
    const trimmed = [{ topic: "t", cursor: "billing", entries: first - 6 }];
    assert.deepEqual(await counted(), { trimmed_entries: first - 6, trimmed });
  }
  await clock.runFor(1);
  finish();
});

const SEEDS = 25;
const ENTRIES = 150;
const FAULTS = 6;

/** Sends one request. `null`: the connection ended, and the request may or may not have been executed. */
async function ask(
  { clock, network }: DirectedCluster,
  { host, text }: { host: string; text: string },
): Promise<string | null> {
  for (;;) {
    const client = await SimClient.connect({ clock, network }, "client", host).catch(() => null);
    if (client === null) return "ERR unavailable: not connected";
    const answer = await client.ask((writer) => writer.addCommand(text)).catch(() => null);
    client.close();
    return answer;
  }
}

/** Kills one node after the other, or cuts its power, and starts it again. Ends when `isOver`. */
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
    // The cluster doesn't survive two failed nodes of three. An uncertain one takes part again in the next segments, which
    // begin only while there are moves.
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
  assert.equal(await first("MOVE t idle 42"), "OK");

  /** The last acknowledged move, and all moves whose outcome is unknown. */
  let acknowledged = 0;
  const unknown: number[] = [];
  const mustBeKnownPlace = (place: number, host: string) =>
    assert.ok(
      [acknowledged, ...unknown].includes(place),
      `seed ${seed}: ${host} has ${place}, ${acknowledged} was acknowledged`,
    );
  const move = async () => {
    for (let offset = 1; offset <= ENTRIES; offset++) {
      const { host } = random.pick(machines);
      const answer = await ask(cluster, { host, text: `MOVE t busy ${offset}` });
      if (answer === "OK") acknowledged = offset;
      else if (answer === null || answer.startsWith("ERR outcome unknown")) unknown.push(offset);
      else assert.match(answer, /^ERR unavailable/);
      const other = random.pick(machines).host;
      const [, place] =
        /^OK (\d+)$/.exec(await ask(cluster, { host: other, text: "CURSOR t busy" }) ?? "") ?? [];
      if (place !== undefined) mustBeKnownPlace(Number(place), other);
      await sleep(clock, random.between(0, 40));
    }
  };
  let isOver = false;
  const faults = restartNodes(cluster, { isOver: () => isOver, random: random.fork("faults") });
  const moved = move().then(() => isOver = true);
  await clock.settle(Promise.all([moved, faults]), { maxMs: 10 * STEP_MS_MAX });

  for (const { host } of machines) {
    let answer: string | null = null;
    const deadlineMs = clock.nowMs() + STEP_MS_MAX;
    while (!answer?.startsWith("{")) {
      assert.ok(clock.nowMs() < deadlineMs, `seed ${seed}: ${host} says ${answer}`);
      answer = await clock.settle(ask(cluster, { host, text: "CURSOR t" }));
    }
    const { cursors } = JSON.parse(answer);
    assert.equal(cursors.idle, 42, `seed ${seed}`);
    mustBeKnownPlace(cursors.busy, host);
  }
  assert.deepEqual(failures, [], `seed ${seed}`);
  for (const machine of machines) machine.kill();
}

Deno.test("Named cursors lose no acknowledged move, whichever node is killed while they are compacted", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await run(seed);
});

Deno.test("Compressed commits of a group with a long name survive compaction and their leader", async () => {
  const { administer, ask, clock, finish, machines } = await startedCluster("long name");
  assert.equal(await ask("REGISTER t partitions=8"), "OK");
  const group = "g".repeat(1000), partitions = ["t", ...[1, 2, 3, 4, 5, 6, 7].map((i) => `t/${i}`)];
  const commit = async (names: string[], offset: number) => {
    const offsets = names.map((partition) => ({
      partition,
      offset,
      leaderEpoch: -1,
      metadata: "",
    }));
    const errors = await administer(({ groups }) => groups.commit(group, NOBODY, offsets));
    assert.deepEqual(errors, names.map(() => null));
  };
  await administer(({ groups }) => groups.coordinator());
  // Compaction keeps half of the first batch.
  await commit(partitions, 1);
  for (let i = 0; i < 30; i++) await commit(partitions.slice(4), 2);
  const topic = () => machines[1]!.node!.inspect().metadata.partitions.get(CURSORS_TOPIC)!;
  await clock.runUntil(() => topic().segments[0]!.generation > 0, { maxMs: STEP_MS_MAX });
  const leader = machines.find(({ nodeId }) => nodeId === topic().segments.at(-1)!.leader)!;
  leader.kill();
  const { host } = machines.find((machine) => machine !== leader)!;
  const positions = await administer(({ groups }) => groups.positionsOf(group, partitions), host);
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
