import assert from "node:assert/strict";
import { sleep } from "../world/mod.ts";
import type { StateMachine } from "./mod.ts";
import { DiskFullError, StoreFailedError } from "../storage/common/mod.ts";
import { RECORD_SNAPSHOT_MARKER } from "./durable_log.ts";
import {
  BusyError,
  CommandTooLargeError,
  MembershipChangeError,
  NotRaftLeaderError,
  OutcomeUnknownError,
  ProposalDroppedError,
  RaftStoppedError,
  RaftTimeoutError,
} from "./errors.ts";
import { MAX_COMMAND_BYTES, MAX_SNAPSHOT_BYTES } from "./limits.ts";
import { MemoryLogStore, NodeGroup } from "../tests/helpers/raft/mod.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const WAIT = { timeoutMs: 5000 };

Deno.test("RaftNode is the sole leader after a bootstrap, and does one append per proposal", async () => {
  await using group = new NodeGroup(1);
  const { node, store, machine } = await group.start(1, { bootstrap: true });
  await group.until(() => node.status.applied === 2);
  assert.equal(node.status.role, "leader");
  assert.equal(node.quorumContactMs(), 0);
  const before = store.logs.get("raft/log")!.appends;
  assert.deepEqual(await group.run(node.propose(bytes("a"), WAIT)), { index: 3, result: "a@3" });
  assert.equal(store.logs.get("raft/log")!.appends, before + 1);
  assert.deepEqual(machine.commands, ["a"]);
});

Deno.test("RaftNode batches all proposals of a turn into one append", async () => {
  await using group = new NodeGroup(1);
  const { node, store } = await group.start(1, { bootstrap: true });
  await group.until(() => node.status.applied === 2);
  const before = store.logs.get("raft/log")!.appends;
  const results = await group.run(
    Promise.all(["a", "b", "c"].map((text) => node.propose(bytes(text), WAIT))),
  );
  assert.deepEqual(results.map(({ index }) => index), [3, 4, 5]);
  assert.equal(store.logs.get("raft/log")!.appends, before + 1);
});

Deno.test("RaftNode joins as a learner, is promoted, and applies the same commands", async () => {
  await using group = await NodeGroup.ofVoters(3, 2);
  const leader = group.leader()!;
  await group.run(leader.node.propose(bytes("x"), WAIT));
  await group.run(leader.node.propose(bytes("y"), WAIT));
  await group.for(500);
  for (const { node, machine } of group.members.values()) {
    assert.deepEqual(machine.commands, ["x", "y"]);
    assert.deepEqual(node.status.config.voters, [1, 2, 3]);
    assert.equal(node.status.leader, 1);
    assert.ok(node.quorumContactMs() < 200, `${node.quorumContactMs()}`);
  }
  assert.deepEqual(group.logs, []);
});

Deno.test("RaftNode replaces a failed leader within 1.5 s without losing commands", async () => {
  for (let seed = 0; seed < 20; seed++) {
    await using group = await NodeGroup.ofVoters(3, seed);
    await group.run(group.members.get(1)!.node.propose(bytes("kept"), WAIT));
    group.crash(1);
    group.members.delete(1);
    const start = group.clock.nowMs();
    await group.until(() => group.leader() !== undefined);
    assert.ok(
      group.clock.nowMs() - start < 1500,
      `seed ${seed}: ${group.clock.nowMs() - start} ms`,
    );
    await group.run(group.leader()!.node.propose(bytes("more"), WAIT));
    assert.deepEqual(group.leader()!.machine.commands, ["kept", "more"]);
  }
});

Deno.test("RaftNode recovers durable entries after a restart, and catches up", async () => {
  await using group = await NodeGroup.ofVoters(3, 3);
  await group.run(group.members.get(1)!.node.propose(bytes("a"), WAIT));
  group.crash(3);
  await group.run(group.members.get(1)!.node.propose(bytes("b"), WAIT));
  const { node, machine } = await group.start(3);
  await group.until(() => machine.commands.length === 2);
  assert.deepEqual(machine.commands, ["a", "b"]);
  assert.equal(node.status.role, "follower");
});

