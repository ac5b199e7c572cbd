import assert from "node:assert/strict";
import type { PromotionRequest } from "../../../server/features/mirror/mod.ts";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { partitionName } from "../../../server/metadata/mod.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { batchOf, ClusterPair, commit, committed, MIRROR } from "./cluster_pair.ts";

function promote({ target }: ClusterPair, request: Partial<PromotionRequest> = {}) {
  return target.administer(({ mirrors }) =>
    mirrors.promote({ name: MIRROR, topics: null, isForced: false, ...request })
  );
}

async function mirroredPair(seed: string): Promise<ClusterPair> {
  const pair = await ClusterPair.start(seed);
  await pair.produce("t", "a", "b", "c");
  await pair.startMirror();
  await pair.assertCopied("t");
  return pair;
}

/** Commits an offset in the source, and returns the group's offset in the target a while later. */
async function followed(
  { source, target }: ClusterPair,
  offset: number,
): Promise<number | undefined> {
  await source.administer((broker) => commit(broker, { partition: "t", offset }));
  await target.clock.runFor(12_000);
  return await committed(target, "t");
}

Deno.test("A group follows the source until it has moved, also across a restart", async () => {
  const pair = await mirroredPair("groups");
  const { administer, machines: [machine] } = pair.target;
  const restart = () => (machine!.kill(), machine!.start());
  assert.equal(await followed(pair, 99), 3, "the offset is clamped");
  restart();
  assert.equal(await followed(pair, 1), 1);
  assert.equal(await followed(pair, -1), undefined);
  assert.equal(await followed(pair, 3), 3);
  await administer((broker) => commit(broker, { partition: "t", offset: 3 }));
  restart();
  assert.equal(await followed(pair, 2), 3);
  await administer((broker) => broker.deleteGroup("g"));
  assert.equal(await followed(pair, 2), 2);
  pair.finish();
});

Deno.test("A group's offset in a re-created topic is not copied", async () => {
  const pair = await mirroredPair("diverged group");
  await pair.source.administer((broker) =>
    broker.deleteTopic("t").then(() => broker.register("t"))
  );
  await pair.produce("t", "x", "y");
  assert.equal(await followed(pair, 2), 0);
  pair.finish();
});

Deno.test("A group that has moved for one topic follows the source in the others", async () => {
  const pair = await mirroredPair("shared id");
  const { source, target } = pair;
  await target.administer((broker) => broker.register("own"));
  await target.administer((broker) => commit(broker, { partition: "own", offset: 0 }));
  assert.equal(await followed(pair, 1), 1);
  assert.equal(await followed(pair, 2), 2);
  await target.administer((broker) => commit(broker, { partition: "t", offset: 3 }));
  await source.administer((broker) => broker.addPartitions("t", 2));
  await source.administer((broker) => commit(broker, { partition: "t/1", offset: 0 }));
  assert.match((await promote(pair)).warnings.join(), /further here.*: g in t$/);
  assert.deepEqual([await committed(target, "t"), await committed(target, "t/1")], [3, 0]);
  pair.finish();
});

Deno.test("A promotion refuses while a group would reset its position", async () => {
  const pair = await mirroredPair("out of range");
  await pair.target.administer((broker) => commit(broker, { partition: "t", offset: 0 }));
  await pair.source.administer((broker) => broker.deleteRecords("t", 1));
  await followed(pair, 2);
  await assert.rejects(promote(pair), /outside of the copy.*groups reset.*: g in t/);
  await pair.target.administer((broker) => commit(broker, { partition: "t", offset: 2 }));
  assert.deepEqual((await promote(pair)).warnings, []);
  pair.finish();
});

Deno.test("A forced promotion raises the offsets that the copy's start has passed", async () => {
  const pair = await mirroredPair("trimmed");
  await followed(pair, 1);
  pair.target.network.partition(["n1"], ["s1"]);
  await pair.target.clock.runFor(3000);
  await pair.target.administer((broker) =>
    (broker as ClusterBroker).mirroredTopics.deleteRecords("t", 2)
  );
  const { warnings } = await promote(pair, { isForced: true });
  assert.match(warnings.join(), /not compared with the source: t,.*groups are unknown.*copied: g,/);
  assert.equal(await committed(pair.target, "t"), 2);
  pair.finish();
});

Deno.test("After a failover, the status names all records that only the source has", async () => {
  const pair = await ClusterPair.start("failback", { partitions: 12 });
  const { source, target } = pair;
  await pair.startMirror();
  target.network.partition(["n1"], ["s1"]);
  await promote(pair, { isForced: true });
  await pair.until(({ problems }) => /unknown whether/.test(problems[0]?.text ?? ""));
  for (const each of [source, target]) await each.administer((broker) => broker.register("new"));
  for (let index = 0; index < 12; index++) await pair.produce(partitionName("t", index), "late");
  await pair.produce("new", "late");
  target.network.healAll();
  const { problems } = await pair.until(({ problems }) => problems[0]?.kind === "diverged");
  assert.equal(problems[0]!.names.length, 12);
  assert.deepEqual(problems[1]!.names, ["new/0 from offset 0 to 0"]);
  pair.finish();
});

