import assert from "node:assert/strict";
import fc from "fast-check";
import { decodeSnapshot, encodeSnapshot } from "../../metadata/snapshot.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { SharedTimers, silentLogger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { DEFAULT_TIMEOUTS, RANK, RejectedError, RemoteCorruptionError } from "../../common/mod.ts";
import { type Command, type Metadata, openSegmentOf } from "../../metadata/mod.ts";
import { majorityOf } from "../../../raft/mod.ts";
import { needsRecovery } from "./failover.ts";
import { decideSeal, recoverSegment, type RecoveryLink } from "./recovery.ts";
import type { FenceResponse } from "../follower/mod.ts";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";

/** Healthy nodes without a backup. */
const HEALTHY = {
  rankOf: () => RANK.healthy,
  isDown: () => false,
  waitedMs: () => 0,
  backedUpEnd: () => undefined,
};

function response(node: number, length: number, isCertain = true) {
  return {
    node,
    length,
    entries: length,
    bytes: length,
    isCertain,
    cursor: null,
    hasProducers: false,
    hasQueues: false,
    listsFrom: null,
    extraBytes: 0,
    transactions: null,
  };
}

/** Calls `decideSeal()`, by default for replicas 1, 2 and 3. */
function judged(
  responses: ReturnType<typeof response>[],
  { replicas = [1, 2, 3], declaredLost = [] }: { replicas?: number[]; declaredLost?: number[] } =
    {},
) {
  return decideSeal(responses, { replicas, permanentlyLost: new Set(declaredLost) });
}

Deno.test("decideSeal() chooses the longest of R − W + 1 certain responses", () => {
  assert.equal(judged([response(1, 5)]), null);
  const verdict = judged([response(1, 5), response(2, 7)])!;
  assert.deepEqual([verdict.longest.node, verdict.mayHaveLost], [2, false]);
});

Deno.test("decideSeal() doesn't count uncertain responses, and reports possible data loss once all have responded", () => {
  assert.equal(judged([response(1, 5), response(2, 9, false)]), null);
  const verdict = judged([response(1, 5), response(2, 9, false), response(3, 4, false)])!;
  assert.deepEqual([verdict.longest.node, verdict.mayHaveLost], [2, true]);
  assert.equal(judged([response(1, 5), response(2, 9, false), response(3, 6)])!.mayHaveLost, false);
});

Deno.test("decideSeal() doesn't wait for nodes that were declared lost, and reports possible data loss", () => {
  const stuck = [response(1, 5), response(2, 9, false)];
  const verdict = judged(stuck, { declaredLost: [3] })!;
  assert.deepEqual([verdict.longest.node, verdict.mayHaveLost], [2, true]);
  assert.equal(judged([response(1, 5)], { declaredLost: [3] }), null);
  // With enough certain responses nothing is lost, and no node needs to be declared lost.
  assert.equal(judged([response(1, 5), response(3, 5)], { declaredLost: [3] })!.mayHaveLost, false);
  assert.equal(judged([], { replicas: [1], declaredLost: [1] }), null);
});

Deno.test("decideSeal() waits for every node that was not declared lost", () => {
  // Node 1 was declared lost, but responds. Node 2 was not, and may have more records.
  const responses = [response(1, 5, false), response(3, 5)];
  assert.equal(judged(responses, { declaredLost: [1] }), null);
  const verdict = judged([...responses, response(2, 9, false)], { declaredLost: [1] })!;
  assert.deepEqual([verdict.longest.node, verdict.mayHaveLost], [2, true]);
});