Deno.test("RaftNode continues after all nodes have crashed", async () => {
  await using group = await NodeGroup.ofVoters(3, 4, {
    snapshotEntries: 20,
    limits: { retainEntries: 5 },
  });
  for (let i = 0; i < 50; i++) await group.run(group.leader()!.node.propose(bytes(`${i}`), WAIT));
  for (const id of [1, 2, 3]) group.crash(id);
  const start = group.clock.nowMs();
  for (const id of [1, 2, 3]) await group.start(id);
  await group.until(() => group.leader() !== undefined);
  assert.ok(group.clock.nowMs() - start < 1000);
  await group.run(group.leader()!.node.propose(bytes("50"), WAIT));
  assert.deepEqual(group.leader()!.machine.commands, Array.from({ length: 51 }, (_, i) => `${i}`));
  assert.equal(group.leader()!.machine.restores, 1);
});

Deno.test("RaftNode.propose() on a follower reports the leader's id", async () => {
  await using group = await NodeGroup.ofVoters(3, 5);
  await group.for(300);
  const error = await group.members.get(2)!.node.propose(bytes("x"), WAIT).catch((error) => error);
  assert.ok(error instanceof NotRaftLeaderError);
  assert.equal(error.leader, 1);
});

Deno.test("RaftNode.propose() enforces the limits on command size and uncommitted bytes", async () => {
  await using group = await NodeGroup.ofVoters(3, 5, { limits: { uncommittedBytes: 1000 } });
  const { node } = group.members.get(1)!;
  await assert.rejects(
    node.propose(new Uint8Array(MAX_COMMAND_BYTES + 1), WAIT),
    CommandTooLargeError,
  );
  group.cut.add("2").add("3");
  const first = node.propose(new Uint8Array(900), WAIT);
  first.catch(() => {});
  await group.for(10);
  await assert.rejects(group.run(node.propose(new Uint8Array(200), WAIT)), BusyError);
});

Deno.test("RaftNode.propose() fails if another leader's entry is committed at the same index", async () => {
  await using group = await NodeGroup.ofVoters(3, 6);
  group.cut.add("1");
  const lost = group.members.get(1)!.node.propose(bytes("lost"), { timeoutMs: 60_000 });
  const outcome = lost.catch((error) => error);
  await group.until(() => (group.leader()?.id ?? 1) !== 1);
  await group.run(group.leader()!.node.propose(bytes("won"), WAIT));
  group.cut.clear();
  assert.ok(await group.run(outcome) instanceof ProposalDroppedError);
  await group.for(300);
  assert.deepEqual(group.members.get(1)!.machine.commands, ["won"]);
});

Deno.test("RaftNode.propose() without a quorum fails with an unknown outcome", async () => {
  await using group = await NodeGroup.ofVoters(3, 7);
  group.cut.add("1");
  await assert.rejects(
    group.run(group.members.get(1)!.node.propose(bytes("?"), { timeoutMs: 300 })),
    OutcomeUnknownError,
  );
  assert.ok(group.members.get(1)!.node.quorumContactMs() > 200);
});

Deno.test("RaftNode reports quorum contact after a network partition only once it has caught up", async () => {
  for (let seed = 0; seed < 20; seed++) {
    await using group = await NodeGroup.ofVoters(3, seed);
    const { node, machine } = group.members.get(3)!;
    await group.until(() => node.quorumContactMs() < 200);
    group.cut.add("3");
    await group.for(2000);
    await group.run(group.leader()!.node.propose(bytes("decided"), WAIT));
    group.cut.clear();
    await group.until(() => node.quorumContactMs() < 200);
    assert.deepEqual(machine.commands, ["decided"], `seed ${seed}`);
  }
});

