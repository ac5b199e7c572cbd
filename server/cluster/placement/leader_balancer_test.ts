import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { LeaderBalancer } from "./leader_balancer.ts";
import { Topology } from "./topology.ts";

const AFTER_MS = 1000;
const CHECK_MS = 100;
const REPLICAS = [1, 2, 3];

/** Node 1 leads topic `wide` with three partitions, and the topics `a`, `b` and `c` with one. */
function start() {
  const clock = new SimClock();
  const partition = { leader: 1, replicas: REPLICAS };
  const state = stateAfter([
    ...REPLICAS.map((id) => registration(id)),
    creation(REPLICAS, { topic: "wide", partitions: [partition, partition, partition] }),
    ...["a", "b", "c"].map((topic) => creation(REPLICAS, { topic })),
  ]);
  const silent: Set<number> = new Set();
  const lost: Set<number> = new Set();
  const balancer = new LeaderBalancer({
    nodeId: 1,
    metadata: () => state,
    liveness: {
      leaderNodes: () => REPLICAS.filter((id) => !silent.has(id) && !lost.has(id)),
      isLost: (id) => lost.has(id),
      isLongUnavailable: () => false,
    },
    topology: () => new Topology(state.nodes.values()),
    clock,
    afterMs: AFTER_MS,
  });
  /** Returns the partitions that node 1 transfers at the next check. */
  const check = async () => {
    await clock.runFor(CHECK_MS);
    const moves = balancer.plan();
    return [...state.partitions.values()]
      .filter((one) => openSegmentOf(one).leader === 1 && moves?.nextLeaderOf(one))
      .map(({ name }) => name);
  };
  /** Runs checks until a transfer occurs, and returns the elapsed time. */
  const untilGiven = async () => {
    const beginMs = clock.nowMs();
    while ((await check()).length === 0) assert.ok(clock.nowMs() - beginMs < 100 * AFTER_MS);
    return clock.nowMs() - beginMs;
  };
  return { state, silent, lost, check, untilGiven };
}

/** Changes the partition's leader. */
function lead(state: MetadataState, partition: string, nextLeader: number): void {
  const { number, leaderNodeEpoch } = state.partitions.get(partition)!.segments.at(-1)!;
  const fields = { expectedNodeEpoch: leaderNodeEpoch, nextLeader, nextReplicas: REPLICAS };
  assert.deepEqual(state.apply(sealing(number, 0, { partition, ...fields }), []), { ok: true });
}

Deno.test("LeaderBalancer waits until the membership has been stable for a while", async () => {
  const { lost, state, untilGiven } = start();
  assert.ok(await untilGiven() >= AFTER_MS);
  lost.add(3);
  assert.ok(await untilGiven() >= AFTER_MS, "a node is gone");
  lost.delete(3);
  assert.ok(await untilGiven() >= AFTER_MS, "it is back");
  assert.ok(state.apply(registration(3, { nodeEpoch: "again" }), []).ok);
  assert.ok(await untilGiven() >= AFTER_MS, "a node was restarted between two checks");
  assert.ok(await untilGiven() <= CHECK_MS, "nothing has happened");
});

Deno.test("LeaderBalancer does not restart the wait when a node is briefly unresponsive", async () => {
  const { check, silent, untilGiven } = start();
  for (let ms = 0; ms < AFTER_MS; ms += 2 * CHECK_MS) {
    silent.add(2);
    assert.deepEqual(await check(), []);
    silent.delete(2);
    await check();
  }
  assert.ok(await untilGiven() <= 2 * CHECK_MS);
});

Deno.test("LeaderBalancer transfers nothing while a node is stopping or draining", async () => {
  const { check, silent, state, untilGiven } = start();
  await untilGiven();
  for (const id of [1, 3]) {
    silent.add(id);
    for (let i = 0; i < 30; i++) assert.deepEqual(await check(), []);
    silent.clear();
    await untilGiven();
  }
  assert.ok(state.apply({ kind: "drainNode", id: 3 }, []).ok);
  for (let i = 0; i < 30; i++) assert.deepEqual(await check(), []);
});

Deno.test("LeaderBalancer moves single-partition topics last, and only after sustained overload", async () => {
  const { check, state, untilGiven } = start();
  await untilGiven();
  assert.deepEqual(await check(), ["wide", "wide/1"]);
  lead(state, "wide", 2);
  lead(state, "wide/1", 3);
  const singles = ["a", "b", "c"];
  assert.deepEqual(await check(), []);
  assert.equal((await check()).length, 2);

  // The leaders of busy topics rotate.
  for (let i = 0; i < 30; i++) {
    for (const topic of singles) lead(state, topic, i % 2 === 0 ? 2 : 1);
    assert.deepEqual(await check(), []);
  }
  assert.ok(await untilGiven() >= AFTER_MS - CHECK_MS);
});

Deno.test("LeaderBalancer backs off exponentially, up to a limit, when its transfers are reverted", async () => {
  const { check, state, untilGiven } = start();
  const waitsMs: number[] = [];
  for (let i = 0; i < 8; i++) {
    waitsMs.push(await untilGiven());
    for (const name of ["wide", "wide/1"]) {
      lead(state, name, 2);
      lead(state, name, 1);
    }
  }
  assert.deepEqual(waitsMs.map((ms) => Math.floor(ms / AFTER_MS)), [1, 2, 4, 8, 16, 32, 64, 64]);
  assert.ok(state.apply(registration(3, { nodeEpoch: "again" }), []).ok);
  assert.ok(await untilGiven() < 2 * AFTER_MS, "the nodes have changed");
  lead(state, "wide", 2);
  assert.notDeepEqual(await check(), [], "this one has stayed there");
});

Deno.test("LeaderBalancer also backs off if only the transfers to one target are reverted", async () => {
  const { check, state, untilGiven } = start();
  const waitsMs: number[] = [];
  for (let i = 0; i < 4; i++) {
    waitsMs.push(await untilGiven());
    if (i === 0) lead(state, "wide", 2);
    // The Raft leader cannot reach node 3, so its partitions fail over to node 2.
    lead(state, "wide/1", 3);
    lead(state, "wide/1", 2);
    assert.deepEqual(await check(), []);
    // Node 2 is now overloaded.
    lead(state, "wide/1", 1);
  }
  assert.deepEqual(waitsMs.map((ms) => Math.floor(ms / AFTER_MS)), [1, 2, 4, 8]);
});
