import assert from "node:assert/strict";
import { batchOf, DiskFullError } from "../../../storage/mod.ts";
import { nextTurn, sleep } from "../../../world/mod.ts";
import type { StreamedBatch } from "./replica.ts";
import { logNameOf, segmentLogName } from "../segment/mod.ts";
import {
  LEADER,
  located,
  sealAt,
  target,
  TestFollower,
} from "../../../tests/helpers/replication/mod.ts";
import { creation, repairing, sealing } from "../../../tests/helpers/metadata/mod.ts";

Deno.test("Replicas.append() appends only at its log end, and reports that position", async () => {
  const holder = await TestFollower.start();
  assert.deepEqual(await holder.append(0, "a", "b"), { end: 2, durable: 2 });
  assert.deepEqual(await holder.append(5, "x"), { end: 2, durable: 2 }, "a gap changes nothing");
  assert.deepEqual(
    await holder.append(0, "a", "b"),
    { end: 2, durable: 2 },
    "a duplicate changes nothing",
  );
  assert.deepEqual(
    await holder.append(1, "b", "c"),
    { end: 3, durable: 3 },
    "only new records are appended",
  );
  assert.equal(holder.store.get(segmentLogName("t", 1))!.endOffset, 3);
});

Deno.test("Replicas.append() pipelines batches in call order", async () => {
  const holder = await TestFollower.start();
  const responses = await Promise.all([
    holder.append(0, "a"),
    holder.append(1, "b"),
    holder.append(2, "c"),
  ]);
  assert.deepEqual(responses.at(-1), { end: 3, durable: 3 });
});

Deno.test("Replicas.probe() waits until the node has determined its uncertain segments", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a");
  holder.drive.kill();
  await holder.open({ isReady: false });
  const probed = [1, 2].map(() => holder.replicas.probe(LEADER, target));
  holder.replicas.start();
  for (const extent of await Promise.all(probed)) assert.deepEqual(extent, { end: 1, durable: 1 });
});

Deno.test("Replicas acknowledges only the leader, and only until a seal starts", async () => {
  const holder = await TestFollower.start();
  assert.equal(await holder.stream(3, target, located(0, "a")), "rejected");
  await holder.append(0, "a");
  assert.equal(await holder.stream(3, target, located(1, "b")), "rejected");
  assert.equal(await holder.stream(LEADER, { ...target, segment: 2 }, located(1, "b")), "failed");
  holder.state.apply({ kind: "beginSeal", ...target }, []);
  assert.equal(await holder.append(0, "a"), "rejected");
  assert.equal(await holder.replicas.probe(LEADER, target), "rejected");
});

Deno.test("Replicas fails appends to an unknown segment only until metadata has it", async () => {
  const holder = await TestFollower.start();
  const later = { name: "UnavailableError" };
  for (const unknown of [{ partition: "t", segment: 2 }, { partition: "u", segment: 1 }]) {
    await assert.rejects(holder.replicas.probe(LEADER, unknown), later);
    assert.equal(await holder.stream(LEADER, unknown, located(0, "a")), "failed");
    assert.equal(holder.store.get(segmentLogName(unknown.partition, unknown.segment)), undefined);
  }
  await holder.append(0, "a");
  holder.drive.kill();
  await holder.open({ isReady: false });
  assert.equal(await holder.append(1, "b"), "failed");
  holder.replicas.start();
  assert.deepEqual(await holder.append(1, "b"), { end: 2, durable: 2 });
  holder.state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  assert.equal(await holder.append(2, "c"), "rejected", "the partition was deleted");
});

Deno.test("Replicas rejects a segment that was assigned to its node after removal", async () => {
  const holder = await TestFollower.start();
  const { state } = holder;
  sealAt(state, 0);
  state.apply({ kind: "drainNode", id: 2 }, []);
  state.apply(repairing(state, "dropReplica", { ...target, node: 2 }), []);
  assert.deepEqual(state.apply({ kind: "removeNode", id: 2 }, []), { ok: true });
  // The node that proposed this seal had not applied the removal.
  const next = { nextLeader: LEADER, nextReplicas: [LEADER, 2, 3] };
  state.apply(sealing(2, 0, { expectedNodeEpoch: "r3", ...next }), []);
  const given = { partition: "t", segment: 3 };
  assert.equal(await holder.stream(LEADER, given, located(0, "a")), "rejected");
  assert.equal(await holder.replicas.probe(LEADER, given), "rejected");
});