Deno.test("RaftNode.readIndex() covers all acknowledged commands, on every node", async () => {
  await using group = await NodeGroup.ofVoters(3, 8);
  for (let i = 0; i < 5; i++) {
    const { index } = await group.run(group.leader()!.node.propose(bytes(`${i}`), WAIT));
    for (const { node, machine } of group.members.values()) {
      assert.ok(await group.run(node.readIndex(WAIT)) >= index);
      assert.equal(machine.commands.length, i + 1);
    }
  }
});

Deno.test("RaftNode.readIndex() finds a new leader, and times out without one", async () => {
  await using group = await NodeGroup.ofVoters(3, 9);
  group.crash(1);
  group.members.delete(1);
  await group.run(group.members.get(2)!.node.readIndex(WAIT));
  group.cut.add("3");
  await assert.rejects(
    group.run(group.members.get(3)!.node.readIndex({ timeoutMs: 400 })),
    RaftTimeoutError,
  );
});

Deno.test("RaftNode.transferLeadership() takes less than 50 ms", async () => {
  await using group = await NodeGroup.ofVoters(3, 10);
  const start = group.clock.nowMs();
  await group.run(group.members.get(1)!.node.transferLeadership(3, WAIT));
  assert.equal(group.leader()!.id, 3);
  assert.ok(group.clock.nowMs() - start < 50);
  await assert.rejects(group.members.get(1)!.node.transferLeadership(2, WAIT), NotRaftLeaderError);
  await assert.rejects(
    group.members.get(3)!.node.transferLeadership(9, WAIT),
    MembershipChangeError,
  );
  group.cut.add("2");
  await assert.rejects(
    group.run(group.members.get(3)!.node.transferLeadership(2, WAIT)),
    RaftTimeoutError,
  );
  await group.run(group.members.get(3)!.node.propose(bytes("still here"), WAIT));
});

Deno.test("RaftNode.removeNode() removes a follower, then the leader itself", async () => {
  await using group = await NodeGroup.ofVoters(3, 11);
  const first = group.members.get(1)!.node;
  await group.run(first.removeNode(2, WAIT));
  assert.deepEqual(first.status.config.voters, [1, 3]);
  await group.run(first.removeNode(1, WAIT));
  assert.equal(first.status.role, "follower");
  await group.until(() => group.leader()?.id === 3);
  assert.deepEqual(group.leader()!.node.status.config.voters, [3]);
  await assert.rejects(group.run(group.leader()!.node.removeNode(3, WAIT)), MembershipChangeError);
  await group.run(group.leader()!.node.propose(bytes("alone"), WAIT));
});

Deno.test("RaftNode's membership calls are idempotent and serialized", async () => {
  await using group = await NodeGroup.ofVoters(3, 12);
  const { node } = group.members.get(1)!;
  await group.start(4);
  await group.start(5);
  await group.run(Promise.all([
    node.addLearner(4, WAIT),
    node.addLearner(5, WAIT),
    node.addLearner(4, WAIT),
  ]));
  await group.run(
    Promise.all([node.promote(4, WAIT), node.promote(5, WAIT), node.promote(5, WAIT)]),
  );
  assert.deepEqual(node.status.config.voters, [1, 2, 3, 4, 5]);
  await assert.rejects(group.run(node.promote(9, WAIT)), MembershipChangeError);
  await group.run(node.removeNode(9, WAIT));
});

Deno.test("RaftNode.promote() times out if the learner is unreachable", async () => {
  await using group = await NodeGroup.ofVoters(3, 13);
  const { node } = group.members.get(1)!;
  await group.run(node.addLearner(4, WAIT));
  await assert.rejects(group.run(node.promote(4, { timeoutMs: 500 })), RaftTimeoutError);
  assert.deepEqual(node.status.config.learners, [4]);
});

