/**
 * An acceptance gives up nothing that still exists: rules D7 and D8 of docs/internals/placement.md.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { logNameOf, targetOf } from "../../../server/replication/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import type { Machine } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { type DamagedCluster, damagedCluster, valueOf } from "./damaged_cluster.ts";

const ONE_SEGMENT = { maxSegmentEntries: 100_000 };
/** Time after which rule K2 applies to a table that has not caught up, in milliseconds. */
const STALE_TABLE_MS = 200_000;

function brokerOf({ node }: Machine): ClusterBroker {
  return node!.broker as ClusterBroker;
}

function openOf({ machines }: DamagedCluster, partition = INTERNAL_OFFSETS_TOPIC) {
  return openSegmentOf(machines[0]!.node!.inspect().metadata.partitions.get(partition)!);
}

function commit(cluster: DamagedCluster, { groupId, offset }: { groupId: string; offset: number }) {
  const { name, topicEpoch } = cluster.partition();
  const commits = [{ groupId, offset, partition: { name, topicEpoch }, commitMetadata: null }];
  const { leader, number } = openOf(cluster);
  return brokerOf(cluster.machines[leader - 1]!).groups.committer.commitAsNonMember(
    number,
    groupId,
    commits,
    "",
  );
}

/** Commits offset N for group N, and returns the groups. */
async function commitGroups(cluster: DamagedCluster, count: number): Promise<string[]> {
  const groups = Array.from({ length: count }, (_, at) => `<group ${at}>`);
  const kafka = await cluster.connectKafka("n1");
  for (const [offset, groupId] of groups.entries()) {
    assert.equal(await kafka.commit(groupId, { partition: "t", offset }), "NONE");
  }
  return groups;
}

async function committed(cluster: DamagedCluster, groups: string[]): Promise<unknown[]> {
  const kafka = await cluster.connectKafka("n1");
  const offsets = [];
  for (const group of groups) offsets.push(await kafka.committed(group, "t"));
  return offsets;
}

/** Returns the place of the last occurrence of `text` in a data file. */
function placeOf({ drive }: Machine, text: string): { file: string; fileOffset: number } {
  return drive.names().filter((file) => file.startsWith("data-"))
    .map((file) => ({ file, fileOffset: Buffer.from(drive.copyFile(file)).lastIndexOf(text) }))
    .findLast(({ fileOffset }) => fileOffset >= 0)!;
}

/** Corrupts every record in all replicas of the partition's open segment, while the nodes run. */
async function wipeOpenSegment(
  cluster: DamagedCluster,
  partition = INTERNAL_OFFSETS_TOPIC,
): Promise<void> {
  await cluster.wait(100);
  const name = logNameOf(targetOf(partition, openOf(cluster, partition)));
  for (const { drive, node } of cluster.machines) {
    const log = node!.inspect().store.get(name)!;
    await cluster.clock.settle(log.syncToExtents());
    for (let position = 0; position < log.endPosition;) {
      const { endLocation, fileName, start, to } =
        (await cluster.clock.settle(log.locate(position, log.endPosition)))!;
      for (let at = 0; at < endLocation; at += 16) drive.flipBit(fileName, start + at, 0);
      position = to;
    }
  }
}

