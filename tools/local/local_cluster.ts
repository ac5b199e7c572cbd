/**
 * A cluster of nodes on this machine.
 *
 * @module
 */

import type { NodeMetrics } from "../../client/mod.ts";
import type { Access } from "../../cli/common/mod.ts";
import { LocalNode, type LocalNodeOptions, type NodeNamespace } from "./local_node.ts";

/** Nodes of a local cluster, unless a test wants another number. */
export const LOCAL_NODES = 3;
/** Long enough for a busy machine. A node that ends is noticed at once. */
const START_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 30_000;

/** Options of {@link LocalCluster}. */
export interface LocalClusterOptions {
  /** Contains one data directory for each node. */
  folder: string;
  /** One for each node. */
  raftPorts: readonly number[];
  clientPorts: readonly number[];
  environment?: Record<string, string>;
  /** More variables for each node. */
  environmentOf?: (nodeId: number) => Record<string, string>;
  /** See {@link LocalNodeOptions.access}. */
  access?: Access;
  /** See {@link LocalNodeOptions.script}. */
  script?: string;
  /** The network of each node. Default: this machine's loopback. */
  placeOf?: (nodeId: number) => NodeNamespace;
  /** The data directory of each node of a new cluster. Default: one in `folder`. */
  dataDirOf?: (nodeId: number) => string;
  onLine?: (nodeId: number, line: string) => void;
}

/** Node 1 starts the cluster, the others join it. */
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
      if (options.placeOf) node.place = options.placeOf(nodeId);
      if (i > 0) node.joinPort = options.raftPorts[0]!;
      return new LocalNode(node);
    });
  }

  /** Client addresses of all nodes, separated by commas. */
  get addresses(): string {
    return this.nodes.map((node) => node.clientAddress).join(",");
  }

  /** Starts all nodes, and waits until each of them knows all others. @throws {FailureError} if that takes too long. */
  async start(): Promise<void> {
    const [first, ...others] = this.nodes;
    first!.start();
    // A new cluster begins with one node. An existing one needs a majority before any node is ready.
    if (this.#isNew) await first!.ready({ timeoutMs: START_TIMEOUT_MS, isReady: knowsLeader });
    for (const node of others) node.start();
    // All at once: if one has ended, the others wait for it.
    const until = { timeoutMs: START_TIMEOUT_MS, isReady: this.isComplete };
    await Promise.all(this.nodes.map((node) => node.ready(until)));
  }

  /** Whether the node knows a leader, and sees all nodes as voters. */
  readonly isComplete = (metrics: NodeMetrics): boolean => {
    const { configs } = metrics.membership_config.membership;
    return knowsLeader(metrics) && configs.length === 1 &&
      configs[0]!.length === this.nodes.length;
  };

  /** Stops all nodes at the same time. Returns whether each one shut down gracefully. */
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

/** Whether the node knows the leader of the metadata. */
function knowsLeader(metrics: NodeMetrics): boolean {
  return metrics.current_leader !== null;
}
