import assert from "node:assert/strict";
import fc from "fast-check";
import { type Command, decodeCommand, encodeCommand, METADATA_FORMAT } from "./command.ts";
import { MetadataMachine } from "./machine.ts";
import type { Change } from "./outcome.ts";
import { decodeSnapshot, encodeSnapshot } from "./snapshot.ts";
import { DELETED_NAMES_MAX, MetadataState, openSegmentOf, segmentAt } from "./state.ts";
import {
  creation,
  registration,
  repairing,
  sealing,
  stateAfter,
} from "../../tests/helpers/metadata/mod.ts";

function applyAll(state: MetadataState, commands: Command[]): void {
  for (const command of commands) state.apply(command, []);
}

const nodes = [1, 2, 3].map((id) => registration(id, { nodeEpoch: `epoch-${id}` }));

const create = creation([2], { topic: "logs" });

function seal(
  segment: number,
  count: number,
  options: { by: string | null; next: number },
): Command {
  return sealing(segment, count, {
    partition: "logs",
    expectedNodeEpoch: options.by,
    cursor: count,
    nextLeader: options.next,
    nextReplicas: [options.next],
    sealedMs: 1000 * segment,
  });
}

Deno.test("MetadataState.apply() creates a topic once", () => {
  const state = new MetadataState();
  const changes: Change[] = [];
  assert.deepEqual(state.apply(create, changes), { ok: true });
  assert.deepEqual(
    state.apply({ ...create, partitions: [{ leader: 3, replicas: [3] }] }, changes),
    { ok: true },
  );
  assert.deepEqual(changes, [{ kind: "partition", partition: "logs", segment: null }]);
  assert.equal(openSegmentOf(state.partitions.get("logs")!).leader, 2);
});

Deno.test("MetadataState.apply() seals a segment at its count, and opens the next one after it", () => {
  const state = new MetadataState();
  applyAll(state, [
    ...nodes,
    create,
    seal(1, 10, { by: "epoch-2", next: 3 }),
    seal(2, 5, { by: "epoch-3", next: 1 }),
  ]);
  const partition = state.partitions.get("logs")!;
  assert.deepEqual(partition.segments.map((segment) => segment.count), [10, 5, null]);
  assert.deepEqual(partition.segments.map((segment) => segment.baseOffset), [0, 10, 15]);
  assert.deepEqual(partition.segments.map((segment) => segment.leader), [2, 3, 1]);
});

Deno.test("MetadataState.apply() seals only once, and ignores an outdated seal", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create, seal(1, 10, { by: "epoch-2", next: 3 })]);
  const before = encodeSnapshot(state);
  for (
    const stale of [
      seal(1, 10, { by: "epoch-2", next: 3 }),
      seal(1, 12, { by: "epoch-2", next: 3 }),
      seal(2, 5, { by: "epoch-2", next: 3 }),
      seal(3, 5, { by: "epoch-3", next: 1 }),
    ]
  ) {
    assert.equal(state.apply(stale, []).ok, false);
  }
  assert.deepEqual(encodeSnapshot(state), before);
});

Deno.test("MetadataState.apply() accepts a recovery's seal only after beginSeal, and then no other seal", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create]);
  const recovery = seal(1, 7, { by: null, next: 3 });
  assert.equal(state.apply(recovery, []).ok, false);
  const begin: Command = { kind: "beginSeal", partition: "logs", segment: 1 };
  assert.deepEqual([state.apply(begin, []), state.apply(begin, [])], [{ ok: true }, { ok: true }]);
  assert.equal(state.apply(seal(1, 10, { by: "epoch-2", next: 3 }), []).ok, false);
  assert.deepEqual(state.apply(recovery, []), { ok: true });
  assert.equal(state.apply(begin, []).ok, false);
  assert.equal(state.partitions.get("logs")!.segments[0]!.count, 7);
});

