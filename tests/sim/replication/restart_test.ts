import assert from "node:assert/strict";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import {
  directedCluster,
  ENTRIES_PER_SEGMENT,
  startedCluster,
  STEP_MS_MAX,
} from "../directed_cluster.ts";
import { framesIn, joinFrames } from "../rpc_tap.ts";

/** Slow enough that a seal, which needs several writes, takes noticeable time. */
const DISK_LATENCY_MS = { min: 4, max: 6 };
/** Times of the seal, relative to the node's shutdown. */
const OFFSETS_MS = { from: -20, to: 2, step: 0.5 };

/**
 * Node 3 would lead the topic's next segment, but shuts down. Node 2 fills the current segment
 * `offsetMs` after that. Returns the node that leads the next segment.
 */
async function leaderAfter(offsetMs: number): Promise<number> {
  const { finish, clock, connect, machines, start } = directedCluster("planned stop", {
    diskLatencyMs: DISK_LATENCY_MS,
  });
  await start();
  const [, writing, stopping] = machines as [unknown, typeof machines[0], typeof machines[0]];
  const ask = await connect(writing.host);
  assert.equal(await ask("REGISTER t"), "OK");
  const open = () => openSegmentOf(writing.node!.inspect().metadata.partitions.get("t")!);
  while (open().leader !== writing.nodeId) {
    assert.equal(await ask("PUT t value"), "OK");
    await clock.runFor(100);
  }
  for (let i = 1; i < ENTRIES_PER_SEGMENT; i++) assert.equal(await ask("PUT t value"), "OK");
  clock.after(-OFFSETS_MS.from, () => stopping.stop());
  await clock.runFor(offsetMs - OFFSETS_MS.from);
  assert.equal(await ask("PUT t value"), "OK");
  await clock.runUntil(() => stopping.state === "off", { maxMs: STEP_MS_MAX });
  await clock.runFor(100);
  const { leader } = open();
  finish();
  return leader;
}

Deno.test("A node that shuts down does not become the leader of a new segment", async () => {
  const { from, to, step } = OFFSETS_MS;
  for (let offsetMs = from; offsetMs <= to; offsetMs += step) {
    assert.notEqual(await leaderAfter(offsetMs), 3, `sealed ${offsetMs} ms after the stop began`);
  }
});

const TOPICS = ["t", "u", "v"];
const STOPS = 3;
/**
 * Maximum number of new segments per restart: one when the leader stops, and one if the new leader
 * is down at startup.
 */
const NEW_SEGMENTS_MAX = 2;

Deno.test("A simultaneous shutdown of all nodes does not create a chain of new segments", async () => {
  const { ask, clock, connect, finish, machines } = await startedCluster("stopped at once");
  for (const topic of TOPICS) assert.equal(await ask(`REGISTER ${topic}`), "OK");
  for (let i = 0; i < STOPS; i++) {
    for (const machine of machines) machine.stop();
    const areOff = () => machines.every(({ state }) => state === "off");
    await clock.runUntil(areOff, { maxMs: STEP_MS_MAX });
    for (const machine of machines) machine.start();
    await clock.runFor(10_000);
  }
  const { partitions } = machines[0]!.node!.inspect().metadata;
  const counts = TOPICS.map((topic) => partitions.get(topic)!.segments.at(-1)!.number);
  assert.ok(Math.max(...counts) <= 1 + STOPS * NEW_SEGMENTS_MAX, `${counts} segments`);
  const askAgain = await connect("n1");
  for (const topic of TOPICS) assert.equal(await askAgain(`PUT ${topic} value`), "OK");
  finish();
});

const BALANCE_AFTER_MS = 3000;

