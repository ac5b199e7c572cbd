/**
 * Restores clusters from one disk, and compares what clients get with what was written and what was announced.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readIdentity } from "../../../server/cluster/membership/identity.ts";
import {
  LOCK_USER,
  planDirectoryRestore,
  restoreDirectory,
} from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c, StoreRemains } from "../../../storage/mod.ts";
import type { Disk } from "../../../world/mod.ts";
import { damageDirectory } from "../../helpers/storage/disk_damage.ts";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { Gate, ProcessDisk } from "../process_world.ts";
import { SeededRandom, SimDrive } from "../world/mod.ts";
import { type DamagedCluster, damagedCluster } from "./damaged_cluster.ts";
import { producerOf, type Written } from "./recorded_producer.ts";

async function restoreTo(disk: Disk, { clock, machines, shape }: DamagedCluster) {
  const { drive } = machines[0]!;
  drive.kill();
  const source = drive.mount();
  const random = new SeededRandom(`${clock.nowMs()}`);
  const store = (await StoreRemains.open({ disk: source, clock, crc: crc32c }))!;
  const plan = await planDirectoryRestore({ store, crc32c }, {
    clock,
    random,
    identity: await readIdentity(source),
  });
  await restoreDirectory(plan, { disk, clock, random }, { nodeId: 1, limits: shape.storage });
  return { ...plan, isJournalDamaged: store.isJournalDamaged };
}

function newDrive({ clock }: DamagedCluster): SimDrive {
  return new SimDrive({ clock, random: new SeededRandom(`${clock.nowMs()}`) });
}

/** Restores the disk of the first node, which must be down, and starts that node from the result. */
async function restore(cluster: DamagedCluster, target = newDrive(cluster)) {
  const machine = cluster.machines[0]!;
  const before = machine.drive.copyFiles();
  const plan = await cluster.clock.settle(restoreTo(target.mount(), cluster));
  assert.deepEqual(machine.drive.copyFiles(), before, "the source is only read");
  target.crash("lost");
  machine.drive = target;
  machine.start();
  await cluster.wait(3000);
  assert.equal(machine.state, "up", machine.refusal);
  return plan;
}

/** Leaves committed, aborted and open transactions, and a queue that has accepted some messages. */
async function load(cluster: DamagedCluster, random: SeededRandom) {
  const written = new Map<number, Written>();
  const accepted = new Set<number>();
  const producers = [];
  for (const id of ["a", "b", "c"]) {
    producers.push(await producerOf(cluster, { id, isOldProtocol: random.chance(0.5), written }));
  }
  await cluster.take("worker");
  for (let step = 0; step < 60; step++) {
    const producer = random.pick(producers);
    await (random.chance(0.7) ? producer.send() : producer.end(random.chance(0.6)));
    for (const offset of step % 20 === 19 ? await cluster.take("worker", 3) : []) {
      await cluster.say("worker", "accept", offset);
      accepted.add(offset);
    }
  }
  return { written, accepted };
}

async function compare(
  cluster: DamagedCluster,
  { accepted, plan, written }: Awaited<ReturnType<typeof load>> & {
    plan: Awaited<ReturnType<typeof restore>>;
  },
): Promise<void> {
  const source = plan.sources.get("t");
  if (source === undefined) return assert.ok(plan.isDamaged, "the topic is missing");
  const { isAtEnd, messages } = await cluster.consume();
  assert.ok(isAtEnd, "the consumer reaches the end");
  const delivered = new Set<number>();
  for (let turn = 0; turn < 60; turn++) {
    for (const offset of await cluster.take("next", 100, "q", 10)) delivered.add(offset);
  }
  const { endOffset } = plan.partitions.find(({ info }) => info.name === "t")!;
  const isCut = (plan.isJournalDamaged || plan.withoutEnd.includes("t")) &&
    endOffset <= Math.max(...written.keys()) + 3;
  for (const [offset, { isCommitted, value }] of written) {
    const isAnnounced = isCut ||
      [...source.lost, ...source.hidden].some((hole) =>
        hole.firstOffset <= offset && offset < hole.endOffset
      );
    if (isAnnounced && !messages.has(offset)) continue;
    assert.equal(
      messages.get(offset),
      isCommitted ? value : undefined,
      `the consumer at ${offset}`,
    );
    if (accepted.has(offset) && (source.isStateLost || plan.isDamaged || isCut)) continue;
    assert.equal(
      delivered.has(offset),
      isCommitted && !accepted.has(offset),
      `the queue at ${offset}`,
    );
  }
  await cluster.put(1);
}