Deno.test("MetadataState.apply() lets a restarted node resume leadership only of unreplicated segments", () => {
  const state = new MetadataState();
  const shared: Command = {
    ...create,
    topic: "shared",
    partitions: [{ leader: 2, replicas: [1, 2, 3] }],
  };
  applyAll(state, [...nodes, create, shared]);
  const changes: Change[] = [];
  state.apply({ ...nodes[1], nodeEpoch: "epoch-2b" } as Command, changes);
  assert.equal(openSegmentOf(state.partitions.get("logs")!).leaderNodeEpoch, "epoch-2b");
  assert.equal(openSegmentOf(state.partitions.get("shared")!).leaderNodeEpoch, "epoch-2");
  assert.deepEqual(changes, [
    { kind: "node", id: 2 },
    { kind: "partition", partition: "logs", segment: 1 },
  ]);
  assert.equal(state.apply(seal(1, 10, { by: "epoch-2", next: 3 }), []).ok, false);
});

Deno.test("MetadataState.apply() changes only the replica sets of sealed segments, and never removes the last replica", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create]);
  const add = () => state.apply(repairing(state, "addReplica", { partition: "logs", node: 3 }), []);
  const drop = () =>
    state.apply(repairing(state, "dropReplica", { partition: "logs", node: 2 }), []);
  assert.equal(add().ok, false);
  applyAll(state, [seal(1, 10, { by: "epoch-2", next: 3 })]);
  assert.equal(drop().ok, false);
  assert.deepEqual([add(), add()], [{ ok: true }, { ok: true }]);
  assert.deepEqual([drop(), drop()], [{ ok: true }, { ok: true }]);
  assert.deepEqual(state.partitions.get("logs")!.segments[0]!.replicas, [3]);
});

Deno.test("MetadataState.apply() rejects a repair if the replica set has changed, even back to the same nodes", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create, seal(1, 10, { by: "epoch-2", next: 3 })]);
  const repair = (
    kind: "addReplica" | "dropReplica",
    node: number,
    expectedChanges: number,
  ) => state.apply({ kind, partition: "logs", segment: 1, node, expectedChanges }, []).ok;
  const info = () => state.partitions.get("logs")!.segments[0]!;
  assert.ok(repair("addReplica", 1, 0));
  assert.ok(repair("addReplica", 3, 1));
  assert.ok(!repair("dropReplica", 2, 1));
  assert.ok(repair("addReplica", 3, 1), "the same one for a second time");
  assert.ok(repair("dropReplica", 3, 2));
  assert.ok(repair("addReplica", 3, 3));
  assert.ok(!repair("dropReplica", 2, 2), "nodes 1, 2 and 3 again, and not the same copies");
  assert.deepEqual(info().replicas, [2, 1, 3]);
  const restored = decodeSnapshot(encodeSnapshot(state)).partitions.get("logs")!.segments[0]!;
  assert.deepEqual(restored, info());
  assert.ok(repair("dropReplica", 2, restored.replicaChanges));
});

Deno.test("MetadataState.apply() removes a node only when it is drained and has no replicas", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create]);
  const remove: Command = { kind: "removeNode", id: 2 };
  assert.equal(state.apply(remove, []).ok, false);
  assert.deepEqual(state.apply({ kind: "drainNode", id: 2 }, []), { ok: true });
  assert.equal(state.apply(remove, []).ok, false); // it leads segment 1
  applyAll(state, [
    seal(1, 10, { by: "epoch-2", next: 3 }),
    { kind: "addReplica", partition: "logs", segment: 1, node: 3, expectedChanges: 0 },
    { kind: "dropReplica", partition: "logs", segment: 1, node: 2, expectedChanges: 1 },
  ]);
  assert.deepEqual(state.apply(remove, []), { ok: true });
  assert.deepEqual([...state.nodes.keys()], [1, 3]);
  assert.equal(state.draining.size, 0);
  const back = state.apply(nodes[1]!, []);
  assert.match(back.ok ? "" : back.reason, /node 2 was removed/);
  assert.deepEqual(state.apply({ ...nodes[1], incarnation: "new" } as Command, []), { ok: true });
});

Deno.test("MetadataState.apply() keeps a node declared lost until it is removed, also in snapshots", () => {
  const state = new MetadataState();
  applyAll(state, nodes);
  assert.deepEqual(state.apply({ kind: "declareNodeLost", id: 2 }, []), { ok: true });
  assert.ok(state.draining.has(2) && state.declaredLost.has(2));
  const restored = decodeSnapshot(encodeSnapshot(state));
  assert.deepEqual([...restored.declaredLost], [2]);
  applyAll(restored, [{ kind: "removeNode", id: 2 }]);
  assert.equal(restored.declaredLost.size, 0);
  assert.equal(state.apply({ kind: "declareNodeLost", id: 9 }, []).ok, false);
  assert.ok(!state.declaredLost.has(9));
});

