/**
 * Restores clusters from one disk, and compares what clients get with what was written and what was
 * announced.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describeDirectory } from "../../../cli/restore/directory_report.ts";
import { RAFT_LOG_NAME } from "../../../raft/mod.ts";
import { readIdentity } from "../../../server/cluster/membership/identity.ts";
import {
  Backup,
  LOCK_USER,
  planDirectoryRestore,
  planRestore,
  readCommitted,
  restoreDirectory,
  wantedOf,
} from "../../../server/features/backup/restore/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { parseSegmentLogName } from "../../../server/replication/segment/mod.ts";
import { crc32cByTables as crc32c, StoreRemains } from "../../../storage/mod.ts";
import type { Disk } from "../../../world/mod.ts";
import { damageDirectory } from "../../helpers/storage/disk_damage.ts";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { Gate, ProcessDisk } from "../process_world.ts";
import { SeededRandom, SimDrive } from "../world/mod.ts";
import { type DamagedCluster, damagedCluster, valueOf } from "./damaged_cluster.ts";
import { producerOf, type Written } from "./recorded_producer.ts";

/** Changes what a restore finds, as if the node had lagged or had never held a replica. */
type Edit = (store: StoreRemains) => void;

const BUCKET = { everyMs: 1000, keepMs: 60_000 };

async function restoreTo(
  disk: Disk,
  { clock, machines, shape }: DamagedCluster,
  { edit, drives = [machines[0]!.drive], isOpen = true }: {
    edit?: Edit | undefined;
    drives?: SimDrive[] | undefined;
    isOpen?: boolean;
  } = {},
) {
  const random = new SeededRandom(`${clock.nowMs()}`);
  const survivors = await Array.fromAsync(drives, async (drive) => {
    drive.kill();
    const source = drive.mount();
    const store = (await StoreRemains.open({ disk: source, clock, crc: crc32c }))!;
    edit?.(store);
    const identity = await readIdentity(source);
    return { path: `data/${identity?.nodeId}`, store, identity };
  });
  const plan = await planDirectoryRestore(survivors, { clock, crc32c, isOpen });
  const report = describeDirectory(plan);
  await restoreDirectory(plan, { disk, clock, random }, { nodeId: 1, limits: shape.storage });
  return { ...plan, report, isJournalDamaged: survivors[0]!.store.isJournalDamaged };
}

function newDrive({ clock }: DamagedCluster): SimDrive {
  return new SimDrive({ clock, random: new SeededRandom(`${clock.nowMs()}`) });
}

/**
 * Restores the disk of the first node, which must be down, and starts that node from the result.
 */
async function restore(
  cluster: DamagedCluster,
  { target = newDrive(cluster), ...options }: {
    drives?: SimDrive[];
    edit?: Edit;
    isOpen?: boolean;
    target?: SimDrive;
  } = {},
) {
  const machine = cluster.machines[0]!;
  const before = machine.drive.copyFiles();
  const plan = await cluster.clock.settle(restoreTo(target.mount(), cluster, options));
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
  const isCut = (plan.isJournalDamaged || plan.withoutEnd.has("t")) &&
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
  await restore(cluster, { target: small });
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
    assert.deepEqual(
      [...machine.node!.inspect().metadata.users.byName.keys()],
      [flips > 1 ? LOCK_USER : "administrator"],
    );
    assert.equal(cluster.partition().deleteRecordsOffset, 6);
    cluster.finish();
  });
}

/** Removes a partition's logs from this segment on. */
function dropLogs(
  { logs }: StoreRemains,
  { from, partition }: { partition: string; from: number },
): void {
  for (const name of logs.keys()) {
    const target = parseSegmentLogName(name);
    if (target?.partition === partition && target.segment >= from) logs.delete(name);
  }
}