Deno.test("RaftNode.promote() aborts if the promotion is no longer needed when it becomes possible", async () => {
  await using group = await NodeGroup.ofVoters(1, 16);
  const { node } = group.members.get(1)!;
  await group.start(2);
  await group.run(node.addLearner(2, WAIT));
  await group.until(() => node.status.progress.get(2)!.match > 0);
  group.cut.add("2");
  await group.for(3000);
  let isWanted = true;
  const promoted = node.promote(2, { ...WAIT, isWanted: () => isWanted });
  await group.for(1000);
  isWanted = false;
  group.cut.clear();
  await assert.rejects(group.run(promoted), MembershipChangeError);
  assert.deepEqual(node.status.config.voters, [1]);
});

Deno.test("RaftNode receives a snapshot in chunks if it needs compacted entries", async () => {
  await using group = await NodeGroup.ofVoters(3, 14, {
    snapshotEntries: 10,
    limits: { retainEntries: 3, snapshotChunkBytes: 16 },
  });
  group.cut.add("3");
  const { node } = group.members.get(1)!;
  for (let i = 0; i < 40; i++) await group.run(node.propose(bytes(`${i}`), WAIT));
  assert.ok(node.status.snapshotIndex > 20);
  group.cut.clear();
  await group.until(() => group.members.get(3)!.node.status.applied === node.status.applied);
  const { machine } = group.members.get(3)!;
  assert.deepEqual(machine.commands, group.members.get(1)!.machine.commands);
  assert.equal(machine.restores, 1);
  group.crash(3);
  const again = await group.start(3);
  await group.until(() => again.node.status.applied === node.status.applied);
  assert.deepEqual(again.machine.commands, group.members.get(1)!.machine.commands);
});

Deno.test("RaftNode encodes and decodes a snapshot incrementally, and applies commands concurrently", async () => {
  await using group = await NodeGroup.ofVoters(3, 14, {
    snapshotEntries: 10,
    limits: { retainEntries: 3, snapshotChunkBytes: 16 },
  });
  const { machine: own, node } = group.members.get(1)!;
  const late = group.members.get(3)!;
  let isHeld = true;
  let decodingSteps = 0;
  // The simulated clock does not advance between steps, so make each step take a millisecond.
  const { scheduler } = group.clock;
  scheduler.next = () => sleep(group.clock, 1);
  const encode = own.snapshot.bind(own);
  (own as StateMachine).snapshot = function* () {
    const data = encode();
    while (isHeld) yield;
    return data;
  };
  (late.machine as StateMachine).prepareRestore = function* (data) {
    for (const { applied } = late.node.status; decodingSteps < 500; decodingSteps++) {
      yield assert.equal(late.node.status.applied, applied);
    }
    return () => late.machine.restore(data);
  };
  group.cut.add("3");
  for (let i = 0; i < 40; i++) await group.run(node.propose(bytes(`${i}`), WAIT));
  assert.equal(node.status.snapshotIndex, 0);
  isHeld = false;
  await group.until(() => node.status.snapshotIndex > 0);
  assert.equal(node.status.snapshotIndex, 10);
  await group.run(node.propose(bytes("last"), WAIT));
  group.cut.clear();
  await group.until(() => late.machine.commands.length === own.commands.length);
  assert.deepEqual(late.machine.commands, own.commands);
  assert.deepEqual([decodingSteps, late.machine.restores], [500, 1]);
});

Deno.test("RaftNode bounds the size of its log on disk and in memory", async () => {
  await using group = new NodeGroup(15, { snapshotEntries: 100, limits: { retainEntries: 10 } });
  const { node, store } = await group.start(1, { bootstrap: true });
  await group.until(() => node.status.role === "leader");
  for (let i = 0; i < 50; i++) {
    await group.run(Promise.all(Array.from({ length: 20 }, () => node.propose(bytes("x"), WAIT))));
  }
  assert.equal(node.status.applied, 1002);
  assert.ok(store.logs.get("raft/log")!.records.length < 400);
});