Deno.test("Replicas.fence() permanently rejects the leader's appends, including those in flight", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a");
  const inFlight = holder.append(1, "b");
  const response = await holder.replicas.fence(target);
  assert.equal(await inFlight, "rejected");
  assert.deepEqual(
    [response.length, response.isCertain],
    [2, true],
    "it has unacknowledged records",
  );
  assert.equal(await holder.append(2, "c"), "rejected");
  assert.equal(await holder.replicas.probe(LEADER, target), "rejected");
});

Deno.test("Replicas.append() acknowledges no append that a concurrent change has invalidated", async () => {
  const changes: Record<string, (holder: TestFollower) => void> = {
    "the seal has begun": ({ state }) => state.apply({ kind: "beginSeal", ...target }, []),
    "the partition was deleted": ({ state }) =>
      state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []),
    "the node is uncertain": ({ fences }) => {
      void fences.renew([target], () => false);
    },
    "the log is uncertain": ({ store }) => {
      const log = store.get(segmentLogName("t", 1))!;
      Object.defineProperty(log, "certain", { value: false });
    },
  };
  for (const [what, change] of Object.entries(changes)) {
    const holder = await TestFollower.start();
    await holder.append(0, "a");
    const inFlight = holder.append(1, "b");
    change(holder);
    assert.equal(await inFlight, "rejected", what);
  }
});

Deno.test("Replicas.fence() survives a power loss once it has responded", async () => {
  for (const mode of ["lost", "subset", "sectors"] as const) {
    const holder = await TestFollower.start();
    await holder.append(0, "a");
    await holder.replicas.fence(target);
    holder.drive.crash(mode);
    await holder.open();
    assert.equal(await holder.append(1, "b"), "rejected", mode);
    assert.equal((await holder.replicas.fence(target)).length, 1);
  }
});

Deno.test("Replicas.fence() fences immediately, but responds only once certainty is determined", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a");
  holder.drive.kill();
  await holder.open({ isReady: false });
  await assert.rejects(holder.replicas.fence(target), /recovery is in progress/);
  holder.replicas.start();
  assert.equal(await holder.append(1, "b"), "rejected");
  const { length, isCertain } = await holder.replicas.fence(target);
  assert.deepEqual({ length, isCertain }, { length: 1, isCertain: true });
});

Deno.test("Fences.renew() retains the fences of unsealed segments across restarts", async () => {
  const holder = await TestFollower.start();
  const other = { partition: "t", segment: 2 };
  await holder.fences.add(target);
  await holder.fences.add(other);
  await holder.fences.renew([{ partition: "u", segment: 9 }], ({ segment }) => segment === 2);
  holder.drive.crash("lost");
  await holder.open();
  assert.equal(holder.fences.has(logNameOf(target)), true);
  assert.equal(holder.fences.has(logNameOf(other)), false);
  assert.equal(holder.fences.isUncertain(logNameOf({ partition: "u", segment: 9 })), true);
  assert.equal(holder.fences.isCertain, true);
});

Deno.test("An uncertain replica reports that state, serves its records, and rejects appends", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a", "b");
  await holder.fences.renew([target], () => false);
  assert.equal(await holder.append(2, "c"), "rejected");
  const response = await holder.replicas.fence(target);
  assert.deepEqual([response.length, response.isCertain], [2, false]);
});

Deno.test("Replicas truncates records after the sealed length when it applies the seal", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a", "b", "c");
  sealAt(holder.state, 2);
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  await new Promise((resolve) => setTimeout(resolve, 0));
  for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
  assert.equal(holder.store.get(segmentLogName("t", 1))!.endPosition, 2);
  const { length, entries } = await holder.replicas.digest(target);
  assert.deepEqual([length, entries], [2, 2]);
});

