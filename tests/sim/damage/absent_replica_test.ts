import assert from "node:assert/strict";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import type { Machine } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { type DamagedCluster, damagedCluster, valueOf } from "./damaged_cluster.ts";

const SHAPE = { nodes: 3, maxSegmentEntries: 1000, monitorCheckMs: 2000 };
const SETTLE_MS = 15_000;

function valuesOf(first: number, end: number): string[] {
  return Array.from({ length: end - first }, (_, i) => valueOf(first + i));
}

async function consumed(cluster: DamagedCluster, host?: string): Promise<string[]> {
  return [...(await cluster.consume(host)).messages.values()];
}

Deno.test("Any majority serves after a power loss in the middle of writes, and the others rejoin", async () => {
  let tornCount = 0;
  for (const seed of testSeeds(40)) {
    const random = new SeededRandom(seed);
    const nodes = random.pick([3, 3, 5]);
    const cluster = await damagedCluster(`${seed}`, "", {
      ...SHAPE,
      nodes,
      replicationFactor: nodes,
    });
    const note = `WALRUS_TEST_SEED=${seed}`;
    await cluster.write(10);
    const appends = cluster.leader().node!.broker.openAppends();
    for (let count = 1 + random.below(30); count > 0; count--) {
      const value = "x".repeat(2 ** random.below(14));
      appends.append("t", keyedBatch([{ key: "k", value }])).catch(() => {});
      await cluster.wait(random.below(3) / 2);
    }
    for (const machine of cluster.machines) machine.crash();
    const majority = random.shuffled(cluster.machines).slice(nodes >> 1);
    for (const machine of majority) machine.start();
    await cluster.wait(SETTLE_MS);
    tornCount +=
      majority.filter(({ node }) => node!.inspect().store.recovery.torn.length > 0).length;
    assert.ok(
      !cluster.partition().segments.some((each) => each.isSealing || each.mayHaveLost),
      note,
    );
    await cluster.write(1);
    await cluster.start();
    await cluster.wait(SETTLE_MS);
    const values = (await consumed(cluster)).filter((value) => !value.startsWith("x"));
    assert.deepEqual(values, valuesOf(0, 11), note);
    assert.equal(await cluster.check(), "", note);
    cluster.finish();
  }
  assert.ok(tornCount > 0, "no write was torn");
});

/**
 * Messages 10 to 12 are on `liar` and `witness`. The liar then loses power, and its disk drops
 * them.
 */
async function loseSyncedWrites(role: "leader" | "follower", settings = "") {
  const cluster = await damagedCluster("lying disk", settings, SHAPE);
  await cluster.write(10);
  const leader = cluster.leader();
  const [follower, behind] = cluster.machines.filter((each) => each !== leader) as [
    Machine,
    Machine,
  ];
  const [witness, liar] = role === "leader" ? [leader, follower] : [follower, leader];
  const older = liar.drive.copyFiles();
  behind.kill();
  await cluster.write(3);
  liar.crash();
  for (const [name, bytes] of older) liar.drive.putFile(name, bytes);
  return { behind, cluster, liar, witness };
}

for (const role of ["leader", "follower"] as const) {
  Deno.test(`A returning ${role} keeps committed messages beyond the seal, and check says how to read them`, async () => {
    const { behind, cluster, liar, witness } = await loseSyncedWrites(role);
    cluster.network.partition([witness.host], [liar.host, behind.host]);
    for (const machine of [liar, behind]) machine.start();
    await cluster.wait(SETTLE_MS);
    assert.deepEqual(await consumed(cluster, liar.host), valuesOf(0, 10));
    cluster.network.healAll();
    await cluster.wait(SETTLE_MS);
    await cluster.write(1);
    await cluster.restart();
    assert.match(
      await cluster.check(),
      /acknowledged offsets 10 to 1[12].* dump t\/0 --tails.* damage accept/,
    );
    assert.deepEqual(await cluster.dump(witness, { tails: true }), valuesOf(10, 13));
    assert.deepEqual(await consumed(cluster, witness.host), [...valuesOf(0, 10), valueOf(13)]);
    await cluster.accept();
    assert.equal(await cluster.check(), "");
    assert.deepEqual(await cluster.dump(witness, { tails: true }), []);
    cluster.finish();
  });
}

