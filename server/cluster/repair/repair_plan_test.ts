import assert from "node:assert/strict";
import fc from "fast-check";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import { BUCKET } from "../../replication/mod.ts";
import { Topology } from "../placement/mod.ts";
import { NodeSlots } from "./node_slots.ts";
import { RepairList } from "./repair_list.ts";
import { type RepairView, stepFor, targetReplicas, underReplication } from "./repair_plan.ts";
import { RANK } from "../../common/mod.ts";
import {
  creation,
  registration,
  repairing,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";

/** The first steps of a new list. */
const repairPlan = (state: MetadataState, view: RepairView, limit: number) =>
  new RepairList().steps(state, view, { limit, nowMs: 0 });

/** Nodes 1 … count, and one partition whose segment 1 is sealed on `replicas`. */
function stateWith(
  options: { nodes: number; replicas: number[]; factor: number; draining?: number[] },
): MetadataState {
  const leader = options.replicas[0]!;
  const next = { nextLeader: leader, nextReplicas: [leader] };
  return stateAfter([
    ...Array.from({ length: options.nodes }, (_, i) => registration(i + 1)),
    creation(options.replicas, { replicationFactor: options.factor }),
    sealing(1, 5, { expectedNodeEpoch: `r${leader}`, ...next }),
    ...(options.draining ?? []).map((id) => ({ kind: "drainNode" as const, id })),
  ]);
}

/** `zones` has one letter per node. */
function viewOf(options: { dead?: number[]; lost?: number[]; zones?: string }): RepairView {
  const { dead = [], lost = [], zones = "" } = options;
  return {
    topology: new Topology([...zones].map((zone, i) => ({ id: i + 1, zone }))),
    isLive: (id) => !dead.includes(id) && !lost.includes(id),
    rankOf: () => RANK.healthy,
    isLost: (id) => lost.includes(id),
  };
}

Deno.test("stepFor() copies from a live node to another when a replica is lost", () => {
  const state = stateWith({ nodes: 4, replicas: [1, 2, 3], factor: 3 });
  assert.deepEqual(repairPlan(state, viewOf({}), 9), []);
  assert.deepEqual(
    repairPlan(state, viewOf({ dead: [1] }), 9),
    [],
    "a short absence needs no repair",
  );
  assert.deepEqual(repairPlan(state, viewOf({ lost: [1] }), 9), [
    { kind: "copy", partition: "t", segment: 1, node: 4, from: 2 },
  ]);
});

Deno.test("stepFor() copies from the same zone, then from the bucket, then from another zone", () => {
  const state = stateWith({ nodes: 4, replicas: [1, 2, 3], factor: 3 });
  const partition = state.partitions.get("t")!;
  const segment = partition.segments[0]!;
  for (const [id, zone] of [..."abcc"].entries()) state.nodes.get(id + 1)!.zone = zone;
  segment.stored = "cluster";
  const sources = (bucket: RepairView["bucket"]) =>
    [0, 1, 2].map((attempt) =>
      stepFor(
        state,
        { partition, segment, wanted: 3, attempt },
        { ...viewOf({ lost: [1] }), bucket },
      )
    ).map((step) => step?.kind === "copy" && step.from);
  assert.deepEqual(sources("good"), [3, BUCKET, 2]);
  assert.deepEqual(sources("failing"), [3, 2, BUCKET]);
  assert.deepEqual(sources(undefined), [3, 2, 3]);
});

Deno.test("stepFor() does nothing while there is no node to copy from or to", () => {
  const state = stateWith({ nodes: 4, replicas: [1, 2, 3], factor: 3 });
  assert.deepEqual(repairPlan(state, viewOf({ lost: [1], dead: [4] }), 9), []);
  const alone = stateWith({ nodes: 2, replicas: [1], factor: 2 });
  assert.deepEqual(repairPlan(alone, viewOf({ dead: [1] }), 9), []);
});

Deno.test("stepFor() moves a segment off a draining node: it copies first, then drops", () => {
  const state = stateWith({ nodes: 4, replicas: [1, 2, 3], factor: 3, draining: [2] });
  assert.deepEqual(repairPlan(state, viewOf({}), 9), [
    { kind: "copy", partition: "t", segment: 1, node: 4, from: 1 },
  ]);
  state.apply(repairing(state, "addReplica", { node: 4 }), []);
  assert.deepEqual(repairPlan(state, viewOf({}), 9), [
    { kind: "drop", partition: "t", segment: 1, node: 2, survivors: [1, 3, 4] },
  ]);
});

Deno.test("stepFor() drops a surplus replica when a lost node returns", () => {
  const state = stateWith({ nodes: 4, replicas: [1, 2, 3], factor: 3 });
  state.apply(repairing(state, "addReplica", { node: 4 }), []);
  const [step] = repairPlan(state, viewOf({}), 9);
  assert.equal(step?.kind, "drop");
});

Deno.test("stepFor() drops nothing if all other nodes appear lost, as after a process pause", () => {
  const state = stateWith({ nodes: 5, replicas: [1, 2, 3], factor: 3 });
  assert.deepEqual(repairPlan(state, viewOf({ lost: [2, 3, 4, 5] }), 9), []);
});

Deno.test("stepFor() drops a lost node's replica once enough others have the segment", () => {
  const state = stateWith({ nodes: 3, replicas: [1, 2, 3], factor: 3 });
  const view = viewOf({ lost: [2] });
  assert.deepEqual(repairPlan(state, view, 9), [], "no other node can replace it");
  const spare = stateWith({ nodes: 4, replicas: [1, 2, 3, 4], factor: 3 });
  assert.deepEqual(repairPlan(spare, view, 9), [
    { kind: "drop", partition: "t", segment: 1, node: 2, survivors: [1, 3, 4] },
  ]);
});

Deno.test("stepFor() includes unresponsive nodes in the replicas that a drop must check", () => {
  const state = stateWith({ nodes: 3, replicas: [1, 2, 3], factor: 3, draining: [2] });
  assert.deepEqual(repairPlan(state, viewOf({ lost: [3] }), 9), [
    { kind: "drop", partition: "t", segment: 1, node: 2, survivors: [1, 3] },
  ]);
});

Deno.test("stepFor() drops the lost nodes first among draining nodes", () => {
  const state = stateWith({ nodes: 3, replicas: [1, 2, 3], factor: 3, draining: [2, 3] });
  assert.deepEqual(repairPlan(state, viewOf({ lost: [3] }), 9), [
    { kind: "drop", partition: "t", segment: 1, node: 3, survivors: [1, 2] },
  ]);
  state.apply(repairing(state, "dropReplica", { node: 3 }), []);
  assert.deepEqual(repairPlan(state, viewOf({ lost: [3] }), 9), [
    { kind: "drop", partition: "t", segment: 1, node: 2, survivors: [1] },
  ]);
});

Deno.test("stepFor() drops the replica of a removed node", () => {
  const state = stateWith({ nodes: 2, replicas: [1, 2, 9], factor: 3 });
  assert.deepEqual(repairPlan(state, viewOf({}), 9), [
    { kind: "drop", partition: "t", segment: 1, node: 9, survivors: [1, 2] },
  ]);
});

Deno.test("stepFor() converges to a state that needs no further step", async () => {
  const ids = [1, 2, 3, 4, 5];
  const subset = fc.subarray(ids, { minLength: 1, maxLength: 4 });
  await fc.assert(fc.property(
    subset,
    fc.subarray(ids, { maxLength: 2 }),
    fc.integer({ min: 1, max: 4 }),
    (replicas, lost, factor) => {
      const state = stateWith({ nodes: 5, replicas, factor, draining: lost.slice(1) });
      const view = viewOf({ lost: lost.slice(0, 1) });
      for (let pass = 0; pass < 20; pass++) {
        const [step] = repairPlan(state, view, 1);
        if (step === undefined) break;
        assert.ok(pass < 12, "repair does not converge");
        const kind = step.kind === "copy" ? "addReplica" as const : "dropReplica" as const;
        const { partition, segment, node } = step;
        assert.deepEqual(
          state.apply(repairing(state, kind, { partition, segment, node }), []),
          {
            ok: true,
          },
        );
      }
      const partition = state.partitions.get("t")!;
      const sealed = partition.segments[0]!;
      if (sealed.replicas.some(view.isLive)) {
        // A segment without any replica left can't be repaired.
        const isMissed =
          targetReplicas(state, partition, view) < Math.min(factor, 5 - state.draining.size);
        assert.equal(underReplication(state, partition, view)(sealed), isMissed);
        assert.ok(
          sealed.replicas.length <= Math.max(factor, targetReplicas(state, partition, view)),
        );
      }
    },
  ));
});

Deno.test("RepairList.steps() misses no segment when the state changes during an incremental scan", () => {
  const state = stateWith({ nodes: 4, replicas: [1, 2, 3], factor: 3 });
  for (let segment = 2; segment <= 9; segment++) {
    const seal = sealing(segment, 1, { expectedNodeEpoch: "r1", nextReplicas: [1, 2, 3] });
    assert.deepEqual(state.apply(seal, []), { ok: true });
  }
  const list = new RepairList();
  const view = viewOf({ lost: [2] });
  const done: number[] = [];
  for (let pass = 0; pass < 40; pass++) {
    const step = list.steps(state, view, { limit: 1, nowMs: 0 })[0];
    list.changed({ kind: "partition", partition: "t", segment: 9 - pass % 9 });
    if (step === undefined) continue;
    const { partition, segment, node } = step;
    if (step.kind === "copy") done.push(segment);
    const kind = step.kind === "copy" ? "addReplica" as const : "dropReplica" as const;
    assert.deepEqual(state.apply(repairing(state, kind, { partition, segment, node }), []), {
      ok: true,
    });
  }
  // The first segment has a replica set of its own. The others are on nodes 1, 2 and 3.
  assert.deepEqual([...new Set(done)].sort(), [1, 2, 3, 4, 5, 6, 7, 8, 9]);
  assert.deepEqual(list.steps(state, view, { limit: 9, nowMs: 0 }), []);
});

/** Five partitions, each with one sealed segment whose only replica is on the draining node 3. */
function drainingState(): MetadataState {
  const state = stateWith({ nodes: 3, replicas: [3], factor: 1 });
  for (const partition of ["u", "v", "w", "x"]) {
    state.apply(creation([3], { topic: partition }), []);
    const seal = sealing(1, 5, { partition, expectedNodeEpoch: "r3" });
    assert.deepEqual(state.apply(seal, []), { ok: true });
  }
  state.apply({ kind: "drainNode", id: 3 }, []);
  return state;
}

Deno.test("RepairList.steps() doesn't let failing steps block others", () => {
  const state = drainingState();
  const list = new RepairList();
  const tried: string[] = [];
  for (let nowMs = 0; nowMs < 3000; nowMs += 1000) {
    for (const step of list.steps(state, viewOf({}), { limit: 2, nowMs })) {
      tried.push(step.partition);
      list.failed(step, { nowMs, isSlow: false, random: NO_JITTER });
    }
  }
  assert.deepEqual([...new Set(tried.slice(0, 5))].sort(), ["t", "u", "v", "w", "x"]);
});

Deno.test("RepairList.steps() retries failed steps with backoff, and immediately when a node changes", () => {
  const state = stateWith({ nodes: 4, replicas: [3], factor: 1, draining: [3] });
  const list = new RepairList();
  const triedAtMs: number[] = [];
  for (let nowMs = 0; nowMs < 100_000; nowMs += 500) {
    for (const step of list.steps(state, viewOf({}), { limit: 2, nowMs })) {
      triedAtMs.push(nowMs);
      list.failed(step, { nowMs, isSlow: false, random: NO_JITTER });
    }
  }
  assert.deepEqual(triedAtMs, [0, 1000, 3000, 7000, 15_000, 31_000, 61_000, 91_000]);
  const limits = { limit: 2, nowMs: 92_000 };
  assert.equal(list.steps(state, viewOf({}), limits).length, 0);
  assert.equal(list.steps(state, viewOf({ dead: [2] }), limits).length, 1);
});

Deno.test("RepairList.steps() returns a segment's next step immediately", () => {
  const state = stateWith({ nodes: 4, replicas: [3], factor: 1, draining: [3] });
  const list = new RepairList();
  const [copy] = list.steps(state, viewOf({}), { limit: 2, nowMs: 0 });
  list.failed(copy!, { nowMs: 0, isSlow: false, random: NO_JITTER });
  list.done(copy!);
  const { partition, segment, node } = copy!;
  state.apply(repairing(state, "addReplica", { partition, segment, node }), []);
  assert.equal(list.steps(state, viewOf({}), { limit: 2, nowMs: 1 })[0]?.kind, "drop");
});

Deno.test("RepairList.steps() retries with another source, and then with another target", () => {
  const state = stateWith({ nodes: 5, replicas: [1, 2, 3], factor: 3 });
  const list = new RepairList();
  const view = viewOf({ lost: [3] });
  const tried: string[] = [];
  let nowMs = 0;
  const next = (isSlow: boolean) => {
    const [step] = list.steps(state, view, { limit: 1, nowMs });
    assert.ok(step?.kind === "copy");
    list.failed(step, { nowMs, isSlow, random: NO_JITTER });
    nowMs += 60_000;
    return `${step.from} to ${step.node}`;
  };
  for (let attempt = 0; attempt < 4; attempt++) tried.push(next(false));
  assert.deepEqual(tried.sort(), ["1 to 4", "1 to 5", "2 to 4", "2 to 5"]);
  const slow = next(true);
  assert.deepEqual([next(true), next(false)], [slow, slow], "the same step continues");
  assert.notEqual(next(false), slow);
});

Deno.test("stepFor() replaces a lost replica within its zone, even if another node is idle", () => {
  const state = stateWith({ nodes: 6, replicas: [1, 2, 3], factor: 3 });
  const partition = state.partitions.get("t")!;
  const [segment] = partition.segments;
  const view = viewOf({ lost: [3], zones: "abcabc" });
  const slots = new NodeSlots();
  for (let copies = 0; copies < 3; copies++) {
    const step = stepFor(state, { partition, segment, wanted: 3, slots }, view)!;
    assert.deepEqual([step.node, slots.admits(step)], [6, copies < 2]);
    slots.occupy(step);
  }
});

Deno.test("stepFor() never drops a surplus replica that is the only one in its zone", () => {
  const state = stateWith({ nodes: 4, replicas: [1, 2, 3, 4], factor: 3 });
  const partition = state.partitions.get("t")!;
  const [segment] = partition.segments;
  const dropped = (replaces: number) =>
    stepFor(state, { partition, segment, wanted: 3, replaces }, viewOf({ zones: "aabc" }))!.node;
  assert.deepEqual([dropped(1), dropped(2)], [1, 2]);
  assert.ok(dropped(3) <= 2 && dropped(4) <= 2);
  assert.deepEqual(repairPlan(state, viewOf({ dead: [3] }), 9), [], "all others must respond");
});

Deno.test("RepairList.steps() keeps all nodes busy, with at most two inbound and two outbound copies", () => {
  const nodes = Array.from({ length: 13 }, (_, i) => i + 1);
  // The first partition's segments would fill the list, and all have the same two sources.
  const partitions = nodes.slice(0, 12).map((id) => ({
    leader: id,
    replicas: [id, 1 + id % 12, 13],
  }));
  const state = stateAfter([
    ...nodes.map((id) => registration(id)),
    creation([1, 2, 3], { partitions }),
  ]);
  for (const { index, name } of [...state.partitions.values()]) {
    const { leader, replicas } = partitions[index]!;
    const next = { expectedNodeEpoch: `r${leader}`, nextLeader: leader, nextReplicas: replicas };
    for (let segment = 1; segment <= (index === 0 ? 3000 : 8); segment++) {
      assert.ok(state.apply(sealing(segment, 1, { partition: name, ...next }), []).ok);
    }
  }
  const slots = new NodeSlots();
  const steps = new RepairList().steps(state, viewOf({ lost: [13] }), {
    limit: 99,
    nowMs: 0,
    slots,
  });
  assert.ok(steps.length >= 22, `${steps.length} of 24`);
  for (const id of nodes) assert.ok(slots.inbound(id) <= 2 && slots.outbound(id) <= 2);
});

Deno.test("stepFor() copies neither from nor to an impaired node, unless there is no other", () => {
  const state = stateWith({ nodes: 5, replicas: [1, 2, 3], factor: 3 });
  const planWith = (...impaired: number[]) =>
    repairPlan(state, {
      ...viewOf({ lost: [1] }),
      rankOf: (id) => impaired.includes(id) ? RANK.impaired : RANK.healthy,
    }, 9);
  const copy = { kind: "copy", partition: "t", segment: 1 };
  assert.deepEqual(planWith(2, 4), [{ ...copy, from: 3, node: 5 }]);
  assert.deepEqual(planWith(3, 5), [{ ...copy, from: 2, node: 4 }]);
  assert.deepEqual(planWith(2, 3, 4, 5), planWith());
});
