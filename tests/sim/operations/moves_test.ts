/** Tests how sealed segments are copied after a node failure, and moved to added nodes. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ALL_NODES } from "../../../server/broker/mod.ts";
import type { PartitionInfo } from "../../../server/metadata/mod.ts";
import { segmentLogName } from "../../../server/replication/mod.ts";
import { rebalanceProblems } from "../../../server/reports/mod.ts";
import {
  type DirectedCluster,
  directedCluster,
  ENTRIES_PER_SEGMENT,
  STEP_MS_MAX,
} from "../directed_cluster.ts";
import type { Machine } from "../machine.ts";
import { findPartialReplica } from "../checks/replicas_checker.ts";
import { LIGHT_STORAGE, type Shape } from "../shape.ts";
import { simulate } from "../seeded/simulation.ts";

const VALUE = new Uint8Array(1000).fill(120);

/**
 * Creates a stopped cluster with a disk latency of 1 ms. Each chunk of a replica copy has one
 * message.
 */
function clusterOf(nodes: number, shape: Partial<Shape> = {}): DirectedCluster {
  const cluster = directedCluster("moves", { nodes, diskLatencyMs: { min: 1, max: 1 } });
  Object.assign(cluster.shape, {
    storage: LIGHT_STORAGE,
    messageBytes: VALUE.length,
    raftSnapshotEntries: 10_000,
    replicationFactor: 3,
    maxSegmentBytes: 1e6,
    monitorCheckMs: 300,
    ...shape,
  });
  return cluster;
}

/** Starts the first machines, and waits until each has all of them in its metadata. */
async function grow({ clock, machines }: DirectedCluster, nodes: number): Promise<void> {
  const first = machines.slice(0, nodes);
  for (const machine of first) if (machine.state === "off") machine.start();
  const isFormed = () =>
    first.every(({ node }) =>
      node?.inspect().metadata.nodes.size === nodes &&
      node.inspect().voters.length === Math.min(nodes, 7)
    );
  await clock.runUntil(isFormed, { maxMs: STEP_MS_MAX });
  await clock.runFor(500);
}

const stateOf = ({ machines }: DirectedCluster) => machines[0]!.node!.inspect().metadata;
const sealedOf = (cluster: DirectedCluster) =>
  stateOf(cluster).topics.get("t")!.partitions.flatMap(({ segments }) => segments.slice(0, -1));

/** Appends until each partition of topic t has the given number of sealed segments. */
async function fill(cluster: DirectedCluster, segments: number): Promise<void> {
  const { partitions } = stateOf(cluster).topics.get("t")!;
  await cluster.administer((broker) =>
    Promise.all(partitions.map(async ({ name }) => {
      for (let i = 0; i < segments * ENTRIES_PER_SEGMENT; i++) {
        await broker.put(name, [VALUE]);
      }
    }))
  );
  await cluster.clock.runFor(200);
}

/** Polls the condition every 2 ms. Evaluating it after each event would dominate the run time. */
async function stepUntil({ clock }: DirectedCluster, isDone: () => boolean): Promise<void> {
  for (const endMs = clock.nowMs() + 10_000; !isDone(); await clock.runFor(2)) {
    assert.ok(clock.nowMs() < endMs, `never: ${isDone}`);
  }
}

/**
 * Returns the time that the surviving nodes need to replace a dead node's 360 sealed replicas, in
 * milliseconds.
 */
async function repairMs(survivors: number): Promise<number> {
  const dead = survivors + 1;
  // A copy must take longer than its metadata changes, which more nodes don't speed up.
  const cluster = clusterOf(dead, { maxSegmentEntries: 2 * ENTRIES_PER_SEGMENT });
  const { clock, machines } = cluster;
  await grow(cluster, dead);
  const assigned = Array.from(
    { length: 36 },
    (_, i) => [1 + i % survivors, 1 + (i + 1) % survivors, dead],
  );
  const topic = { partitions: assigned.length, settings: {}, assigned };
  await cluster.administer((broker) => broker.createTopic("t", topic));
  await fill(cluster, 20);
  const held = sealedOf(cluster).filter(({ replicas }) => replicas.includes(dead));
  assert.equal(held.length, 360);
  machines.at(-1)!.kill();
  await clock.runFor(1500);
  const hasCopy = ({ name, segments: [first] }: PartitionInfo) =>
    machines.some(({ node, nodeId }) =>
      !first!.replicas.includes(nodeId) &&
      node?.inspect().store.get(segmentLogName(name, first!.number)) !== undefined
    );
  await stepUntil(
    cluster,
    () => stateOf(cluster).topics.get("t")!.partitions.slice(0, 6).some(hasCopy),
  );
  const startMs = clock.nowMs();
  const isDone = () => held.every(({ replicas }) => !replicas.includes(dead));
  await stepUntil(cluster, isDone);
  const ms = clock.nowMs() - startMs;
  assert.equal(findPartialReplica(machines.slice(0, -1)), null);
  cluster.finish();
  return ms;
}

Deno.test("Twelve nodes replace a dead one at least three times as fast as three", async () => {
  const [few, many] = [await repairMs(3), await repairMs(12)];
  assert.ok(few >= 3 * many, `${few} ms and ${many} ms`);
});

