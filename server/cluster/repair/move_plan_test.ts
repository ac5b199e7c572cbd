import assert from "node:assert/strict";
import fc from "fast-check";
import {
  creation,
  registration,
  repairing,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import { Topology, type Volume } from "../placement/mod.ts";
import { MovePlan, newestFirst } from "./move_plan.ts";

const GB = 1e9;

/**
 * A node for each letter, in that zone, and one partition with a sealed segment of 1 GB for each
 * replica set.
 */
function stateWith(zones: string, sets: readonly number[][]): MetadataState {
  const state = stateAfter([
    ...[...zones].map((_, i) => registration(i + 1)),
    creation([1], { replicationFactor: sets[0]!.length }),
    ...sets.map((_, i) => sealing(i + 1, 1, { expectedNodeEpoch: "r1", nextReplicas: [1] })),
  ]);
  for (const [i, zone] of [...zones].entries()) state.nodes.get(i + 1)!.zone = zone;
  for (const [i, set] of sets.entries()) {
    Object.assign(sealedOf(state)[i]!, { replicas: state.shared(set), bytes: GB });
  }
  return state;
}

const sealedOf = (state: MetadataState) => state.partitions.get("t")!.segments.slice(0, -1);
const heldBy = (state: MetadataState, node: number) =>
  sealedOf(state).filter(({ replicas }) => replicas.includes(node)).length;
const holdings = (state: MetadataState) => [...state.nodes.keys()].map((id) => heldBy(state, id));

/**
 * Applies plans until no move is left, and returns the number of moves. Asserts that none reduces
 * the zone count.
 */
function rebalance(state: MetadataState, volumeOf?: (node: number) => Volume): number {
  const nodes = [...state.nodes.keys()];
  const partition = state.partitions.get("t")!;
  for (let moves = 0, isBalancing = false;;) {
    const topology = new Topology(state.nodes.values(), volumeOf);
    const parts = { topology, sources: nodes, targets: nodes, isBalancing, imbalanceBytesMin: 0 };
    const plan: MovePlan = new MovePlan(parts);
    const segments = [...newestFirst(state)].flatMap(({ segment }) => segment ?? []);
    for (const segment of segments) plan.count(partition, segment, true);
    isBalancing = plan.moves.length === 0;
    if (isBalancing) {
      for (const segment of segments) plan.balance(partition, segment);
    }
    if (plan.moves.length === 0) return moves;
    for (const { from, segment, to } of plan.moves) {
      const zones = () => zoneCount(topology, partition.segments[segment - 1]!.replicas);
      const before = zones();
      state.apply(repairing(state, "addReplica", { segment, node: to }), []);
      state.apply(repairing(state, "dropReplica", { segment, node: from }), []);
      assert.ok(zones() >= before, "a move has lowered the number of zones");
      assert.ok(++moves < 10 * segments.length, "segments move in circles");
    }
  }
}

Deno.test("MovePlan fills added nodes, and moves each replica at most once", () => {
  for (const zones of ["aaaaaa", "abcabc"]) {
    const state = stateWith(zones, Array(200).fill([1, 2, 3]));
    const moves = rebalance(state);
    for (const held of holdings(state)) assert.ok(Math.abs(held - 100) <= 3, `${holdings(state)}`);
    assert.ok(moves <= 300, `${moves} moves`);
    assert.equal(rebalance(state), 0);
  }
});

Deno.test("MovePlan ignores load differences below 10%", () => {
  assert.equal(rebalance(stateWith("aa", [...Array(100).fill([1]), ...Array(91).fill([2])])), 0);
});

Deno.test("MovePlan never reduces the number of zones, reaches the maximum, and terminates", async () => {
  const sets = fc.array(fc.shuffledSubarray([1, 2, 3, 4, 5, 6], { minLength: 3, maxLength: 3 }), {
    minLength: 1,
    maxLength: 40,
    size: "max",
  });
  const zones = fc.constantFrom("abcccc", "aabbcc", "aaaaab", "abcdef");
  await fc.assert(fc.property(zones, sets, (zones, sets) => {
    const state = stateWith(zones, sets);
    const topology = new Topology(state.nodes.values());
    rebalance(state);
    for (const { replicas } of sealedOf(state)) {
      assert.equal(zoneCount(topology, replicas), Math.min(3, new Set(zones).size));
    }
  }));
});

Deno.test("MovePlan doesn't empty the only node of a zone, however full it is", () => {
  const state = stateWith("abccc", Array(30).fill([1, 2, 3]));
  rebalance(state);
  assert.deepEqual(holdings(state), [30, 30, 10, 10, 10]);
});

Deno.test("MovePlan weights nodes by volume size, and relieves one that is low on space", () => {
  const state = stateWith("aa", Array(90).fill([1]));
  const volumes = (otherBytes: number) => (node: number) => {
    const sizeBytes = node * 100 * GB;
    const usedBytes = heldBy(state, node) * GB;
    return { sizeBytes, freeBytes: sizeBytes - usedBytes - (node === 1 ? otherBytes : 0) };
  };
  rebalance(state, volumes(0));
  assert.deepEqual(holdings(state), [30, 60]);
  rebalance(state, volumes(70 * GB));
  assert.deepEqual(holdings(state), [20, 70]);
});

Deno.test("MovePlan moves segments to their assigned nodes, and not away from them", () => {
  const state = stateWith("aaaa", Array(10).fill([1, 2]));
  state.partitions.get("t")!.assigned = [2, 3];
  assert.equal(rebalance(state), 10);
  assert.deepEqual(holdings(state), [0, 10, 10, 0]);
});

function zoneCount(topology: Topology, nodes: readonly number[]): number {
  return new Set(nodes.map((id) => topology.zoneOf(id))).size;
}
