import assert from "node:assert/strict";
import type { LocalNode } from "../../tools/local/local_node.ts";
import { testThatNeeds } from "../helpers/world/mod.ts";
import {
  assertNothingLost,
  exitCodeOf,
  type History,
  joinCluster,
  type Load,
  loadTopics,
  metricsOf,
  mustRun,
  READY_TIMEOUT_MS,
  removeNode,
  type RunningCluster,
  SHORT_FAILURE_TIMEOUT,
  stateOf,
  STOP_TIMEOUT_MS,
  until,
  untilAcknowledged,
  withCluster,
  withExtraNode,
} from "./mod.ts";

const ACKNOWLEDGED = 300;
const ENVIRONMENT = {
  ...SHORT_FAILURE_TIMEOUT,
  WALRUS_MAX_SEGMENT_ENTRIES: "50",
  WALRUS_MONITOR_CHECK_MS: "500",
};
const TOPIC = "kept";

const copyDirectory = (from: string, to: string) => mustRun("cp", "-a", from, to);

/** Copies the data directory of a running node atomically, like a volume snapshot. */
async function snapshotDataDirectory(node: LocalNode): Promise<void> {
  const { dataDir } = node.options;
  node.signal("SIGSTOP");
  await copyDirectory(dataDir, `${dataDir}-copy`);
  node.signal("SIGCONT");
}

async function putBack(copy: string, dataDir: string): Promise<void> {
  await Deno.remove(dataDir, { recursive: true });
  await copyDirectory(copy, dataDir);
}

/**
 * Returns a Raft follower. Stopping it leaves the leader in place, along with its record of the
 * follower's state.
 */
async function followerOf({ nodes, clientPorts }: RunningCluster): Promise<LocalNode> {
  const { current_leader: leader } = await metricsOf(clientPorts[0]!);
  return nodes.find(({ options }) => options.nodeId !== leader && options.nodeId !== 1)!;
}

/**
 * Checks that the node exits with a clear error at every start, and that the other nodes stay
 * available.
 */
async function assertRejected(
  running: RunningCluster,
  { node, why, history }: { node: LocalNode; why: RegExp; history: History },
): Promise<void> {
  const { nodeId } = node.options;
  for (const attempt of [1, 2]) {
    node.start();
    assert.equal(await exitCodeOf(node), 1, `start ${attempt}`);
    const line = running.logOf(nodeId).at(-1)!;
    assert.match(line, why);
    assert.match(line, new RegExp(`keep it: .*nodes remove ${nodeId}\\) and start it with a new`));
  }
  await untilAcknowledged(history, ACKNOWLEDGED);
}

/** Removes the node and rejoins it with a new data directory, as its error message advises. */
async function replace(node: LocalNode, port: number): Promise<void> {
  await removeNode(node.options.nodeId, port);
  await Deno.remove(node.options.dataDir, { recursive: true });
  await joinCluster(node, port);
}

/** Stops the load, and checks that nothing is lost and that all segments are fully replicated. */
async function assertIntact(
  { clientPorts }: RunningCluster,
  { history, load }: { history: History; load: Load },
): Promise<void> {
  await untilAcknowledged(history, ACKNOWLEDGED);
  await load.stop();
  await until("everything has three replicas again", async () => {
    const { segments } = await stateOf(clientPorts[0]!, TOPIC);
    return Object.values(segments).every((segment) => !segment.under_replicated);
  });
  await assertNothingLost(clientPorts, history, [TOPIC]);
}

testThatNeeds("cp")(
  "A node with a rolled-back data directory is rejected, and catches up after it is removed and rejoins",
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
      // Restarts the other nodes, so that only the metadata records the node's writes.
      for (const node of [first, second]) {
        await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
        node.start();
        await node.ready({ timeoutMs: READY_TIMEOUT_MS });
        await untilAcknowledged(history, ACKNOWLEDGED);
      }
      await putBack(`${dataDir}-copy`, dataDir);
      await assertRejected(running, { node: third, why: /node 3 was rolled back/, history });
      await replace(third, port);
      await assertIntact(running, { history, load });
    });
  },
);

testThatNeeds("cp")(
  "A clone of a running node's data directory exits at startup, and doesn't affect the original",
  async () => {
    await withCluster(ENVIRONMENT, async (running) => {
      const original = await followerOf(running);
      const { nodeId, dataDir } = original.options;
      const { history, load } = await loadTopics(running.clientPorts, [TOPIC]);
      await untilAcknowledged(history, ACKNOWLEDGED);
      await snapshotDataDirectory(original);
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
      await assertIntact(running, { history, load });
    });
  },
);
