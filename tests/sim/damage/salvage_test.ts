import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { isFolded, openSegmentOf } from "../../../server/metadata/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { type DamagedCluster, damagedCluster, valueOf } from "./damaged_cluster.ts";

const BUCKET = { everyMs: 1000, keepMs: 3_600_000 };
const ONE_SEGMENT = { maxSegmentEntries: 1000 };

/**
 * Asserts that `check` passes, and that a consumer gets the first `count` messages except those in
 * `lost`.
 */
async function expectHealthy(
  cluster: DamagedCluster,
  { count, lost = [] }: { count: number; lost?: number[] },
) {
  const kept = Array.from({ length: count }, (_, at) => at).filter((at) => !lost.includes(at));
  assert.equal(await cluster.check(), "");
  assert.deepEqual(await cluster.consume(), {
    messages: new Map(kept.map((at) => [at, valueOf(at)])),
    isAtEnd: true,
  });
}

for (const nodes of [1, 3]) {
  Deno.test(`A message without a copy on ${nodes} nodes fails check, also after a crash, until its loss is accepted`, async () => {
    const cluster = await damagedCluster("lost", "", { nodes });
    await cluster.write(10);
    await cluster.restart(() => cluster.flip(valueOf(5)));
    assert.equal((await cluster.consume()).isAtEnd, false);
    await cluster.wait(10_000);
    const expected =
      /t, partition 0, segment 2: no intact copy is left of offset 5\b.*damage accept/;
    assert.match(await cluster.check(), expected);
    await cluster.restart(undefined, "kill");
    assert.match(await cluster.check(), expected);
    assert.equal((await cluster.consume()).isAtEnd, false);
    await cluster.accept();
    await expectHealthy(cluster, { count: 10, lost: [5] });
    assert.equal(cluster.partition().segments[1]!.replicas.length, nodes);
    cluster.finish();
  });
}

Deno.test("A consumer reaches the end of a partition whose last message is lost, and GET repeats nothing", async () => {
  const cluster = await damagedCluster("last", "", ONE_SEGMENT);
  await cluster.write(3);
  assert.equal(await cluster.ask("GET t"), `OK ${valueOf(0)}`);
  await cluster.restart(() => cluster.flip(valueOf(2)));
  await cluster.accept();
  await expectHealthy(cluster, { count: 3, lost: [2] });
  await cluster.write(1);
  const ask = await cluster.connect("n1");
  for (const at of [1, 3]) assert.equal(await ask("GET t"), `OK ${valueOf(at)}`);
  cluster.finish();
});

Deno.test("An acceptance doesn't cover damage that is found later", async () => {
  const cluster = await damagedCluster("later");
  await cluster.write(6);
  await cluster.restart(() => cluster.flip(valueOf(0)));
  await cluster.scrub();
  cluster.flip(valueOf(2));
  const [first] = await cluster.accept();
  assert.match(await cluster.check(), /2 of offsets 0 to 2/);
  await assert.rejects(cluster.call((broker) => broker.acceptLoss(first!)), /no longer current/);
  await cluster.accept();
  await expectHealthy(cluster, { count: 6, lost: [0, 2] });
  cluster.finish();
});

Deno.test("No loss is offered while a replica is down, and copies of one corrupt frame are merged", async () => {
  const cluster = await damagedCluster("down", "", { nodes: 3 });
  await cluster.write(6);
  await cluster.restart();
  const away = cluster.machines[cluster.partition().segments[0]!.replicas[2]! - 1]!;
  away.kill();
  cluster.flip(valueOf(1), cluster.machines.filter((each) => each !== away));
  cluster.flip(valueOf(2), [away]);
  assert.deepEqual(await cluster.scrub(), []);
  away.start();
  await cluster.wait(30_000);
  await expectHealthy(cluster, { count: 6 });
  cluster.finish();
});

Deno.test("The backup repairs the only replica of an open segment, without an operator", async () => {
  const cluster = await damagedCluster("tails", "", { ...ONE_SEGMENT, bucket: BUCKET });
  await cluster.write(6);
  await cluster.wait(5000);
  await cluster.restart(() => cluster.flip(valueOf(3)));
  assert.deepEqual(await cluster.scrub(), []);
  await expectHealthy(cluster, { count: 6 });
  assert.notEqual(cluster.partition().segments[0]!.stored, null);
  cluster.finish();
});