Deno.test("Replicas completes the former leader's replica if its disk rolls back records after the seal", async () => {
  const holder = await TestFollower.start();
  const { drive, replicas, state, store } = holder;
  const log = store.create(segmentLogName("t", 1));
  await log.append(located(0, "a").batch);
  drive.fail({ op: "write", code: "NoSpace" });
  // The followers have the record. The local disk is stalled, so the segment is sealed before the
  // write completes.
  const late = log.append(located(1, "b").batch);
  sealAt(state, 2);
  replicas.recheck(state.partitions.get("t")!, 1);
  await assert.rejects(late, DiskFullError);
  assert.equal(log.endPosition, 1);
  while (log.endPosition < 2) await sleep(holder.clock, 10);
});

Deno.test("Replicas.digest() includes only records that survive a power loss", async () => {
  const holder = await TestFollower.start("none");
  await holder.append(0, "a", "b");
  assert.equal((await holder.replicas.digest(target)).length, 2);
  holder.drive.crash("lost");
  await holder.open();
  assert.equal(holder.store.get(segmentLogName("t", 1))?.endPosition, 2);
});

Deno.test("Replicas.complete() copies for a recovery, but nothing beyond a known seal", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a");
  await holder.replicas.fence(target);
  await holder.replicas.complete(target, { from: 3, end: 2 });
  assert.equal((await holder.replicas.digest(target)).length, 2);
  sealAt(holder.state, 2);
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  await assert.rejects(
    holder.replicas.complete(target, { from: 3, end: 3 }),
    /sealed at 2 log records/,
  );
  assert.equal((await holder.replicas.digest(target)).length, 2);
});

Deno.test("Replicas.complete() fails if the partition is deleted during the last append", async () => {
  const holder = await TestFollower.start();
  holder.onCopied = async () => {
    // The copied records are validated, and their append starts.
    for (let turn = 0; turn < 5; turn++) await null;
    holder.state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  };
  await assert.rejects(
    holder.replicas.complete(target, { from: 3, end: 1 }),
    /: segment .+ was deleted/,
  );
  assert.equal((await holder.replicas.digest(target)).length, 1, "it was appended");
});

Deno.test("Replicas.complete() fails if the replica's log is deleted meanwhile", async () => {
  const holder = await TestFollower.start();
  await holder.replicas.complete(target, { from: 3, end: 1 });
  await holder.store.delete(segmentLogName("t", 1));
  await assert.rejects(
    holder.replicas.complete(target, { from: 3, end: 1 }),
    /local replica of .* was deleted/,
  );
});

Deno.test("Replicas.complete() truncates a stale replica that had left the replica set to the sealed length", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a", "never acknowledged");
  // The node was down, and applies all of these changes together.
  sealAt(holder.state, 1);
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 2 }), []);
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  await holder.replicas.complete(target, { from: 3, end: 1 });
  assert.equal((await holder.replicas.digest(target)).length, 1);
});

Deno.test("ReplicaCleaner.collectGarbage() drops the fences of ended segments once they are the majority", async () => {
  const holder = await TestFollower.start();
  const fenced = async (): Promise<number[]> => {
    await holder.replicas.cleaner.collectGarbage();
    return holder.fences.fenced.map(({ segment }) => segment);
  };
  await holder.replicas.fence(target);
  assert.deepEqual(await fenced(), [1]);
  holder.endedBefore = 2;
  await holder.fences.add({ ...target, segment: 2 });
  assert.deepEqual(await fenced(), [1, 2], "one of two");
  holder.endedBefore = 3;
  const added = holder.fences.add({ ...target, segment: 3 });
  await fenced();
  await added;
  holder.drive.crash("lost");
  await holder.open();
  assert.deepEqual(await fenced(), [3]);
});