Deno.test("decideSeal() never seals below what a majority acknowledged", async () => {
  const replicas = fc.integer({ min: 1, max: 5 });
  const lengths = fc.array(fc.nat(9), { minLength: 5, maxLength: 5 });
  const answering = fc.array(fc.boolean(), { minLength: 5, maxLength: 5 });
  await fc.assert(fc.property(replicas, lengths, answering, (size, all, isAnswering) => {
    const held = all.slice(0, size);
    const acknowledged = [...held].sort((a, b) => b - a)[majorityOf(size) - 1]!;
    const responses = held.flatMap((length, i) => isAnswering[i] ? [response(i, length)] : []);
    const verdict = judged(responses, { replicas: held.map((_, i) => i) });
    if (verdict === null) assert.ok(responses.length < size - majorityOf(size) + 1);
    else assert.ok(verdict.longest.length >= acknowledged);
  }));
});

/** Metadata without Raft, which applies commands immediately. */
function metadataWith(replicas: number[]) {
  const state = stateAfter(
    [1, 2, 3].map((id) => registration(id, { nodeEpoch: `epoch ${id}` })),
  );
  const applied: Command[] = [];
  const propose = (command: Command): Promise<void> => {
    const outcome = state.apply(command, []);
    applied.push(command);
    return outcome.ok ? Promise.resolve() : Promise.reject(new RejectedError(outcome.reason));
  };
  propose(creation(replicas));
  return { state, applied, metadata: fake<Metadata>({ state, propose }) };
}

type Link = Pick<RecoveryLink, "complete" | "fence"> & Partial<RecoveryLink>;

function fullLink(link: Link): RecoveryLink {
  return { isOnlyUnproven: () => Promise.resolve(false), ...link };
}

function recoveryOf(metadata: Metadata, link: Link, clock: SimClock) {
  return recoverSegment(
    {
      ...HEALTHY,
      timeouts: DEFAULT_TIMEOUTS,
      metadata,
      link: fullLink(link),
      waitedMs: () => clock.nowMs(),
      stampMs: () => clock.wallMs(),
      timers: new SharedTimers(clock),
      logger: silentLogger,
      placeNext: () => ({ leader: 2, replicas: [2, 3] }),
    },
    { partition: "t", segment: 1 },
  );
}

Deno.test("recoverSegment() begins, fences, copies the missing tail, and only then seals", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  const clock = new SimClock();
  const steps: string[] = [];
  const lengths = new Map([[2, 4], [3, 6]]);
  const link: Link = {
    fence: (node) => {
      steps.push(`fence ${node}, sealing: ${state.partitions.get("t")!.segments[0]!.isSealing}`);
      if (node === 1) return Promise.reject(new Error("it is dead"));
      return Promise.resolve(response(node, lengths.get(node)!) as FenceResponse);
    },
    complete: (node, _target, { from, end }) => {
      steps.push(`copy ${from} → ${node} up to ${end}`);
      assert.equal(
        state.partitions.get("t")!.segments[0]!.count,
        null,
        "not sealed before the copy",
      );
      return Promise.resolve();
    },
  };
  await recoveryOf(metadata, link, clock);
  assert.deepEqual(steps, [
    "fence 1, sealing: true",
    "fence 2, sealing: true",
    "fence 3, sealing: true",
    "copy 3 → 2 up to 6",
  ]);
  const [sealed, next] = state.partitions.get("t")!.segments;
  assert.deepEqual([sealed!.count, sealed!.length, next!.leader], [6, 6, 2]);
});

Deno.test("recoverSegment() doesn't seal until enough replicas respond", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  const clock = new SimClock();
  let isBack = false;
  const link: Link = {
    fence: (node) =>
      node === 3 || (isBack && node === 2)
        ? Promise.resolve(response(node, 2) as FenceResponse)
        : Promise.reject(new Error("it is dead")),
    complete: () => Promise.resolve(),
  };
  await assert.rejects(
    recoveryOf(metadata, link, clock),
    /needs 2 of its 3 replicas, but node 1 did not respond, and node 2 did not respond$/,
  );
  assert.equal(state.partitions.get("t")!.segments.length, 1);
  isBack = true;
  await recoveryOf(metadata, link, clock);
  assert.equal(state.partitions.get("t")!.segments[0]!.count, 2);
});

