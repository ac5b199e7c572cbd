import assert from "node:assert/strict";
import { findFreePorts } from "../../tools/local/free_ports.ts";
import { LocalNode } from "../../tools/local/local_node.ts";
import {
  assertNothingLost,
  exitCodeOf,
  type History,
  joinCluster,
  loadTopics,
  metricsOf,
  nodesOf,
  otherClientPort,
  READY_TIMEOUT_MS,
  registerTopics,
  REMOVED,
  removeNode,
  requestOnce,
  stateOf,
  STOP_TIMEOUT_MS,
  until,
  untilAcknowledged,
  withCluster,
  withExtraNode,
} from "./mod.ts";

const ACKNOWLEDGED = 300;
/** Small segments, but large enough that a removal doesn't have to move hundreds of them. */
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "400", WALRUS_MONITOR_CHECK_MS: "500" };

/**
 * Checks that node `id` has no replicas left, and that each segment has three replicas on other
 * nodes.
 */
async function assertReplicasMoved(
  port: number,
  topics: readonly string[],
  id: number,
): Promise<void> {
  for (const topic of topics) {
    const state = await stateOf(port, topic);
    for (const [number, replicas] of Object.entries(state.segment_replicas)) {
      assert.ok(!replicas.includes(id), `${topic}/${number} is on node ${replicas.join(", ")}`);
      assert.equal(replicas.length, 3, `${topic}/${number} is on node ${replicas.join(", ")}`);
      assert.ok(!state.segments[number]!.under_replicated, `${topic}/${number}`);
    }
  }
}

Deno.test("Under load, a fourth node joins, and then a segment leader and the Raft leader are removed", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const [port] = running.clientPorts as [number];
    const topics = ["load", "quiet"];
    await registerTopics(port, topics);
    await withExtraNode(running, { nodeId: 4 }, async ({ node: fourth, lines }) => {
      const nodes = [...running.nodes, fourth];
      const logOf = (id: number) => id === 4 ? lines : running.logOf(id);
      const ports = nodes.map((node) => node.options.clientPort);
      const { history, load } = await loadTopics(ports, ["load"], { writersPerTopic: 4 });
      await untilAcknowledged(history, ACKNOWLEDGED);
      await joinCluster(fourth, port);
      await until("node 4 leads a segment", async () => {
        return Object.values((await stateOf(port, "load")).segment_leaders).includes(4);
      });

      // Removes the leader of an idle segment. If that is also the Raft leader, removes any other
      // node.
      const { current_leader: raftLeader } = await metricsOf(port);
      const { leader_node: atRest } = await stateOf(port, "quiet");
      const follower = atRest !== raftLeader ? atRest : raftLeader! % 4 + 1;
      await removeUnderLoad(nodes, { leaving: follower, history, topics });

      const gone = nodes[follower - 1]!;
      const linesBefore = logOf(follower).length;
      gone.start();
      assert.equal(await exitCodeOf(gone), 1);
      const told = logOf(follower).slice(linesBefore);
      assert.match(told.at(-1) ?? "", REMOVED);
      assert.ok(!told.some((line) => /Ready/.test(line)), "it serves no clients");

      await Deno.remove(gone.options.dataDir, { recursive: true });
      const again = new LocalNode({
        ...gone.options,
        joinPort: nodes[raftLeader! - 1]!.options.raftPort,
      });
      try {
        await joinCluster(again, otherClientPort(nodes, follower));
        nodes[follower - 1] = again;
        await untilAcknowledged(history, ACKNOWLEDGED);
        const leaving = (await metricsOf(again.options.clientPort)).current_leader!;
        await removeUnderLoad(nodes, { leaving, history, topics });
        await load.stop();
        const left = nodes.filter((node) => node.options.nodeId !== leaving);
        await assertNothingLost(left.map((node) => node.options.clientPort), history, topics);
      } finally {
        await again.kill();
      }
    });
  });
});