Deno.test("MetadataState.apply() does not drain the last node", () => {
  const state = new MetadataState();
  applyAll(state, [nodes[0]!]);
  assert.equal(state.apply({ kind: "drainNode", id: 1 }, []).ok, false);
});

Deno.test("MetadataState.apply() rejects a leader outside the replica set", () => {
  const state = new MetadataState();
  assert.equal(
    state.apply({ ...create, partitions: [{ leader: 2, replicas: [1] }] }, []).ok,
    false,
  );
  applyAll(state, [...nodes, create]);
  const outside = { ...seal(1, 1, { by: "epoch-2", next: 3 }), nextReplicas: [1] } as Command;
  assert.equal(state.apply(outside, []).ok, false);
  assert.equal(state.partitions.get("logs")!.segments.length, 1);
});

Deno.test("MetadataState.apply() rejects a known node id with a different disk", () => {
  const state = new MetadataState();
  assert.deepEqual(state.apply(registration(4), []), { ok: true });
  const wiped = state.apply(registration(4, { incarnation: "b" }), []);
  assert.match(
    wiped.ok ? "" : wiped.reason,
    /node id 4 is registered with a different data directory/,
  );
  const moved = state.apply(registration(4, { raftPort: 9 }), []);
  assert.deepEqual(moved, { ok: true });
  assert.equal(state.nodes.get(4)!.raftPort, 9);
});

Deno.test("segmentAt() finds the same segment as a linear search", async () => {
  await fc.assert(fc.property(
    fc.array(fc.nat(4), { minLength: 1, maxLength: 20 }),
    fc.nat(90),
    (counts, offset) => {
      const state = new MetadataState();
      applyAll(state, [...nodes, create]);
      counts.forEach((count, i) =>
        applyAll(state, [seal(i + 1, count, { by: "epoch-2", next: 2 })])
      );
      const partition = state.partitions.get("logs")!;
      const holder = partition.segments.find(({ baseOffset, count }) =>
        count === null || (offset >= baseOffset && offset < baseOffset + count)
      )!;
      assert.equal(segmentAt(partition, offset).number, holder.number);
    },
  ));
});

const id = fc.integer({ min: 1, max: 2 ** 32 - 1 });
const settings = fc.dictionary(fc.string().filter((name) => name !== "__proto__"), fc.string());
const partitions = fc.array(fc.record({ leader: id, replicas: fc.array(id) }));
const command: fc.Arbitrary<Command> = fc.oneof(
  fc.record({
    kind: fc.constant("registerNode" as const),
    id,
    incarnation: fc.uuid(),
    raftHost: fc.string(),
    raftPort: fc.nat(65535),
    clientHost: fc.string(),
    clientPort: fc.nat(65535),
    nodeEpoch: fc.string(),
    zone: fc.string({ minLength: 1 }),
    otherClientAddresses: fc.array(fc.record({ host: fc.string(), port: fc.nat(65535) }), {
      minLength: 1,
    }),
  }, {
    requiredKeys: [
      "kind",
      "id",
      "incarnation",
      "raftHost",
      "raftPort",
      "clientHost",
      "clientPort",
      "nodeEpoch",
    ],
  }),
  fc.record({
    kind: fc.constant("createTopic" as const),
    topic: fc.string(),
    replicationFactor: fc.nat(9),
    durability: fc.constantFrom(null, "each" as const, "none" as const, { ms: 7 }),
    partitions,
    firstSegment: id,
    settings,
    owner: fc.string(),
  }),
  fc.record({ kind: fc.constant("expectNodes" as const), count: id }),
  fc.record({
    kind: fc.constant("addPartitions" as const),
    addedMs: id,
    topic: fc.string(),
    topicEpoch: id,
    from: id,
    partitions,
  }),
  fc.record({
    kind: fc.constant("sealSegment" as const),
    partition: fc.string(),
    segment: id,
    expectedNodeEpoch: fc.option(fc.string(), { nil: null }),
    count: fc.maxSafeNat(),
    length: fc.maxSafeNat(),
    bytes: fc.maxSafeNat(),
    mayHaveLost: fc.boolean(),
    cursor: fc.maxSafeNat(),
    nextLeader: id,
    nextReplicas: fc.array(id),
    sealedMs: fc.maxSafeNat(),
    timestampMsMax: fc.integer({ min: -1, max: Number.MAX_SAFE_INTEGER - 1 }),
    hasProducers: fc.boolean(),
    hasQueues: fc.boolean(),
    extraBytes: fc.constantFrom(0, 2 ** 40),
    listsFrom: fc.option(fc.integer({ min: 1, max: 4 })),
    firstUnstableOffset: fc.option(fc.nat(50)),
    abortedFrom: fc.option(fc.nat(50)),
  }),
  fc.record({
    kind: fc.constant("raiseFormat" as const),
    format: fc.integer({ min: 1, max: METADATA_FORMAT }),
  }),
  fc.record({ kind: fc.constant("deleteTopic" as const), topic: fc.string(), topicEpoch: id }),
  fc.record({
    kind: fc.constant("trimPartition" as const),
    partition: fc.string(),
    firstSegment: id,
    firstOffset: fc.maxSafeNat(),
  }),
  fc.record({
    kind: fc.constant("changeSettings" as const),
    topic: fc.string(),
    topicEpoch: id,
    settings,
    before: settings,
  }),
  fc.record({ kind: fc.constant("beginSeal" as const), partition: fc.string(), segment: id }),
  fc.record({
    kind: fc.constantFrom("drainNode" as const, "declareNodeLost" as const, "removeNode" as const),
    id,
  }),
  fc.record({
    kind: fc.constantFrom("addReplica" as const, "dropReplica" as const),
    partition: fc.string(),
    segment: id,
    node: id,
    expectedChanges: id,
  }),
);