Deno.test("recoverSegment() doesn't seal if too few replicas can store the tail", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  let isAlive = false;
  const link: Link = {
    fence: (node) => Promise.resolve(response(node, node) as FenceResponse),
    complete: () => isAlive ? Promise.resolve() : Promise.reject(new Error("it has died since")),
  };
  await assert.rejects(recoveryOf(metadata, link, new SimClock()), /failed to copy the tail/);
  assert.equal(state.partitions.get("t")!.segments.length, 1);
  isAlive = true;
  await recoveryOf(metadata, link, new SimClock());
  assert.equal(state.partitions.get("t")!.segments[0]!.count, 3);
});

Deno.test("recoverSegment() discards a corrupt tail only if the other replicas are certain", async () => {
  for (const isTwoCertain of [false, true]) {
    const { metadata, state } = metadataWith([1, 2, 3]);
    // Only node 1 has its last records, and they are unreadable.
    const link: Link = {
      fence: (node) => {
        const isCertain = node === 3 || (node === 2 && isTwoCertain);
        return Promise.resolve(
          response(node, node === 1 ? 10 : 6 + node, isCertain) as FenceResponse,
        );
      },
      complete: (_node, _target, { from }) =>
        from === 1 ? Promise.reject(new RemoteCorruptionError("a frame")) : Promise.resolve(),
    };
    await recoveryOf(metadata, link, new SimClock());
    const [sealed] = state.partitions.get("t")!.segments;
    assert.deepEqual([sealed!.count, sealed!.mayHaveLost], isTwoCertain ? [9, false] : [10, true]);
  }
});

Deno.test("recoverSegment() drops an unreachable tail only if the other replicas are certain", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  let isCertain = false;
  const link: Link = {
    fence: (node) =>
      Promise.resolve(
        response(node, node === 1 ? 10 : 6 + node, node !== 2 || isCertain) as FenceResponse,
      ),
    complete: (_node, _target, { from }) =>
      from === 1 ? Promise.reject(new Error("timeout")) : Promise.resolve(),
  };
  await assert.rejects(recoveryOf(metadata, link, new SimClock()), /failed to copy the tail/);
  isCertain = true;
  await recoveryOf(metadata, link, new SimClock());
  const [sealed] = state.partitions.get("t")!.segments;
  assert.deepEqual([sealed!.count, sealed!.mayHaveLost], [9, false]);
});

Deno.test("recoverSegment() waits before it relies on unproven replicas, and reports no loss for them", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  let failing: "fence" | "copy" | null = "fence";
  const link: Link = {
    fence: (node) =>
      node === 1 && failing === "fence"
        ? Promise.reject(new Error("it is down"))
        : Promise.resolve(response(node, node === 1 ? 10 : 5, false) as FenceResponse),
    isOnlyUnproven: () => Promise.resolve(true),
    complete: () => failing === "copy" ? Promise.reject(new Error("timeout")) : Promise.resolve(),
  };
  await assert.rejects(recoveryOf(metadata, link, new SimClock()), /waiting 5000 ms for its other/);
  failing = "copy";
  await assert.rejects(recoveryOf(metadata, link, new SimClock()), /failed to copy the tail/);
  failing = null;
  await recoveryOf(metadata, link, new SimClock());
  const [sealed] = state.partitions.get("t")!.segments;
  assert.deepEqual([sealed!.count, sealed!.mayHaveLost], [10, false]);
});

Deno.test("recoverSegment() waits only for the required copies", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  const clock = new SimClock();
  // Node 3 had a long outage, and has a large backlog.
  const link: Link = {
    fence: (node) => Promise.resolve(response(node, node === 3 ? 0 : 5) as FenceResponse),
    complete: () => new Promise(() => {}),
  };
  recoveryOf(metadata, link, clock);
  await clock.runFor(1000);
  assert.deepEqual(state.partitions.get("t")!.segments.map(({ count }) => count), [5, null]);
});

