import assert from "node:assert/strict";
import { RAFT_LOG_NAME } from "../../../raft/mod.ts";
import { SimClient } from "../clients/client.ts";
import { directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import type { Machine } from "../machine.ts";

/** Longer than the time between two updates of the rollback counter. */
const QUIET_MS = 15_000;
/**
 * After this time, the Raft leader has recorded that a follower has an entry. It is shorter than
 * the update interval of the rollback counter.
 */
const CONFIRMED_AFTER_MS = 100;
const SEEDS = 40;

/**
 * Three machines, and a client of the first one. The topic is never sealed, so that metadata
 * doesn't change.
 */
async function threeMachines(seed: number) {
  const cluster = directedCluster(`a live copy ${seed}`);
  const { clock, machines, network, finish, shape } = cluster;
  Object.assign(shape, { maxSegmentEntries: 1_000_000, maxSegmentBytes: 1_000_000_000 });
  await cluster.start();
  const client = await clock.settle(SimClient.connect({ clock, network }, "client", "n1"));
  const ask = (text: string) => client.ask((out) => out.addTextFrame(text));
  assert.match(await clock.settle(ask("REGISTER t")), /^OK/);
  const put = async (count: number) => {
    for (let n = 0; n < count; n++) assert.match(await ask(`PUT t value ${n}`), /^OK/);
  };
  return { clock, machines, finish, ask, put };
}

type Cluster = Awaited<ReturnType<typeof threeMachines>>;

/** Copies the machine's drive. Returns a function that restores the copy. */
function copyDrive({ drive }: Machine): () => void {
  const files = drive.names().map((name) => [name, drive.copyFile(name)] as const);
  return () => {
    for (const name of drive.names()) drive.loseFile(name);
    for (const [name, bytes] of files) drive.putFile(name, bytes);
  };
}

/** Kills the third machine, restores the copy of its drive, and starts it again. */
async function restartWith(putBack: () => void, { clock, machines }: Cluster): Promise<Machine> {
  const third = machines[2]!;
  third.kill();
  putBack();
  third.start();
  await clock.runUntil(() => third.state !== "starting", { maxMs: STEP_MS_MAX });
  return third;
}

Deno.test("A node with a rolled-back drive is rejected if it lacks one message, even without metadata changes", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const cluster = await threeMachines(seed);
    const { clock, machines, put } = cluster;
    const { store } = machines[2]!.node!.inspect();
    const raftEnd = () => store.get(RAFT_LOG_NAME)!.endPosition;
    await clock.settle(put(20));
    await clock.runFor(QUIET_MS);
    const endPosition = raftEnd();
    // Each seed copies the drive at a different point during the write.
    const message = put(1);
    await clock.runFor(0.05 * seed);
    const putBack = copyDrive(machines[2]!);
    await clock.settle(message);
    await clock.runFor(QUIET_MS);
    assert.equal(raftEnd(), endPosition, "metadata was quiet");
    const third = await restartWith(putBack, cluster);
    assert.equal(third.state, "refused", `seed ${seed}`);
    assert.match(third.refusal, /node 3 was rolled back: .* remove this node/);
    await clock.settle(put(5));
    cluster.finish();
  }
});

Deno.test("A node with a rolled-back drive is rejected at every start if it lacks a Raft entry", async () => {
  const cluster = await threeMachines(1);
  const { clock, machines, ask, put } = cluster;
  await clock.settle(put(20));
  await clock.runFor(QUIET_MS);
  const putBack = copyDrive(machines[2]!);
  assert.match(await clock.settle(ask("REGISTER u")), /^OK/);
  await clock.runFor(CONFIRMED_AFTER_MS);
  machines[2]!.isCorrupt = true; // so that its log may report corruption
  const third = await restartWith(putBack, cluster);
  assert.match(third.refusal, /directory was rolled back: .* ends at/);
  third.kill();
  for (const machine of machines) machine.kill();
  third.start();
  await clock.runUntil(() => third.state !== "starting", { maxMs: STEP_MS_MAX });
  assert.match(third.refusal, /directory was rolled back: .* ends at/);
  cluster.finish();
});

Deno.test("A node with an identical copy of its drive is accepted", async () => {
  const cluster = await threeMachines(1);
  const { clock, machines, put } = cluster;
  await clock.settle(put(20));
  await clock.runFor(QUIET_MS);
  const third = await restartWith(copyDrive(machines[2]!), cluster);
  assert.equal(third.state, "up");
  cluster.finish();
});

Deno.test("The bootstrap node is rejected if its drive is rolled back to before other nodes joined", async () => {
  const cluster = directedCluster("a founder's copy");
  const { clock, machines, finish } = cluster;
  const [first] = machines as [Machine];
  first.start();
  await clock.runUntil(() => first.state === "up", { maxMs: STEP_MS_MAX });
  const putBack = copyDrive(first);
  await cluster.start();
  first.kill();
  putBack();
  first.start();
  await clock.runUntil(() => first.state === "refused", { maxMs: STEP_MS_MAX });
  assert.match(first.refusal, /node 1 was rolled back: .* join since/);
  finish();
});
