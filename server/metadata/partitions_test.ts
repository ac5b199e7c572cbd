import assert from "node:assert/strict";
import { NO_QUOTA } from "../common/mod.ts";
import type { Command } from "./command.ts";
import { MetadataMachine } from "./machine.ts";
import type { Change } from "./outcome.ts";
import { decodeSnapshot, encodeSnapshot } from "./snapshot.ts";
import {
  CLUSTER_PARTITIONS_MAX,
  logStartOffsetOf,
  type MetadataState,
  segmentAt,
} from "./state.ts";
import { creation, registration, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";

const on = (leader: number) => ({ leader, replicas: [1, 2] });

/** Topic `t` with three partitions, led by nodes 1, 2 and 1. */
function threePartitions(): MetadataState {
  const create = creation([1, 2], { partitions: [on(1), on(2), on(1)] });
  return stateAfter([registration(1), registration(2), create]);
}

/** Seals a segment of a partition with five messages. Node 1 leads the next one. */
function seal(partition: string, segment: number, leader: number, fields = {}): Command {
  const expectedNodeEpoch = `r${leader}`;
  return sealing(segment, 5, { partition, expectedNodeEpoch, nextReplicas: [1, 2], ...fields });
}

const apply = (state: MetadataState, command: Command) => {
  const changes: Change[] = [];
  assert.deepEqual(state.apply(command, changes), { ok: true });
  return changes;
};

/** The numbers of all segments, by partition. */
const segmentsOf = (state: MetadataState) =>
  Object.fromEntries(
    [...state.partitions.values()].map((
      { name, segments },
    ) => [name, segments.map(({ number }) => number)]),
  );

Deno.test("MetadataState.apply() creates and deletes a topic with all its partitions", () => {
  const state = threePartitions();
  assert.deepEqual(segmentsOf(state), { t: [1], "t/1": [1], "t/2": [1] });
  const changes = apply(state, { kind: "deleteTopic", topic: "t", topicEpoch: 1 });
  assert.deepEqual(segmentsOf(state), {});
  assert.deepEqual(changes.at(-1), { kind: "gone", partition: null });
  assert.ok(state.isGone({ partition: "t/2", segment: 1 }));
});

Deno.test("MetadataState.apply() never reuses a segment number after partition changes", () => {
  const state = threePartitions();
  apply(state, seal("t/2", 1, 1));
  apply(state, seal("t/2", 2, 1));
  apply(state, { kind: "deleteTopic", topic: "t", topicEpoch: 1 });
  // Partition 2 had segment 3, and no longer exists. When it is added again, it gets new segment
  // numbers.
  const again = creation([1], { firstSegment: state.firstSegmentOf("t") });
  apply(state, again);
  const add = { kind: "addPartitions" as const, addedMs: 0, topic: "t", topicEpoch: 4, from: 1 };
  apply(state, { ...add, partitions: [on(1), on(1)] });
  assert.deepEqual(segmentsOf(state), { t: [4], "t/1": [4], "t/2": [4] });
  assert.ok(state.isGone({ partition: "t/2", segment: 3 }));
  assert.ok(!state.isGone({ partition: "t/2", segment: 4 }));
  assert.ok(!state.isGone({ partition: "t/9", segment: 4 }), "it may be added");
});

Deno.test("MetadataState.apply() adds partitions once, and only to the named topic", () => {
  const state = threePartitions();
  const add = { kind: "addPartitions" as const, addedMs: 0, topic: "t", topicEpoch: 1, from: 3 };
  for (const command of [add, add, { ...add, from: 4, topicEpoch: 2 }]) {
    apply(state, { ...command, partitions: [on(2)] });
  }
  assert.deepEqual(Object.keys(segmentsOf(state)), ["t", "t/1", "t/2", "t/3"]);
});

Deno.test("MetadataState counts the partitions that each node leads, also after a snapshot", () => {
  const state = threePartitions();
  apply(state, creation([2], { topic: "u" }));
  apply(state, seal("t/1", 1, 2));
  const check = (state: MetadataState) =>
    assert.deepEqual(
      [state.topics.get("t")!.leads, state.leads].map((leads) => [leads.of(1), leads.of(2)]),
      [[3, 0], [3, 1]],
    );
  check(state);
  check(decodeSnapshot(encodeSnapshot(state)));
  apply(state, { kind: "deleteTopic", topic: "t", topicEpoch: 1 });
  assert.deepEqual([state.leads.of(1), state.leads.of(2)], [0, 1]);
});

Deno.test("MetadataState.apply() sets the log start offset exactly, and deletes the segments below it", () => {
  const state = threePartitions();
  apply(state, seal("t/1", 1, 2));
  apply(state, seal("t/1", 2, 1));
  const partition = state.partitions.get("t/1")!;
  const hide = { kind: "trimPartition" as const, partition: "t/1", firstSegment: 2 };
  apply(state, { ...hide, firstOffset: 7 });
  assert.equal(logStartOffsetOf(partition), 7);
  assert.deepEqual(partition.segments.map(({ number }) => number), [2, 3]);
  assert.equal(partition.cursor, 7);
  assert.throws(() => segmentAt(partition, 6), /log start offset 7/);
  apply(state, { ...hide, firstOffset: 6 });
  assert.equal(logStartOffsetOf(partition), 7, "nothing comes back");
  const restored = decodeSnapshot(encodeSnapshot(state));
  assert.deepEqual(restored, state);
});

Deno.test("MetadataState.apply() deletes no records of a recreated topic, or at the offsets of lost messages", () => {
  const state = threePartitions();
  const hide = { kind: "trimPartition" as const, partition: "t", firstSegment: 1 };
  apply(state, { ...hide, firstOffset: 9 });
  const partition = state.partitions.get("t")!;
  assert.equal(logStartOffsetOf(partition), 9);
  // Only five of the nine messages survived.
  apply(state, { kind: "beginSeal", partition: "t", segment: 1 });
  apply(state, seal("t", 1, 1, { expectedNodeEpoch: null, mayHaveLost: true }));
  assert.equal(logStartOffsetOf(partition), 5);
  apply(state, { kind: "deleteTopic", topic: "t", topicEpoch: 1 });
  apply(state, creation([1], { firstSegment: 3 }));
  apply(state, { ...hide, firstOffset: 9 });
  assert.equal(logStartOffsetOf(state.partitions.get("t")!), 0);
});

Deno.test("PartitionInfo.producersSegment is the last segment with producer state, until it is trimmed", () => {
  const state = threePartitions();
  const partition = state.partitions.get("t")!;
  const known = () => partition.producersSegment;
  assert.equal(known(), null);
  apply(state, seal("t", 1, 1, { hasProducers: true, timestampMsMax: 99 }));
  assert.equal(partition.segments[0]!.timestampMsMax, 99);
  apply(state, seal("t", 2, 1));
  assert.equal(known(), 1);
  // A client's trim leaves that segment to the leader, which first copies the producer state to the
  // open segment.
  const trim = { kind: "trimPartition" as const, partition: "t", firstSegment: 3 };
  apply(state, { ...trim, firstOffset: 10 });
  assert.deepEqual([known(), logStartOffsetOf(partition)], [1, 10]);
  assert.deepEqual(partition.segments.map(({ number }) => number), [1, 2, 3]);
  apply(state, { ...trim, firstOffset: 0 });
  assert.deepEqual([known(), logStartOffsetOf(partition)], [null, 10]);
  assert.deepEqual(partition.segments.map(({ number }) => number), [3]);
});

Deno.test("MetadataMachine.isPermanentlyEnded() covers the partitions of deleted topics", () => {
  const state = threePartitions();
  apply(state, seal("t/1", 1, 2));
  apply(state, { kind: "deleteTopic", topic: "t", topicEpoch: 1 });
  apply(state, creation([1], { firstSegment: 3, settings: {} }));
  const machine = new MetadataMachine();
  machine.restore(encodeSnapshot(state), 1);
  machine.snapshotIsDurable(1);
  assert.ok(machine.isPermanentlyEnded({ partition: "t/1", segment: 2 }));
  assert.ok(!machine.isPermanentlyEnded({ partition: "t/1", segment: 3 }));
});

const many = (count: number) => Array(count).fill(on(1));

Deno.test("MetadataState.apply() limits each owner to a fair share of the partitions, also after a restart", () => {
  const all = CLUSTER_PARTITIONS_MAX;
  let state = stateAfter([registration(1), registration(2)]);
  const created = (topic: string, owner: string, count: number) =>
    state.apply(creation([1], { topic, owner, partitions: many(count) }), []);
  assert.deepEqual(created("m1", "mallory", 2 * all / 3), { ok: true });
  const refused = created("m2", "mallory", 1);
  assert.ok(!refused.ok && /owned by mallory/.test(refused.reason));
  assert.ok(!state.topics.has("m2"));
  assert.deepEqual(created("a", "alice", Math.floor(2 * all / 9)), { ok: true });
  const add = {
    kind: "addPartitions" as const,
    addedMs: 0,
    topic: "a",
    topicEpoch: 1,
    from: Math.floor(2 * all / 9),
  };
  assert.ok(!state.apply({ ...add, partitions: [on(1)] }, []).ok);
  state = decodeSnapshot(encodeSnapshot(state));
  assert.ok(!created("m2", "mallory", 1).ok);
  assert.deepEqual(created("$own", "", 1), { ok: true });
  apply(state, { kind: "deleteTopic", topic: "m1", topicEpoch: 1 });
  assert.deepEqual(created("m2", "mallory", 1), { ok: true });
  assert.deepEqual(state.apply({ ...add, partitions: [on(1)] }, []), { ok: true });
});

Deno.test("MetadataState.apply() lets a quota override the fair share, but never the cluster limit", () => {
  const state = stateAfter([registration(1), registration(2)]);
  const quota = { ...NO_QUOTA, partitions: CLUSTER_PARTITIONS_MAX };
  const user = { credentials: [], expectedVersion: null, secret: new Uint8Array(1) };
  apply(state, { kind: "putUser", name: "batch", quota, ...user });
  const partitions = many(CLUSTER_PARTITIONS_MAX - 1);
  apply(state, creation([1], { topic: "a", owner: "batch", partitions }));
  apply(state, creation([1], { topic: "b", partitions: many(1) }));
  for (const owner of ["", "alice", "batch"]) {
    assert.ok(!state.apply(creation([1], { topic: "c", owner }), []).ok, owner);
  }
});