/** Returns the offsets that a topic restore reads from the backup of the new cluster. */
async function committedInBackup({ bucket, clock, machines }: DamagedCluster): Promise<number[]> {
  const { clusterId } = JSON.parse(
    new TextDecoder().decode(machines[0]!.drive.copyFile("node.json")),
  );
  const backup = await Backup.open(
    { store: bucket.store("restore"), clock, crc32c },
    { clusterId },
  );
  const plan = await planRestore(backup, {});
  const offsets: number[] = [];
  await readCommitted(plan, { segments: wantedOf(plan.partitions[0]!) }, (records) => {
    for (const { offset } of messagesOf(records)) offsets.push(offset);
  });
  return offsets;
}

for (const outcome of ["aborted", "open", "committed"]) {
  Deno.test(`A transaction in the bucket that was ${outcome} in a lost segment is visible only if committed`, async () => {
    const cluster = await damagedCluster("offloaded", "local.retention.bytes=0", {
      bucket: BUCKET,
    });
    const first = await openTransaction(cluster, "a", { t: [{ key: "k", value: "earlier" }] });
    await first({ isCommit: true });
    const end = await openTransaction(cluster, "b", { t: [{ key: "k", value: outcome }] });
    // This transaction lies in the hidden range, so all readers must omit it.
    const other = await openTransaction(cluster, "d", { t: [{ key: "k", value: "other" }] });
    await other({ isCommit: true });
    await cluster.write(4);
    await cluster.wait(5000);
    cluster.bucket.intercept = () => "refused";
    if (outcome === "open") {
      await openTransaction(cluster, "c", { t: [{ key: "k", value: outcome }] });
    } else await end({ isCommit: outcome === "committed" });
    await cluster.write(6);
    await cluster.wait(2000);
    cluster.machines[0]!.kill();
    cluster.bucket.intercept = () => undefined;
    const { report } = await restore(cluster, {
      edit: (store) => dropLogs(store, { partition: "t", from: 0 }),
    });
    const { isAtEnd, messages } = await cluster.consume();
    assert.ok(isAtEnd);
    assert.deepEqual([0, 2, 5].map((offset) => messages.get(offset)), [
      "earlier",
      outcome === "committed" ? outcome : undefined,
      valueOf(0),
    ]);
    assert.equal(
      /LOST +t: the outcome .* offsets 2 to/.test(report),
      outcome !== "committed",
      report,
    );
    assert.match(report, /UNKNOWN whether the backup has/);
    await cluster.wait(30_000);
    const offsets = await cluster.clock.settle(committedInBackup(cluster));
    assert.ok(offsets.includes(0));
    if (outcome !== "committed") assert.deepEqual(offsets, [...messages.keys()]);
    assert.equal(await cluster.check(), "");
    cluster.finish();
  });
}

for (const offsetsTopic of ["lost", "ahead"]) {
  for (const isCommit of [true, false]) {
    Deno.test(`Another partition's marker decides a transaction: offsets topic ${offsetsTopic}, commit ${isCommit}`, async () => {
      const cluster = await damagedCluster("marker");
      assert.equal(await cluster.ask("REGISTER u"), "OK");
      const rows = [{ key: "k", value: "both" }];
      const end = await openTransaction(cluster, "a", { t: rows, u: rows });
      await cluster.write(3);
      await cluster.wait(2000);
      const { baseOffset, number: from } = openSegmentOf(cluster.partition());
      assert.equal(baseOffset, 4, "the marker is alone in its segment");
      await end({ isCommit });
      const next = await openTransaction(cluster, "a", { u: rows });
      await next({ isCommit: !isCommit });
      cluster.machines[0]!.kill();
      await restore(cluster, {
        edit(store) {
          dropLogs(store, { partition: "t", from });
          if (offsetsTopic === "lost") dropLogs(store, { partition: "$offsets", from: 0 });
        },
      });
      const { messages } = await cluster.consume();
      assert.deepEqual(
        [messages.get(0), messages.get(3)],
        [isCommit ? "both" : undefined, valueOf(2)],
      );
      cluster.finish();
    });
  }
}

