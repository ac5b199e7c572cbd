import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { Counts } from "../common/mod.ts";
import type { MetadataState } from "../metadata/mod.ts";
import { UsableNodes } from "./usable_nodes.ts";

Deno.test("UsableNodes includes an unreachable node only if its partitions could have failed over", () => {
  let nowMs = 0;
  const leads = new Counts<number>();
  const lead = (leader: number, replicas: number[]) => {
    leads.add(leader);
    return { segments: [{ leader, replicas, count: null }] };
  };
  const state = fake<MetadataState>({
    leads,
    // No failover from node 4 is possible, because it has the only replica.
    partitions: new Map([
      ["a", lead(3, [1, 2, 3])],
      ["b", lead(4, [4])],
      ["c", lead(5, [1, 2, 5])],
    ]),
  });
  const lost = [3, 4, 6];
  const nodes = new UsableNodes({
    clock: { nowMs: () => nowMs },
    metadata: { state },
    isLive: (node) => node < 3,
    isLost: (node) => lost.includes(node),
  });
  const usable = () => [1, 2, 3, 4, 5, 6].filter((node) => nodes.has(node));
  // Node 5 became unreachable only recently, so its failover may be imminent.
  assert.deepEqual(usable(), [1, 2, 3]);
  state.partitions.delete("a");
  nowMs = 1000;
  assert.deepEqual(usable(), [1, 2]);
});