Deno.test("A lost object of a folded range costs only its segment, and a bucket outage costs nothing", async () => {
  const cluster = await damagedCluster("object", "local.retention.bytes=0", { bucket: BUCKET });
  const { bucket } = cluster;
  await cluster.write(400);
  await cluster.clock.runUntil(() => isFolded(cluster.partition().segments[0]!), {
    maxMs: 600_000,
  });
  bucket.intercept = () => "refused";
  assert.equal((await cluster.consume()).isAtEnd, false);
  assert.deepEqual(await cluster.scrub(), []);
  bucket.intercept = () => undefined;
  const isLost = (name: string) => /\/tail\/|\/segments\/t~1\/0\/0*2-/.test(name);
  await cluster.restart(() =>
    bucket.names().filter(isLost).forEach((name) => bucket.objects.delete(name))
  );
  await cluster.consume();
  await cluster.scrub();
  await cluster.accept();
  await expectHealthy(cluster, { count: 400, lost: [4, 5, 6, 7] });
  cluster.finish();
});

Deno.test("A lost node's only replicas are given up, and its removal finishes", async () => {
  const cluster = await damagedCluster("sole", "replication.factor=1", { nodes: 3 });
  await cluster.write(22);
  const { segments } = cluster.partition();
  const { leader } = openSegmentOf(cluster.partition());
  const lost = segments.filter(({ replicas }) => replicas[0] === leader)
    .flatMap(({ baseOffset }) => [0, 1, 2, 3].map((at) => baseOffset + at));
  cluster.leader().kill();
  assert.deepEqual(await cluster.scrub(), []);
  assert.match(await cluster.check(), /--accept-loss/);
  await cluster.call((broker) => broker.removeNode(leader, { acceptLoss: true }));
  assert.notDeepEqual(await cluster.scrub(), []);
  await cluster.accept();
  await expectHealthy(cluster, { count: 20, lost });
  assert.equal((await cluster.call((broker) => broker.nodes())).length, 2);
  await cluster.write(1);
  cluster.finish();
});

for (const fsync of ["each", "none"]) {
  Deno.test(`A short sealed segment needs an operator only if it was synced: fsync=${fsync}`, async () => {
    const cluster = await damagedCluster("short", `fsync=${fsync}`);
    await cluster.write(6);
    await cluster.clock.settle(
      cluster.machines[0]!.node!.inspect().store.get("segment/t/1")!.truncateTail(2),
    );
    await cluster.restart();
    assert.equal((await cluster.accept()).length, fsync === "each" ? 1 : 0);
    await expectHealthy(cluster, { count: 6, lost: [2, 3] });
    cluster.finish();
  });
}

Deno.test("A transaction that is open beside a lost message stays hidden when it aborts", async () => {
  const cluster = await damagedCluster("open", "", ONE_SEGMENT);
  await openTransaction(cluster, "id", { t: [{ key: "k", value: "aborted" }] });
  await cluster.write(2);
  await cluster.restart(() => cluster.flip(valueOf(0)));
  // Producers don't wait for the operator. This one aborts the open transaction.
  const end = await openTransaction(cluster, "id", { t: [{ key: "k", value: "committed" }] });
  await end({ isCommit: true });
  await cluster.accept();
  assert.deepEqual([...(await cluster.consume()).messages.values()], [valueOf(1), "committed"]);
  cluster.finish();
});

Deno.test("A commit doesn't reveal an earlier transaction of its epoch whose abort was lost with the log's end", async () => {
  const cluster = await damagedCluster("old protocol", "fsync=none", ONE_SEGMENT);
  const [machine] = cluster.machines;
  const calls = () => (machine!.node!.broker as ClusterBroker).transactionAdmin;
  const producer = await cluster.call(() => calls().init("id", { timeoutMs: 600_000 }));
  const run = async (value: string, sequence: number) => {
    const batch = keyedBatch([{ key: "k", value }], {
      ...producer,
      sequence,
      isTransactional: true,
    });
    await cluster.call(({ transactions }) => transactions.addPartitions(producer, ["t"]));
    await cluster.call((broker) =>
      broker.openAppends().append("t", batch, { transactionalId: "id", mayAdd: false })
    );
    const decision = { isCommit: value === "committed", isOldProtocol: true, isAwaited: true };
    await cluster.call(() => calls().end(producer, decision));
    await cluster.wait(3000);
  };
  await run("aborted", 0);
  const log = machine!.node!.inspect().store.get("segment/t/1")!;
  await cluster.clock.settle(log.truncateTail(log.endPosition - 2));
  machine!.crash();
  await cluster.start();
  await cluster.wait(5000);
  await run("committed", 1);
  assert.deepEqual([...(await cluster.consume()).messages.values()], ["committed"]);
  await cluster.restart();
  assert.deepEqual(await cluster.dump(), ["committed"]);
  cluster.finish();
});