function canonical(value: Command): string {
  return JSON.stringify(Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1));
}

Deno.test("decodeCommand() returns what encodeCommand() wrote", async () => {
  await fc.assert(fc.property(command, (value) => {
    // JSON, since fast-check's records have no prototype, which a deep comparison would notice.
    assert.equal(canonical(decodeCommand(encodeCommand(value))), canonical(value));
  }));
});

Deno.test("decodeCommand() throws only MalformedError, for any input", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
    try {
      decodeCommand(bytes);
    } catch (error) {
      assert.equal((error as Error).name, "MalformedError");
    }
  }));
});

Deno.test("decodeSnapshot() returns an equal state, which applies later commands identically", async () => {
  const names = ["a", "b"];
  const step = fc.record({
    partition: fc.constantFrom(...names),
    segment: fc.integer({ min: 1, max: 4 }),
    count: fc.constantFrom(0, 1, 20),
    leader: fc.integer({ min: 1, max: 3 }),
    what: fc.constantFrom("seal", "seal", "seal", "trim", "delete", "create", "keep"),
  });
  await fc.assert(fc.property(fc.array(step), fc.array(step), (first, second) => {
    const original = new MetadataState();
    applyAll(original, nodes);
    for (const partition of names) {
      applyAll(original, [{
        ...create,
        topic: partition,
        partitions: [{ leader: 1, replicas: [1] }],
      }]);
    }
    const commands = (steps: typeof first): Command[] =>
      steps.map(({ partition, segment, count, leader, what }): Command => {
        const place = { topic: partition, topicEpoch: segment, firstSegment: segment };
        if (what === "trim") {
          return {
            kind: "trimPartition",
            partition,
            firstSegment: segment,
            firstOffset: 0,
          };
        }
        if (what === "delete") return { kind: "deleteTopic", ...place };
        if (what === "create") {
          return { ...create, partitions: [{ leader: 1, replicas: [1] }], ...place };
        }
        if (what === "keep") {
          return {
            kind: "changeSettings",
            ...place,
            before: {},
            settings: { "retention.messages": `${count + 1}` },
          };
        }
        const sealed = seal(segment, count, { by: "epoch-1", next: leader });
        return { ...sealed as Extract<Command, { segment: number }>, partition };
      });
    applyAll(original, commands(first));
    const restored = decodeSnapshot(encodeSnapshot(original));
    applyAll(original, commands(second));
    applyAll(restored, commands(second));
    assert.deepEqual(restored, original);
  }));
});

