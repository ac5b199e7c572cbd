import assert from "node:assert/strict";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { openSegmentOf } from "../../metadata/mod.ts";
import { Placer, placeReplicas } from "./placement.ts";
import { Topology } from "./topology.ts";

/** Available nodes 1, 2, … in these zones. `low` lists the nodes that are low on space. */
function cluster(zones: string, low: readonly number[] = []) {
  const state = stateAfter([...zones].map((zone, i) => ({ ...registration(i + 1), zone })));
  const placer = new Placer({
    metadata: () => state,
    liveness: {
      availableNodes: () => [...state.nodes.keys()],
      storingNodes: () => [...state.nodes.keys()],
      leaderNodes: () => [...state.nodes.keys()],
      isLive: () => true,
    },
    volumes: { of: (id) => ({ sizeBytes: 100, freeBytes: low.includes(id) ? 9 : 50 }) },
  });
  return { state, placer };
}

/**
 * Asserts that each set spans three zones. Returns the ratio of the largest to the smallest replica
 * count.
 */
function imbalanceOf(zones: string, sets: readonly { replicas: readonly number[] }[]): number {
  const counts = [...zones].map(() => 0);
  for (const { replicas } of sets) {
    assert.equal(new Set(replicas.map((id) => zones[id - 1])).size, 3);
    for (const id of replicas) counts[id - 1]!++;
  }
  return Math.max(...counts) / Math.min(...counts);
}

Deno.test("placeReplicas() puts the leader first, and adds nodes up to the replication factor", () => {
  const all = [1, 2, 3, 4];
  const place = (leader: number, replicationFactor: number) =>
    placeReplicas(leader, { available: all, all, replicationFactor });
  assert.equal(new Set(place(2, 3)).size, 3);
  assert.deepEqual(place(1, 1), [1]);
  assert.deepEqual(place(3, 9), [3, 4, 1, 2]);
});

Deno.test("placeReplicas() prefers available nodes, and completes the set with nodes that are down", () => {
  const all = [1, 2, 3, 4];
  assert.deepEqual(placeReplicas(1, { available: [1, 3, 4], all, replicationFactor: 3 }), [
    1,
    3,
    4,
  ]);
  const filled = placeReplicas(1, { available: [1, 4], all, replicationFactor: 3 });
  assert.match(filled.join(), /^1,4,[23]$/);
});

Deno.test("placeReplicas() uses draining nodes if the available ones are not a majority", () => {
  const candidates = { available: [1], all: [1, 3], leaving: [2], replicationFactor: 3 };
  assert.deepEqual(placeReplicas(1, candidates), [1, 2, 3]);
  assert.deepEqual(placeReplicas(1, { ...candidates, available: [1, 3] }), [1, 3]);
  // Only draining nodes are available, so one of them leads.
  const last = { available: [1, 2], all: [3], leaving: [1, 2], replicationFactor: 3 };
  assert.deepEqual(placeReplicas(1, last), [1, 2, 3]);
});

Deno.test("placeReplicas() prefers three live nodes to three zones", () => {
  const all = [1, 2, 3, 4, 5, 6];
  const topology = new Topology(all.map((id) => ({ id, zone: "aabbcc"[id - 1] })));
  const candidates = { available: [1, 2, 3], all, topology, replicationFactor: 3 };
  assert.deepEqual(placeReplicas(1, candidates), [1, 2, 3]);
});

Deno.test("Placer fills 6 and 48 nodes in three zones evenly, however they are numbered", () => {
  for (const perZone of [2, 16]) {
    const byZone = [..."abc"].map((zone) => zone.repeat(perZone)).join("");
    const mixed = "abbcca".repeat(perZone / 2);
    for (const zones of [byZone, "abc".repeat(perZone), mixed]) {
      const wanted = { name: "orders", partitions: 300 * zones.length, replicationFactor: 3 };
      const imbalance = imbalanceOf(zones, cluster(zones).placer.placeFirst(wanted));
      assert.ok(imbalance <= 1.2, `${zones}: ${imbalance}`);
    }
  }
});

Deno.test("Placer spreads the segments of a single partition evenly", () => {
  const { placer, state } = cluster("aabbcc");
  state.apply(creation([1, 3, 5]), []);
  const partition = state.partitions.get("t")!;
  const sets: { replicas: readonly number[] }[] = [];
  for (let i = 0; i < 2000; i++) {
    const { leader: nextLeader, replicas: nextReplicas } = placer.placeNext(partition, {
      leadership: "rotate",
    });
    sets.push({ replicas: nextReplicas });
    const { leaderNodeEpoch: expectedNodeEpoch, number } = openSegmentOf(partition);
    assert.ok(
      state.apply(sealing(number, 0, { expectedNodeEpoch, nextLeader, nextReplicas }), []).ok,
    );
  }
  const imbalance = imbalanceOf("aabbcc", sets);
  assert.ok(imbalance <= 1.2, `${imbalance}`);
});

Deno.test("Placer assigns no replica or leadership to a node that is low on space", () => {
  const { placer, state } = cluster("aabbcc", [1]);
  const first = placer.placeFirst({ name: "t", partitions: 60, replicationFactor: 3 });
  const old = { leader: 1, replicas: [1, 3, 5] };
  state.apply(creation([], { partitions: [old, old] }), []);
  const partition = state.partitions.get("t")!;
  for (
    const { replicas } of [...first, placer.placeNext(partition), placer.placeMany()(partition)]
  ) {
    assert.ok(!replicas.includes(1), `${replicas}`);
  }
});

Deno.test("placeReplicas() uses an impaired node only for its zone, and never as part of the quorum", () => {
  const place = (zones: string, impaired: number[]) => {
    const all = [...zones].map((_, at) => at + 1);
    const topology = new Topology(all.map((id) => ({ id, zone: zones[id - 1] })));
    const available = all.filter((id) => !impaired.includes(id));
    return placeReplicas(1, { all, available, storing: all, replicationFactor: 3, topology });
  };
  assert.deepEqual(place("aabc", [4]), [1, 3, 4]);
  assert.deepEqual(place("aabbc", [3]), [1, 4, 5]);
  assert.deepEqual(place("aabbc", [3, 5]), [1, 4, 5]);
  assert.deepEqual(place("abcd", [2]), [1, 3, 4]);
  assert.equal(place("aaabc", [4, 5]).filter((id) => id > 3).length, 1);
});

Deno.test("Placer.placeFirst() spreads the leaders of topics that are created at once", () => {
  const { placer } = cluster("aaa");
  const leaders = [..."tuvwxy"].map((name) =>
    placer.placeFirst({ name, partitions: 1, replicationFactor: 1 })[0]!.leader
  );
  assert.deepEqual(leaders, [1, 2, 3, 1, 2, 3]);
});