for (const hasEntry of [true, false]) {
  Deno.test(`A survivor ${hasEntry ? "applies an uncommitted" : "stays closed, as it may have missed the"} first user`, async () => {
    const cluster = await damagedCluster("tail", "", { nodes: 3 });
    const { machines } = cluster;
    const survivor = machines[0]!;
    const users = () => [...survivor.node!.inspect().metadata.users.byName.keys()];
    await cluster.wait(1000);
    if (hasEntry) {
      survivor.node!.broker.users.put("administrator", { credentials: [] }).catch(() => {});
      const log = survivor.node!.inspect().store.get(RAFT_LOG_NAME)!;
      const { endPosition } = log;
      await cluster.clock.runUntil(() => log.endPosition > endPosition, { maxMs: 1000 });
    }
    for (const machine of machines.slice(1)) machine.kill();
    await cluster.wait(200);
    assert.deepEqual(users(), []);
    survivor.kill();
    const { report } = await restore(cluster, { isOpen: false });
    assert.deepEqual(users(), [hasEntry ? "administrator" : LOCK_USER]);
    assert.equal(/UNKNOWN which users the cluster had/.test(report), !hasEntry);
    cluster.finish();
  });
}

for (const isDamaged of [true, false]) {
  Deno.test(`A single node without users is closed only after damage: ${isDamaged}`, async () => {
    const cluster = await damagedCluster("open");
    await cluster.write(2);
    cluster.machines[0]!.kill();
    const { report, state } = await restore(cluster, {
      isOpen: false,
      edit: ({ logs }) => isDamaged && logs.delete(RAFT_LOG_NAME),
    });
    assert.equal(state.users.byName.has(LOCK_USER), isDamaged);
    assert.equal(/UNKNOWN which users the cluster had/.test(report), isDamaged);
    cluster.finish();
  });
}