Deno.test("recoverSegment() requires the usual number of copies even if nodes were declared lost", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  for (const id of [1, 2]) state.declaredLost.add(id);
  // Node 1 has returned, with a message that node 2 had also acknowledged.
  let isOneThere = true;
  const link: Link = {
    fence: (node) => {
      if (node === 2 || (node === 1 && !isOneThere)) return Promise.reject(new Error("it is dead"));
      return Promise.resolve(response(node, node === 1 ? 10 : 9) as FenceResponse);
    },
    complete: () => Promise.reject(new Error("the disk is full")),
  };
  await assert.rejects(
    recoveryOf(metadata, link, new SimClock()),
    /copy the tail of .*: Error: the disk is full/,
  );
  assert.equal(state.partitions.get("t")!.segments.length, 1);
  isOneThere = false;
  const clock = new SimClock();
  await clock.settle(recoveryOf(metadata, link, clock));
  const [sealed] = state.partitions.get("t")!.segments;
  assert.deepEqual([sealed!.count, sealed!.mayHaveLost], [9, true]);
});

Deno.test("recoverSegment() doesn't count a lost node's copy if fewer copies are required", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  for (const id of [1, 2]) state.declaredLost.add(id);
  let isRefused = true;
  const link: Link = {
    fence: (node) => {
      if (node === 2) return Promise.reject(new Error("it is dead"));
      return Promise.resolve(response(node, node === 1 ? 10 : 9, false) as FenceResponse);
    },
    complete: () => isRefused ? Promise.reject(new Error("the disk is full")) : Promise.resolve(),
  };
  await assert.rejects(recoveryOf(metadata, link, new SimClock()), /failed to copy the tail/);
  isRefused = false;
  await recoveryOf(metadata, link, new SimClock());
  const [sealed] = state.partitions.get("t")!.segments;
  assert.deepEqual([sealed!.count, sealed!.mayHaveLost], [10, true]);
});

Deno.test("recoverSegment() uses the newest cursor that any replica can read", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  const cursors = new Map([[1, 1], [2, 2]]);
  const link: Link = {
    fence: (node) =>
      Promise.resolve({ ...response(node, node + 5), cursor: cursors.get(node) ?? null }),
    complete: () => Promise.resolve(),
  };
  await recoveryOf(metadata, link, new SimClock());
  assert.equal(state.partitions.get("t")!.cursor, 2);
});

// 1. A client deletes all ten messages, so the shared cursor is at 10.
// 2. All nodes lose power, and eight unsynced messages are lost.
// 3. New messages get offsets starting at 2. If the cursor stayed at 10, GET would skip eight of
//    them.
Deno.test("recoverSegment() clamps the cursor to the surviving messages", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  const trim = { kind: "trimPartition" as const, partition: "t", firstSegment: 1, firstOffset: 10 };
  state.apply(trim, []);
  const link: Link = {
    fence: (node) => Promise.resolve(response(node, 2, false)),
    complete: () => Promise.resolve(),
  };
  await recoveryOf(metadata, link, new SimClock());
  const { cursor, segments } = state.partitions.get("t")!;
  assert.deepEqual([segments[0]!.mayHaveLost, segments[1]!.baseOffset], [true, 2]);
  assert.equal(cursor, 2);
});

Deno.test("recoverSegment() determines hasProducers from a replica with a readable control record", async () => {
  for (const isKnown of [false, true]) {
    const { metadata, state } = metadataWith([1, 2, 3]);
    // Node 1 can't read its last control record, and node 3 is missing that record.
    const cursor = 1;
    const responses = new Map([
      [1, { cursor: null, hasProducers: true }],
      [2, { cursor, hasProducers: isKnown }],
      [3, { cursor, hasProducers: false, length: 4 }],
    ]);
    const link: Link = {
      fence: (node) => Promise.resolve({ ...response(node, 5), ...responses.get(node)! }),
      complete: () => Promise.resolve(),
    };
    await recoveryOf(metadata, link, new SimClock());
    assert.equal(state.partitions.get("t")!.producersSegment, isKnown ? 1 : null);
  }
});

