import assert from "node:assert/strict";
import type { LocalNode } from "../../tools/local/local_node.ts";
import { testThatNeeds } from "../helpers/world/mod.ts";
import {
  assertAllThere,
  exitCodeOf,
  type History,
  joinCluster,
  type Load,
  loadTopics,
  metricsOf,
  mustRun,
  pause,
  READY_TIMEOUT_MS,
  removeNode,
  type RunningCluster,
  stateOf,
  STOP_TIMEOUT_MS,
  until,
  untilAcknowledged,
  withCluster,
  withExtraNode,
} from "./mod.ts";

const ACKNOWLEDGED = 300;
/** After this time the other nodes know a node's newest rollback counter. */
const MARKED_AFTER_MS = 3000;
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "50", WALRUS_MONITOR_CHECK_MS: "500" };
const TOPIC = "kept";

const copyDirectory = (from: string, to: string) => mustRun("cp", "-a", from, to);

/** Copies the data directory of a running node at one moment, like a snapshot of the volume. */
async function copyAtOnce(node: LocalNode): Promise<void> {
  const { dataDir } = node.options;
  node.signal("SIGSTOP");
  await copyDirectory(dataDir, `${dataDir}-copy`);
  node.signal("SIGCONT");
}

async function putBack(copy: string, dataDir: string): Promise<void> {
  await Deno.remove(dataDir, { recursive: true });
  await copyDirectory(copy, dataDir);
}

/** A node that is not the Raft leader, so that the leader stays and remembers the node's state. */
async function followerOf({ nodes, clientPorts }: RunningCluster): Promise<LocalNode> {
  const { current_leader: leader } = await metricsOf(clientPorts[0]!);
  return nodes.find(({ options }) => options.nodeId !== leader && options.nodeId !== 1)!;
}

/** Checks that the node ends with a clear message at each start, and that the others work without it. */
async function assertRefused(
  running: RunningCluster,
  { node, why, history }: { node: LocalNode; why: RegExp; history: History },
): Promise<void> {
  const { nodeId } = node.options;
  for (const attempt of [1, 2]) {
    node.start();
    assert.equal(await exitCodeOf(node), 1, `start ${attempt}`);
    const line = running.logOf(nodeId).at(-1)!;
    assert.match(line, why);
    assert.match(line, new RegExp(`keep it: .*remove-node ${nodeId}\\) and start it with a new`));
  }
  await untilAcknowledged(history, ACKNOWLEDGED);
}

/** Removes the node and lets it join with a new directory, as its message says. */
async function replace(node: LocalNode, port: number): Promise<void> {
  await removeNode(node.options.nodeId, port);
  await Deno.remove(node.options.dataDir, { recursive: true });
  await joinCluster(node, port);
}

/** Ends the load, and checks that nothing is lost and that everything has all its replicas. */
async function assertWhole(
  { clientPorts }: RunningCluster,
  { history, load }: { history: History; load: Load },
): Promise<void> {
  await untilAcknowledged(history, ACKNOWLEDGED);
  await load.stop();
  await until("everything has three replicas again", async () => {
    const { segments } = await stateOf(clientPorts[0]!, TOPIC);
    return Object.values(segments).every((segment) => !segment.under_replicated);
  });
  await assertAllThere(clientPorts, history, [TOPIC]);
}

testThatNeeds("cp")(
  "A node with an older copy of its data directory is refused, and holds everything after it was removed and joined again",
  async () => {
    await withCluster(ENVIRONMENT, async (running) => {
      const [first, second, third] = running.nodes as [LocalNode, LocalNode, LocalNode];
      const [port] = running.clientPorts as [number];
      const { dataDir } = third.options;
      const { history, load } = await loadTopics(running.clientPorts, [TOPIC]);
      await untilAcknowledged(history, ACKNOWLEDGED);
      await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
      await copyDirectory(dataDir, `${dataDir}-copy`);
      await running.restart();
      await untilAcknowledged(history, ACKNOWLEDGED);
      await third.stop({ timeoutMs: STOP_TIMEOUT_MS });
      // Restarts the others, so that only metadata knows what the node has written.
      for (const node of [first, second]) {
        await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
        node.start();
        await node.ready({ timeoutMs: READY_TIMEOUT_MS });
        await untilAcknowledged(history, ACKNOWLEDGED);
      }
      await putBack(`${dataDir}-copy`, dataDir);
      await assertRefused(running, { node: third, why: /node 3 was rolled back/, history });
      await replace(third, port);
      await assertWhole(running, { history, load });
    });
  },
);