Deno.test("MetadataState.apply() deletes only the intended topic, and never reuses its segment numbers", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create, seal(1, 7, { by: "epoch-2", next: 2 })]);
  const changes: Change[] = [];
  const drop = { kind: "deleteTopic" as const, topic: "logs", topicEpoch: 1 };
  assert.deepEqual(state.apply(drop, changes), { ok: true });
  assert.deepEqual(changes.map(({ kind }) => kind), ["partition", "gone"]);
  assert.ok(!state.partitions.has("logs"));
  assert.ok(state.isGone({ partition: "logs", segment: 2 }));
  // Late commands for the old topic neither create a topic nor delete the new one.
  assert.deepEqual(state.apply(create, []), { ok: true });
  assert.ok(!state.partitions.has("logs"));
  assert.deepEqual(state.apply({ ...create, firstSegment: 3 }, []), { ok: true });
  const partition = state.partitions.get("logs")!;
  assert.deepEqual([openSegmentOf(partition).number, openSegmentOf(partition).baseOffset], [3, 0]);
  assert.equal(partition.cursor, 0);
  assert.equal(state.apply(seal(2, 9, { by: "epoch-2", next: 2 }), []).ok, false);
  assert.deepEqual(state.apply(drop, []), { ok: true });
  assert.ok(state.partitions.has("logs"));
  assert.ok(!state.isGone({ partition: "logs", segment: 3 }));
});

Deno.test("MetadataState.apply() trims complete sealed segments, and moves cursors to the first remaining one", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create]);
  // The cursor stays at 3.
  for (const segment of [1, 2, 3]) {
    const stuck = seal(segment, 5, { by: "epoch-2", next: 2 }) as Extract<
      Command,
      { cursor: number }
    >;
    applyAll(state, [{ ...stuck, cursor: 3 }]);
  }
  const partition = state.partitions.get("logs")!;
  const trim = {
    kind: "trimPartition" as const,
    partition: "logs",
    firstSegment: 3,
    firstOffset: 0,
  };
  for (let time = 0; time < 2; time++) {
    assert.deepEqual(state.apply(trim, []), { ok: true });
    assert.deepEqual(partition.segments.map(({ number }) => number), [3, 4]);
    assert.equal(partition.cursor, 10);
  }
  assert.throws(
    () => segmentAt(partition, 9),
    /offset 9 is below the log start offset 10 of logs/,
  );
  assert.equal(segmentAt(partition, 10).number, 3);
  assert.ok(state.isGone({ partition: "logs", segment: 2 }));
  assert.ok(!state.isGone({ partition: "logs", segment: 3 }));
  // The open segment is always retained.
  assert.deepEqual(state.apply({ ...trim, firstSegment: 99 }, []), { ok: true });
  assert.deepEqual(partition.segments.map(({ number }) => number), [4]);
  // A seal that was proposed before the trim has a stale cursor.
  const late = seal(4, 1, { by: "epoch-2", next: 2 }) as Extract<Command, { cursor: number }>;
  applyAll(state, [{ ...late, cursor: 3 }]);
  assert.equal(partition.cursor, 15);
});

Deno.test("MetadataState.apply() changes the settings of the named topic only", () => {
  const state = new MetadataState();
  applyAll(state, [...nodes, create]);
  const settings = { "segment.bytes": "5" };
  const set = {
    kind: "changeSettings" as const,
    topic: "logs",
    before: {},
    settings,
  };
  assert.deepEqual(state.apply({ ...set, topicEpoch: 2 }, []), { ok: true });
  assert.deepEqual(state.topics.get("logs")!.settings, {});
  assert.deepEqual(state.apply({ ...set, topicEpoch: 1 }, []), { ok: true });
  assert.deepEqual(state.topics.get("logs")!.settings, settings);
});

