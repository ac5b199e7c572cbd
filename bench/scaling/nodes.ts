/**
 * Starts local clusters of any size for benchmarks.
 *
 * @module
 */

import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";

const READY_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 20_000;

/** A cluster in a temporary directory, which is removed when the nodes stop. */
export class MeasuredCluster {
  readonly nodes: readonly LocalNode[];
  readonly #folder: string;

  private constructor(nodes: LocalNode[], folder: string) {
    this.nodes = nodes;
    this.#folder = folder;
  }

  /** Starts the nodes sequentially. @throws {FailureError} if a node is not ready in time. */
  static async start(options: {
    directory: string;
    nodes: number;
    environment?: Record<string, string>;
    /** See `LocalNodeOptions`. */
    script?: string;
    /** Prefix of each node's command line, for example to run the node in a cgroup. */
    prefix?: readonly string[];
  }): Promise<MeasuredCluster> {
    const folder = await Deno.makeTempDir({ dir: options.directory, prefix: "scaling_" });
    const { prefix } = options;
    const ports = findFreePorts(2 * options.nodes);
    const nodes: LocalNode[] = [];
    for (let i = 0; i < options.nodes; i++) {
      const node = new LocalNode({
        nodeId: i + 1,
        dataDir: `${folder}/node-${i + 1}`,
        raftPort: ports[2 * i]!,
        clientPort: ports[2 * i + 1]!,
        environment: options.environment ?? {},
        ...(prefix !== undefined &&
          { namespace: { host: "127.0.0.1", joinHost: "127.0.0.1", prefix } }),
        ...(i > 0 ? { joinPort: ports[0]! } : {}),
        ...(options.script !== undefined && { script: options.script }),
      });
      node.start();
      nodes.push(node);
      const isReady = (metrics: { current_leader?: unknown; membership_config?: unknown }) =>
        typeof metrics.current_leader === "number";
      await node.ready({ timeoutMs: READY_TIMEOUT_MS, isReady });
    }
    return new MeasuredCluster(nodes, folder);
  }

  /** `HOST:PORT` of each node, separated by commas. */
  get addresses(): string {
    return this.nodes.map((node) => node.clientAddress).join(",");
  }

  /** Resolves when the nodes have used less than half a core in total for one second. */
  async quiet(): Promise<void> {
    for (let second = 0; second < QUIET_SECONDS_MAX; second++) {
      const beforeUs = this.#processorUs();
      await new Promise((resolve) => setTimeout(resolve, 1000));
      if (this.#processorUs() - beforeUs < QUIET_US) return;
    }
  }

  #processorUs(): number {
    return this.nodes.reduce((sum, { pid }) => sum + (pid === null ? 0 : cpuTimeUsOf(pid)), 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })));
    await Deno.remove(this.#folder, { recursive: true });
  }
}

/** Half a core for one second. */
const QUIET_US = 500_000;
/** If the nodes are still busy after this time, the measurement starts anyway. */
const QUIET_SECONDS_MAX = 60;
