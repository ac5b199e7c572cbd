import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { silentLogger, sleep } from "../../../world/mod.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import type { PartitionInfo } from "../../metadata/mod.ts";
import { Topology } from "../placement/mod.ts";
import type { PlacementAdvice } from "../../replication/leader/segments.ts";
import { Housekeeping, type HousekeepingDeps, RESPREAD_PER_CHECK } from "./housekeeping.ts";

/** Nodes 1 to 4, and a partition with replication factor 3. The next segment would be on `next`. */
function housekeeping(change: {
  draining?: number[];
  lost?: number[];
  full?: number[];
  next?: number[];
}): (replicas: number[]) => boolean {
  const { draining = [], full = [], lost = [], next = [] } = change;
  const ids = [1, 2, 3, 4];
  const deps = fake<HousekeepingDeps>({
    jobs: silentJobs(new SimClock()),
    metadata: {
      state: { nodes: new Map(ids.map((id) => [id, {}])), draining: new Set(draining) },
    },
    liveness: {
      isLost: (id: number) => lost.includes(id),
      isLongUnavailable: (id: number) => full.includes(id),
      availableNodes: () => ids.filter((id) => ![...lost, ...full].includes(id)),
    },
    placer: { placeNext: () => ({ leader: next[0]!, replicas: next }) },
  });
  const partition = { topic: { replicationFactor: 3 } } as PartitionInfo;
  return (replicas) => new Housekeeping(deps).isMisplaced(partition, replicas);
}

Deno.test("Housekeeping.isMisplaced() finds segments that could be on better nodes", () => {
  assert.equal(housekeeping({})([1, 2, 3]), false);
  assert.equal(housekeeping({})([1, 2]), true, "too few replicas");
  assert.equal(
    housekeeping({ lost: [3] })([1, 2, 3]),
    true,
    "one is lost, and another node is free",
  );
  assert.equal(housekeeping({ full: [3] })([1, 2, 3]), true, "one has no room");
  assert.equal(housekeeping({ lost: [3, 4] })([1, 2, 3]), false, "no other node is free");
});

Deno.test("Housekeeping.isMisplaced() moves a segment off draining nodes only if others are available", () => {
  const draining = [3];
  assert.equal(housekeeping({ draining, next: [1, 2, 4] })([1, 2, 3]), true);
  assert.equal(housekeeping({ draining, next: [1, 2, 3] })([1, 2, 3]), false);
});

/**
 * Counts the seals in one check of 1,000 segments on nodes 1 to 3. Node 1 is low on space, and in
 * node 4's zone.
 */
async function sealedByCheck(next: number[], more: Partial<PartitionInfo> = {}): Promise<number> {
  const clock = new SimClock();
  const nodes = new Map([..."abca"].map((zone, i) => [i + 1, { id: i + 1, zone }]));
  const volumeOf = (id: number) => ({ sizeBytes: 100, freeBytes: id === 1 ? 5 : 50 });
  const partition = { topic: { replicationFactor: 3 }, ...more } as PartitionInfo;
  let sealed = 0;
  const check = (advice: PlacementAdvice) => {
    for (let i = 0; i < 1000; i++) if (advice.isMisplaced(partition, [1, 2, 3])) sealed++;
    return Promise.resolve(0);
  };
  const deps = fake<HousekeepingDeps>({
    clock,
    jobs: silentJobs(clock),
    logger: silentLogger,
    segments: { check },
    balancer: { plan: () => null },
    metadata: { state: { nodes, draining: new Set<number>() } },
    liveness: {
      isLost: () => false,
      isLongUnavailable: () => false,
      storingNodes: () => [...nodes.keys()],
      availableNodes: () => [...nodes.keys()],
    },
    placer: {
      topology: () => new Topology(nodes.values(), volumeOf),
      placeNext: () => ({ replicas: next }),
    },
  });
  await clock.settle(new Housekeeping(deps).checkSegments());
  return sealed;
}

Deno.test("Housekeeping.checkSegments() seals a limited number of misplaced segments, unless they are assigned", async () => {
  assert.equal(await sealedByCheck([4, 2, 3]), RESPREAD_PER_CHECK);
  assert.equal(await sealedByCheck([4, 2, 3], { assigned: [1, 2, 3] }), 0);
});

Deno.test("Housekeeping.checkSegments() seals no segment whose successor would be equally misplaced", async () => {
  assert.equal(await sealedByCheck([1, 2, 3]), 0);
});

Deno.test("Housekeeping.checkSegments() queues another check instead of running two concurrently", async () => {
  const clock = new SimClock();
  let begun = 0;
  let running = 0;
  const check = async () => {
    begun++;
    assert.equal(++running, 1);
    await sleep(clock, 10);
    running--;
    return 0;
  };
  const balancer = { plan: () => null };
  const deps = fake<HousekeepingDeps>({
    clock,
    jobs: silentJobs(clock),
    balancer,
    segments: { check },
  });
  const housekeeping = new Housekeeping(deps);
  const checked = housekeeping.checkSegments();
  housekeeping.checkSegments();
  housekeeping.checkSegments();
  await clock.settle(checked);
  assert.equal(begun, 2);
});