testThatNeeds("cp")(
  "A node is refused at every start with a copy that was made while it ran",
  async () => {
    await withCluster(ENVIRONMENT, async (running) => {
      const node = await followerOf(running);
      const [port] = running.clientPorts as [number];
      const { dataDir } = node.options;
      const { history, load } = await loadTopics(running.clientPorts, [TOPIC]);
      await untilAcknowledged(history, ACKNOWLEDGED);
      await copyAtOnce(node);
      await untilAcknowledged(history, 4 * ACKNOWLEDGED);
      await node.kill();
      await putBack(`${dataDir}-copy`, dataDir);
      // Either the other nodes' rollback counters or the Raft leader reveal it, whichever answers first.
      const why = /was rolled back|directory was rolled back: .* ends at/;
      await assertRefused(running, { node, why, history });
      await replace(node, port);
      await assertWhole(running, { history, load });
    });
  },
);

testThatNeeds("cp")(
  "A node is refused with an older copy that lacks only messages, also after the others have restarted",
  async () => {
    // No segment is ever full, so only messages are written.
    await withCluster({}, async (running) => {
      const node = await followerOf(running);
      const [port] = running.clientPorts as [number];
      const { dataDir } = node.options;
      const others = running.nodes.filter((other) => other !== node);
      const { history, load } = await loadTopics(running.clientPorts, [TOPIC]);
      await untilAcknowledged(history, ACKNOWLEDGED);
      const { last_log_index: lastIndex } = await metricsOf(port);
      await copyAtOnce(node);
      await untilAcknowledged(history, 4 * ACKNOWLEDGED);
      await pause(MARKED_AFTER_MS);
      assert.equal((await metricsOf(port)).last_log_index, lastIndex, "metadata has not changed");
      await node.kill();
      await putBack(`${dataDir}-copy`, dataDir);
      const refused = {
        node,
        why: /was rolled back: the cluster has seen writes/,
        history,
      };
      await assertRefused(running, refused);
      for (const other of others) {
        await other.kill();
        other.start();
        await other.ready({ timeoutMs: READY_TIMEOUT_MS });
      }
      await assertRefused(running, refused);
      await replace(node, port);
      await assertWhole(running, { history, load });
    });
  },
);

testThatNeeds("cp")(
  "A copy of a data directory that is started while the original runs ends, and doesn't affect the original",
  async () => {
    await withCluster(ENVIRONMENT, async (running) => {
      const original = await followerOf(running);
      const { nodeId, dataDir } = original.options;
      const { history, load } = await loadTopics(running.clientPorts, [TOPIC]);
      await untilAcknowledged(history, ACKNOWLEDGED);
      await copyAtOnce(original);
      await untilAcknowledged(history, 2 * ACKNOWLEDGED);
      await withExtraNode(
        running,
        { nodeId, dataDir: `${dataDir}-copy` },
        async ({ node, lines }) => {
          node.start();
          assert.equal(await exitCodeOf(node), 1);
          assert.match(
            lines.at(-1)!,
            new RegExp(`another process with .* of node ${nodeId} is running`),
          );
        },
      );
      await untilAcknowledged(history, ACKNOWLEDGED);
      assert.equal(original.isRunning, true);
      // The original can still restart, after a kill and after a graceful shutdown.
      await original.kill();
      await running.restart();
      await original.stop({ timeoutMs: STOP_TIMEOUT_MS });
      await running.restart();
      await assertWhole(running, { history, load });
    });
  },
);