Deno.test("A transactional id whose later epochs are lost from the offsets topic works again, and fences zombies", async () => {
  const cluster = await damagedCluster("offsets", "", ONE_SEGMENT);
  const calls = () => (cluster.machines[0]!.node!.broker as ClusterBroker).transactionAdmin;
  const init = (owner: string) =>
    cluster.call(() => calls().init("id", { timeoutMs: 60_000, owner }));
  const zombie = await init("");
  await init("<a later owner>");
  await cluster.restart(() => cluster.flip("<a later owner>"));
  assert.match(await cluster.check(), /\$offsets.*groups and transactions/);
  await cluster.accept();
  await assert.rejects(cluster.call(() => calls().end(zombie, { isCommit: false })), /fenced/);
  assert.notEqual((await init("")).producerId, zombie.producerId);
  cluster.finish();
});

Deno.test("Compaction and key lookups continue after a loss, and a lookup says that its value may be stale", async () => {
  const cluster = await damagedCluster("keys", "cleanup.policy=compact", { maxSegmentEntries: 10 });
  await cluster.write(3, "a");
  await cluster.restart(() => cluster.flip(valueOf(2)));
  await cluster.accept();
  await cluster.write(11, "b");
  await cluster.restart();
  const { losses, row } = await cluster.call(({ tables }) =>
    tables.newest("t", new TextEncoder().encode("a"))
  );
  assert.deepEqual([row?.message.offset, losses], [1, [{ partition: 0, first: 2, end: 3 }]]);
  assert.deepEqual([...(await cluster.consume()).messages.keys()], [1, 12, 13]);
  cluster.finish();
});

Deno.test("A read error that persists fails check, and costs nothing if the disk reads again", async () => {
  const cluster = await damagedCluster("sector");
  const { drive } = cluster.machines[0]!;
  await cluster.write(4);
  await cluster.restart();
  drive.fail({ op: "read", code: "Io", times: Infinity });
  assert.equal((await cluster.consume()).isAtEnd, false);
  await cluster.wait(5000);
  assert.match(await cluster.check(), /segment 1 is unreadable: .*read errors/);
  drive.clearFaults();
  await cluster.wait(10_000);
  await expectHealthy(cluster, { count: 4 });
  cluster.finish();
});

/** Shortens a log of the first node. A negative `end` counts from the log's end. */
function shorten(
  { clock, machines }: DamagedCluster,
  { end, name }: { name: string; end: number },
) {
  const log = machines[0]!.node!.inspect().store.get(name)!;
  return clock.settle(log.truncateTail(end < 0 ? log.endPosition + end : end));
}

Deno.test("A dump omits a transaction whose abort marker was the last offset of a salvaged segment", async () => {
  const cluster = await damagedCluster("dump");
  await cluster.write(2);
  for (const value of ["aborted", "committed"]) {
    const end = await openTransaction(cluster, "id", { t: [{ key: "k", value }] });
    await end({ isCommit: value === "committed" });
  }
  await shorten(cluster, { name: "segment/t/1", end: -2 });
  await cluster.restart();
  await cluster.accept();
  await cluster.restart();
  assert.deepEqual(await cluster.dump(), [valueOf(0), valueOf(1), "committed"]);
  cluster.finish();
});

Deno.test("With fsync=none, corrupt messages before the end of a short segment need an operator", async () => {
  const cluster = await damagedCluster("short and corrupt", "fsync=none");
  await cluster.write(6);
  await cluster.restart();
  await shorten(cluster, { name: "segment/t/1", end: 3 });
  await cluster.restart(() => cluster.flip(valueOf(2)));
  assert.match(await cluster.check(), /no intact copy is left of offsets 2 to 3/);
  cluster.finish();
});

Deno.test("With fsync=none, a short rewritten segment needs an operator, because it was synced", async () => {
  const cluster = await damagedCluster("short twice", "fsync=none");
  await cluster.write(6);
  await shorten(cluster, { name: "segment/t/1", end: 3 });
  await cluster.restart();
  await shorten(cluster, { name: "segment/t/1~1", end: 1 });
  await cluster.restart();
  assert.match(await cluster.check(), /no intact copy is left of offsets 1 to 3/);
  cluster.finish();
});