for (const seed of testSeeds(4)) {
  Deno.test(`The survivor of five nodes announces the segments that it never had, and can be restored twice: seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const cluster = await damagedCluster(`${seed}`, "", {
      nodes: 5,
      replicationFactor: random.pick([2, 3]),
      maxSegmentEntries: 6,
      ...random.chance(0.5) && { bucket: BUCKET },
    });
    const model = await load(cluster, random);
    await cluster.wait(5000);
    for (const machine of cluster.machines) machine.kill();
    const plan = await restore(cluster, {
      edit({ logs }) {
        for (const name of logs.keys()) {
          const target = parseSegmentLogName(name);
          if (target?.partition === "t" && target.segment < 5 && random.chance(0.5)) {
            logs.delete(name);
          }
        }
      },
    });
    cluster.machines[0]!.kill();
    assert.doesNotMatch((await restore(cluster)).report, /LOST/);
    await compare(cluster, { ...model, plan });
    for (const machine of cluster.machines.slice(1)) machine.wipe("n1");
    await cluster.start();
    await cluster.wait(60_000);
    assert.equal(await cluster.check(), "");
    cluster.finish();
  });
}

Deno.test("A compacted topic with a lost segment stays readable, and the report warns of older values", async () => {
  const cluster = await damagedCluster("compacted", "cleanup.policy=compact");
  for (let key = 0; key < 6; key++) await cluster.write(3, `${key}`);
  await cluster.wait(60_000);
  const { generation, number } = cluster.partition().segments[0]!;
  assert.ok(generation > 0);
  cluster.machines[0]!.kill();
  const { report } = await restore(cluster, {
    edit({ logs }) {
      for (const name of logs.keys()) {
        if (parseSegmentLogName(name)?.segment === number) logs.delete(name);
      }
    },
  });
  await cluster.write(20);
  await cluster.wait(60_000);
  const { isAtEnd, messages } = await cluster.consume();
  assert.ok(isAtEnd);
  assert.equal(messages.get(17), valueOf(17));
  assert.equal(await cluster.check(), "");
  assert.match(report, /LOST +t: offsets 0 to .*deleted keys may return/);
  cluster.finish();
});

/** Returns the offsets of `t` that a restore keeps. */
function keptOffsets({ partitions, sources }: Awaited<ReturnType<typeof restoreTo>>): Set<number> {
  const { endOffset = 0 } = partitions.find(({ info }) => info.name === "t") ?? {};
  const isLost = (offset: number) =>
    sources.get("t")!.lost.some((hole) => hole.firstOffset <= offset && offset < hole.endOffset);
  return new Set(
    Array.from({ length: endOffset }, (_, offset) => offset).filter((offset) => !isLost(offset)),
  );
}

for (const seed of testSeeds(8)) {
  Deno.test(`A restore keeps what any survivor has, in any order, and nothing that was deleted: seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const nodes = 3 + random.below(5);
    const cluster = await damagedCluster(`${seed}`, "", {
      nodes,
      replicationFactor: 3,
      maxSegmentEntries: random.pick([4, 15, 1000]),
      ...random.chance(0.3) && { bucket: BUCKET },
    });
    const { call, clock, machines } = cluster;
    const acls = [{ operation: "read", resource: "topic", name: "t", isPrefix: false } as const];
    assert.equal(await cluster.ask(`REGISTER deleted replication.factor=${nodes}`), "OK");
    assert.equal(await cluster.ask("PUT deleted secret"), "OK");
    await call(({ users }) => users.alterAcls("eve", { add: acls }));
    await cluster.write(1 + random.below(20));
    const stale = random.pick(machines.slice(1));
    stale.kill();
    await cluster.wait(10_000);
    await call((broker) => broker.deleteTopic("deleted"));
    await call(({ users }) => users.alterAcls("eve", { remove: acls }));
    const model = await load(cluster, random);
    await cluster.wait(3000);
    for (const machine of machines) machine.kill();

    const current = random.shuffled(machines.filter((each) => each !== stale)).slice(
      0,
      1 + random.below(nodes - 1),
    );
    const drives = random.shuffled([stale, ...current]).map(({ drive }) => drive);
    const planOf = (drives: SimDrive[]) =>
      clock.settle(restoreTo(newDrive(cluster).mount(), cluster, { drives }));
    const alone = await Array.fromAsync(drives, (drive) => planOf([drive]));
    const reversed = await planOf(drives.toReversed());
    const plan = await restore(cluster, { drives });
    assert.equal(plan.report, reversed.report);
    for (const each of alone) {
      assert.deepEqual([...keptOffsets(each).difference(keptOffsets(plan))], []);
    }
    assert.equal(plan.survivors.at(-1)!.identity!.nodeId, machines.indexOf(stale) + 1);
    assert.deepEqual([plan.state.topics.has("deleted"), plan.state.users.aclCount], [false, 0]);
    await compare(cluster, { ...model, plan });
    machines[0]!.kill();
    await assert.rejects(planOf([machines[0]!.drive, stale.drive]), /same cluster/);
    cluster.finish();
  });
}

Deno.test("A restored cluster doesn't need the old bucket for an empty segment", async () => {
  const cluster = await damagedCluster("empty", "", { bucket: BUCKET });
  const machine = cluster.machines[0]!;
  await cluster.write(2);
  // Each restore seals the open segment, which is empty after the first one.
  for (let count = 0; count < 3; count++) {
    machine.kill();
    const { inBucket } = await restore(cluster);
    assert.equal(inBucket?.size, 0);
    await cluster.wait(5000);
  }
  assert.deepEqual([...(await cluster.consume()).messages.values()], [valueOf(0), valueOf(1)]);
  assert.equal(await cluster.check(), "");
  cluster.finish();
});

Deno.test("A restored cluster doesn't need the old bucket for an offloaded, empty segment", async () => {
  const cluster = await damagedCluster("idle", "local.retention.ms=1000", { bucket: BUCKET });
  const machine = cluster.machines[0]!;
  for (let count = 0; count < 2; count++) {
    machine.kill();
    const { inBucket } = await restore(cluster);
    assert.equal(inBucket?.size, 0);
    await cluster.wait(15_000);
  }
  await cluster.write(1);
  assert.deepEqual([...(await cluster.consume()).messages.values()], [valueOf(0)]);
  assert.equal(await cluster.check(), "");
  cluster.finish();
});
