import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS, RANK } from "../../common/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { type Command, MetadataState, type NodeInfo, openSegmentOf } from "../../metadata/mod.ts";
import { creation, registration } from "../../../tests/helpers/metadata/mod.ts";
import { Liveness, Placer, RaftLeadership } from "./mod.ts";

const { failoverMs, unusableMs } = DEFAULT_TIMEOUTS;

const CONFIG = { repairAfterMs: 60_000 };

/**
 * Node 1 of `size` nodes. `heardMs` has the time of the last contact with each peer, and `goneMs`
 * the time since which it has been unavailable.
 */
class Group {
  readonly clock = new SimClock();
  readonly state = new MetadataState();
  readonly heardMs: Map<number, number> = new Map();
  readonly goneMs: Map<number, number> = new Map();
  readonly disconnectedMs: Map<number, number> = new Map();
  readonly calledMs: Map<number, number> = new Map();
  readonly stalledMs: Map<number, number> = new Map();
  /** The node epoch of each node that is not running in its registered epoch. */
  readonly nodeEpochs: Map<number, string> = new Map();
  readonly impaired: Map<number, { cause: "disk"; isRepeated: true }> = new Map();
  readonly own = { isWithdrawn: false, isDiskFull: false };
  readonly liveness: Liveness;
  readonly placer: Placer;

  /** @param heardWithinMs Maximum age of a contact that counts as recent. */
  constructor(size: number, { heardWithinMs = 1000 } = {}) {
    for (let id = 1; id <= size; id++) {
      this.apply(registration(id));
      this.heardMs.set(id, 0);
    }
    const failoverAtMs = (node?: NodeInfo) => this.goneMs.get(node?.id ?? 0) ?? Infinity;
    const hadContact = (id: number, withinMs = heardWithinMs) =>
      this.clock.nowMs() - this.heardMs.get(id)! < withinMs;
    this.liveness = new Liveness({
      timeouts: DEFAULT_TIMEOUTS,
      nodeId: 1,
      metadata: () => this.state,
      peers: {
        hadContact,
        isConnected: hadContact,
        isConnectedTo: (id, nodeEpoch) =>
          hadContact(id) && nodeEpoch === (this.nodeEpochs.get(id) ?? nodeEpoch),
        lastContactMs: (id: number) => this.heardMs.get(id)!,
        lastInboundMs: (id: number) => this.calledMs.get(id) ?? this.heardMs.get(id)!,
        disconnectedSinceMs: (id: number) => this.disconnectedMs.get(id) ?? Infinity,
      },
      raft: { stalledMs: (id: number) => this.stalledMs.get(id) ?? 0 },
      unavailableNodes: {
        isEmpty: false,
        has: (node) => this.goneMs.has(node.id),
        failoverAtMs,
      },
      own: this.own,
      impaired: () => this.impaired,
      clock: this.clock,
      config: CONFIG,
    });
    this.placer = new Placer({
      metadata: () => this.state,
      liveness: this.liveness,
      volumes: { of: () => undefined },
    });
  }

  apply(command: Command): void {
    assert.ok(this.state.apply(command, []).ok);
  }
}

Deno.test("Liveness counts an unresponsive node as lost only after a delay", async () => {
  const { clock, heardMs, liveness } = new Group(3);
  await clock.runFor(900);
  heardMs.set(2, clock.nowMs());
  await clock.runFor(200);
  assert.deepEqual([1, 2, 3].filter((id) => liveness.isLive(id)), [1, 2]);
  assert.equal(liveness.usableMsLeft(1), Infinity);
  assert.equal(liveness.isLost(3), false);
  await clock.runFor(CONFIG.repairAfterMs);
  assert.deepEqual([1, 2, 3].filter((id) => liveness.isLost(id)), [2, 3]);
});

