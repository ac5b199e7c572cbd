/**
 * Tests that readiness, the ISR and `check` wait until a restarted node has the messages that it
 * missed.
 *
 * @module
 */

import assert from "node:assert/strict";
import { CATCH_UP_STALL_MS } from "../../../server/cluster/catch_up/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { logNameOf, targetOf } from "../../../server/replication/mod.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import { startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { framesIn, joinFrames, type MethodName } from "../rpc_tap.ts";
import type { Shape } from "../shape.ts";

const UNTIL = { maxMs: STEP_MS_MAX };
/** Exceeds the timeout of a dropped request, in milliseconds. */
const SETTLE_MS = 20_000;
const CAUGHT_UP = { reason: null, isrSizes: [3, 3, 3], problems: [] };

/**
 * Starts three nodes with one message in the topic `t`. `tap.dropped` lists the requests that are
 * lost.
 */
async function setUp(seed: string, shape: Partial<Shape> = {}) {
  const tap = { dropped: [] as MethodName[], host: "", endOffsetCalls: 0 };
  const cluster = await startedCluster(seed, {
    shape: {
      maxSegmentEntries: 1000,
      maxSegmentBytes: 1e9,
      monitorCheckMs: 300,
      ...shape,
    },
    onBytes: (_machine, remote, bytes) => {
      const frames = framesIn(bytes);
      if (frames === null) return bytes;
      tap.endOffsetCalls += frames.filter(({ method }) => method === "partitionEndOffsets").length;
      if (!remote.startsWith(tap.host)) return bytes;
      return joinFrames(frames.filter(({ method }) => !tap.dropped.includes(method!)));
    },
  });
  const { administer, ask, clock, machines } = cluster;
  const write = async (count: number) => {
    for (let i = 0; i < count; i++) assert.equal(await ask("PUT t x"), "OK");
  };
  assert.equal(await ask("REGISTER t"), "OK");
  await write(1);
  const partition = () => machines[0]!.node!.inspect().metadata.partitions.get("t")!;
  const follower = machines.findLast(({ nodeId }) => nodeId !== openSegmentOf(partition()).leader)!;
  const check = () =>
    administer(async (broker) => {
      // Only the queried node's status: that of a lagging node may time out.
      const queriedNode = await broker.status();
      const nodes = await broker.nodes();
      return problemsOf({ ...await broker.overview(), queriedNode, statuses: [queriedNode], nodes })
        .map(({ text }) => text).filter((text) => /catching up|caught up/.test(text));
    });
  return {
    ...cluster,
    follower,
    partition,
    tap,
    write,
    lagging: {
      reason: "the node is catching up on 1 partition",
      isrSizes: [2, 2, 2],
      problems: [`node ${follower.nodeId} is still catching up on 1 partition`],
    },
    /** Restarts the follower, which misses messages and can't copy them. */
    async restartBehind(dropped: MethodName[]) {
      follower.stop();
      await clock.runUntil(() => follower.state === "off", UNTIL);
      await write(10);
      tap.dropped = dropped;
      follower.start();
      await clock.runFor(5000);
    },
    async health() {
      const isrSizes = [];
      for (const { host } of machines) {
        const topic = await administer((broker) => broker.describeTopic("t"), host);
        isrSizes.push(topic!.partitions[0]!.inSyncReplicas.length);
      }
      return { reason: follower.node!.broker.notReadyReason(), isrSizes, problems: await check() };
    },
  };
}

for (
  const [kind, maxSegmentEntries, method] of [
    ["an open", 1000, "replicate"],
    ["a sealed", 4, "copyRecords"],
  ] as const
) {
  Deno.test(`A restarted node is not ready while it lacks messages of ${kind} segment`, async () => {
    const cluster = await setUp(kind, { maxSegmentEntries });
    await cluster.restartBehind([method]);
    assert.deepEqual(await cluster.health(), cluster.lagging);
    cluster.tap.dropped = [];
    await cluster.clock.runFor(SETTLE_MS);
    assert.deepEqual(await cluster.health(), CAUGHT_UP);
    cluster.finish();
  });
}

Deno.test("A node that can't catch up becomes ready, but check and the ISR still report it", async () => {
  const cluster = await setUp("stalled");
  await cluster.restartBehind(["replicate"]);
  await cluster.clock.runFor(CATCH_UP_STALL_MS);
  assert.deepEqual(await cluster.health(), { ...cluster.lagging, reason: null });
  cluster.finish();
});

Deno.test("A node that lags again stays ready, but check and the ISR report it", async () => {
  const cluster = await setUp("no flapping");
  await cluster.restartBehind([]);
  Object.assign(cluster.tap, {
    dropped: ["replicate"],
    host: cluster.follower.host,
    endOffsetCalls: 0,
  });
  await cluster.write(1);
  await cluster.clock.runFor(13_000);
  assert.deepEqual(await cluster.health(), { ...cluster.lagging, reason: null });
  assert.equal(cluster.tap.endOffsetCalls, 0);
  cluster.tap.dropped = [];
  await cluster.clock.runFor(SETTLE_MS);
  assert.deepEqual(await cluster.health(), CAUGHT_UP);
  cluster.finish();
});

Deno.test("A follower that lost acknowledged messages of an idle partition gets them back", async () => {
  const cluster = await setUp("power loss", { durability: "none" });
  const { clock, follower } = cluster;
  const name = logNameOf(targetOf("t", openSegmentOf(cluster.partition())));
  await cluster.write(10);
  await clock.runFor(300);
  follower.crash("lost");
  follower.start();
  await clock.runFor(SETTLE_MS);
  assert.equal(follower.node!.inspect().store.get(name)?.endOffset, 11);
  assert.deepEqual(await cluster.health(), CAUGHT_UP);
  cluster.finish();
});

for (const isBusy of [true, false]) {
  Deno.test(`${isBusy ? "A busy" : "An idle"} partition survives its leader's failure soon after a follower has lost writes`, async () => {
    // The periodic check must not be what replaces the segment.
    const cluster = await setUp("rejection", { durability: "none", monitorCheckMs: 600_000 });
    const { clock, follower, machines } = cluster;
    const rejected = openSegmentOf(cluster.partition());
    follower.crash("lost");
    follower.start();
    await clock.runUntil(() => follower.node !== null, UNTIL);
    if (isBusy) await cluster.write(10);
    await clock.runFor(3000);
    const { leader, number } = openSegmentOf(cluster.partition());
    assert.deepEqual([leader, number], [rejected.leader, rejected.number + 1]);
    machines[leader - 1]!.kill();
    await clock.runFor(3000);
    const ask = await cluster.connect(machines[leader % 3]!.host);
    assert.equal(await ask("PUT t x"), "OK");
    cluster.finish();
  });
}

for (const isLeaderBack of [true, false]) {
  Deno.test(`Nodes become ready after all were killed, ${isLeaderBack ? "with" : "without"} the old leader`, async () => {
    const cluster = await setUp("all");
    const { clock, machines } = cluster;
    const { leader } = openSegmentOf(cluster.partition());
    await cluster.restartBehind(["replicate"]);
    for (const machine of machines) machine.kill();
    cluster.tap.dropped = [];
    const restarted = machines.filter(({ nodeId }) => isLeaderBack || nodeId !== leader);
    for (const machine of restarted) machine.start();
    await clock.runFor(CATCH_UP_STALL_MS / 2);
    for (const { node } of restarted) assert.equal(node!.broker.notReadyReason(), null);
    cluster.finish();
  });
}
