/**
 * Adds and removes nodes, and waits for the membership change to complete.
 *
 * @module
 */

import { findFreePorts } from "../../tools/local/free_ports.ts";
import { LocalNode, type LocalNodeOptions } from "../../tools/local/local_node.ts";
import { until } from "./load.ts";
import { metricsOf, nodesOf, requestHttp } from "./reports.ts";
import type { RunningCluster } from "./running_cluster.ts";

/** Matches the error that a removed node logs when it is restarted. */
export const REMOVED =
  /was removed from the cluster: to rejoin, start it with a new data directory/;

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
  await requestHttp(port, `DELETE /v1/nodes/${id}`);
  await until(`node ${id} is gone`, async () => {
    const isKnown = (await nodesOf(port)).some((node) => node.id === id);
    return !isKnown && !(await votersOf(port)).includes(id);
  });
}

/** Waits until the process exits, and returns its exit code. */
export async function exitCodeOf(node: LocalNode): Promise<number> {
  await until(`node ${node.options.nodeId} has ended`, () => !node.isRunning);
  return (await node.exit).code;
}

/** Returns the client port of a running node other than `id`. */
export function otherClientPort(nodes: readonly LocalNode[], id: number): number {
  return nodes.find((node) => node.options.nodeId !== id && node.isRunning)!.options.clientPort;
}

/** An additional node. */
export interface ExtraNode {
  node: LocalNode;
  /** Its log lines so far. */
  lines: readonly string[];
}

/**
 * Runs a test with an additional node, which the test must start. The node joins through node 1,
 * and `changes` overrides its options. It is killed after the test.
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