Deno.test("RaftNode continues without a snapshot if the state is too large", async () => {
  await using group = new NodeGroup(21, { snapshotEntries: 5 });
  const { node, machine } = await group.start(1, { bootstrap: true });
  await group.until(() => node.status.role === "leader");
  machine.snapshot = () => new Uint8Array(MAX_SNAPSHOT_BYTES + 1);
  for (let i = 0; i < 10; i++) await group.run(node.propose(bytes("x"), WAIT));
  assert.deepEqual([node.status.snapshotIndex, node.status.failure], [0, null]);
  assert.match(group.logs[0]!, /too large/);
});

Deno.test("RaftNode.step() logs and drops invalid messages", async () => {
  await using group = await NodeGroup.ofVoters(2, 16);
  const { node } = group.members.get(2)!;
  const term = node.status.term;
  node.step(1, new Uint8Array(0));
  node.step(1, bytes("GET / HTTP/1.1\r\n\r\n"));
  node.step(1, new Uint8Array(100).fill(255));
  assert.equal(group.logs.length, 3);
  assert.equal(node.status.term, term);
});

Deno.test("RaftNode calls snapshotIsDurable() when the snapshot is durable", async () => {
  await using group = await NodeGroup.ofVoters(3, 22, {
    snapshotEntries: 10,
    limits: { retainEntries: 3 },
  });
  group.cut.add("3");
  const { node, machine: own } = group.members.get(1)!;
  for (let i = 0; i < 40; i++) await group.run(node.propose(bytes(`${i}`), WAIT));
  assert.ok(own.durable.includes(node.status.snapshotIndex), "the leader's own snapshot, too");
  const { machine, store } = group.members.get(3)!;
  const log = store.logs.get("raft/log")!;
  store.manual = true;
  group.cut.clear();
  for (let i = 0; i < 10_000 && machine.restores === 0; i++) {
    log.syncAll();
    await group.for(0.1);
  }
  await group.for(100);
  assert.deepEqual(machine.durable, [], "the snapshot is not durable yet");
  log.syncAll();
  await group.for(1);
  assert.equal(machine.durable.length, 1);
  store.manual = false;
  group.crash(3);
  const again = await group.start(3);
  assert.deepEqual(again.machine.durable, machine.durable, "it is reported again after a restart");
});

Deno.test("RaftNode waits while its disk is full", async () => {
  await using group = new NodeGroup(17);
  const { node, store } = await group.start(1, { bootstrap: true });
  await group.until(() => node.status.role === "leader" && node.status.applied === 2);
  const log = store.logs.get("raft/log")!;
  log.failure = new DiskFullError("no room");
  const proposal = node.propose(bytes("a"), { timeoutMs: 10_000 });
  await group.for(1200);
  log.failure = null;
  assert.equal((await group.run(proposal)).result, "a@3");
  group.crash(1);
  const again = await group.start(1);
  await group.until(() => again.machine.commands.length === 1);
});

Deno.test("RaftNode.open() waits for free space to bootstrap a group, until its signal aborts", async () => {
  await using group = new NodeGroup(17);
  const store = new MemoryLogStore();
  store.create("raft/log").failure = new DiskFullError("no room");
  const ending = new AbortController();
  const opening = group.start(1, {
    bootstrap: true,
    store: store.asLogStore(),
    signal: ending.signal,
  });
  opening.catch(() => {});
  await group.for(1200);
  ending.abort(new Error("stopping"));
  await assert.rejects(group.run(opening), /^Error: stopping$/);
});

Deno.test("RaftNode writes at most one snapshot at a time", async () => {
  await using group = await NodeGroup.ofVoters(3, 22, { snapshotEntries: 10 });
  const { store, machine } = group.members.get(3)!;
  store.manual = true;
  const log = store.logs.get("raft/log")!;
  const { node } = group.members.get(1)!;
  for (let i = 0; i < 100; i++) await group.run(node.propose(bytes(`${i}`), WAIT));
  await group.until(() => machine.commands.length === 100);
  const waiting = log.records.slice(log.durablePosition - log.startPosition);
  assert.equal(waiting.filter(([type]) => type === RECORD_SNAPSHOT_MARKER).length, 1);
  store.manual = false;
  log.syncAll();
  for (let i = 0; i < 12; i++) await group.run(node.propose(bytes("later"), WAIT));
  await group.until(() => group.members.get(3)!.node.status.snapshotIndex > 100);
});