Deno.test("A node from another cluster is rejected, and both sides log the reason", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const [port] = running.clientPorts as [number];
    const third = running.nodes[2]!;
    await registerTopics(port, ["own"]);
    const { joinPort: _, environment, ...options } = third.options;
    const lines: string[] = [];
    const theirs = {
      ...options,
      environment: environment ?? {},
      dataDir: `${options.dataDir}-foreign`,
      onLine: (line: string) => {
        lines.push(line);
      },
    };
    // Bootstraps the other cluster on different ports. On node 3's ports it would discover node 3's
    // cluster.
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const founder = new LocalNode({ ...theirs, raftPort, clientPort });
    founder.start();
    await founder.ready({ timeoutMs: READY_TIMEOUT_MS });
    await founder.stop({ timeoutMs: STOP_TIMEOUT_MS });
    const foreign = new LocalNode(theirs);
    await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
    foreign.start();
    try {
      await foreign.ready({ timeoutMs: READY_TIMEOUT_MS });
      const refusal = /belongs to cluster [-0-9a-f]{36}, node \d to [-0-9a-f]{36}/;
      await until("both sides say so", () =>
        lines.some((line) => refusal.test(line)) &&
        [1, 2].some((id) => running.logOf(id).some((line) => refusal.test(line))));
      const seen = (await nodesOf(port)).find((node) => node.id === 3);
      assert.equal(seen?.isLive, false);
      assert.match(
        await requestOnce(foreign.options.clientPort, "STATE own"),
        /^ERR unknown topic/,
      );
      assert.equal(await requestOnce(port, "PUT own entry"), "OK");
    } finally {
      await foreign.kill();
    }
    await running.restart();
    await until("node 3 is live again", async () => {
      return (await nodesOf(port)).find((node) => node.id === 3)?.isLive === true;
    });
    assert.equal(await requestOnce(third.options.clientPort, "GET own"), "OK entry");
  });
});

Deno.test("A node that restarts on different ports is rediscovered by its peers", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    const [first, second, third] = running.nodes as [LocalNode, LocalNode, LocalNode];
    const port = first.options.clientPort;
    await registerTopics(port, ["moved"]);
    assert.equal(await requestOnce(port, "PUT moved 1"), "OK");
    await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
    // Without --join, the node finds its peers through the addresses on its disk.
    const { joinPort: _, raftPort, clientPort, onLine: __, ...options } = third.options;
    const changes = { ...options, nodeId: 3 };
    await withExtraNode(running, changes, async ({ node: moved }) => {
      moved.start();
      await moved.ready({ timeoutMs: READY_TIMEOUT_MS });
      await until("the others know its new address", async () => {
        const { nodes } = (await metricsOf(port)).membership_config.membership;
        return nodes["3"]?.addr === `127.0.0.1:${moved.options.raftPort}`;
      });
      assert.notEqual(moved.options.raftPort, raftPort);
      assert.notEqual(moved.options.clientPort, clientPort);
      // From now on, every majority must include node 3.
      await second.kill();
      await until(
        "an entry is accepted",
        async () => await requestOnce(port, "PUT moved 2") === "OK",
      );
      const movedPort = moved.options.clientPort;
      assert.equal(await requestOnce(movedPort, "GET moved"), "OK 1");
      assert.equal(await requestOnce(movedPort, "GET moved"), "OK 2");
    });
  });
});

Deno.test("If all nodes restart on different ports, they find each other through --join", async () => {
  await withCluster(ENVIRONMENT, async (running) => {
    await registerTopics(running.clientPorts[0]!, ["moved"]);
    assert.equal(await requestOnce(running.clientPorts[0]!, "PUT moved 1"), "OK");
    await running.cluster.stop();
    const raftPorts = findFreePorts(running.nodes.length);
    const moved = running.nodes.map(({ options: { joinPort: _, ...options } }, i) =>
      new LocalNode({
        ...options,
        raftPort: raftPorts[i]!,
        ...(i > 0 && { joinPort: raftPorts[0]! }),
      })
    );
    try {
      for (const node of moved) node.start();
      for (const { options: { clientPort } } of moved) {
        await until("each node knows the others", async () => {
          const { current_leader, membership_config } = await metricsOf(clientPort);
          const addresses = Object.values(membership_config.membership.nodes).map(({ addr }) =>
            addr
          );
          return current_leader !== null &&
            raftPorts.every((port) => addresses.includes(`127.0.0.1:${port}`));
        });
      }
      assert.equal(await requestOnce(moved[2]!.options.clientPort, "GET moved"), "OK 1");
    } finally {
      await Promise.all(moved.map((node) => node.kill()));
    }
  });
});

async function removeUnderLoad(
  nodes: readonly LocalNode[],
  options: { leaving: number; history: History; topics: readonly string[] },
): Promise<void> {
  const { leaving, history, topics } = options;
  const node = nodes.find(({ options }) => options.nodeId === leaving)!;
  const port = otherClientPort(nodes, leaving);
  await removeNode(leaving, port);
  assert.equal(await exitCodeOf(node), 0);
  await untilAcknowledged(history, ACKNOWLEDGED);
  await assertReplicasMoved(port, topics, leaving);
}
