import assert from "node:assert/strict";
import fc from "fast-check";
import { type NodeLocation, Topology } from "./topology.ts";

const KEY = { partition: "t", segment: 1 };

/**
 * Nodes 1, 2, … where `a1` means zone a, host 1. `free` is the free percentage by node, 100 by
 * default.
 */
function topologyOf(places: string, free: Record<number, number> = {}): Topology {
  return new Topology(
    places.split(" ").map(([zone, machine], i) => ({
      id: i + 1,
      zone: zone === "-" ? undefined : zone,
      machine,
    })),
    (id) => ({ sizeBytes: 100, freeBytes: free[id] ?? 100 }),
  );
}

/**
 * Random nodes in up to four zones, the nodes that are low on space, and a replica set with at
 * least two of them.
 */
const clusters = fc.array(
  fc.record({
    zone: fc.constantFrom("a", "b", "c", "d"),
    machine: fc.constantFrom("1", "2", "3"),
    freeBytes: fc.constantFrom(5, 50, 90),
  }),
  { minLength: 2, maxLength: 8 },
).chain((places) => {
  const nodes = places.map((place, i) => ({ ...place, id: i + 1 }));
  const ids = nodes.map(({ id }) => id);
  const topology = new Topology(nodes, (id) => ({ ...nodes[id - 1]!, sizeBytes: 100 }));
  return fc.shuffledSubarray(ids, { minLength: 2 }).map((replicas) => ({
    nodes,
    ids,
    topology,
    replicas,
  }));
});

/**
 * Reference cost of a set: pairs on one host, pairs in one zone, and nodes that are low on space.
 */
function faultsOf(set: readonly (NodeLocation & { freeBytes: number })[]): number {
  const pairs = set.flatMap((a, i) =>
    set.slice(0, i).filter((b) => a.zone === b.zone).map((b) => [a, b])
  );
  const onMachine = pairs.filter(([a, b]) => a!.machine === b!.machine);
  return 1e6 * onMachine.length + 1e3 * pairs.length +
    set.filter(({ freeBytes }) => freeBytes < 10).length;
}

function subsetsOf<T>(all: readonly T[], size: number): T[][] {
  if (size === 0) return [[]];
  return all.flatMap((first, i) =>
    subsetsOf(all.slice(i + 1), size - 1).map((rest) => [first, ...rest])
  );
}

Deno.test("Topology finds the same best replica sets as an exhaustive search", async () => {
  await fc.assert(
    fc.property(clusters, ({ ids, nodes, replicas, topology }) => {
      const faults = (set: readonly number[]) => faultsOf(set.map((id) => nodes[id - 1]!));
      const least = Math.min(...subsetsOf(ids, replicas.length).map(faults));
      const chosen = topology.choose(KEY, { staying: [], candidates: ids, count: replicas.length });
      assert.equal(faults(chosen), least);
      const isMisplaced = faults(replicas) > least;
      assert.equal(topology.misplacement(replicas, ids) !== null, isMisplaced);
      assert.equal(topology.isBetter(chosen, replicas), isMisplaced);
      const move = topology.bestMove(KEY, { replicas, candidates: ids });
      assert.equal(move !== null, isMisplaced);
      if (move === null) return;
      const dropped = topology.surplus(KEY, [...replicas, move.to]);
      assert.ok(faults([...replicas, move.to].filter((id) => id !== dropped)) < faults(replicas));
    }),
    { numRuns: 500 },
  );
});

Deno.test("Topology.surplus() never returns the only replica of a zone while another zone has two", async () => {
  assert.notEqual(topologyOf("a1 a2 b1 c1", { 4: 1 }).surplus(KEY, [1, 2, 3, 4]), 4);
  assert.equal(topologyOf("a1 a2 b1 c1", { 2: 40, 4: 1 }).surplus(KEY, [1, 2, 3, 4]), 2);
  await fc.assert(fc.property(clusters, ({ replicas, topology }) => {
    const left = replicas.filter((id) => id !== topology.surplus(KEY, replicas));
    assert.equal(zoneCount(topology, left), Math.min(left.length, zoneCount(topology, replicas)));
  }));
});

Deno.test("Topology.misplacement() returns a reason only if a move can fix it", () => {
  const reason = (places: string, free = {}) =>
    topologyOf(places, free).misplacement([1, 2, 3], [1, 2, 3, 4]);
  assert.equal(reason("a1 a2 b1 c1"), "zone");
  assert.equal(reason("a1 a1 b1 a2"), "machine");
  assert.equal(reason("-1 -1 -2 -3"), "machine");
  assert.equal(reason("a1 b1 c1 c2", { 3: 9 }), "space");
  assert.equal(reason("a1 b1 c1 a2", { 3: 9 }), null, "a zone is worth more than space");
  assert.equal(reason("-1 -1 -1 -1"), null, "all nodes are on one machine");
  assert.equal(reason("a1 a2 b1 b2"), null, "there are only two zones");
});

Deno.test("Topology.choose() gives each node replicas in proportion to the size of its volume", () => {
  const sizes = [1e12, 2e12, 5e12];
  const counts = [0, 0, 0];
  const candidates = [1, 2, 3];
  const topology = new Topology(
    candidates.map((id) => ({ id })),
    (id) => ({ sizeBytes: sizes[id - 1]!, freeBytes: 1e12 }),
  );
  for (let segment = 0; segment < 8000; segment++) {
    const key = { ...KEY, segment };
    const [node] = topology.choose(key, { staying: [], candidates, count: 1 });
    assert.equal(topology.targets(key, { staying: [], candidates })[0], node);
    counts[node! - 1]!++;
  }
  assert.deepEqual(counts.map((count) => Math.round(count / 250) / 4), [1, 2, 5]);
});

Deno.test("Topology.leadersAmong() excludes nodes that are low on space, unless most are", () => {
  assert.deepEqual(topologyOf("a1 b1 c1", { 2: 9 }).leadersAmong([1, 2, 3]), [1, 3]);
  assert.deepEqual(topologyOf("a1 b1 c1", { 1: 9, 2: 9 }).leadersAmong([1, 2, 3]), [1, 2, 3]);
});

function zoneCount(topology: Topology, nodes: readonly number[]): number {
  return new Set(nodes.map((id) => topology.zoneOf(id))).size;
}
