import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/mod.ts";
import { SOURCE_APIS } from "../../../server/protocols/kafka/client/source_apis.ts";
import { mirrorProblems } from "../../../server/features/mirror/problems.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { batchOf, ClusterPair, commit, committed, MIRROR, readAll } from "./cluster_pair.ts";

/**
 * Copies two messages, and lets `change` act on the source during a pause. Returns the advice of
 * `check`.
 */
async function stoppedBy(pair: ClusterPair, change: () => Promise<unknown>): Promise<string> {
  const { administer, clock, machines: [machine] } = pair.target;
  await pair.produce("t", "a", "b");
  await pair.startMirror();
  await pair.assertCopied("t");
  await administer(({ mirrors }) => mirrors.pause(MIRROR));
  machine!.kill();
  await change();
  machine!.start();
  await clock.runFor(5000);
  await administer(({ mirrors }) => mirrors.resume(MIRROR));
  await pair.until(({ topics }) => topics[0]!.stoppedPartitions === 1);
  assert.deepEqual([...(await readAll(pair.target, "t")).messages.values()], ["a", "b"]);
  const { metadata } = machine!.node!.inspect();
  const decoded = decodeSnapshot(encodeSnapshot(metadata));
  assert.deepEqual(
    [decoded.mirrors, decoded.topics.get("t")!.mirror],
    [metadata.mirrors, metadata.topics.get("t")!.mirror],
  );
  const [problem] = mirrorProblems(await administer((broker) => broker.allStatuses()));
  assert.equal(problem!.severity, "error");
  return `${problem!.text}. ${problem!.advice}`;
}

/** Limits mirrors to a version of Metadata without topic ids and leader epochs. */
function oldSource(): Disposable {
  const { versions } = SOURCE_APIS.Metadata;
  Object.assign(SOURCE_APIS.Metadata, { versions: [versions[0], 8] });
  return { [Symbol.dispose]: () => Object.assign(SOURCE_APIS.Metadata, { versions }) };
}

async function assertRecopied(pair: ClusterPair): Promise<void> {
  const { administer } = pair.target;
  await assert.rejects(administer(({ mirrors }) => mirrors.skip(MIRROR, null)), /recopy t/);
  await administer(({ mirrors }) => mirrors.recopy(MIRROR, ["t"]));
  await pair.assertCopied("t");
  pair.finish();
}

Deno.test("A mirror follows start offsets, settings, new partitions and new topics", async () => {
  const pair = await ClusterPair.start("follows");
  const { source, target } = pair;
  await pair.produce("t", "a", "b", "c");
  await source.administer((broker) => broker.deleteRecords("t", 1));
  const plan = await target.administer(({ mirrors }) => mirrors.plan(pair.spec));
  assert.deepEqual(plan.topics.map(({ name, records }) => [name, records]), [["t", 2]]);
  assert.deepEqual(await target.administer(({ mirrors }) => mirrors.list()), []);
  await pair.startMirror({ exclude: "x.*" });
  await pair.assertCopied("t");
  await source.administer(async (broker) => {
    await broker.register("t", { partitions: 2, settings: { "retention.ms": "9000000" } });
    for (const name of ["new", "xyz"]) await broker.register(name);
    await broker.deleteRecords("t", 3);
  });
  await pair.produce("t/1", "d");
  await target.clock.runFor(12_000);
  await pair.assertCopied("t", "t/1", "new");
  const topics = target.machines[0]!.node!.broker.describeTopics();
  assert.deepEqual(topics.map(({ name, settings }) => [name, settings["retention.ms"]]), [
    ["t", "9000000"],
    ["new", "-1"],
  ]);
  pair.finish();
});

Deno.test("A mirrored topic takes no other write, until its mirror is removed", async () => {
  const pair = await ClusterPair.start("read-only", { nodes: 3 });
  const { administer, machines } = pair.target;
  await pair.produce("t", "a");
  await pair.startMirror();
  await pair.assertCopied("t");
  const writes: ((broker: Broker) => Promise<unknown>)[] = [
    (broker) => broker.put("t", [Uint8Array.of(1)]),
    (broker) => broker.openAppends().append("t", batchOf(["x"], { producerId: 7n })),
    (broker) => broker.deleteRecords("t", 1),
    (broker) => broker.addPartitions("t", 2),
    (broker) => broker.changeSettings("t", { "retention.ms": "9000000" }),
  ];
  for (const { host } of machines) {
    for (const write of writes) await assert.rejects(administer(write, host), /read-only/);
  }
  await assert.rejects(
    openTransaction(pair.target, "id", { t: [{ key: "k", value: "x" }] }),
    /read-only/,
  );
  await administer((broker) => broker.changeSettings("t", { "backup.enable": "false" }));
  await assert.rejects(administer(({ mirrors }) => mirrors.remove(MIRROR, null)), /--keep-topics/);
  await administer(({ mirrors }) => mirrors.remove(MIRROR, "keep"));
  for (const write of writes) await administer(write);
  pair.finish();
});