for (const seed of testSeeds(16)) {
  Deno.test(`A restore from a damaged directory hides undecided messages, and loses only what it announces: seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const cluster = await damagedCluster(`${seed}`, "", {
      maxSegmentEntries: random.pick([5, 15, 1000]),
      monitorCheckMs: 3000,
    });
    const machine = cluster.machines[0]!;
    const older = machine.drive.copyFiles();
    const model = await load(cluster, random);
    machine[random.pick(["stop", "kill"] as const)]();
    await cluster.wait(10_000);
    const files = new Map(
      machine.drive.copyFiles().entries().filter(([name]) => name.startsWith("data-")),
    );
    const { bytes, name } = damageDirectory(files, { older, random });
    if (bytes === null) machine.drive.loseFile(name);
    else machine.drive.putFile(name, bytes);
    await compare(cluster, { ...model, plan: await restore(cluster) });
    assert.equal(await cluster.check(), "");
    cluster.finish();
  });
}

for (const seed of testSeeds(4)) {
  Deno.test(`The survivor of three nodes becomes a cluster that old nodes can't join: seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const cluster = await damagedCluster(`${seed}`, "", {
      nodes: 3,
      replicationFactor: random.pick([1, 2, 3]),
      maxSegmentEntries: 10,
    });
    const { machines } = cluster;
    const model = await load(cluster, random);
    await cluster.wait(1000);
    for (const machine of machines) machine.kill();
    const plan = await restore(cluster);
    machines[1]!.start();
    await cluster.wait(5000);
    assert.equal(machines[0]!.node!.inspect().metadata.nodes.size, 1);
    await compare(cluster, { ...model, plan });
    for (const machine of machines.slice(1)) machine.wipe("n1");
    await cluster.start();
    cluster.finish();
  });
}

Deno.test("A restore from a directory can be repeated after a power loss at any step, or a full disk", async () => {
  const cluster = await damagedCluster("steps");
  const { clock } = cluster;
  await cluster.write(10);
  cluster.machines[0]!.kill();
  let steps = 0;
  for (let isDone = false; !isDone; steps++) {
    const target = newDrive(cluster);
    const gate = new Gate(clock);
    let calls = 0;
    const disk = new ProcessDisk(target.mount(), gate, () => {
      if (calls++ === steps) gate.kill();
    });
    restoreTo(disk, cluster).then(() => {
      isDone = true;
    });
    await clock.runUntil(() => isDone || gate.isDead, { maxMs: 60_000 });
    target.crash();
    const again = target.mount();
    const identity = await clock.settle(readIdentity(again));
    if (identity === null || identity.restoring !== undefined) {
      await clock.settle(restoreTo(again, cluster));
    }
    target.kill();
    const machine = cluster.machines[0]!;
    const source = machine.drive;
    machine.drive = target;
    await cluster.start();
    assert.equal((await cluster.consume()).messages.size, 10, `step ${steps}`);
    machine.kill();
    machine.drive = source;
  }
  assert.ok(steps > 10, `${steps} steps`);
  const small = newDrive(cluster);
  small.capacityBytes = 8192;
  await assert.rejects(clock.settle(restoreTo(small.mount(), cluster)));
  small.kill();
  small.capacityBytes = Infinity;
  await restore(cluster, small);
  cluster.finish();
});

for (const flips of [1, 8]) {
  Deno.test(`A restore with ${flips} flipped bits in its only user stays closed, and keeps later trims`, async () => {
    const cluster = await damagedCluster("users", "", { raftSnapshotEntries: 1000 });
    const machine = cluster.machines[0]!;
    await cluster.write(10);
    await cluster.call(({ users }) => users.put("administrator", { credentials: [] }));
    await cluster.call((broker) => broker.deleteRecords("t", 6));
    await cluster.wait(500);
    machine.kill();
    for (const [name, content] of machine.drive.copyFiles()) {
      for (const { index } of Buffer.from(content).toString("latin1").matchAll(/administrator/g)) {
        for (let at = 0; at < flips; at++) machine.drive.flipBit(name, index + at, 3);
      }
    }
    assert.equal((await restore(cluster)).isDamaged, flips > 1);
    assert.deepEqual([...machine.node!.inspect().metadata.users.byName.keys()], [
      flips > 1 ? LOCK_USER : "administrator",
    ]);
    assert.equal(cluster.partition().deleteRecordsOffset, 6);
    cluster.finish();
  });
}
