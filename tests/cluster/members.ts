/**
 * Adds and removes nodes, and waits until the cluster knows.
 *
 * @module
 */

import { findFreePorts } from "../../tools/local/free_ports.ts";
import { LocalNode, type LocalNodeOptions } from "../../tools/local/local_node.ts";
import { until } from "./load.ts";
import { askHttp, metricsOf, nodesOf } from "./reports.ts";
import type { RunningCluster } from "./running_cluster.ts";

/** What a removed node logs when it is started again. */
export const REMOVED =
  /was removed from the cluster: to have it back, start it with a new data directory/;

const votersOf = async (port: number) =>
  (await metricsOf(port)).membership_config.membership.configs.flat();

/** Starts a node, and waits until another node reports it as a voter. */
export async function joinCluster(node: LocalNode, seenFrom: number): Promise<void> {
  node.start();
  await until(`node ${node.options.nodeId} is a voter`, async () => {
    return (await votersOf(seenFrom)).includes(node.options.nodeId);
  });
}

/** Removes a node, and waits until it is removed from metadata and from Raft's configuration. */
export async function removeNode(id: number, port: number): Promise<void> {
  await askHttp(port, `DELETE /v1/nodes/${id}`);
  await until(`node ${id} is gone`, async () => {
    const isKnown = (await nodesOf(port)).some((node) => node.id === id);
    return !isKnown && !(await votersOf(port)).includes(id);
  });
}

/** Waits until the process ends by itself, and returns its exit code. */
export async function exitCodeOf(node: LocalNode): Promise<number> {
  await until(`node ${node.options.nodeId} has ended`, () => !node.isRunning);
  return (await node.exit).code;
}

/** The client port of another running node. */
export function portBeside(nodes: readonly LocalNode[], id: number): number {
  return nodes.find((node) => node.options.nodeId !== id && node.isRunning)!.options.clientPort;
}

/** An additional node. */
export interface ExtraNode {
  node: LocalNode;
  /** Its log lines so far. */
  lines: readonly string[];
}

/**
 * Runs a test with an additional node, which the test starts. It joins through node 1; `changes` overrides its
 * options. The node is killed at the end.
 */
export async function withExtraNode(
  running: RunningCluster,
  changes: Partial<LocalNodeOptions> & { nodeId: number },
  test: (extra: ExtraNode) => Promise<void>,
): Promise<void> {
  const [first] = running.nodes;
  const { dataDir, environment, raftPort } = first!.options;
  const [ownRaftPort, ownClientPort] = findFreePorts(2) as [number, number];
  const lines: string[] = [];
  const node = new LocalNode({
    dataDir: `${dataDir}-extra-${changes.nodeId}`,
    raftPort: ownRaftPort,
    clientPort: ownClientPort,
    joinPort: raftPort,
    environment: environment ?? {},
    ...changes,
    onLine: (line) => lines.push(line),
  });
  try {
    await test({ node, lines });
  } finally {
    await node.kill();
  }
}