Deno.test("ReplicaCleaner.collectGarbage() retains a copy that a repair may be about to register", async () => {
  const holder = await TestFollower.start();
  const partition = () => holder.state.partitions.get("t")!;
  const name = segmentLogName("t", 1);
  await holder.append(0, "a");
  sealAt(holder.state, 1);
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 2 }), []);
  holder.replicas.partitionChanged(partition(), null);
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name), undefined, "other nodes hold it");
  await holder.replicas.complete(target, { from: 3, end: 1 });
  // The replica set changes again, on other nodes.
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 1 }), []);
  holder.replicas.partitionChanged(partition(), null);
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name)?.endPosition, 1);
  // The comparison may take a minute, and the following command also takes time.
  const nowMs = holder.clock.nowMs.bind(holder.clock);
  holder.clock.nowMs = () => nowMs() + 60_000 + 5000;
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name)?.endPosition, 1);
  holder.clock.nowMs = () => nowMs() + 75_000;
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name), undefined);
});

Deno.test("ReplicaCleaner.collectGarbage() deletes a copy that was never registered, even if nothing else changes", async () => {
  const holder = await TestFollower.start();
  const name = segmentLogName("t", 1);
  sealAt(holder.state, 1);
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 2 }), []);
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  await holder.replicas.complete(target, { from: 3, end: 1 });
  const nowMs = holder.clock.nowMs.bind(holder.clock);
  holder.clock.nowMs = () => nowMs() + 75_000;
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name)?.endPosition, undefined);
});

Deno.test("ReplicaCleaner.collectGarbage() retains a copy while any call is still writing it", async () => {
  const holder = await TestFollower.start();
  const name = segmentLogName("t", 1);
  sealAt(holder.state, 2);
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 2 }), []);
  holder.replicas.partitionChanged(holder.state.partitions.get("t")!, null);
  // The first call fails halfway. The second resumes from there, and runs for a long time.
  const chunks = [
    () => Promise.resolve(located(0, "a")),
    () => Promise.reject<StreamedBatch>(new Error("the connection broke")),
    () => new Promise<StreamedBatch>(() => {}),
  ];
  holder.copyRecords = () => chunks.shift()!();
  const first = holder.replicas.complete(target, { from: 3, end: 2 });
  holder.replicas.complete(target, { from: 3, end: 2 });
  await assert.rejects(first, /broke/);
  const nowMs = holder.clock.nowMs.bind(holder.clock);
  holder.clock.nowMs = () => nowMs() + 75_000;
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name)?.endPosition, 1);
});

Deno.test("ReplicaCleaner.collectGarbage() yields to the event loop, and retains concurrent copies", async () => {
  const holder = await TestFollower.start();
  const { clock, replicas, state, store } = holder;
  for (let i = 0; i < 1000; i++) store.create(`other/${i}`);
  const name = segmentLogName("t", 1);
  await holder.append(0, "a");
  sealAt(state, 1);
  state.apply(repairing(state, "dropReplica", { ...target, node: 2 }), []);
  replicas.partitionChanged(state.partitions.get("t")!, null);
  const collected = replicas.cleaner.collectGarbage();
  await nextTurn(clock);
  // A repair moves the segment back to this node. Metadata records that only after the copy.
  await replicas.complete(target, { from: 3, end: 1 });
  await collected;
  assert.equal(store.get(name)?.endPosition, 1);
});

Deno.test("ReplicaCleaner.collectGarbage() retains a copy from the previous process for the same duration", async () => {
  const holder = await TestFollower.start();
  const name = segmentLogName("t", 1);
  sealAt(holder.state, 1);
  holder.state.apply(repairing(holder.state, "dropReplica", { ...target, node: 2 }), []);
  await holder.replicas.complete(target, { from: 3, end: 1 });
  holder.drive.kill();
  await holder.open();
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name)?.endPosition, 1);
  const nowMs = holder.clock.nowMs.bind(holder.clock);
  holder.clock.nowMs = () => nowMs() + 75_000;
  await holder.replicas.cleaner.collectGarbage();
  assert.equal(holder.store.get(name), undefined);
});

Deno.test("Replicas.fence() finds the cursor in the last control record", async () => {
  const holder = await TestFollower.start();
  const { encodeMove, NO_CONTROL } = await import("../segment/mod.ts");
  const record = batchOf(encodeMove(NO_CONTROL, 41), "control");
  await holder.append(0, "a");
  await holder.stream(LEADER, target, {
    position: 1,
    batch: record,
    committed: 0,
    transactions: NO_CONTROL.transactions,
  });
  const response = await holder.replicas.fence(target);
  assert.deepEqual([response.length, response.entries, response.cursor], [2, 1, 41]);
});

