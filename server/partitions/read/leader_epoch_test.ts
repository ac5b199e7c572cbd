import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { FencedLeaderEpochError, UnknownLeaderEpochError } from "../../common/mod.ts";
import type { Command } from "../../metadata/mod.ts";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { checkLeaderEpoch, routeEpochEnd } from "./leader_epoch.ts";
import type { Routes } from "../routing/routes.ts";

/** A node that applies `updates` when it refreshes its metadata. */
function routesWith(known: Command[], updates: Command[] = []) {
  const state = stateAfter(known);
  const partitionNow = (partition: string) => state.partitions.get(partition);
  return fake<Routes>({
    partitionNow,
    mustFindPartition: (partition: string) => Promise.resolve(partitionNow(partition)!),
    refresh: () => {
      for (const command of updates.splice(0)) state.apply(command, []);
      return Promise.resolve();
    },
  });
}

const RECREATED: Command[] = [
  creation([1]),
  { kind: "deleteTopic", topic: "t", topicEpoch: 1 },
  creation([1], { firstSegment: 2 }),
];

Deno.test("checkLeaderEpoch() immediately accepts the current leader epoch and older ones", () => {
  const routes = routesWith([
    creation([1]),
    { kind: "beginSeal", partition: "t", segment: 1 },
    sealing(1, 5, { expectedNodeEpoch: null }),
  ]);
  assert.equal(checkLeaderEpoch(routes, "t", 2), undefined);
  assert.equal(checkLeaderEpoch(routes, "t", 1), undefined);
});

Deno.test("checkLeaderEpoch() rejects an epoch from before the topic was recreated", async () => {
  await assert.rejects(checkLeaderEpoch(routesWith(RECREATED), "t", 1)!, FencedLeaderEpochError);
});

Deno.test("checkLeaderEpoch() refreshes metadata before it rejects an epoch", async () => {
  await checkLeaderEpoch(routesWith(RECREATED.slice(0, 1), RECREATED.slice(1)), "t", 2);
  await assert.rejects(checkLeaderEpoch(routesWith(RECREATED), "t", 3)!, UnknownLeaderEpochError);
});

Deno.test("routeEpochEnd() finds the end of empty epochs, although metadata has no segments for them", async () => {
  const routes = routesWith([
    creation([1]),
    sealing(1, 0),
    sealing(2, 5),
    sealing(3, 0),
    sealing(4, 0),
    sealing(5, 2),
  ]);
  let openEnd = 7;
  routes.callLeader = () => Promise.resolve({ highWatermark: openEnd }) as Promise<never>;
  const endOf = async (epoch: number) => {
    const { endOffset, leaderEpoch } = await routeEpochEnd(routes, "t", epoch);
    return [leaderEpoch, endOffset];
  };
  // As in Kafka: the last epoch with messages that is not above the requested one.
  assert.deepEqual(await endOf(2), [2, 5]);
  assert.deepEqual(await endOf(3), [2, 5]);
  assert.deepEqual(await endOf(4), [2, 5]);
  assert.deepEqual(await endOf(5), [5, 7]);
  assert.deepEqual(await endOf(6), [5, 7]);
  openEnd = 8;
  assert.deepEqual(await endOf(6), [6, 8]);
  assert.deepEqual(await endOf(1), [1, 0], "there were none before");
  assert.deepEqual(await endOf(7), [-1, -1]);
});
