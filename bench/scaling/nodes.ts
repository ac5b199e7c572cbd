/**
 * Starts local clusters for benchmarks.
 *
 * @module
 */

import { findFreePorts, LocalCluster, type LocalClusterOptions } from "../../tools/local/mod.ts";
import { cpuTimeUsOf } from "../../tests/process_usage.ts";

/** A cluster in a temporary directory, which is removed when the nodes stop. */
export class MeasuredCluster extends LocalCluster {
  readonly #folder: string;

  private constructor(options: LocalClusterOptions) {
    super(options);
    this.#folder = options.folder;
  }

  /** Starts a cluster. @throws {FailureError} if a node is not ready in time. */
  static async start(
    options: Pick<LocalClusterOptions, "environment" | "script"> & {
      directory: string;
      nodes: number;
      /** Prefix of each node's command line, for example to run the node in a cgroup. */
      prefix?: readonly string[];
    },
  ): Promise<MeasuredCluster> {
    const { directory, nodes, prefix, ...others } = options;
    const ports = findFreePorts(2 * nodes);
    const cluster = new MeasuredCluster({
      ...others,
      folder: await Deno.makeTempDir({ dir: directory, prefix: "scaling_" }),
      raftPorts: ports.slice(0, nodes),
      clientPorts: ports.slice(nodes),
      ...prefix && { namespaceOf: () => ({ host: "127.0.0.1", joinHost: "127.0.0.1", prefix }) },
    });
    await cluster.start();
    return cluster;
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
    await this.stop();
    await Deno.remove(this.#folder, { recursive: true });
  }
}

/** Half a core for one second. */
const QUIET_US = 500_000;
/** If the nodes are still busy after this time, the measurement starts anyway. */
const QUIET_SECONDS_MAX = 60;