Deno.test("RaftNode stops after a disk failure, and reports it", async () => {
  await using group = new NodeGroup(18);
  const statuses: (Error | null)[] = [];
  const { node, store } = await group.start(1, {
    bootstrap: true,
    onStatus: ({ failure }) => statuses.push(failure),
  });
  await group.until(() => node.status.role === "leader" && node.status.applied === 2);
  store.logs.get("raft/log")!.failure = new StoreFailedError("fdatasync failed");
  await assert.rejects(group.run(node.propose(bytes("a"), WAIT)), OutcomeUnknownError);
  assert.ok(node.status.failure instanceof StoreFailedError);
  assert.ok(statuses[statuses.length - 1] instanceof StoreFailedError);
  await assert.rejects(node.propose(bytes("b"), WAIT), RaftStoppedError);
});

Deno.test("RaftNode acknowledges entries only when they are durable", async () => {
  await using group = await NodeGroup.ofVoters(3, 19);
  const follower = group.members.get(2)!;
  group.cut.add("3");
  follower.store.manual = true;
  const proposal = group.members.get(1)!.node.propose(bytes("a"), WAIT);
  await group.for(200);
  assert.equal(
    group.members.get(1)!.node.status.committed,
    group.members.get(1)!.node.status.lastIndex - 1,
  );
  follower.store.logs.get("raft/log")!.syncAll();
  await group.run(proposal);
});

Deno.test("RaftNode.stop() rejects pending calls", async () => {
  await using group = await NodeGroup.ofVoters(3, 20);
  group.cut.add("2").add("3");
  const { node } = group.members.get(1)!;
  const outcomes = Promise.all([
    node.propose(bytes("a"), WAIT).catch((error) => error),
    node.readIndex(WAIT).catch((error) => error),
    node.waitApplied(1e9, WAIT).catch((error) => error),
  ]);
  await group.for(10);
  await node.stop();
  const [proposed, read, applied] = await outcomes;
  assert.ok(proposed instanceof OutcomeUnknownError);
  assert.ok(read instanceof RaftStoppedError);
  assert.ok(applied instanceof RaftStoppedError);
});

/** Simulates a slow disk: appends become durable in batches, each after `syncMs`. */
function slowDown(group: NodeGroup, store: MemoryLogStore, syncMs: number): void {
  store.manual = true;
  const sync = () => {
    const logs = [...store.logs.values()];
    const counts = logs.map(({ pending }) => pending.length);
    group.clock.after(syncMs, () => {
      for (const [i, log] of logs.entries()) log.syncAll(counts[i]);
      sync();
    });
  };
  sync();
}

Deno.test("RaftNode elects a leader even if syncs take longer than an election timeout", async () => {
  await using group = await NodeGroup.ofVoters(3, 31);
  for (const { store } of group.members.values()) slowDown(group, store, 800);
  const first = group.leader()!;
  await group.run(first.node.propose(new Uint8Array(1), { timeoutMs: 30_000 }));
  group.crash(first.id);
  group.members.delete(first.id);
  await group.until(() => group.leader() !== undefined, 30_000);
  await group.run(group.leader()!.node.propose(new Uint8Array(1), { timeoutMs: 30_000 }));
});

Deno.test("RaftNode regains quorum contact after a network partition despite high latency", async () => {
  await using group = await NodeGroup.ofVoters(3, 32);
  group.latencyMs = 200;
  await group.for(3000);
  const { node } = group.members.get(2)!;
  group.cut.add("2");
  await group.for(900);
  group.cut.clear();
  await group.for(5000);
  assert.ok(node.quorumContactMs() < 1000, `${node.quorumContactMs()} ms`);
});