for (const seed of testSeeds(4)) {
  const nodes = seed % 2 === 0 ? 1 : 3;

  Deno.test(`The coordinator's offsets, deletions and transactions survive a loss in the offsets topic: seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const cluster = await damagedCluster(`held ${seed}`, "", { ...ONE_SEGMENT, nodes });
    const { call, clock, machines } = cluster;
    const coordinator = () => brokerOf(machines[openOf(cluster).leader - 1]!);
    await (await cluster.connectKafka("n1")).commit("deleted", { partition: "t", offset: 1 });
    await cluster.restart();
    await call(() => coordinator().deleteGroup("deleted"));
    const groups = await commitGroups(cluster, 2 + random.below(1500));
    const producer = await call(() =>
      coordinator().transactionAdmin.init("id", { timeoutMs: 600_000 })
    );
    const offsets = [{ partition: "t", offset: 77, leaderEpoch: -1, metadata: "" }];
    await call(() =>
      coordinator().transactions.addOffsets(producer, {
        groupId: groups[0]!,
        member: NON_MEMBER,
        offsets,
      })
    );
    await wipeOpenSegment(cluster);
    const [loss] = await cluster.scrub();
    assert.match(loss!.effects.join(), /^No group or transactional id is affected/);
    if (seed % 4 < 2) await cluster.restart(undefined, "kill");
    await cluster.accept();
    await cluster.restart(undefined, "kill");
    await clock.settle(
      coordinator().transactionAdmin.end(producer, { isCommit: true, isAwaited: true }),
    );
    assert.deepEqual(await committed(cluster, ["deleted", ...groups]), [
      -1,
      77,
      ...groups.keys().drop(1),
    ]);
    cluster.finish();
  });

  Deno.test(`A rewritten offset never replaces a concurrent commit: seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const cluster = await damagedCluster(`concurrent ${seed}`, "", { ...ONE_SEGMENT, nodes });
    const groups = await commitGroups(cluster, 500 + random.below(500));
    await wipeOpenSegment(cluster);
    for (const { drive } of cluster.machines) drive.latencyMs = { min: 5, max: 10 };
    const commits = Promise.allSettled(groups.map(async (groupId, at) => {
      await sleep(cluster.clock, 8 * at);
      await commit(cluster, { groupId, offset: 5000 });
    }));
    await cluster.scrub();
    const results = await cluster.clock.settle(commits);
    const acknowledged = groups.filter((_, at) => results[at]!.status === "fulfilled");
    await cluster.accept();
    await cluster.restart();
    assert.deepEqual(new Set(await committed(cluster, acknowledged)), new Set([5000]));
    cluster.finish();
  });

  Deno.test(`A bad sector can be accepted, but not while the whole disk fails to read: seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const cluster = await damagedCluster(`sector ${seed}`, "", { ...ONE_SEGMENT, nodes });
    const count = 20 + random.below(60);
    await cluster.write(count, "k".repeat(4000));
    await cluster.restart();
    const bad = valueOf(5 + random.below(count - 10));
    for (const machine of cluster.machines) {
      machine.drive.badSectors = [{ ...placeOf(machine, bad), length: 1 + random.below(8192) }];
    }
    await cluster.scrub();
    await cluster.wait(55_000);
    await cluster.scrub();
    assert.match(await cluster.check(), /unreadable.*read errors.*damage accept/);

    const { drive } = random.pick(cluster.machines);
    drive.fail({ op: "read", code: "Io", times: Infinity });
    await cluster.accept();
    await cluster.wait(random.below(50_000));
    assert.match(await cluster.check(), /is unreadable: the whole disk .* read errors/);
    assert.doesNotMatch(await cluster.check(), /damage accept/);
    await assert.rejects(cluster.accept());

    drive.clearFaults();
    await cluster.wait(10_000);
    const [loss] = await cluster.accept();
    const { isAtEnd, messages } = await cluster.consume();
    assert.ok(loss!.lostOffsetCount <= 5);
    assert.deepEqual([isAtEnd, messages.size], [true, count - loss!.lostOffsetCount]);
    cluster.finish();
  });
}

for (const holder of [0, 1, 2]) {
  Deno.test(`Offsets survive if only node ${holder + 1} still holds them`, async () => {
    const cluster = await damagedCluster("one holder", "", { ...ONE_SEGMENT, nodes: 3 });
    const groups = await commitGroups(cluster, 5);
    const tables = cluster.machines.map((machine) => brokerOf(machine).committedOffsets);
    await cluster.clock.settle(tables[holder]!.refresh());
    await wipeOpenSegment(cluster);
    for (const { table } of tables.toSpliced(holder, 1)) table.clear();
    await cluster.scrub();
    await cluster.accept();
    await cluster.restart();
    assert.deepEqual(await committed(cluster, groups), [...groups.keys()]);
    cluster.finish();
  });
}

for (const step of [1, 2]) {
  Deno.test(`Offsets survive in the furthest table, which ends inside the loss: follower ${step}`, async () => {
    const cluster = await damagedCluster("behind", "", { ...ONE_SEGMENT, nodes: 3 });
    await commitGroups(cluster, 5);
    const [coordinator, furthest, other] = [0, step, 3 - step].map((each) =>
      brokerOf(cluster.machines[(openOf(cluster).leader - 1 + each) % 3]!).committedOffsets
    );
    await cluster.clock.settle(other!.refresh());
    const groups = await commitGroups(cluster, 60);
    await cluster.clock.settle(furthest!.refresh());
    await cluster.clock.settle(commit(cluster, { groupId: "<late>", offset: 1 }));
    await wipeOpenSegment(cluster);
    coordinator!.table.clear();
    await cluster.scrub();
    await cluster.clock.runFor(STALE_TABLE_MS);
    const [loss] = await cluster.accept();
    assert.match(loss!.effects.join(), /^A group may return to an earlier/);
    await cluster.restart(undefined, "kill");
    assert.deepEqual(await committed(cluster, ["<late>", ...groups]), [-1, ...groups.keys()]);
    cluster.finish();
  });
}

// The lost records are near the offsets 4, 120 and 185. The table stops at the second one.
for (const maxSegmentEntries of [100, 150, 1000]) {
  Deno.test(`A blocked table survives, but overrides no newer record and no fence: segments of ${maxSegmentEntries}`, async () => {
    const cluster = await damagedCluster("blocked", "", { maxSegmentEntries });
    const broker = () => brokerOf(cluster.machines[0]!);
    const init = (owner: string) =>
      cluster.call(() => broker().transactionAdmin.init("id", { timeoutMs: 60_000, owner }));
    const groups = await commitGroups(cluster, 60);
    const zombie = await init("");
    const kafka = await cluster.connectKafka("n1");
    const fillFrame = async () => {
      for (let offset = 0; offset < 60; offset++) {
        await kafka.commit("filler", { partition: "t", offset });
      }
    };
    await fillFrame();
    await init("<a later owner>");
    await cluster.call(() => commit(cluster, { groupId: groups[1]!, offset: 500 }));
    await cluster.call(() => broker().deleteGroup(groups[2]!));
    await fillFrame();
    await cluster.call(() => commit(cluster, { groupId: "<late>", offset: 1 }));
    await cluster.restart(() => {
      cluster.flip("<a later owner>");
      cluster.flip("<late>");
    });
    await cluster.scrub();
    await assert.rejects(cluster.call(() => broker().committedOffsets.refresh()));
    const { table } = broker().committedOffsets;
    assert.ok(table.transactionalIds.get("id") && table.groups.get(groups[2]!));
    cluster.flip(groups[4]!);
    await cluster.scrub();
    for (let round = 0; round < 3; round++) {
      await cluster.clock.runFor(STALE_TABLE_MS);
      const loss = (await cluster.scrub()).find(({ state }) => state === "lost");
      if (round === 0) assert.match(loss!.effects.join(), /^A group may return to an earlier/);
      if (loss) await cluster.call((broker) => broker.acceptLoss(loss));
    }
    assert.equal(await cluster.check(), "");
    await cluster.restart(undefined, "kill");
    assert.deepEqual(await committed(cluster, groups), [0, 500, -1, ...groups.keys().drop(3)]);
    await assert.rejects(
      cluster.call(() => broker().transactionAdmin.end(zombie, { isCommit: false })),
      /fenced/,
    );
    cluster.finish();
  });
}

Deno.test("A loss of offsets that no node holds names its groups", async () => {
  const cluster = await damagedCluster("named", "", ONE_SEGMENT);
  const machine = cluster.machines[0]!;
  const groups = await commitGroups(cluster, 10);
  await cluster.restart(() => {
    const { file, fileOffset } = placeOf(machine, groups[4]!);
    machine.drive.flipBit(file, fileOffset + groups[4]!.length + 3, 0);
  });
  await cluster.scrub();
  const [loss] = await cluster.accept();
  const offsets = await committed(cluster, groups);
  assert.deepEqual(loss!.groups, groups.filter((_, at) => offsets[at] === -1));
  assert.equal(offsets[4], -1);
  cluster.finish();
});

Deno.test("A second loss doesn't lift the fence of a transactional id", async () => {
  const cluster = await damagedCluster("fenced", "", ONE_SEGMENT);
  const calls = () => brokerOf(cluster.machines[0]!).transactionAdmin;
  const init = (owner: string) =>
    cluster.call(() => calls().init("id", { timeoutMs: 60_000, owner }));
  const zombie = await init("");
  await init("<a later owner>");
  await cluster.restart(() => cluster.flip("<a later owner>"));
  await cluster.accept();
  await commitGroups(cluster, 2);
  await wipeOpenSegment(cluster);
  await cluster.scrub();
  await cluster.accept();
  await cluster.restart();
  await assert.rejects(cluster.call(() => calls().end(zombie, { isCommit: false })), /fenced/);
  cluster.finish();
});

Deno.test("A queue's acknowledgements survive the loss of its state while the leader holds it", async () => {
  const cluster = await damagedCluster("queue", "", { maxSegmentEntries: 5 });
  await cluster.write(6);
  assert.deepEqual(await cluster.take("a"), [0, 1, 2, 3, 4, 5]);
  await cluster.say("a", "accept", 0, 6);
  await wipeOpenSegment(cluster, "t");
  assert.equal((await cluster.scrub()).length, 1);
  await cluster.accept();
  await cluster.restart(undefined, "kill");
  assert.deepEqual(await cluster.take("b"), []);
  cluster.finish();
});