Deno.test("A mirror waits for an open transaction, and omits an aborted one", async () => {
  const pair = await ClusterPair.start("transactions");
  await pair.startMirror();
  const end = await openTransaction(pair.source, "id", { t: [{ key: "k", value: "x" }] });
  await pair.produce("t", "a");
  const { lagRecords } = await pair.until(({ problems }) => problems[0]?.kind === "waiting");
  assert.equal(lagRecords, 2);
  await end({ isCommit: false });
  await pair.assertCopied("t");
  pair.finish();
});

Deno.test("A mirror stops at records that the source has deleted, until they are skipped", async () => {
  const pair = await ClusterPair.start("deleted");
  const text = await stoppedBy(pair, async () => {
    await pair.produce("t", "c", "d", "e");
    await pair.source.administer((broker) => broker.deleteRecords("t", 4));
  });
  assert.match(text, /deleted offsets 2 to 3 .* mirror skip t/);
  await pair.target.administer(({ mirrors }) => mirrors.skip(MIRROR, ["t"]));
  await pair.target.clock.runFor(6000);
  await pair.assertCopied("t");
  assert.deepEqual(
    pair.target.machines[0]!.node!.inspect().metadata.topics.get("t")!.mirror!.stops,
    [],
  );
  pair.finish();
});

Deno.test("A mirror stops at a re-created topic", async () => {
  const pair = await ClusterPair.start("re-created");
  const text = await stoppedBy(pair, async () => {
    await pair.source.administer((broker) =>
      broker.deleteTopic("t").then(() => broker.register("t"))
    );
    await pair.produce("t", "x", "y", "z");
  });
  assert.match(text, /re-created .* mirror recopy t/);
  await assertRecopied(pair);
});

for (const values of ["xy", "xyz"]) {
  Deno.test(`A mirror stops at a re-created topic without an id, with ${values.length} messages`, async () => {
    using _ = oldSource();
    const pair = await ClusterPair.start("no id");
    const { source, target } = pair;
    await pair.produce("t", "a", "b");
    await pair.startMirror();
    await pair.assertCopied("t");
    await target.administer(({ mirrors }) => mirrors.pause(MIRROR));
    await target.clock.runFor(1000);
    await source.administer((broker) => broker.deleteTopic("t").then(() => broker.register("t")));
    await pair.produce("t", ...values);
    await target.administer(({ mirrors }) => mirrors.resume(MIRROR));
    const { problems } = await pair.until(({ topics }) => topics[0]!.stoppedPartitions === 1);
    assert.match(problems[0]!.text, /another record than the copy at offset 0/);
    assert.deepEqual([...(await readAll(target, "t")).messages.values()], ["a", "b"]);
    await assertRecopied(pair);
  });
}

Deno.test("recopy compares the last messages with a source that has no topic ids", async () => {
  using _ = oldSource();
  const pair = await ClusterPair.start("recopy old");
  const { source, target } = pair;
  const offsetAfterRecopy = async () => {
    await target.administer(({ mirrors }) => mirrors.recopy(MIRROR, ["t"]));
    await pair.assertCopied("t");
    return await committed(target, "t");
  };
  await pair.produce("t", "a", "b");
  await pair.startMirror();
  await pair.assertCopied("t");
  await target.administer((broker) => commit(broker, { partition: "t", offset: 2 }));
  assert.equal(await offsetAfterRecopy(), 2);
  await target.administer(({ mirrors }) => mirrors.pause(MIRROR));
  await target.clock.runFor(1000);
  await source.administer((broker) => broker.deleteTopic("t").then(() => broker.register("t")));
  await pair.produce("t", "x", "y", "z");
  await target.administer(({ mirrors }) => mirrors.resume(MIRROR));
  assert.equal(await offsetAfterRecopy(), 0);
  pair.finish();
});