Deno.test("A replica that doesn't know whether its tail was committed keeps it without an alarm", async () => {
  const { behind, cluster, liar, witness } = await loseSyncedWrites("leader");
  witness.crash();
  for (const machine of [liar, behind]) machine.start();
  await cluster.wait(SETTLE_MS);
  witness.start();
  await cluster.wait(SETTLE_MS);
  assert.equal(await cluster.check(), "");
  assert.deepEqual(await cluster.dump(witness, { tails: true }), valuesOf(10, 13));
  await cluster.call((broker) => broker.deleteTopic("t"));
  await cluster.wait(SETTLE_MS);
  assert.deepEqual(await cluster.dump(witness, { tails: true }), []);
  cluster.finish();
});

Deno.test("A replica that returns during the wait prevents the loss", async () => {
  const { behind, cluster, liar, witness } = await loseSyncedWrites("leader");
  witness.crash();
  for (const machine of [liar, behind]) machine.start();
  await cluster.wait(4000);
  witness.start();
  await cluster.wait(SETTLE_MS);
  assert.deepEqual(await consumed(cluster), valuesOf(0, 13));
  cluster.finish();
});

for (const role of ["leader", "follower"] as const) {
  Deno.test(`The ${role} serves committed messages while a recovery waits for an absent replica`, async () => {
    const cluster = await damagedCluster("maintenance", "", SHAPE);
    await cluster.write(10);
    const leader = cluster.leader();
    const [follower, absent] = cluster.machines.filter((each) => each !== leader) as [
      Machine,
      Machine,
    ];
    const [survivor, rebooted] = role === "leader" ? [leader, follower] : [follower, leader];
    absent.kill();
    rebooted.crash();
    rebooted.start();
    const { metadata } = survivor.node!.inspect();
    const open = metadata.partitions.get("t")!.segments.at(-1)!;
    if (role === "leader") {
      survivor.node!.inspect().segments.leaderSegment("t")!.writer.abandon("a test");
    }
    await cluster.clock.runUntil(() => open.isSealing, { maxMs: SETTLE_MS });
    const { messages } = await (await cluster.connectKafka(survivor.host)).fetch("t", 0, {
      waitMs: 0,
    });
    assert.ok(open.isSealing && [...messages].length >= 9);
    cluster.finish();
  });
}

// After 300 messages, the node learns of the seal from a snapshot.
for (const count of [5, 300]) {
  Deno.test(`A returning leader serves ${count} new messages at the offsets that it had served`, async () => {
    const { behind, cluster, liar, witness } = await loseSyncedWrites("leader");
    cluster.network.partition([witness.host], [liar.host, behind.host]);
    await (await cluster.connectKafka(witness.host)).fetch("t", 10, { waitMs: 0 });
    for (const machine of [liar, behind]) machine.start();
    await cluster.wait(SETTLE_MS);
    const ask = await cluster.connect(liar.host);
    const values = valuesOf(100, 100 + count);
    for (const [index, value] of values.entries()) {
      assert.equal(await ask(`PUT t ${value}`), "OK");
      if (index % 3 === 0) assert.equal(await ask(`REGISTER other-${index}`), "OK");
    }
    cluster.network.healAll();
    await cluster.wait(SETTLE_MS);
    assert.deepEqual(await consumed(cluster, witness.host), [...valuesOf(0, 10), ...values]);
    assert.match(await cluster.check(), /acknowledged offsets 10 to 12/);
    cluster.finish();
  });
}

Deno.test("check reports a kept tail, although retention has deleted its segment before the return", async () => {
  const { behind, cluster, liar, witness } = await loseSyncedWrites("leader", "retention.ms=10000");
  cluster.network.partition([witness.host], [liar.host, behind.host]);
  for (const machine of [liar, behind]) machine.start();
  await cluster.wait(3 * SETTLE_MS);
  cluster.network.healAll();
  await cluster.wait(SETTLE_MS);
  assert.match(await cluster.check(), /acknowledged offsets 10 to 12/);
  assert.deepEqual(await cluster.dump(witness, { tails: true }), valuesOf(10, 13));
  cluster.finish();
});

Deno.test("Two of three nodes continue a queue after repeated power losses", async () => {
  const cluster = await damagedCluster("queue", "", SHAPE);
  await cluster.take("worker");
  for (const [round, absent] of cluster.machines.entries()) {
    await cluster.write(10);
    assert.ok((await cluster.take("worker")).includes(10 * round));
    await cluster.say("worker", "accept", 10 * round, 10 * round + 9);
    for (const downMs of [3000, SETTLE_MS]) {
      for (const machine of cluster.machines) machine.crash();
      for (const machine of cluster.machines) if (machine !== absent) machine.start();
      await cluster.wait(downMs);
    }
    assert.deepEqual((await cluster.take("other")).filter((offset) => offset % 10 < 9), []);
  }
  cluster.finish();
});