Deno.test("After a rolling restart, leadership is rebalanced away from the node that leads nearly all partitions", async () => {
  const shape = { balanceAfterMs: BALANCE_AFTER_MS, monitorCheckMs: 300 };
  const { ask, clock, connect, finish, machines } = await startedCluster("rolling restart", {
    shape,
  });
  assert.match(await ask("REGISTER wide partitions=12"), /^OK/);
  const single = Array.from({ length: 9 }, (_, i) => `single-${i}`);
  for (const topic of single) assert.match(await ask(`REGISTER ${topic}`), /^OK/);
  for (const machine of machines) {
    machine.stop();
    await clock.runUntil(() => machine.state === "off", { maxMs: STEP_MS_MAX });
    machine.start();
    await clock.runFor(1000);
  }
  const metadata = () => machines[0]!.node!.inspect().metadata;
  const leads = () => machines.map(({ nodeId }) => metadata().leads.of(nodeId));
  const ofWide = () =>
    machines.map(({ nodeId }) => metadata().topics.get("wide")!.leads.of(nodeId));
  const segments = () =>
    [...metadata().partitions.values()].reduce((sum, one) => sum + one.segments.at(-1)!.number, 0);
  assert.equal(leads()[2], 0, "the node that was restarted last leads nothing");
  const before = segments();

  await clock.runFor(BALANCE_AFTER_MS + 2000);
  assert.deepEqual(ofWide(), [4, 4, 4]);
  assert.ok(Math.max(...leads()) <= 8, `${leads()}`);
  const moved = segments() - before;
  assert.ok(moved <= 16, `${moved} partitions were moved`);
  await clock.runFor(20 * BALANCE_AFTER_MS);
  assert.equal(segments() - before, moved, "then the cluster rests");
  const askAgain = await connect("n2");
  for (const topic of ["wide/7", ...single]) {
    assert.match(await askAgain(`PUT ${topic} value`), /^OK/);
  }
  finish();
});

/** Nodes reconnect within this time. */
const CONNECTED_AFTER_MS = 500;

/** Full segments are sealed within this time. */
const SEALED_AFTER_MS = 200;

Deno.test("A restarted node leads no segment until the cluster has registered its start", async () => {
  // While this is set, Raft messages to and from node 2 are dropped.
  let isReadPaused = false;
  const cluster = directedCluster("a node that is started again", {
    onBytes: (machine, remote, bytes) => {
      const isOfNode2 = machine.nodeId === 2 || remote.startsWith("n2:");
      const frames = isOfNode2 && isReadPaused ? framesIn(bytes) : null;
      return frames ? joinFrames(frames.filter(({ method }) => method !== "raft")) : bytes;
    },
  });
  const { clock, machines } = cluster;
  const metadata = () => machines[0]!.node!.inspect().metadata;
  await cluster.start();
  const ask = await cluster.connect("n1");
  assert.match(await ask("REGISTER t"), /^OK/);
  // The leader changes with each segment, so every node leads one of three.
  const leadersOf = async (segments: number) => {
    const first = metadata().partitions.get("t")!.segments.length;
    for (let i = 0; i < segments * ENTRIES_PER_SEGMENT; i++) {
      assert.match(await ask(`PUT t value ${i}`), /^OK/);
    }
    await clock.runFor(SEALED_AFTER_MS);
    return metadata().partitions.get("t")!.segments.slice(first).map(({ leader }) => leader);
  };
  assert.ok((await leadersOf(3)).includes(2));

  while (metadata().partitions.get("t")!.segments.at(-1)!.leader !== 1) await leadersOf(1);
  const run = metadata().nodes.get(2)!.nodeEpoch;
  machines[1]!.kill();
  isReadPaused = true;
  machines[1]!.start();
  await clock.runFor(CONNECTED_AFTER_MS);
  assert.deepEqual((await leadersOf(6)).filter((leader) => leader === 2), []);
  assert.equal(metadata().nodes.get(2)!.nodeEpoch, run, "it is not registered yet");

  isReadPaused = false;
  await clock.runUntil(() => metadata().nodes.get(2)!.nodeEpoch !== run, { maxMs: STEP_MS_MAX });
  assert.ok((await leadersOf(3)).includes(2), "now it is");
  cluster.finish();
});
