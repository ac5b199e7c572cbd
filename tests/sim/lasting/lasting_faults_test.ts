import assert from "node:assert/strict";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { damagedCluster } from "../damage/damaged_cluster.ts";
import { DISK_FAULTS, FAULTS, ROLES, runLastingFault } from "./lasting_faults.ts";

const SHAPE = { nodes: 3, replicationFactor: 3, maxSegmentEntries: 1000 };

for (const [index, fault] of (Object.keys(FAULTS) as (keyof typeof FAULTS)[]).entries()) {
  for (const seed of testSeeds(1)) {
    const role = ROLES[(seed + index + 2) % ROLES.length]!;
    Deno.test(`A healthy majority keeps serving: ${fault}, sick ${role} node, seed ${seed}`, () =>
      runLastingFault(100 * seed + index, { fault, role }));
    if (DISK_FAULTS.includes(fault) || (seed + index) % 2 === 1) continue;
    Deno.test(`A healthy majority keeps serving: ${fault} on one link of the ${role} node, seed ${seed}`, () =>
      runLastingFault(100 * seed + index, { fault, role, isOneLink: true }));
  }
}

Deno.test("An idle cluster finds an MTU black hole, and check passes after its repair", async () => {
  const cluster = await damagedCluster("idle", "", SHAPE);
  const { check, finish, machines, network, wait } = cluster;
  await wait(3000);
  FAULTS.mtuOut(cluster, { sick: machines[2]!, others: ["n1", "n2"] });
  await wait(45_000);
  assert.match(await check(), /node 3 is impaired: its network to nodes 1, 2 /);
  network.healAll();
  await wait(5000);
  assert.equal(await check(), "");
  finish();
});

Deno.test("Saturated connections and equally slow disks remove no leader", async () => {
  const { call, check, finish, leader, machines, network, partition } = await damagedCluster(
    "overload",
    "",
    SHAPE,
  );
  const { number } = openSegmentOf(partition());
  const { broker } = leader().node!;
  for (const { drive, host } of machines) {
    drive.latencyMs = { min: 30, max: 60 };
    for (const other of machines) network.limit(host, other.host, { bytesPerSecond: 100_000 });
  }
  // Each batch occupies a connection for longer than a probe waits.
  for (let left = 10; left > 0; left--) {
    await call(() =>
      broker.openAppends().append("t", keyedBatch([{ key: "k", value: "v".repeat(150_000) }]))
    );
  }
  assert.deepEqual([openSegmentOf(partition()).number, await check()], [number, ""]);
  finish();
});

Deno.test("The end of a long network partition removes no healthy leader", async () => {
  const { ask, finish, network, wait } = await damagedCluster("healed", "partitions=6", SHAPE);
  const segments = async () =>
    JSON.parse(await ask("STATE t")).partitions.map((each: { current_segment: number }) =>
      each.current_segment
    );
  await wait(2000);
  network.partition(["n2"], ["n1", "n3"]);
  await wait(15_000);
  const before = await segments();
  network.healAll();
  await wait(15_000);
  assert.deepEqual(await segments(), before);
  finish();
});

Deno.test("An impaired leader stays if the other replicas can't recover without it", async () => {
  const cluster = await damagedCluster("needed", "", SHAPE);
  const { machines, partition, wait } = cluster;
  const sick = cluster.leader();
  const { number } = openSegmentOf(partition());
  for (const { drive } of machines) drive.latencyMs = { min: 1, max: 2 };
  machines.findLast((each) => each !== sick)!.kill();
  FAULTS.slowDisk(cluster, { sick, others: [] });
  for (let left = 30; left > 0; left--, await wait(500)) await cluster.write(1);
  assert.match(await cluster.check(), new RegExp(`node ${sick.nodeId} is impaired: its disk`));
  assert.equal(openSegmentOf(partition()).number, number);
  cluster.finish();
});

Deno.test("A cluster that writes only small messages finds an MTU black hole within ten seconds", async () => {
  const cluster = await damagedCluster("small", "", SHAPE);
  await cluster.wait(3000);
  FAULTS.mtuIn(cluster, { sick: cluster.machines[2]!, others: ["n1", "n2"] });
  for (let left = 20; left > 0; left--, await cluster.wait(500)) await cluster.write(1);
  assert.deepEqual(cluster.machines.map(({ node }) => node!.broker.nodeCondition().isImpaired), [
    false,
    false,
    true,
  ]);
  cluster.finish();
});

Deno.test("Appends resume within ten seconds if the longest tail is behind an MTU black hole", async () => {
  const cluster = await damagedCluster("tail", "partitions=3", SHAPE);
  const { call, machines, wait } = cluster;
  await wait(3000);
  const { raftLeader } = await call((broker) => broker.status());
  const node = machines[raftLeader! - 1]!.node!;
  const partition = node.inspect().metadata.partitions.values().find((each) =>
    openSegmentOf(each).leader !== raftLeader
  )!;
  const sick = machines[openSegmentOf(partition).leader - 1]!;
  const append = () =>
    node.broker.openAppends().append(
      partition.name,
      keyedBatch([{ key: "k", value: "v".repeat(2000) }]),
    );
  await call(append);
  FAULTS.mtuOut(cluster, {
    sick,
    others: machines.filter((each) => each !== sick).map(({ host }) => host),
  });
  let acknowledged = 0;
  for (let left = 10; left > 0; left--, await wait(1000)) {
    append().then(() => acknowledged++, () => {});
  }
  assert.ok(acknowledged > 0, "no append has succeeded");
  cluster.finish();
});

Deno.test("check doesn't advise removing both ends of a cut link", async () => {
  const { check, finish, network, wait } = await damagedCluster("one link", "", SHAPE);
  await wait(3000);
  network.partition(["n2"], ["n3"]);
  await wait(20_000);
  const problems = await check();
  assert.match(problems, /node 2 is impaired/);
  assert.match(problems, /node 3 is impaired/);
  assert.doesNotMatch(problems, /nodes remove/);
  finish();
});
