/**
 * Lists all metrics and limits, for the documentation and its tests.
 *
 * @module
 */

import { processMetrics } from "../../cli/serve/process_metrics.ts";
import type { LimitReport, MetricDescription } from "../../server/metrics/mod.ts";
import { DirectoryStore } from "../../world/real/directory_store.ts";
import { startTestNode } from "./test_node.ts";

/**
 * Starts a node and returns all its metrics and limits, including those that exist only with a
 * bucket or TLS.
 */
export async function allMetrics(): Promise<
  { metrics: MetricDescription[]; limits: readonly LimitReport[] }
> {
  const folder = await Deno.makeTempDir();
  try {
    await using started = await startTestNode(
      {},
      { objectStore: new DirectoryStore(folder) },
    );
    const registry = started.node.metrics;
    registry.register({ metrics: processMetrics(() => null) });
    return { metrics: registry.describe(), limits: await registry.limits() };
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}