Deno.test("A consumer on any node passes a gap in which a transaction began that was open at the seal", async () => {
  const cluster = await damagedCluster("unstable gap", "replication.factor=1", { nodes: 3 });
  const holder = cluster.leader();
  await cluster.write(2);
  const end = await openTransaction(cluster, "id", {
    t: [{ key: "k", value: "<in transaction>" }],
  });
  await cluster.write(2);
  await end({ isCommit: true });
  await cluster.clock.settle(holder.node!.inspect().store.get("segment/t/1")!.syncToExtents());
  for (const text of [valueOf(1), "<in transaction>"]) cluster.flip(text, [holder]);
  await cluster.scrub();
  await cluster.accept();
  for (const { host } of cluster.machines) {
    const kafka = await cluster.connectKafka(host);
    const { values } = await kafka.fetch("t", 1, { isReadCommitted: true, waitMs: 500 });
    assert.equal(values[0], valueOf(2), host);
  }
  cluster.finish();
});

Deno.test("The open segment of a lost node is salvaged from the backup", async () => {
  const bucket = { everyMs: 1000, keepMs: 60_000 };
  const cluster = await damagedCluster("open", "replication.factor=1", {
    nodes: 3,
    maxSegmentEntries: 1000,
    bucket,
  });
  await cluster.write(3);
  for (const isCommit of [false, true]) {
    await (await openTransaction(cluster, "id", { t: [{ key: "k", value: `${isCommit}` }] }))({
      isCommit,
    });
  }
  await cluster.wait(5000);
  const leader = cluster.leader();
  leader.kill();
  await cluster.wait(5000);
  await cluster.call((broker) => broker.removeNode(leader.nodeId, { acceptLoss: true }));
  await cluster.wait(20_000);
  await cluster.write(1);
  const { isAtEnd, messages } = await cluster.consume();
  assert.deepEqual([...messages.values()], [...[0, 1, 2].map(valueOf), "true", valueOf(3)]);
  assert.deepEqual([isAtEnd, await cluster.damage()], [true, []]);
  assert.equal((await cluster.call((broker) => broker.nodes())).length, 2);
  cluster.finish();
});

Deno.test("A reported loss ends within a minute if the read error was temporary", async () => {
  const cluster = await damagedCluster("temporary");
  const { drive } = cluster.machines[0]!;
  await cluster.write(4);
  await cluster.restart();
  drive.fail({ op: "read", code: "Io", times: Infinity });
  await cluster.consume();
  await cluster.wait(3000);
  assert.notDeepEqual(await cluster.damage(), []);
  drive.clearFaults();
  await cluster.wait(50_000);
  await expectHealthy(cluster, { count: 4, lost: [] });
  cluster.finish();
});

Deno.test("A salvage and a compaction that reserve the same generation don't share a log", async () => {
  const settings = "cleanup.policy=compact min.cleanable.dirty.ratio=0";
  const cluster = await damagedCluster("same generation", settings, { maxSegmentEntries: 20 });
  const { call, clock, partition } = cluster;
  const padding = "x".repeat(100_000);
  // Compaction reads several chunks of the first segment before it fails.
  for (let at = 0; at < 20; at++) {
    const batch = keyedBatch([{ key: `${at}`, value: valueOf(100 + at) + padding }]);
    await call((broker) => broker.openAppends().append("t", batch));
  }
  await clock.runUntil(() => partition().compaction.cleanedBefore === 20, { maxMs: 60_000 });
  await cluster.restart(() => cluster.flip(valueOf(119)));
  await cluster.write(20, "0");
  const [loss] = await cluster.scrub();
  const { drive, node } = cluster.machines[0]!;
  const { latencyMs } = drive;
  const raft = () => node!.inspect().raft;
  await clock.runUntil(() => partition().compaction.rewrite === null, { maxMs: 60_000 });
  // The operator accepts the loss while the next run's `beginRewrite` is in flight.
  drive.latencyMs = { min: 50, max: 50 };
  await clock.runUntil(() => raft().lastIndex > raft().applied, { maxMs: 60_000 });
  await call((broker) => broker.acceptLoss(loss!));
  await clock.runUntil(() => partition().compaction.rewrite !== null, { maxMs: 60_000 });
  drive.latencyMs = latencyMs;
  await cluster.wait(30_000);
  assert.equal(await cluster.check(), "");
  const kept = Array.from({ length: 18 }, (_, at) => at + 1);
  assert.deepEqual([...(await cluster.consume()).messages.keys()], [...kept, 39]);
  cluster.finish();
});