for (const values of ["x", "xyz"]) {
  Deno.test(`A refill stops if a source without epochs replaces the log by ${values}`, async () => {
    using _ = oldSource();
    const pair = await ClusterPair.start("refill old");
    const { source, target } = pair;
    await pair.produce("t", "a", "b");
    await pair.startMirror();
    await pair.assertCopied("t");
    await target.administer((broker) => commit(broker, { partition: "t", offset: 2 }));
    await target.administer(({ mirrors }) => mirrors.recopy(MIRROR, ["t"]));
    target.network.partition(["n1"], ["s1"]);
    assert.equal((await readAll(target, "t")).end, 0);
    await source.administer((broker) => broker.deleteTopic("t").then(() => broker.register("t")));
    await pair.produce("t", ...values);
    target.network.healAll();
    await pair.until(({ topics }) => topics[0]!.stoppedPartitions === 1);
    await target.administer(({ mirrors }) => mirrors.recopy(MIRROR, ["t"]));
    assert.equal(await committed(target, "t"), 0);
    pair.finish();
  });
}

Deno.test("A mirror stops if the source has lost its end, and has grown again", async () => {
  const pair = await ClusterPair.start("truncated", { sourceShape: { durability: "none" } });
  const text = await stoppedBy(pair, async () => {
    const { clock, machines: [machine] } = pair.source;
    machine!.crash("lost");
    machine!.start();
    await clock.runFor(5000);
    await pair.produce("t", "x", "y", "z");
  });
  assert.match(text, /lost offsets 0 to 1.* mirror recopy t/);
  await assertRecopied(pair);
});

Deno.test("A mirror keeps its rate limit, and leaves an existing topic alone", async () => {
  const pair = await ClusterPair.start("rate");
  const { administer, clock } = pair.target;
  for (const each of [pair.source, pair.target]) {
    await each.administer((broker) => broker.register("own"));
  }
  for (let i = 0; i < 20; i++) await pair.produce("t", "x".repeat(930));
  const startMs = clock.nowMs();
  await pair.startMirror({ bytesPerSecond: 2000 });
  const { problems } = await pair.until(({ lagRecords }) => lagRecords === 0);
  assert.ok(Math.abs(clock.nowMs() - startMs - 10_500) < 2000, `${clock.nowMs() - startMs}`);
  assert.match(problems[0]!.advice, /--exclude own$/);
  await administer(({ mirrors }) => mirrors.remove(MIRROR, "delete"));
  assert.deepEqual([...pair.target.machines[0]!.node!.inspect().metadata.topics.keys()], ["own"]);
  pair.finish();
});

Deno.test("A mirror copies offsets and promotes a topic beside a backlog on a slow link", async () => {
  const pair = await ClusterPair.start("slow");
  const { source, target } = pair;
  await source.administer((broker) => broker.register("logs"));
  await pair.produce("t", "a", "b");
  for (let i = 0; i < 30; i++) await pair.produce("logs", "x".repeat(900_000));
  target.network.limit("s1", "n1", { bytesPerSecond: 200_000 });
  await pair.startMirror();
  await source.administer((broker) => commit(broker, { partition: "t", offset: 1 }));
  await target.clock.runFor(40_000);
  assert.equal(await committed(target, "t"), 1);
  await source.administer((broker) => commit(broker, { partition: "t", offset: 2 }));
  await target.administer(({ mirrors }) =>
    mirrors.promote({ name: MIRROR, topics: ["t"], isForced: false })
  );
  assert.equal(await committed(target, "t"), 2);
  await pair.until(({ lagRecords }) => lagRecords! > 0);
  pair.finish();
});

Deno.test("A dry run doesn't wait for a large first batch on a slow link", async () => {
  const pair = await ClusterPair.start("slow dry run");
  const { administer, clock, network } = pair.target;
  await pair.source.administer((broker) =>
    broker.createTopic("u", { partitions: 1, settings: {} })
  );
  for (const topic of ["t", "u"]) await pair.produce(topic, "x".repeat(250_000));
  network.limit("s1", "n1", { bytesPerSecond: 20_000 });
  const startMs = clock.nowMs();
  const { differences } = await administer(({ mirrors }) => mirrors.plan(pair.spec));
  assert.ok(clock.nowMs() - startMs < 20_000, `it took ${clock.nowMs() - startMs} ms`);
  assert.match(differences.join(), /no time to read the first batch: [tu]\/0/);
  pair.finish();
});