Deno.test("recoverSegment() uses the transaction state only from a replica of the sealed length", async () => {
  const known = { firstUnstableOffset: 4, abortedFrom: null, abortsAt: null };
  for (const transactions of [known, null]) {
    const { metadata, state } = metadataWith([1, 2, 3]);
    // Node 1 is missing the transaction's begin record, and node 2 can't read it.
    const responses = new Map<number, Partial<FenceResponse>>([
      [1, { length: 3, cursor: 0, transactions: { ...known, firstUnstableOffset: null } }],
      [2, {}],
      [3, { cursor: transactions && 0, transactions }],
    ]);
    const link: Link = {
      fence: (node) =>
        Promise.resolve({ ...response(node, 5), hasProducers: true, ...responses.get(node) }),
      complete: () => Promise.resolve(),
    };
    await recoveryOf(metadata, link, new SimClock());
    const { aborted, firstUnstableOffset } = state.partitions.get("t")!;
    assert.deepEqual(
      [firstUnstableOffset, aborted.length],
      transactions === null ? [0, 1] : [4, 0],
    );
  }
});

Deno.test("recoverSegment() changes nothing if another recovery sealed the segment first", async () => {
  const { metadata, state, applied } = metadataWith([1, 2, 3]);
  const clock = new SimClock();
  const link: Link = {
    fence: (node) => Promise.resolve(response(node, 3) as FenceResponse),
    complete: () => Promise.resolve(),
  };
  await Promise.all([recoveryOf(metadata, link, clock), recoveryOf(metadata, link, clock)]);
  await recoveryOf(metadata, link, clock);
  assert.equal(state.partitions.get("t")!.segments.length, 2);
  assert.equal(applied.filter((command) => command.kind === "sealSegment").length, 2);
});

Deno.test("recoverSegment() seals a segment whose only node had just been removed", async () => {
  const { metadata, state } = metadataWith([1]);
  const options = { timeoutMs: 0 };
  // Node 3 is removed after the seal that names it was proposed.
  for (const kind of ["drainNode", "removeNode"] as const) {
    await metadata.propose({ kind, id: 3 }, options);
  }
  const seal = { expectedNodeEpoch: "epoch 1", nextLeader: 3, nextReplicas: [3] };
  await metadata.propose(sealing(1, 5, seal), options);
  const open = openSegmentOf(state.partitions.get("t")!);
  assert.equal(needsRecovery(open, state.nodes.get(open.leader), () => true), true);
  const link: Link = {
    fence: () => Promise.reject(new Error("it has left")),
    complete: () => Promise.reject(new Error("it has left")),
  };
  const timers = new SharedTimers(new SimClock());
  const parts = { metadata, link, stampMs: () => 0, timers, logger: silentLogger };
  const placeNext = () => ({ leader: 2, replicas: [2] });
  await recoverSegment({
    ...HEALTHY,
    ...parts,
    link: fullLink(link),
    placeNext,
    timeouts: DEFAULT_TIMEOUTS,
  }, {
    partition: "t",
    segment: 2,
  });
  const segments = state.partitions.get("t")!.segments;
  // The segment was empty, so it isn't listed.
  assert.deepEqual(segments.map(({ count, leader }) => [count, leader]), [[5, 1], [null, 2]]);
});