Deno.test("Liveness.availableNodes() excludes a paused node that is still live", async () => {
  const { clock, heardMs, liveness } = new Group(3, { heardWithinMs: 2 * failoverMs });
  await clock.runFor(failoverMs - 1);
  heardMs.set(2, clock.nowMs());
  assert.deepEqual(liveness.availableNodes(), [1, 2, 3]);
  await clock.runFor(1);
  assert.deepEqual(liveness.availableNodes(), [1, 2]);
  assert.ok(liveness.isLive(3));
});

Deno.test("Liveness fails over a node that has only outbound connectivity", async () => {
  const { clock, disconnectedMs, heardMs, liveness } = new Group(3);
  await clock.runFor(5000);
  heardMs.set(2, clock.nowMs());
  assert.equal(liveness.usableMsLeft(2), unusableMs);
  disconnectedMs.set(2, clock.nowMs() - unusableMs + 100);
  assert.equal(liveness.usableMsLeft(2), 100);
  assert.equal(liveness.isLost(2), false);
  assert.deepEqual([liveness.silentMs(2), liveness.absentMs(2)], [0, unusableMs - 100]);
  await clock.runFor(CONFIG.repairAfterMs);
  heardMs.set(2, clock.nowMs());
  assert.equal(liveness.isLost(2), true, "it gets no records");
  disconnectedMs.delete(2);
  assert.equal(liveness.isLost(2), false);
});

Deno.test("Liveness fails over a node that has only inbound connectivity", async () => {
  const { calledMs, clock, heardMs, liveness } = new Group(3);
  calledMs.set(2, -Infinity);
  await clock.runFor(unusableMs - 100);
  heardMs.set(2, clock.nowMs());
  assert.equal(liveness.usableMsLeft(2), 100);
  assert.deepEqual(liveness.availableNodes(), [1, 2]);
  await clock.runFor(100);
  assert.deepEqual(liveness.availableNodes(), [1], "it would lose each new segment at once");
  heardMs.set(2, clock.nowMs());
  calledMs.set(2, clock.nowMs());
  assert.equal(liveness.usableMsLeft(2), unusableMs);
});

Deno.test("Liveness fails over a responsive node that acknowledges no Raft entries", () => {
  const { liveness, stalledMs } = new Group(3);
  stalledMs.set(2, unusableMs - 100);
  assert.equal(liveness.usableMsLeft(2), 100);
  stalledMs.set(2, unusableMs);
  assert.deepEqual(liveness.availableNodes(), [1, 3]);
});

Deno.test("Liveness.isClusterDiskFull() is true only if a majority is live but lacks free space", () => {
  const { goneMs, heardMs, liveness, own } = new Group(3);
  goneMs.set(2, 0);
  assert.equal(liveness.isClusterDiskFull(3), false);
  own.isDiskFull = true;
  assert.equal(liveness.isClusterDiskFull(3), true);
  heardMs.set(2, -5000);
  heardMs.set(3, -5000);
  assert.equal(liveness.isClusterDiskFull(3), false, "too few are live to know");
});

Deno.test("Placer assigns the next segment to the next available node, skipping a stopping one", () => {
  const { goneMs, placer, state } = new Group(4);
  const [first] = placer.placeFirst({ name: "t", partitions: 1, replicationFactor: 3 });
  assert.equal(first!.leader, 1);
  state.apply(creation(first!.replicas), []);
  goneMs.set(2, 0);
  const info = state.partitions.get("t")!;
  assert.equal(openSegmentOf(info).leader, 1);
  assert.deepEqual(placer.placeNext(info, { leadership: "rotate" }), {
    leader: 3,
    replicas: [3, 4, 1],
    advertisedLeader: 1,
  });
  assert.deepEqual(placer.placeNext(info, { leader: 4 }), { leader: 4, replicas: [4, 1, 3] });
  assert.deepEqual(
    placer.placeNext(info, { leader: 2, leadership: "leave" }),
    { leader: 3, replicas: [3, 4, 1] },
    "it stops, too",
  );
});

