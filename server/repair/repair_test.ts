import assert from "node:assert/strict";
import type { RaftNode } from "../../raft/mod.ts";
import { silentJobs } from "../../tests/helpers/silent_jobs.ts";
import { type Logger, silentLogger } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { BackgroundJobs, RefusedError } from "../common/mod.ts";
import { type Command, type Metadata, MetadataState } from "../metadata/mod.ts";
import type { Digest } from "../replication/mod.ts";
import { Repair, type RepairLink } from "./repair.ts";
import { creation, registration, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";

const LENGTH = 5;
const WHOLE: Digest = { length: LENGTH, entries: LENGTH, checksum: 7 };
const NOTHING: Digest = { length: 0, entries: 0, checksum: 0 };
/** A repair checks its segments once a second. */
const LOOK_MS = 1100;

/** Four nodes, which all have segment 1 of partition t: one more than needed. */
function fourHolders(): MetadataState {
  return stateAfter([
    ...[1, 2, 3, 4].map((id) => registration(id)),
    creation([1, 2, 3, 4], { replicationFactor: 3 }),
    sealing(1, LENGTH, { expectedNodeEpoch: "r1", nextReplicas: [1, 2, 3] }),
  ]);
}

/** The repair of a node that believes to lead Raft, and sees the other nodes like this. */
function repairAt(
  clock: SimClock,
  state: MetadataState,
  parts: { lost: number[]; digest: RepairLink["digest"]; logger?: Logger },
): Repair {
  const repair = new Repair({
    jobs: new BackgroundJobs({ clock, logger: parts.logger ?? silentLogger }),
    nodeId: 1,
    raft: {
      isLeader: true,
      status: { config: { voters: [1, 2, 3, 4], learners: [] } },
    } as unknown as RaftNode,
    metadata: {
      state,
      propose: (command: Command) => {
        const outcome = state.apply(command, []);
        return outcome.ok ? Promise.resolve() : Promise.reject(new RefusedError(outcome.reason));
      },
    } as unknown as Metadata,
    link: { complete: () => Promise.reject(new Error("nothing is to be copied")), ...parts },
    clock,
    logger: parts.logger ?? silentLogger,
    isLive: (node) => !parts.lost.includes(node),
    isLost: (node) => parts.lost.includes(node),
  });
  repair.start();
  return repair;
}

Deno.test("Repair drops nothing if another leader has changed the replicas since it asked them", async () => {
  const clock = new SimClock();
  const state = fourHolders();
  const replicas = () => state.partitions.get("t")!.segments[0]!.replicas;
  const held = new Map([[1, WHOLE], [2, WHOLE], [3, NOTHING], [4, WHOLE]]);
  // The first leader wants to drop 4, since 1 and 2 have the segment. It is paused before it gets their answers.
  let resume = () => {};
  const pause = new Promise<void>((resolve) => resume = resolve);
  const first = repairAt(clock, state, {
    lost: [],
    digest: (node) => {
      const answer = held.get(node)!;
      return pause.then(() => answer);
    },
  });
  await clock.runFor(LOOK_MS);
  // The second one takes 1 for lost, and drops it, since 2 and 4 have the segment.
  const second = repairAt(clock, state, {
    lost: [1],
    digest: (node) => Promise.resolve(held.get(node)!),
  });
  await clock.runFor(LOOK_MS);
  assert.deepEqual(replicas(), [2, 3, 4]);
  held.set(1, NOTHING);
  second.stop();
  resume();
  await clock.runFor(LOOK_MS);
  assert.deepEqual(replicas(), [2, 3, 4], "otherwise only 2 would have it");
  assert.deepEqual([first.progress.dropped, first.progress.failed], [0, 1]);
  first.stop();
});

Deno.test("Repair drops a replica only when a majority of the others have the whole segment", async () => {
  const clock = new SimClock();
  const state = fourHolders();
  const held = new Map([[1, WHOLE], [2, NOTHING], [3, NOTHING], [4, WHOLE]]);
  const repair = repairAt(clock, state, {
    lost: [],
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

Deno.test("Repair doesn't remove a member of Raft that this node's metadata lacks only for a moment", async () => {
  const clock = new SimClock();
  const state = new MetadataState();
  const register = (id: number) => assert.ok(state.apply(registration(id), []).ok);
  for (const id of [1, 2]) register(id);
  const removed: number[] = [];
  const repair = new Repair({
    jobs: silentJobs(clock),
    nodeId: 1,
    raft: {
      isLeader: true,
      status: { config: { voters: [1, 2], learners: [3, 4] } },
      removeNode: (id: number) => Promise.resolve(void removed.push(id)),
    } as unknown as RaftNode,
    metadata: {
      state,
      // The previous leader has added node 3. Node 4 is being removed.
      refresh: () => Promise.resolve(register(3)),
    } as unknown as Metadata,
    link: {} as RepairLink,
    clock,
    logger: silentLogger,
    isLive: () => true,
    isLost: () => false,
  });
  repair.start();
  await clock.runFor(LOOK_MS);
  repair.stop();
  assert.deepEqual(removed, [4]);
});

Deno.test("Repair collects no changes while this node doesn't lead Raft", () => {
  const looked: string[] = [];
  for (const role of ["leader", "follower"]) {
    const raft = { isLeader: role === "leader" } as unknown as RaftNode;
    const repair = new Repair(
      {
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

Deno.test("Repair warns of a node that takes no copies once, however many it should get", async () => {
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
  const logger = { ...silentLogger, log: (level: string) => void levels.push(level) };
  const digest = () => Promise.resolve(WHOLE);
  const repair = repairAt(clock, state, { lost: [3], digest, logger });
  await clock.runFor(90_000);
  assert.ok(repair.progress.failed > 50, `${repair.progress.failed}`);
  const warnings = levels.filter((level) => level === "warn").length;
  assert.equal(warnings, 1);
  repair.stop();
});