Deno.test("recoverSegment() doesn't wait for nodes that were removed before the segment was assigned", async () => {
  const { metadata, state } = metadataWith([1]);
  const options = { timeoutMs: 0 };
  for (const id of [2, 3]) {
    for (const kind of ["drainNode", "removeNode"] as const) {
      await metadata.propose({ kind, id }, options);
    }
  }
  const seal = { expectedNodeEpoch: "epoch 1", nextReplicas: [1, 2, 3] };
  await metadata.propose(sealing(1, 5, seal), options);
  const link: Link = {
    fence: (node) => {
      if (node !== 1) return Promise.reject(new Error("it has left"));
      return Promise.resolve(response(1, 4) as FenceResponse);
    },
    complete: () => Promise.reject(new Error("it has left")),
  };
  const timers = new SharedTimers(new SimClock());
  const parts = { metadata, link, stampMs: () => 0, timers, logger: silentLogger };
  const placeNext = () => ({ leader: 1, replicas: [1] });
  await recoverSegment({
    ...HEALTHY,
    ...parts,
    link: fullLink(link),
    placeNext,
    timeouts: DEFAULT_TIMEOUTS,
  }, {
    partition: "t",
    segment: 2,
  });
  assert.deepEqual(state.partitions.get("t")!.segments.map(({ count }) => count), [5, 4, null]);
});

Deno.test("recoverSegment() ignores a partition that was concurrently deleted and recreated", async () => {
  const { metadata, applied } = metadataWith([1, 2, 3]);
  const link: Link = {
    fence: (node) => Promise.resolve(response(node, node) as FenceResponse),
    complete: async (node) => {
      if (node !== 2) return;
      const options = { timeoutMs: 0 };
      await metadata.propose({ kind: "deleteTopic", topic: "t", topicEpoch: 1 }, options);
      await metadata.propose({ ...applied[0]!, firstSegment: 2 } as Command, options);
    },
  };
  await recoveryOf(metadata, link, new SimClock()).catch(() => {});
  const kinds = applied.map(({ kind }) => kind);
  assert.deepEqual(kinds, ["createTopic", "beginSeal", "deleteTopic", "createTopic"]);
});

Deno.test("needsRecovery() is true if the leader is down or has restarted", () => {
  const open = metadataWith([1, 2, 3]).state.partitions.get("t")!.segments[0]!;
  const info = {
    id: 1,
    incarnation: "",
    raftHost: "",
    raftPort: 1,
    clientHost: "",
    clientPort: 1,
    nodeEpoch: open.leaderNodeEpoch,
  };
  const isAlive = () => true;
  assert.equal(needsRecovery(open, info, isAlive), false);
  assert.equal(needsRecovery(open, info, () => false), true);
  assert.equal(needsRecovery(open, { ...info, nodeEpoch: "another" }, isAlive), true);
  assert.equal(needsRecovery({ ...open, isSealing: true }, info, isAlive), true);
  assert.equal(needsRecovery({ ...open, replicas: [1] }, info, () => false), false);
});

Deno.test("recoverSegment() counts an unproven replica after the wait, but never a damaged one", async () => {
  const { metadata, state } = metadataWith([1, 2, 3]);
  const clock = new SimClock();
  await clock.runFor(DEFAULT_TIMEOUTS.unprovenWaitMs);
  let isDamaged = true;
  const link: Link = {
    fence: (node) =>
      node === 1
        ? Promise.reject(new Error("it is down"))
        : Promise.resolve(response(node, 0, false) as FenceResponse),
    isOnlyUnproven: (node) => Promise.resolve(node === 2 || !isDamaged),
    complete: () => Promise.resolve(),
  };
  await assert.rejects(
    recoveryOf(metadata, link, clock),
    /but node 1 did not respond, and node 3 may have lost acknowledged writes$/,
  );
  isDamaged = false;
  await recoveryOf(metadata, link, clock);
  const { count, isPresumed, mayHaveLost } = decodeSnapshot(encodeSnapshot(state)).partitions.get(
    "t",
  )!.segments[0]!;
  assert.deepEqual([count, isPresumed, mayHaveLost], [0, true, false]);
});