Deno.test("A promotion names what is writing or open, and then reports a forgotten producer", async () => {
  const pair = await mirroredPair("promotion");
  const { source, target } = pair;
  const write = () =>
    target.administer((broker) => broker.openAppends().append("t", batchOf(["own"])));
  target.clock.after(1500, () => source.machines[0]!.node!.broker.put("t", [Uint8Array.of(1)]));
  await assert.rejects(promote(pair), /producers are still writing to the source: t\/0/);
  const end = await openTransaction(source, "id", { t: [{ key: "k", value: "x" }] });
  await assert.rejects(promote(pair), /the source has open transactions: t\/0 at offset 4/);
  await assert.rejects(write(), /read-only/);
  await end({ isCommit: true });
  await source.administer((broker) => commit(broker, { partition: "t", offset: 6 }));
  await source.administer((broker) => broker.register("new"));
  assert.deepEqual(await promote(pair), { topics: ["t", "new"], groups: 1, warnings: [] });
  assert.deepEqual([await committed(target, "t"), await write()], [6, 6]);
  assert.deepEqual((await promote(pair)).topics, ["t", "new"]);
  await pair.produce("t", "late");
  const { problems, state } = await pair.until(({ problems }) => problems.length > 0);
  assert.match(`${state} ${problems[0]!.text}`, /^promoted .*too late.*t\/0 from offset 6 to 6/);
  pair.finish();
});

Deno.test("A copy that has lost messages is reported, and is promoted after a new copy", async () => {
  const pair = await mirroredPair("salvaged");
  const { administer, machines: [machine] } = pair.target;
  machine!.node!.inspect().metadata.partitions.get("t")!.lost = { first: 0, end: 1 };
  const { problems } = await pair.until(({ problems }) => problems.length > 0);
  assert.match(problems[0]!.advice, /recopy t/);
  await assert.rejects(promote(pair), /copies have lost messages/);
  await administer(({ mirrors }) => mirrors.recopy(MIRROR, ["t"]));
  await pair.assertCopied("t");
  assert.deepEqual((await promote(pair)).topics, ["t"]);
  pair.finish();
});

Deno.test("A forced promotion needs no source, and says what may be missing", async () => {
  const pair = await mirroredPair("forced");
  pair.target.network.partition(["n1"], ["s1"]);
  await assert.rejects(promote(pair), /can't be checked/);
  const { topics, warnings } = await promote(pair, { topics: ["t"], isForced: true });
  assert.deepEqual(topics, ["t"]);
  assert.match(warnings.join(), /last \d\d s may be missing.*not mirrored/);
  pair.finish();
});

Deno.test("A mirror revokes only the ACLs that it has granted", async () => {
  const pair = await ClusterPair.start("acls");
  const { source, target } = pair;
  const acls = ["own", "t"].map((
    name,
  ) => ({ operation: "read", resource: "topic", name, isPrefix: false } as const));
  await target.administer(({ users }) => users.alterAcls("bob", { add: acls.slice(0, 1) }));
  await pair.startMirror({ copiesAcls: true });
  for (const [change, count] of [["add", 2], ["remove", 1]] as const) {
    await source.administer(({ users }) => users.alterAcls("bob", { [change]: acls }));
    await target.clock.runFor(6000);
    assert.deepEqual(
      target.machines[0]!.node!.inspect().metadata.users.acls.get("bob"),
      acls.slice(0, count),
    );
  }
  pair.finish();
});

Deno.test("A mirror copies the ACLs of *, but not those of anonymous", async () => {
  const pair = await ClusterPair.start("wildcard");
  const { source, target } = pair;
  const add = [{ operation: "read", resource: "topic", name: "t", isPrefix: false } as const];
  for (const name of ["*", "anonymous"]) {
    await source.administer(({ users }) => users.alterAcls(name, { add }));
  }
  await pair.startMirror({ copiesAcls: true });
  await target.clock.runFor(6000);
  assert.deepEqual(target.machines[0]!.node!.inspect().metadata.users.acls, new Map([["*", add]]));
  pair.finish();
});

Deno.test("A promotion waits for a leader that is cut off from the Raft leader", async () => {
  const pair = await ClusterPair.start("stale leader", { nodes: 3, partitions: 3 });
  const { administer, clock, network } = pair.target;
  const partitions = ["t", "t/1", "t/2"];
  await pair.startMirror();
  await pair.assertCopied(...partitions);
  // The checks take two seconds, so the node still has its lease when the command commits.
  clock.after(1950, () => network.partition(["n1"], ["n2"]));
  await promote(pair);
  for (const name of partitions) await pair.produce(name, "late");
  await clock.runFor(300);
  network.healAll();
  await clock.runFor(5000);
  for (const name of partitions) {
    assert.equal((await administer((broker) => broker.listOffsets(name))).highWatermark, 0);
  }
  pair.finish();
});

Deno.test("A promotion names a partition that the source adds during its checks", async () => {
  const pair = await mirroredPair("added");
  const { broker } = pair.source.machines[0]!.node!;
  pair.target.clock.after(1500, () => broker.addPartitions("t", 2));
  await assert.rejects(promote(pair), /has just added partitions: t\/1/);
  await promote(pair);
  pair.finish();
});

Deno.test("An excluded copy keeps its messages, and doesn't delay a promotion", async () => {
  const pair = await mirroredPair("excluded");
  await pair.startMirror({ exclude: "t" });
  await pair.target.clock.runFor(1000);
  await pair.produce("t", "d");
  await assert.rejects(promote(pair, { topics: ["t"] }), /topics are excluded/);
  assert.match((await promote(pair)).warnings.join(), /^excluded topics.*: t$/);
  await pair.target.clock.runFor(5000);
  await pair.until(({ problems }) => problems.length === 0);
  assert.equal(
    (await pair.target.administer((broker) => broker.listOffsets("t"))).highWatermark,
    3,
  );
  pair.finish();
});
