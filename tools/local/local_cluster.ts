/**
 * A cluster of node processes on the local host.
 *
 * @module
 */

import type { NodeMetrics } from "../../client/mod.ts";
import type { Access } from "../../cli/common/mod.ts";
import { LocalNode, type LocalNodeOptions, type NodeNamespace } from "./local_node.ts";

/** Default number of nodes in a local cluster. */
export const LOCAL_NODES = 3;
/** Long enough for a busy host. A node that exits is detected immediately. */
const START_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 30_000;

/** Options of {@link LocalCluster}. */
export interface LocalClusterOptions {
  /** Parent directory of the nodes' data directories. */
  folder: string;
  /** The Raft port of each node. Its length is the cluster size. */
  raftPorts: readonly number[];
  clientPorts: readonly number[];
  environment?: Record<string, string>;
  /** Returns additional environment variables for a node. */
  environmentOf?: (nodeId: number) => Record<string, string>;
  /** See {@link LocalNodeOptions.access}. */
  access?: Access;
  /** See {@link LocalNodeOptions.script}. */
  script?: string;
  /** Returns a node's network namespace. Default: the host's loopback interface. */
  namespaceOf?: (nodeId: number) => NodeNamespace;
  /** Returns a node's data directory in a new cluster. Default: a subdirectory of `folder`. */
  dataDirOf?: (nodeId: number) => string;
  onLine?: (nodeId: number, line: string) => void;
}

/**
 * Starts and stops the node processes for tools and tests. Node 1 bootstraps the cluster, and the
 * others join it.
 */
export class LocalCluster {
  readonly nodes: readonly LocalNode[];
  readonly #isNew: boolean;

  constructor(options: LocalClusterOptions) {
    this.#isNew = isEmptyOrMissing(options.folder);
    this.nodes = options.raftPorts.map((raftPort, i) => {
      const nodeId = i + 1;
      const node: LocalNodeOptions = {
        nodeId,
        dataDir: options.dataDirOf?.(nodeId) ?? `${options.folder}/node-${nodeId}`,
        raftPort,
        clientPort: options.clientPorts[i]!,
        environment: { ...options.environment, ...options.environmentOf?.(nodeId) },
        onLine: (line) => options.onLine?.(nodeId, line),
      };
      if (options.access) node.access = options.access;
      if (options.script) node.script = options.script;
      if (options.namespaceOf) node.namespace = options.namespaceOf(nodeId);
      if (i > 0) node.joinPort = options.raftPorts[0]!;
      return new LocalNode(node);
    });
  }

  /** Client addresses of all nodes, separated by commas. */
  get addresses(): string {
    return this.nodes.map((node) => node.clientAddress).join(",");
  }

  /**
   * Starts all nodes, and waits until each one has the full membership.
   * @throws {FailureError} on timeout.
   */
  async start(): Promise<void> {
    const [first, ...others] = this.nodes;
    first!.start();
    // A new cluster bootstraps with one node. An existing one needs a majority before any node is
    // ready.
    if (this.#isNew) await first!.ready({ timeoutMs: START_TIMEOUT_MS, isReady: hasLeader });
    for (const node of others) node.start();
    // Wait concurrently, so that the exit of any node is detected while the others wait for it.
    const until = { timeoutMs: START_TIMEOUT_MS, isReady: this.isComplete };
    await Promise.all(this.nodes.map((node) => node.ready(until)));
  }

  /** Whether the node has a Raft leader, and lists all nodes as voters. */
  readonly isComplete = (metrics: NodeMetrics): boolean => {
    const { configs } = metrics.membership_config.membership;
    return hasLeader(metrics) && configs.length === 1 &&
      configs[0]!.length === this.nodes.length;
  };

  /** Stops all nodes concurrently. Returns whether all of them shut down gracefully. */
  async stop(): Promise<boolean> {
    const running = this.nodes.filter((node) => node.isRunning);
    const exits = await Promise.all(
      running.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })),
    );
    return exits.every((exit) => exit.code === 0);
  }
}

function isEmptyOrMissing(folder: string): boolean {
  try {
    return [...Deno.readDirSync(folder)].every((entry) => !entry.name.startsWith("node-"));
  } catch {
    return true;
  }
}

/** Whether the node has a Raft leader. */
function hasLeader(metrics: NodeMetrics): boolean {
  return metrics.current_leader !== null;
}
