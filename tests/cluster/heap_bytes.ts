/**
 * Measures the live heap size of running nodes.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { until } from "./load.ts";
import type { RunningCluster } from "./running_cluster.ts";

/** Prefix of the line in which a node reports its heap size. */
export const HEAP_LINE = "heap bytes: ";

/** Cluster options that enable heap measurement. */
export const HEAP_MEASURED = {
  script: fileURLToPath(new URL("heap_measured_node.ts", import.meta.url)),
  environment: { DENO_V8_FLAGS: "--expose-gc" },
};

/** Returns the heap size of each node, in bytes. */
export async function heapBytesOf({ nodes, logOf }: RunningCluster): Promise<number[]> {
  const found: number[] = [];
  for (const node of nodes) {
    const { nodeId } = node.options;
    const answers = () => logOf(nodeId).filter((line) => line.startsWith(HEAP_LINE));
    const before = answers().length;
    node.signal("SIGUSR2");
    await until(`node ${nodeId} measures its heap`, () => answers().length > before);
    found.push(Number(answers().at(-1)!.slice(HEAP_LINE.length)));
  }
  return found;
}