Deno.test("Replicas.committedMessageCount() is the leader's count, capped at the log end, and never decreases", async () => {
  const holder = await TestFollower.start();
  const stream = (committed: number, position: number, ...entries: string[]) =>
    holder.stream(LEADER, target, { ...located(position, ...entries), committed });
  assert.equal(holder.replicas.committedMessageCount(target), 0);
  await stream(0, 0, "a", "b");
  assert.equal(holder.replicas.committedMessageCount(target), 0);
  // Missing records don't count. An empty batch only propagates the count.
  assert.deepEqual(await stream(9, 2), { end: 2, durable: 2 });
  assert.equal(holder.replicas.committedMessageCount(target), 2);
  await stream(1, 2, "c");
  assert.equal(holder.replicas.committedMessageCount(target), 3);
  assert.equal(await holder.stream(3, target, { ...located(3), committed: 99 }), "rejected");
  assert.equal(holder.replicas.committedMessageCount(target), 3);
});

Deno.test("Replicas.fence() fails for a deleted partition, and creates no replica", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a", "b");
  const asked = holder.replicas.fence(target);
  holder.state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  await assert.rejects(asked, /: segment .+ was deleted/);
  await holder.replicas.cleaner.segmentsRemoved("t");
  await assert.rejects(holder.replicas.fence(target), /: segment .+ was deleted/);
  assert.equal(holder.store.get(segmentLogName("t", 1)), undefined);
});

Deno.test("ReplicaCleaner.segmentsRemoved() scans the logs once for all topics that are deleted together", async () => {
  const holder = await TestFollower.start();
  const { clock, replicas, state, store } = holder;
  const topics = ["t", "u", "v", "later1", "later2"];
  for (const topic of topics) {
    state.apply(creation([LEADER, 2, 3], { topic }), []);
    await holder.stream(LEADER, { partition: topic, segment: 1 }, located(0, "a"));
  }
  let looks = 0;
  const list = store.list.bind(store);
  store.list = () => {
    looks++;
    return list();
  };
  const remove = (topic: string) => {
    state.apply({ kind: "deleteTopic", topic, topicEpoch: 1 }, []);
    return replicas.cleaner.segmentsRemoved(topic);
  };
  await Promise.all(topics.slice(0, 3).map(remove));
  assert.equal(looks, 1);
  // A client that deletes thousands of topics sequentially must not wait for a scan each time.
  const nowMs = clock.nowMs();
  clock.nowMs = () => nowMs;
  await Promise.all([remove("later1"), nextTurn(clock).then(() => remove("later2"))]);
  assert.equal(looks, 2);
  for (const topic of topics) assert.equal(store.get(segmentLogName(topic, 1)), undefined);
});

Deno.test("Replicas.partitionChanged() deletes the replica of a segment that was sealed empty", async () => {
  const holder = await TestFollower.start();
  const { replicas, state, store } = holder;
  // A deposed leader sent a message that never reached a write quorum.
  await holder.append(0, "a");
  const inFlight = holder.append(1, "b");
  sealAt(state, 0);
  replicas.partitionChanged(state.partitions.get("t")!, 1);
  assert.equal(store.get(segmentLogName("t", 1)), undefined);
  assert.equal(await inFlight, "failed");
  assert.equal(await holder.append(0, "a"), "rejected");
  assert.equal(await replicas.probe(LEADER, target), "rejected");
  await assert.rejects(replicas.fence(target), /: segment .+ was deleted/);
  assert.equal(store.get(segmentLogName("t", 1)), undefined, "nothing brings it back");
});

Deno.test("ReplicaCleaner.deleteObsolete() logs no warning after the node has stopped", async () => {
  const holder = await TestFollower.start();
  await holder.append(0, "a");
  holder.state.apply({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, []);
  await holder.store.close();
  await holder.replicas.cleaner.deleteObsolete([segmentLogName("t", 1)], "t");
  assert.deepEqual(holder.logged, []);
});
