import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import type { RaftNode } from "../../../raft/mod.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { type Logger, silentLogger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { BackgroundJobs, RANK, RejectedError } from "../../common/mod.ts";
import { type Change, type Command, type Metadata, MetadataState } from "../../metadata/mod.ts";
import type { Digest } from "../../replication/mod.ts";
import { Topology, type Volume } from "../placement/mod.ts";
import { Repair, type RepairDeps, ZONE_WAIT_MS } from "./repair.ts";
import type { RepairLink } from "./step_runner.ts";
import {
  creation,
  registration,
  repairing,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";

const LENGTH = 5;
const WHOLE: Digest = { length: LENGTH, entries: LENGTH, checksum: 7 };
const NOTHING: Digest = { length: 0, entries: 0, checksum: 0 };
/** Repair checks its segments once per second. */
const LOOK_MS = 1100;

/** Four nodes that all have segment 1 of partition t, which is one replica too many. */
function fourHolders(): MetadataState {
  return stateAfter([
    ...[1, 2, 3, 4].map((id) => registration(id)),
    creation([1, 2, 3, 4], { replicationFactor: 3 }),
    sealing(1, LENGTH, { expectedNodeEpoch: "r1", nextReplicas: [1, 2, 3] }),
  ]);
}

/** Default dependencies. Moves are disabled. */
function usualParts(state: MetadataState): Pick<RepairDeps, "absentMs" | "moves" | "topology"> {
  return {
    topology: () => new Topology(state.nodes.values()),
    absentMs: () => 0,
    moves: {
      availableNodes: () => [...state.nodes.keys()],
      moveBytesPerSecond: () => 0,
      everyMs: 1000,
      bounds: { afterMs: 0 },
    },
  };
}

/**
 * Creates the repair of a node that considers itself the Raft leader, with the given view of its
 * peers.
 */
function repairAt(
  clock: SimClock,
  state: MetadataState,
  deps: Partial<RepairLink> & {
    lost: number[];
    logger?: Logger;
    moveBytesPerSecond?: () => number;
    volumeOf?: (node: number) => Volume;
    /** Called before a command is applied. */
    onPropose?: (command: Command) => void;
  },
): Repair {
  const usual = usualParts(state);
  const { moveBytesPerSecond = usual.moves.moveBytesPerSecond } = deps;
  const repair = new Repair({
    random: NO_JITTER,
    ...usual,
    topology: () => new Topology(state.nodes.values(), deps.volumeOf),
    moves: { ...usual.moves, moveBytesPerSecond },
    jobs: new BackgroundJobs({ clock, logger: deps.logger ?? silentLogger }),
    nodeId: 1,
    raft: fake<RaftNode>({
      isLeader: true,
      status: { config: { voters: [1, 2, 3, 4], learners: [] } },
    }),
    metadata: fake<Metadata>({
      state,
      propose: (command: Command) => {
        deps.onPropose?.(command);
        const changes: Change[] = [];
        const outcome = state.apply(command, changes);
        for (const change of changes) repair.changed(change);
        return outcome.ok ? Promise.resolve() : Promise.reject(new RejectedError(outcome.reason));
      },
    }),
    link: {
      copySlice: deps.copySlice ?? (() => Promise.reject(new Error("nothing is to be copied"))),
      digest: deps.digest ?? (() => Promise.resolve(WHOLE)),
    },
    clock,
    logger: deps.logger ?? silentLogger,
    isLive: (node) => !deps.lost.includes(node),
    rankOf: () => RANK.healthy,
    isLost: (node) => deps.lost.includes(node),
    absentMs: (node) => deps.lost.includes(node) ? clock.nowMs() : 0,
  });
  repair.start();
  return repair;
}

const copyAll: RepairLink["copySlice"] = () => Promise.resolve({ position: LENGTH, bytes: 1 });

/** A node for each letter, in that zone. Segment 1 of partition t is on nodes 1, 2 and 3. */
function inZones(zones: string): { state: MetadataState; replicas: () => readonly number[] } {
  const state = stateAfter([
    ...[...zones].map((_, i) => registration(i + 1)),
    creation([1, 2, 3], { replicationFactor: 3 }),
    sealing(1, LENGTH, { expectedNodeEpoch: "r1", nextReplicas: [1, 2, 3] }),
  ]);
  for (const [i, zone] of [...zones].entries()) state.nodes.get(i + 1)!.zone = zone;
  return { state, replicas: () => state.partitions.get("t")!.segments[0]!.replicas };
}

const MOVING = { lost: [], copySlice: copyAll, moveBytesPerSecond: () => 1000 };

Deno.test("Repair drops nothing if another leader has changed the replica set since the digests were read", async () => {
  const clock = new SimClock();
  const state = fourHolders();
  const replicas = () => state.partitions.get("t")!.segments[0]!.replicas;
  const held = new Map([[1, WHOLE], [2, WHOLE], [3, NOTHING], [4, WHOLE]]);
  // The first leader considers node 4 lost, and plans to drop it. It pauses before nodes 1 and 2
  // return their digests.
  let resume = () => {};
  const pause = new Promise<void>((resolve) => resume = resolve);
  const first = repairAt(clock, state, {
    lost: [4],
    digest: (node) => {
      const result = held.get(node)!;
      return pause.then(() => result);
    },
  });
  await clock.runFor(LOOK_MS);
  // The second leader considers node 1 lost, and drops it because nodes 2 and 4 have the segment.
  const second = repairAt(clock, state, {
    lost: [1],
    digest: (node) => Promise.resolve(held.get(node)!),
  });
  await clock.runFor(LOOK_MS);
  assert.deepEqual(replicas(), [2, 3, 4]);
  held.set(1, NOTHING);
  second.stop();
  resume();
  await clock.runFor(100);
  assert.deepEqual(replicas(), [2, 3, 4], "otherwise only 2 would have it");
  assert.deepEqual([first.progress.dropped, first.progress.failed], [0, 1]);
  first.stop();
});

Deno.test("Repair drops a replica only when a majority of the others are complete", async () => {
  const clock = new SimClock();
  const state = fourHolders();
  const held = new Map([[1, WHOLE], [2, NOTHING], [3, NOTHING], [4, WHOLE]]);
  const repair = repairAt(clock, state, {
    lost: [4],
    digest: (node) => Promise.resolve(held.get(node)!),
  });
  await clock.runFor(LOOK_MS);
  assert.equal(repair.progress.dropped, 0);
  held.set(3, WHOLE);
  await clock.runFor(10 * LOOK_MS);
  assert.equal(repair.progress.dropped, 1);
  assert.deepEqual(state.partitions.get("t")!.segments[0]!.replicas, [1, 2, 3]);
  repair.stop();
});

Deno.test("Repair does not remove a Raft member that is missing only from stale metadata", async () => {
  const clock = new SimClock();
  const state = new MetadataState();
  const register = (id: number) => assert.ok(state.apply(registration(id), []).ok);
  for (const id of [1, 2]) register(id);
  const removed: number[] = [];
  const repair = new Repair({
    random: NO_JITTER,
    ...usualParts(state),
    jobs: silentJobs(clock),
    nodeId: 1,
    raft: fake<RaftNode>({
      isLeader: true,
      status: { config: { voters: [1, 2], learners: [3, 4] } },
      removeNode: (id: number) => {
        removed.push(id);
        return Promise.resolve();
      },
    }),
    metadata: fake<Metadata>({
      state,
      // The previous leader has added node 3. Node 4 is being removed.
      refresh: () => Promise.resolve(register(3)),
    }),
    link: {} as RepairLink,
    clock,
    logger: silentLogger,
    isLive: () => true,
    rankOf: () => RANK.healthy,
    isLost: () => false,
  });
  repair.start();
  await clock.runFor(LOOK_MS);
  repair.stop();
  assert.deepEqual(removed, [4]);
});

Deno.test("Repair tracks no changes while this node is not the Raft leader", () => {
  const looked: string[] = [];
  for (const role of ["leader", "follower"]) {
    const raft = fake<RaftNode>({ isLeader: role === "leader" });
    const repair = new Repair(
      {
        random: NO_JITTER,
        raft,
        jobs: silentJobs(new SimClock()),
        metadata: { state: new MetadataState() },
      } as ConstructorParameters<typeof Repair>[0],
    );
    repair.changed({
      kind: "partition",
      get partition() {
        looked.push(role);
        return "t";
      },
      segment: null,
    });
  }
  assert.deepEqual(looked, ["leader"]);
});

Deno.test("Repair warns only once about a node on which all copies fail", async () => {
  const clock = new SimClock();
  const partitions = Array(200).fill({ leader: 1, replicas: [1, 2, 3] });
  const state = stateAfter([
    ...[1, 2, 3, 4].map((id) => registration(id)),
    creation([1, 2, 3], { partitions }),
  ]);
  for (const [name, { segments }] of [...state.partitions]) {
    const seal = { partition: name, expectedNodeEpoch: "r1", nextReplicas: [1, 2, 4] };
    assert.ok(state.apply(sealing(segments[0]!.number, LENGTH, seal), []).ok);
  }
  const levels: string[] = [];
  const logger = {
    ...silentLogger,
    log: (level: string) => {
      levels.push(level);
    },
  };
  const digest = () => Promise.resolve(WHOLE);
  const repair = repairAt(clock, state, { lost: [3], digest, logger });
  await clock.runFor(90_000);
  assert.ok(repair.progress.failed > 50, `${repair.progress.failed}`);
  const warnings = levels.filter((level) => level === "warn").length;
  assert.equal(warnings, 1);
  repair.stop();
});

Deno.test("Repair moves a segment to a third zone: it adds the copy, and then drops", async () => {
  const clock = new SimClock();
  const { state, replicas } = inZones("aabc");
  const events: string[] = [];
  const repair = repairAt(clock, state, {
    ...MOVING,
    digest: (node) => (events.push(`digest ${node}`), Promise.resolve(WHOLE)),
    onPropose: ({ kind }) => events.push(kind),
  });
  await clock.runFor(5 * LOOK_MS);
  assert.deepEqual(replicas(), [2, 3, 4]);
  assert.equal(
    events.join(),
    "digest 1,digest 4,addReplica,digest 4,digest 2,digest 3,dropReplica",
  );
  assert.deepEqual([repair.rebalance.moved, repair.rebalance.misplacedSegments], [1, 0]);
  repair.stop();
});

Deno.test("Repair adds no copy that differs from its source, and reports the failed move", async () => {
  const clock = new SimClock();
  const { state, replicas } = inZones("aabc");
  const warnings: unknown[] = [];
  const repair = repairAt(clock, state, {
    ...MOVING,
    digest: (node) => Promise.resolve(node === 4 ? { ...WHOLE, checksum: 8 } : WHOLE),
    logger: {
      ...silentLogger,
      log: (level, _, fields) => {
        if (level === "warn") warnings.push(fields?.job);
      },
    },
  });
  await clock.runFor(120_000);
  assert.deepEqual([replicas(), warnings], [[1, 2, 3], ["replica-move"]]);
  repair.stop();
});

Deno.test("Repair drops a healthy replica only when all others are complete", async () => {
  const clock = new SimClock();
  const { state, replicas } = inZones("aabc");
  let third = NOTHING;
  const digest = (node: number) => Promise.resolve(node === 3 ? third : WHOLE);
  const repair = repairAt(clock, state, { ...MOVING, digest });
  await clock.runFor(5 * LOOK_MS);
  assert.deepEqual(replicas(), [1, 2, 3, 4]);
  third = WHOLE;
  await clock.runFor(10 * LOOK_MS);
  assert.deepEqual(replicas().slice(1), [3, 4]);
  repair.stop();
});

Deno.test("Repair doesn't rely on a copy's digests after another change of the segment", async () => {
  const clock = new SimClock();
  const { state, replicas } = inZones("aaaa");
  let old = WHOLE;
  const repair = repairAt(clock, state, {
    lost: [3],
    copySlice: copyAll,
    digest: (node) => Promise.resolve(node === 4 ? WHOLE : old),
    // Meanwhile another leader added, dropped and re-added node 4. The other replicas then became
    // corrupt.
    onPropose: ({ kind }) => {
      if (kind !== "addReplica") return;
      for (const each of ["addReplica", "dropReplica", "addReplica"] as const) {
        assert.ok(state.apply(repairing(state, each, { node: 4 }), []).ok);
      }
      old = NOTHING;
    },
  });
  await clock.runFor(5 * LOOK_MS);
  assert.deepEqual(replicas(), [1, 2, 3, 4]);
  repair.stop();
});

/** Two nodes. Node 1 has the only replica of each sealed segment. */
function onOneNode(segments: number): MetadataState {
  const next = { expectedNodeEpoch: "r1", nextReplicas: [1] };
  return stateAfter([
    ...[1, 2].map((id) => registration(id)),
    creation([1], { replicationFactor: 1 }),
    ...Array.from({ length: segments }, (_, i) => sealing(i + 1, LENGTH, next)),
  ]);
}

Deno.test("Repair keeps the only replica if the copy was deleted before its addition", async () => {
  const clock = new SimClock();
  const state = onOneNode(1);
  state.partitions.get("t")!.assigned = [2];
  let copy = WHOLE;
  const repair = repairAt(clock, state, {
    ...MOVING,
    digest: (node) => Promise.resolve(node === 2 ? copy : WHOLE),
    // The leader was paused after the comparison, and node 2 garbage-collected the copy.
    onPropose: () => copy = NOTHING,
  });
  await clock.runFor(LOOK_MS);
  repair.stop();
  assert.deepEqual(state.partitions.get("t")!.segments[0]!.replicas, [1, 2]);
});

Deno.test("Repair moves other segments while some moves fail persistently", async () => {
  const clock = new SimClock();
  const state = onOneNode(21);
  const partition = state.partitions.get("t")!;
  partition.assigned = [2];
  const repair = repairAt(clock, state, {
    ...MOVING,
    copySlice: (node, target, slice) =>
      target.segment > 1 ? Promise.reject(new Error("corrupt")) : copyAll(node, target, slice),
  });
  await clock.runFor(300_000);
  repair.stop();
  assert.deepEqual(partition.segments[0]!.replicas, [2]);
});

Deno.test("Repair reports which replica prevents a drop, and why", async () => {
  const clock = new SimClock();
  const reasons = new Set<unknown>();
  const repair = repairAt(clock, fourHolders(), {
    lost: [4],
    digest: (node) =>
      node === 3
        ? Promise.reject(new Error("a frame is corrupt"))
        : Promise.resolve(node === 2 ? NOTHING : WHOLE),
    logger: {
      ...silentLogger,
      log: (_level, _text, fields) => {
        reasons.add(fields?.reason);
      },
    },
  });
  await clock.runFor(LOOK_MS);
  repair.stop();
  assert.match([...reasons].join(), /node 2: 0 log records.*node 3: a frame is corrupt/);
});

Deno.test("Repair throttles a move, and cancels it when its segment needs repair", async () => {
  const clock = new SimClock();
  const { state, replicas } = inZones("aabc");
  const lost: number[] = [];
  let position = 0;
  const repair = repairAt(clock, state, {
    ...MOVING,
    lost,
    copySlice: (_node, _target, { maxBytes }) =>
      Promise.resolve({ position: maxBytes > 1000 ? LENGTH : ++position, bytes: 10_000 }),
  });
  await clock.runFor(25_000);
  assert.deepEqual([position, repair.rebalance.running], [3, 1], "10 s for each slice");
  lost.push(2);
  await clock.runFor(2 * LOOK_MS);
  assert.deepEqual([position, replicas()], [3, [1, 3, 4]]);
  repair.stop();
});

Deno.test("Repair waits an hour for an unresponsive zone, unless only one replica is live", async () => {
  const replicasAfter = async (ms: number, lost: number[]) => {
    const clock = new SimClock();
    const { state, replicas } = inZones("abcabc");
    const repair = repairAt(clock, state, { lost, copySlice: copyAll });
    await clock.runFor(ms);
    repair.stop();
    return replicas().toSorted().join("");
  };
  assert.equal(await replicasAfter(LOOK_MS, [3]), "126", "the zone isn't silent");
  assert.equal(await replicasAfter(ZONE_WAIT_MS - LOOK_MS, [3, 6]), "123");
  assert.match(await replicasAfter(ZONE_WAIT_MS + LOOK_MS, [3, 6]), /^12[45]$/);
  assert.equal(await replicasAfter(LOOK_MS, [2, 5, 3, 6]), "1234");
});

Deno.test("Repair follows a topic's replication factor, up and down, and keeps the zones", async () => {
  const clock = new SimClock();
  const { state, replicas } = inZones("abcabc");
  const repair = repairAt(clock, state, MOVING);
  const zonesAfter = async (replicationFactor: number) => {
    const { topicEpoch, reassignments: expectedReassignments } = state.topics.get("t")!;
    const command = { topic: "t", topicEpoch, expectedReassignments, assignments: [] };
    const changes: Change[] = [];
    assert.ok(state.apply({ kind: "reassignTopic", ...command, replicationFactor }, changes).ok);
    for (const change of changes) repair.changed(change);
    await clock.runFor(5 * LOOK_MS);
    return replicas().map((id) => state.nodes.get(id)!.zone).sort().join("");
  };
  assert.equal(await zonesAfter(3), "abc");
  assert.equal(await zonesAfter(6), "aabbcc");
  assert.equal(await zonesAfter(3), "abc");
  assert.equal((await zonesAfter(1)).length, 1);
  assert.equal(await zonesAfter(3), "abc");
  repair.stop();
});

const GB = 1e9;

/**
 * Partition t has a sealed segment of 1 GB for each replica set. `zones` has one letter per node.
 */
function withSegments(zones: string, sets: readonly number[][]) {
  const state = stateAfter([
    ...[...zones].map((_, i) => registration(i + 1)),
    creation([1], { replicationFactor: sets[0]!.length }),
    ...sets.map((_, i) => sealing(i + 1, LENGTH, { expectedNodeEpoch: "r1", nextReplicas: [1] })),
  ]);
  for (const [i, zone] of [...zones].entries()) state.nodes.get(i + 1)!.zone = zone;
  const sealed = () => state.partitions.get("t")!.segments.slice(0, -1);
  for (const [i, set] of sets.entries()) {
    Object.assign(sealed()[i]!, { replicas: state.shared(set), bytes: GB });
  }
  const heldBy = (node: number) => sealed().filter((s) => s.replicas.includes(node)).length;
  return { state, heldBy };
}

/** Volumes of 100 GB with the given free GB, by node. The reports never change. */
function volumesWith(...freeGb: number[]): (node: number) => Volume {
  const volumes = freeGb.map((free) => ({ sizeBytes: 100 * GB, freeBytes: free * GB }));
  return (node) => volumes[node - 1]!;
}

function raiseFactor(state: MetadataState, replicationFactor: number): void {
  const { topicEpoch, reassignments: expectedReassignments } = state.topics.get("t")!;
  const command = { topic: "t", topicEpoch, expectedReassignments, assignments: [] };
  assert.ok(state.apply({ kind: "reassignTopic", ...command, replicationFactor }, []).ok);
}

const copyGb: RepairLink["copySlice"] = () => Promise.resolve({ position: LENGTH, bytes: GB });

Deno.test("Repair replaces a removed replica while moves are paused, even after a raised factor", async () => {
  const clock = new SimClock();
  const { state, heldBy } = withSegments("aaaa", [[1, 2], [1, 2]]);
  raiseFactor(state, 3);
  // The first segment reaches the new factor, and then loses that replica.
  for (const [expectedChanges, kind] of (["addReplica", "dropReplica"] as const).entries()) {
    assert.ok(state.apply({ kind, partition: "t", segment: 1, node: 3, expectedChanges }, []).ok);
  }
  state.apply({ kind: "drainNode", id: 3 }, []);
  state.apply({ kind: "removeNode", id: 3 }, []);
  const repair = repairAt(clock, state, {
    lost: [],
    copySlice: copyGb,
    moveBytesPerSecond: () => 0,
  });
  await clock.runFor(5 * LOOK_MS);
  assert.equal(heldBy(4), 1, "only the copy for the raised factor waits");
  repair.stop();
});

Deno.test("Repair leaves free space on the target, reports why it waits, and resumes later", async () => {
  for (const [lost, copies] of [[[3], 3], [[2, 3], 6]] as const) {
    const clock = new SimClock();
    const reasons = new Set<unknown>();
    const { state, heldBy } = withSegments("aaaa", Array(10).fill([1, 2, 3]));
    let volumeOf = volumesWith(50, 50, 50, 8.5);
    const repair = repairAt(clock, state, {
      lost: [...lost],
      copySlice: copyGb,
      volumeOf: (node) => volumeOf(node),
      logger: {
        ...silentLogger,
        log: (level, _, fields) => {
          if (level === "warn") reasons.add(fields?.reason);
        },
      },
    });
    await clock.runFor(120_000);
    assert.equal(heldBy(4), copies);
    assert.match([...reasons].join(), /node 4 has \d+ bytes free.*Add disk space/);
    volumeOf = volumesWith(50, 50, 50, 50);
    await clock.runFor(40_000);
    assert.equal(heldBy(4), 10);
    repair.stop();
  }
});

Deno.test("Repair copies to another zone if the node in the best zone has no free space", async () => {
  const clock = new SimClock();
  const { state, heldBy } = withSegments("abcca", [[1, 2, 3]]);
  const volumeOf = volumesWith(50, 50, 50, 4, 50);
  const repair = repairAt(clock, state, { lost: [3], copySlice: copyGb, volumeOf });
  await clock.runFor(LOOK_MS);
  repair.stop();
  assert.deepEqual([heldBy(4), heldBy(5)], [0, 1]);
});

Deno.test("Repair copies segments with one replica left first", async () => {
  const clock = new SimClock();
  const copied: number[] = [];
  const { state, heldBy } = withSegments("aaaaa", [...Array(50).fill([1, 2, 4]), [1, 4, 5]]);
  const repair = repairAt(clock, state, {
    lost: [4, 5],
    copySlice: (node, target, slice) => (copied.push(target.segment), copyAll(node, target, slice)),
  });
  await clock.runFor(5 * LOOK_MS);
  repair.stop();
  assert.deepEqual([copied[0], heldBy(2), heldBy(3)], [51, 51, 51]);
});

Deno.test("Repair throttles copies for a raised replication factor until a replica is lost", async () => {
  const clock = new SimClock();
  const { state, heldBy } = withSegments("aaa", Array(20).fill([1, 2]));
  raiseFactor(state, 3);
  const lost: number[] = [];
  let rate = 0;
  const repair = repairAt(clock, state, {
    lost,
    copySlice: copyGb,
    moveBytesPerSecond: () => rate,
  });
  await clock.runFor(LOOK_MS);
  assert.equal(heldBy(3), 0);
  rate = GB / 10;
  await clock.runFor(45_000);
  assert.equal(heldBy(3), 5);
  lost.push(2);
  await clock.runFor(2 * LOOK_MS);
  repair.stop();
  assert.equal(heldBy(3), 20);
});

Deno.test("Repair relieves a nearly full node while other segments move to a second zone", async () => {
  const clock = new SimClock();
  const { state, heldBy } = withSegments("aabb", [[3, 1], [3, 1], ...Array(300).fill([1, 2])]);
  const repair = repairAt(clock, state, {
    lost: [],
    copySlice: copyGb,
    moveBytesPerSecond: () => GB,
    volumeOf: volumesWith(90, 90, 4, 90),
  });
  await clock.runFor(5 * LOOK_MS);
  repair.stop();
  assert.equal(heldBy(3), 0);
  assert.ok(heldBy(4) > 2, "the moves for zones go on");
});

Deno.test("Repair enforces a very low rate without long delays between slices", async () => {
  const clock = new SimClock();
  const state = onOneNode(2);
  const callsMs: number[] = [];
  state.partitions.get("t")!.assigned = [2];
  const repair = repairAt(clock, state, {
    ...MOVING,
    copySlice: () => {
      const position = 1 + (callsMs.push(clock.nowMs()) - 1) % LENGTH;
      return Promise.resolve({ position, bytes: 100_000 });
    },
  });
  await clock.runFor(510_000);
  repair.stop();
  const seconds = callsMs.map((ms) => Math.round((ms - callsMs[0]!) / 1000));
  assert.deepEqual(seconds, [0, 30, 60, 90, 120, 500]);
});

Deno.test("Repair replaces a lost replica before the copies for a raised factor are done", async () => {
  const clock = new SimClock();
  const { state } = withSegments("aaaaa", [...Array(50).fill([1, 2, 3]), [1, 2, 5]]);
  raiseFactor(state, 4);
  const repair = repairAt(clock, state, { ...MOVING, lost: [5], copySlice: copyGb });
  await clock.runFor(5 * LOOK_MS);
  repair.stop();
  assert.deepEqual(state.partitions.get("t")!.segments[50]!.replicas.toSorted(), [1, 2, 3, 4]);
});
