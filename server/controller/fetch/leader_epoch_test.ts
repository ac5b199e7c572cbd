import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { FencedLeaderEpochError, UnknownLeaderEpochError } from "../../common/mod.ts";
import { type Command, EPOCH_STARTS_MAX } from "../../metadata/mod.ts";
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

Deno.test("checkLeaderEpoch() rejects an epoch from before the topic was recreated", async () => {
  await assert.rejects(
    async () => await checkLeaderEpoch(routesWith(RECREATED), "t", 1),
    FencedLeaderEpochError,
  );
});

Deno.test("checkLeaderEpoch() refreshes metadata before it rejects an epoch", async () => {
  await checkLeaderEpoch(routesWith(RECREATED.slice(0, 1), RECREATED.slice(1)), "t", 2);
  await assert.rejects(
    async () => await checkLeaderEpoch(routesWith(RECREATED), "t", 3),
    UnknownLeaderEpochError,
  );
});

/** Seals a segment of a failed leader with `count` messages. */
function failover(segment: number, count: number, mayHaveLost: boolean): Command[] {
  return [
    { kind: "beginSeal", partition: "t", segment },
    sealing(segment, count, { expectedNodeEpoch: null, mayHaveLost }),
  ];
}

/**
 * Returns the epoch and end offset that OffsetForLeaderEpoch reports. The high watermark is 1000.
 */
async function endOf(commands: Command[], epoch: number): Promise<number[]> {
  const routes = routesWith(commands);
  routes.callLeader = () => Promise.resolve({ highWatermark: 1000 }) as Promise<never>;
  const { endOffset, leaderEpoch } = await routeEpochEnd(routes, "t", epoch);
  return [leaderEpoch, endOffset];
}

Deno.test("A rollover or a failover without data loss doesn't end the leader epoch", async () => {
  const commands = [creation([1]), sealing(1, 5), ...failover(2, 3, false)];
  assert.equal(checkLeaderEpoch(routesWith(commands), "t", 1), 1);
  assert.deepEqual(await endOf(commands, 1), [1, 1000]);
  assert.deepEqual(await endOf(commands, 2), [-1, -1]);
});

Deno.test("A seal with possible data loss ends the leader epoch at the sealed offset", async () => {
  const commands = [creation([1]), sealing(1, 5), ...failover(2, 3, true), ...failover(3, 2, true)];
  await assert.rejects(
    async () => await checkLeaderEpoch(routesWith(commands), "t", 3),
    FencedLeaderEpochError,
  );
  assert.equal(checkLeaderEpoch(routesWith(commands), "t", 4), 4);
  assert.equal(checkLeaderEpoch(routesWith(commands), "t", -1), 4);
  assert.deepEqual(await endOf(commands, 1), [1, 8]);
  assert.deepEqual(await endOf(commands, 2), [1, 8], "an epoch that a restore has dropped");
  assert.deepEqual(await endOf(commands, 3), [3, 10]);
  assert.deepEqual(await endOf(commands, 4), [4, 1000]);
});

Deno.test("The epoch of a deleted topic ends at offset 0", async () => {
  assert.deepEqual(await endOf([...RECREATED, sealing(2, 5)], 1), [1, 0]);
});

Deno.test("No truncation is missed when the list of leader epochs is full", async () => {
  const losses = Array.from({ length: EPOCH_STARTS_MAX + 5 }, (_, i) => failover(i + 1, 10, true));
  const commands = [creation([1]), ...losses.flat()];
  assert.equal(stateAfter(commands).partitions.get("t")!.epochStarts!.length, EPOCH_STARTS_MAX);
  for (let epoch = 1; epoch <= losses.length; epoch++) {
    const [, endOffset] = await endOf(commands, epoch);
    assert.equal(endOffset, epoch <= 6 ? 10 : 10 * epoch);
  }
});