// 1. Client A shortens the retention. The response is lost, so the node retries the command.
// 2. Client B lengthens the retention, and gets a success response.
// 3. A's retry arrives. If it were applied, messages that B intended to retain would be deleted.
Deno.test("MetadataState.apply() changes settings only once for a duplicate command", () => {
  const state = stateAfter([registration(1), creation([1], { topic: "logs" })]);
  const settings = () => state.topics.get("logs")!.settings;
  const change = (ms: string, a: string): Command => ({
    kind: "changeSettings",
    topic: "logs",
    topicEpoch: 1,
    before: settings(),
    settings: { ...settings(), "retention.ms": ms, a },
  });
  const first = change("1000", "1");
  state.apply(first, []);
  state.apply(change("9000", "2"), []);
  const last = settings();
  state.apply(first, []);
  assert.deepEqual(settings(), last);
  assert.deepEqual(last, { "retention.ms": "9000", a: "2" });
});

function makeAndDelete(state: MetadataState, topic: string): void {
  const firstSegment = state.firstSegmentOf(topic);
  state.apply({ ...create, topic, firstSegment }, []);
  state.apply({ kind: "deleteTopic", topic, topicEpoch: firstSegment }, []);
}

Deno.test("MetadataState.apply() evicts old deleted topics, and never reuses a segment number", () => {
  const state = new MetadataState();
  for (let time = 0; time < 3; time++) makeAndDelete(state, "logs");
  assert.equal(state.firstSegmentOf("logs"), 4);
  for (let job = 0; job < DELETED_NAMES_MAX; job++) makeAndDelete(state, `job ${job}`);
  for (const known of [state, decodeSnapshot(encodeSnapshot(state))]) {
    assert.equal(known.deleted.size, DELETED_NAMES_MAX);
    assert.equal(known.deleted.has("logs"), false);
    assert.ok(known.isGone({ partition: "logs", segment: 3 }));
    assert.equal(known.firstSegmentOf("logs"), 4);
    assert.equal(known.firstSegmentOf("never there"), 4);
  }
});

Deno.test("MetadataMachine.isPermanentlyEnded() includes segments of evicted deleted topics", () => {
  const state = new MetadataState();
  for (let job = 0; job <= DELETED_NAMES_MAX; job++) makeAndDelete(state, `job ${job}`);
  const machine = new MetadataMachine();
  machine.restore(encodeSnapshot(state), 1);
  assert.ok(
    !machine.isPermanentlyEnded({ partition: "job 0", segment: 1 }),
    "the snapshot is not on disk yet",
  );
  machine.snapshotIsDurable(1);
  assert.ok(machine.isPermanentlyEnded({ partition: "job 0", segment: 1 }));
  assert.ok(
    !machine.isPermanentlyEnded({ partition: "job 0", segment: 2 }),
    "the topic may be recreated",
  );
});

Deno.test("MetadataState.apply() seals no segment whose successor would have no leader epoch", () => {
  const state = stateAfter([]);
  const last = 2 ** 31 - 2;
  state.firstSegmentMin = last;
  assert.ok(state.apply({ ...creation([1]), firstSegment: last }, []).ok);
  assert.ok(state.apply(sealing(last, 10), []).ok);
  const outcome = state.apply(sealing(last + 1, 10), []);
  assert.match(outcome.ok ? "" : outcome.reason, /has the maximum segment number/);
});

Deno.test("A deleted topic that used most segment numbers doesn't reduce those available to other topics", () => {
  const state = new MetadataState();
  state.deleted.set("busy", 2_000_000_001);
  for (let job = 0; job <= DELETED_NAMES_MAX; job++) makeAndDelete(state, `job ${job}`);
  assert.deepEqual([state.firstSegmentOf("busy"), state.firstSegmentOf("new")], [2_000_000_001, 2]);
});

Deno.test("Topics whose names differ only in case never share an epoch, also after a snapshot", () => {
  let state = new MetadataState();
  state.format = METADATA_FORMAT;
  const epochs: number[] = [];
  for (const topic of ["Orders", "orders", "ORDERS", "Orders", "orders"]) {
    const existing = state.topics.get(topic);
    if (existing) state.apply({ kind: "deleteTopic", topic, topicEpoch: existing.topicEpoch }, []);
    if (epochs.length === 2) state = decodeSnapshot(encodeSnapshot(state));
    state.apply(creation([1], { topic, firstSegment: state.firstSegmentOf(topic) }), []);
    epochs.push(state.topics.get(topic)!.topicEpoch);
  }
  assert.deepEqual([epochs, state.firstSegmentOf("other")], [[1, 2, 3, 4, 5], 1]);
});
