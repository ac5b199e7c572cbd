import assert from "node:assert/strict";
import { type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { firstLeaders, nextLeader, rotatingLeader, stickyLeader } from "./leader_balance.ts";

Deno.test("nextLeader() returns the available nodes round-robin by id", () => {
  assert.equal(nextLeader(1, [3, 1, 2]), 2);
  assert.equal(nextLeader(2, [3, 1, 2]), 3);
  assert.equal(nextLeader(3, [3, 1, 2]), 1);
  assert.equal(nextLeader(10, [2, 9, 10]), 2);
});

Deno.test("nextLeader() skips dead nodes, and returns the same node only if no other is available", () => {
  assert.equal(nextLeader(1, [1, 3]), 3);
  assert.equal(nextLeader(1, [1]), 1);
});

/** Moves each partition that the node leads to its next leader, sequentially. */
function takeOver(state: MetadataState, node: number, available: readonly number[]): number[] {
  for (const partition of state.partitions.values()) {
    const { leader, number } = openSegmentOf(partition);
    if (leader !== node) continue;
    const nextLeader = rotatingLeader(node, { available, leads: state.leads });
    const next = { partition: partition.name, nextLeader, nextReplicas: [nextLeader] };
    assert.ok(state.apply(sealing(number, 0, next), []).ok);
  }
  return [1, 2, 3].map((id) => state.leads.of(id));
}

/** Single-partition topics, of which three nodes lead 100 each. */
function singleTopics(): MetadataState {
  return stateAfter(
    Array.from({ length: 300 }, (_, i) => creation([1 + i % 3], { topic: `t${i}` })),
  );
}

Deno.test("rotatingLeader() spreads a node's partitions, including during a rolling restart", () => {
  const state = singleTopics();
  for (const gone of [1, 2, 3]) {
    const counts = takeOver(state, gone, [1, 2, 3].filter((id) => id !== gone));
    assert.ok(Math.max(...counts) <= 1.1 * 150 + 2, `without node ${gone}: ${counts}`);
  }
});

Deno.test("rotatingLeader() leaves partitions on a quickly restarted node rather than overload the others", () => {
  const counts = takeOver(singleTopics(), 1, [1, 2, 3]);
  assert.ok(Math.max(...counts) <= 1.1 * 100 + 2, `${counts}`);
});

Deno.test("firstLeaders() assigns round-robin, starting with the least loaded nodes", () => {
  const available = [3, 1, 2];
  assert.deepEqual([0, 1, 2, 3].flatMap((turn) => firstLeaders(1, { available, turn })), [
    1,
    2,
    3,
    1,
  ]);
  assert.deepEqual(firstLeaders(7, { available, turn: 1 }), [2, 3, 1, 2, 3, 1, 2]);
  const { leads } = topicLedBy([1, 1, 2]).topics.get("t")!;
  assert.deepEqual(firstLeaders(4, { available, leads, turn: 0 }), [3, 2, 3, 1]);
});

/** Topic `t` with one partition for each of these leaders. */
function topicLedBy(leaders: readonly number[]): MetadataState {
  const partitions = leaders.map((leader) => ({ leader, replicas: [leader] }));
  return stateAfter([creation([1], { partitions })]);
}

Deno.test("stickyLeader() keeps the leader, and spreads the partitions of a node that is down", () => {
  const { leads, partitions } = topicLedBy(Array.from({ length: 40 }, (_, i) => 1 + i % 4));
  const after = (available: readonly number[]) => {
    const leaders = [...partitions.values()].map((partition) => stickyLeader(partition, available));
    return available.map((id) => leaders.filter((leader) => leader === id).length);
  };
  assert.deepEqual(after([1, 2, 3, 4]), [1, 2, 3, 4].map((id) => leads.of(id)));
  assert.deepEqual(after([1, 2, 3]).sort(), [13, 13, 14]);
});
