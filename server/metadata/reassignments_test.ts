import assert from "node:assert/strict";
import { creation, registration, sealing } from "../../tests/helpers/metadata/mod.ts";
import { type CommandOf, decodeCommand, encodeCommand } from "./command.ts";
import { decodeSnapshot, encodeSnapshot } from "./snapshot.ts";
import { MetadataState } from "./state.ts";

/** Topic `t`: two partitions that are assigned to node 1. The first has a sealed segment. */
function setUp() {
  const state = new MetadataState();
  const first = { leader: 1, replicas: [1], assigned: [1] };
  state.apply(creation([1], { partitions: [first, first] }), []);
  state.apply(sealing(1, 5), []);
  const topic = state.topics.get("t")!;
  const reassign = (fields: Partial<CommandOf<"reassignTopic">>) => {
    const command = encodeCommand({
      kind: "reassignTopic",
      topic: "t",
      topicEpoch: 1,
      replicationFactor: 3,
      expectedReassignments: topic.reassignments,
      assignments: [],
      ...fields,
    });
    return state.apply(decodeCommand(command), []).ok;
  };
  return { reassign, state, topic };
}

Deno.test("reassignTopic changes the target assignment, but no segment's replica set", () => {
  const { reassign, state, topic } = setUp();
  assert.ok(reassign({ assignments: [{ index: 0, nodes: [3, 2, 1] }] }));
  for (const each of [topic, decodeSnapshot(encodeSnapshot(state)).topics.get("t")!]) {
    assert.deepEqual([each.replicationFactor, each.reassignments], [3, 1]);
    assert.deepEqual(each.partitions.map(({ assigned }) => assigned), [[3, 2, 1], undefined]);
    const sets = each.partitions.flatMap(({ segments }) =>
      segments.map(({ replicas }) => replicas)
    );
    assert.deepEqual(sets, [[1], [1], [1]]);
  }
});

Deno.test("reassignTopic is rejected if it is retried after a later reassignment", () => {
  const { reassign, topic } = setUp();
  const lowering = { expectedReassignments: 0, replicationFactor: 2 };
  assert.ok(reassign(lowering) && reassign({ replicationFactor: 3 }));
  assert.equal(reassign(lowering), false);
  assert.equal(topic.replicationFactor, 3);
});

Deno.test("reassignTopic changes nothing if any part of it is invalid", () => {
  const { reassign, state } = setUp();
  const before = encodeSnapshot(state);
  const good = { index: 0, nodes: [1, 2, 3] };
  assert.equal(reassign({ topicEpoch: 2 }), false);
  assert.equal(reassign({ replicationFactor: 0 }), false);
  assert.equal(reassign({ assignments: [good, { ...good, index: 2 }] }), false);
  assert.equal(reassign({ assignments: [good, { index: 1, nodes: [1] }] }), false);
  assert.deepEqual(encodeSnapshot(state), before);
});

Deno.test("addPartitions ignores an assignment for an earlier replication factor", () => {
  const { reassign, state, topic } = setUp();
  reassign({});
  const partitions = [{ leader: 1, replicas: [1], assigned: [1] }];
  state.apply(
    { kind: "addPartitions", addedMs: 0, topic: "t", topicEpoch: 1, from: 2, partitions },
    [],
  );
  assert.equal(topic.partitions[2]!.assigned, undefined);
});

Deno.test("removeNode clears only the assignments that name the node", () => {
  const { reassign, state, topic } = setUp();
  for (const id of [1, 2, 3]) state.apply(registration(id), []);
  const assignments = [{ index: 0, nodes: [3, 1] }, { index: 1, nodes: [2, 1] }];
  assert.ok(reassign({ replicationFactor: 2, assignments }));
  for (const kind of ["drainNode", "removeNode"] as const) {
    assert.ok(state.apply({ kind, id: 3 }, []).ok);
  }
  assert.deepEqual(topic.partitions.map(({ assigned }) => assigned), [undefined, [2, 1]]);
});

Deno.test("A raised factor marks only fully replicated segments, and snapshots retain the mark", () => {
  const { reassign, state, topic } = setUp();
  topic.replicationFactor = 2;
  topic.partitions[0]!.segments[0]!.replicas = state.shared([1, 2]);
  assert.ok(reassign({ replicationFactor: 3 }));
  const { segments } = decodeSnapshot(encodeSnapshot(state)).topics.get("t")!.partitions[0]!;
  assert.deepEqual(segments.map((each) => [each.count, each.isFactorRaised]), [
    [5, true],
    [null, undefined],
  ]);
});
