import assert from "node:assert/strict";
import { sleep } from "../../world/mod.ts";
import { silentJobs } from "../../tests/helpers/silent_jobs.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import type { PartitionInfo } from "../metadata/mod.ts";
import { Housekeeping, type HousekeepingParts } from "./housekeeping.ts";

/** Nodes 1 to 4, and a partition that wants three replicas. The next segment would be on `next`. */
function housekeeping(change: {
  draining?: number[];
  lost?: number[];
  full?: number[];
  next?: number[];
}): (replicas: number[]) => boolean {
  const { draining = [], full = [], lost = [], next = [] } = change;
  const ids = [1, 2, 3, 4];
  const parts = {
    jobs: silentJobs(new SimClock()),
    metadata: {
      state: { nodes: new Map(ids.map((id) => [id, {}])), draining: new Set(draining) },
    },
    liveness: {
      isLost: (id: number) => lost.includes(id),
      isLongUnavailable: (id: number) => full.includes(id),
      availableNodes: () => ids.filter((id) => ![...lost, ...full].includes(id)),
    },
    placer: { placeNext: () => ({ leader: next[0], replicas: next }) },
  } as unknown as HousekeepingParts;
  const partition = { topic: { replicationFactor: 3 } } as PartitionInfo;
  return (replicas) => new Housekeeping(parts).isMisplaced(partition, replicas);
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

Deno.test("Housekeeping.isMisplaced() moves a segment off drained nodes only if others can take it", () => {
  const draining = [3];
  assert.equal(housekeeping({ draining, next: [1, 2, 4] })([1, 2, 3]), true);
  assert.equal(housekeeping({ draining, next: [1, 2, 3] })([1, 2, 3]), false);
});

Deno.test("Housekeeping.checkSegments() checks again if it is called meanwhile, but not twice at a time", async () => {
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
  const parts = {
    clock,
    jobs: silentJobs(clock),
    balancer,
    segments: { check },
  } as unknown as HousekeepingParts;
  const housekeeping = new Housekeeping(parts);
  const checked = housekeeping.checkSegments();
  housekeeping.checkSegments();
  housekeeping.checkSegments();
  await clock.settle(checked);
  assert.equal(begun, 2);
});