Deno.test("Placer assigns a recovered or stalled partition to another node, even if its leader is available", () => {
  const { placer, state } = new Group(3);
  const partition = { leader: 2, replicas: [1, 2, 3] };
  state.apply(creation([1, 2, 3], { topic: "wide", partitions: [partition, partition] }), []);
  state.apply(creation([1, 2, 3], { topic: "$internal", partitions: [partition] }), []);
  for (const info of state.partitions.values()) {
    const { leader, replicas } = placer.placeMany()(info);
    assert.notEqual(leader, 2, info.name);
    assert.equal(replicas.length, 3);
    assert.deepEqual(placer.placeNext(info, { leadership: "leave" }), { leader, replicas });
  }
  const alone = new Group(1);
  alone.state.apply(creation([1]), []);
  assert.equal(alone.placer.placeMany()(alone.state.partitions.get("t")!).leader, 1);
});

Deno.test("RaftLeadership steps down when a peer rejects this node, at a limited rate", async () => {
  const clock = new SimClock();
  const heirs: number[] = [];
  const raft = {
    status: { role: "leader" as const, config: { voters: [1, 2] } },
    transferLeadership: (id: number) => {
      heirs.push(id);
      return Promise.resolve();
    },
  };
  const leadership = new RaftLeadership({
    nodeId: 1,
    raft: fake(raft),
    leaderNodes: () => [1, 2, 3],
    clock,
  });
  await leadership.stepDownIfRejected();
  await leadership.stepDownIfRejected();
  assert.deepEqual(heirs, [2]);
  await clock.runFor(30_000);
  await leadership.stepDownIfRejected();
  assert.deepEqual(heirs, [2, 2]);
});

Deno.test("Liveness.availableNodes() returns this node and the live peers that are not leaving", () => {
  const { goneMs, heardMs, liveness, own, state } = new Group(3);
  assert.deepEqual(liveness.availableNodes(), [1, 2, 3]);
  goneMs.set(3, 0);
  assert.deepEqual(liveness.availableNodes(), [1, 2]);
  goneMs.clear();
  state.draining.add(2);
  assert.deepEqual(liveness.availableNodes(), [1, 3]);
  for (const id of [1, 3]) state.draining.add(id);
  assert.deepEqual(liveness.availableNodes(), [1, 2, 3], "drained nodes are better than none");
  own.isWithdrawn = true;
  assert.deepEqual(liveness.availableNodes(), [2, 3]);
  for (const id of [2, 3]) heardMs.set(id, -5000);
  assert.deepEqual(liveness.availableNodes(), [1], "there is no other");
});

Deno.test("Liveness.availableNodes() returns a restarted node only once its new node epoch is registered", () => {
  const group = new Group(3);
  group.nodeEpochs.set(2, "next");
  assert.deepEqual(group.liveness.availableNodes(), [1, 3]);
  group.apply(registration(2, { nodeEpoch: "next" }));
  assert.deepEqual(group.liveness.availableNodes(), [1, 2, 3]);
});

Deno.test("Liveness ranks the nodes, and lets an impaired one lead only if there is no other", () => {
  const { goneMs, heardMs, impaired, liveness } = new Group(4);
  goneMs.set(2, 0);
  heardMs.set(3, -Infinity);
  impaired.set(4, { cause: "disk", isRepeated: true });
  assert.deepEqual([1, 2, 3, 4].map((id) => liveness.rankOf(id)), [
    RANK.healthy,
    RANK.withdrawn,
    RANK.disconnected,
    RANK.impaired,
  ]);
  assert.deepEqual([liveness.availableNodes(), liveness.leaderNodes()], [[1, 4], [1]]);
  impaired.set(1, { cause: "disk", isRepeated: true });
  assert.deepEqual([liveness.leaderNodes(), liveness.mustYield(4)], [[1, 4], false]);
});