Deno.test("Three nodes that join a three-node cluster are filled at the configured rate under producer load", async () => {
  const segmentBytes = ENTRIES_PER_SEGMENT * VALUE.length;
  const bytesPerSecond = 10 * segmentBytes;
  const shape = { moveBytesPerSecond: 0, maxSegmentEntries: 1e6, maxSegmentBytes: segmentBytes };
  const cluster = clusterOf(6, shape);
  const { administer, clock, machines } = cluster;
  await grow(cluster, 3);
  // The producer writes to the source nodes of the copies. Its segments are deleted, so they add no
  // load.
  const settings = { "retention.messages": "1" };
  await administer((broker) =>
    broker.createTopic("p", { partitions: 1, settings, assigned: [[1, 2, 3]] })
  );
  await administer((broker) => broker.register("t", { partitions: 6, settings: {} }));
  await fill(cluster, 12);
  await grow(cluster, 6);
  /** Appends per millisecond. */
  const produceUntil = (isDone: () => boolean) =>
    administer(async (broker) => {
      const startMs = clock.nowMs();
      let appends = 0;
      for (; !isDone(); appends++) await broker.put("p", [VALUE.subarray(0, 1)]);
      return appends / (clock.nowMs() - startMs);
    });
  const usualEndMs = clock.nowMs() + 1200;
  const usualRate = await produceUntil(() => clock.nowMs() > usualEndMs);
  const holdings = () =>
    machines.map(({ nodeId }) =>
      sealedOf(cluster).filter(({ replicas }) => replicas.includes(nodeId)).length
    );
  assert.deepEqual(holdings(), [72, 72, 72, 0, 0, 0], "a rate of 0 stops moves");

  const rate = { "segment.move.bytes.per.second": `${bytesPerSecond}` };
  await administer((broker) => broker.changeNodeSettings(ALL_NODES, rate));
  await stepUntil(cluster, () => holdings()[3]! > 0);
  const metrics = () => administer((broker) => broker.status());
  assert.match(rebalanceProblems(await metrics())[0]!.text, /stores \d+ % less than the fullest/);
  const startMs = clock.nowMs();
  const isEven = () => Math.min(...holdings()) >= 0.9 * Math.max(...holdings());
  const rateMeanwhile = await produceUntil(() => isEven() || clock.nowMs() > startMs + 10_000);
  const seconds = (clock.nowMs() - startMs) / 1000;
  assert.ok(isEven(), `${holdings()}`);
  assert.ok((holdings()[5]! - 2) * segmentBytes <= seconds * bytesPerSecond, `${seconds} s`);
  assert.ok(rateMeanwhile >= 0.9 * usualRate, `${rateMeanwhile} and ${usualRate} appends per ms`);

  await clock.runFor(3000);
  const after = await metrics();
  assert.deepEqual([isEven(), rebalanceProblems(after)], [true, []]);
  const gained = holdings().slice(3).reduce((sum, held) => sum + held);
  assert.ok(after.rebalance.moved <= gained + 6, "hardly any segment moves twice");
  assert.equal(findPartialReplica(machines), null);
  cluster.finish();
});

Deno.test("No file contains a deleted value after a replica move, or after a deletion during a move", async () => {
  const shape = { moveBytesPerSecond: 8 * VALUE.length, replicationFactor: 1 };
  const cluster = clusterOf(2, shape);
  const { administer, clock, machines } = cluster;
  await grow(cluster, 1);
  await administer((broker) => broker.register("t", { partitions: 1, settings: {} }));
  await fill(cluster, 8);
  const [source, target] = machines as [Machine, Machine];
  const valuesOn = ({ drive }: Machine) =>
    drive.names().reduce((sum, name) => {
      const text = Buffer.from(drive.copyFile(name)).toString("latin1");
      return sum + text.split("x".repeat(VALUE.length)).length - 1;
    }, 0);
  /** Runs housekeeping and two eraser passes. */
  const erase = () => clock.runFor(5000);
  const setRate = (rate: number) =>
    administer((broker) =>
      broker.changeNodeSettings(ALL_NODES, { "segment.move.bytes.per.second": `${rate}` })
    );
  const isMoved = ({ replicas }: { replicas: readonly number[] }) => replicas.join() === "2";
  await grow(cluster, 2);
  await stepUntil(cluster, () => sealedOf(cluster).some(isMoved));
  await setRate(0);
  await erase();
  const staying = sealedOf(cluster).filter((segment) => !isMoved(segment));
  assert.equal(valuesOn(source), staying.length * ENTRIES_PER_SEGMENT);

  await setRate(VALUE.length);
  const lengthOf = (number: number) =>
    target.node!.inspect().store.get(segmentLogName("t", number))?.durablePosition ?? 0;
  const before = staying.map(({ number }) => lengthOf(number));
  await stepUntil(
    cluster,
    () => staying.some(({ length, number }, i) => ![before[i], length].includes(lengthOf(number))),
  );
  await administer((broker) => broker.deleteTopic("t"));
  await erase();
  for (const machine of machines) machine.crash("lost");
  assert.deepEqual(machines.map(valuesOn), [0, 0]);
  cluster.finish();
});

Deno.test("Sealed segments move in simulations with random faults", async () => {
  let moves = 0;
  const onLine = (line: string) => {
    if (line.includes("segment moved")) moves++;
  };
  for (let seed = 1; seed <= 10 && moves === 0; seed++) {
    assert.deepEqual((await simulate({ seed, scenario: "laggingReplicas", onLine })).problems, []);
  }
  assert.ok(moves > 0);
});
