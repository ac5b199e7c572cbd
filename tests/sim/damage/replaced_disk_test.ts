import assert from "node:assert/strict";
import { directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { CALLER_TTL_MS } from "../../../server/cluster/membership/bootstrap_guard.ts";
import { framesIn, joinFrames } from "../rpc_tap.ts";

/** Longer than an election. */
const ELECTED_AFTER_MS = 3000;

Deno.test("A node that was down catches up even if the leader's disk was replaced in the meantime", async () => {
  const cluster = directedCluster("a new disk leads", { nodes: 5 });
  const { clock, machines } = cluster;
  const [first, , third, , fifth] = machines;
  await cluster.start();
  fifth!.kill();
  await cluster.removeNode(3);
  await clock.runUntil(() => !first!.node!.inspect().voters.includes(3), { maxMs: STEP_MS_MAX });
  await clock.settle(third!.node!.stopped);
  third!.wipe("n1");
  third!.start();
  await clock.runUntil(() => first!.node!.inspect().voters.includes(3), { maxMs: STEP_MS_MAX });

  const leader = async () => {
    const askNew = await cluster.connect("n3");
    return JSON.parse(await askNew("METRICS")).current_leader;
  };
  for (let now = await leader(); now !== 3; now = await leader()) {
    machines[now - 1]!.kill();
    await clock.runFor(ELECTED_AFTER_MS);
    machines[now - 1]!.start();
    await clock.runFor(ELECTED_AFTER_MS);
  }
  fifth!.start();
  const diskOf3 = (machine = first) => machine!.node?.inspect().metadata.nodes.get(3)?.incarnation;
  await clock.runUntil(() => diskOf3(fifth) === diskOf3(), { maxMs: STEP_MS_MAX });
  cluster.finish();
});

Deno.test("A node that was down while all other disks were replaced causes only a few elections", async () => {
  const cluster = directedCluster("all disks are new", { nodes: 5 });
  const { clock, machines } = cluster;
  const [first, second, , , fifth] = machines;
  await cluster.start();
  fifth!.kill();
  for (const replaced of machines.slice(0, 4)) {
    const { host, node } = replaced === first ? second! : first!;
    const { nodeId } = replaced;
    await cluster.removeNode(nodeId, host);
    const isVoter = () => node!.inspect().voters.includes(nodeId);
    await clock.runUntil(() => !isVoter(), { maxMs: STEP_MS_MAX });
    await clock.settle(replaced.node!.stopped);
    replaced.wipe(host);
    replaced.start();
    await clock.runUntil(isVoter, { maxMs: STEP_MS_MAX });
  }
  const ask = await cluster.connect("n1");
  const term = async () => JSON.parse(await ask("METRICS")).current_term;
  fifth!.start();
  const before = await term();
  await clock.runFor(20_000);
  const elections = await term() - before;
  assert.ok(elections <= 5, `${elections} elections in 20 seconds`);
  cluster.finish();
});

Deno.test("The bootstrap node does not create a second cluster after its disk is wiped", async () => {
  const cluster = directedCluster("an empty disk");
  const { clock, failures, machines: [first, second] } = cluster;
  await cluster.start();
  // The old configuration, with two nodes, is valid until the new one is committed.
  await clock.runFor(3000);
  first!.kill();
  await clock.runFor(30_000);
  first!.wipe(null);
  first!.start();
  await clock.runFor(1.5 * CALLER_TTL_MS);
  assert.equal(first!.state, "starting");
  await cluster.removeNode(1, "n2");
  await clock.runUntil(() => !second!.node!.inspect().voters.includes(1), { maxMs: STEP_MS_MAX });
  first!.wipe("n2");
  first!.start();
  await clock.runUntil(() => second!.node!.inspect().voters.includes(1), { maxMs: STEP_MS_MAX });
  assert.deepEqual(failures, []);
  for (const machine of cluster.machines) machine.kill();
});

/** Long enough for several elections. */
const ELECTIONS_MS = 10_000;

Deno.test("A node that was down is not elected by former members with new disks", async () => {
  // While this is set, Raft messages to nodes 3 and 4 are dropped. They have joined, but their logs
  // are empty.
  let areDeaf = false;
  const cluster = directedCluster("an old configuration", {
    nodes: 5,
    onBytes: (machine, remote, bytes) => {
      const isOfThem = [3, 4].some((id) => machine.nodeId === id || remote.startsWith(`n${id}:`));
      const frames = isOfThem && areDeaf ? framesIn(bytes) : null;
      return frames ? joinFrames(frames.filter(({ method }) => method !== "raft")) : bytes;
    },
  });
  const { clock, machines, network } = cluster;
  const [first, , third, fourth, fifth] = machines;
  await cluster.start();
  const ask = await cluster.connect("n1");
  for (let i = 0; i < 40; i++) {
    assert.equal(await ask("REGISTER t"), "OK");
    await cluster.administer((broker) => broker.deleteTopic("t"));
  }
  fifth!.kill();
  const replaced = [third!, fourth!];
  for (const { nodeId } of replaced) await cluster.removeNode(nodeId);
  await clock.runUntil(() => first!.node!.inspect().voters.length === 3, { maxMs: STEP_MS_MAX });
  for (const machine of replaced) await clock.settle(machine.node!.stopped);
  areDeaf = true;
  for (const machine of replaced) {
    machine.wipe("n1");
    machine.start();
  }
  const nodes = () => first!.node!.inspect().metadata.nodes;
  await clock.runUntil(() => nodes().has(3) && nodes().has(4), { maxMs: STEP_MS_MAX });
  await clock.runFor(2000);
  assert.equal(await ask("REGISTER kept"), "OK");

  const cuts = [1, 2].flatMap((a) => [3, 4, 5].flatMap((b) => [[a, b], [b, a]]));
  for (const [from, to] of cuts) network.cut(`n${from}`, `n${to}`);
  areDeaf = false;
  fifth!.start();
  await clock.runFor(ELECTIONS_MS);
  // In node 5's old configuration, nodes 3, 4 and 5 are a majority. But nodes 3 and 4 have new
  // disks.
  for (const [from, to] of cuts) network.heal(`n${from}`, `n${to}`);
  await clock.runUntil(
    () => machines.every(({ node }) => node?.inspect().metadata.partitions.has("kept")),
    { maxMs: STEP_MS_MAX },
  );
  cluster.finish();
});
