/**
 * Lists all metrics and limits, for the documentation and its tests.
 *
 * @module
 */

import { processMetrics } from "../../cli/serve/process_metrics.ts";
import type { LimitReport, MetricDescription } from "../../server/metrics/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { SimBucket } from "../sim/world/sim_bucket.ts";
import { startTestNode } from "./test_node.ts";

/**
 * Starts a node and returns all its metrics and limits, including those that exist only with a
 * bucket or TLS.
 */
export async function allMetrics(): Promise<
  { metrics: MetricDescription[]; limits: readonly LimitReport[] }
> {
  // A stop doesn't wait for bucket writes, so a directory couldn't be removed after it.
  const objectStore = new SimBucket({ clock: new RealClock() }).store();
  await using started = await startTestNode({}, { objectStore });
  const registry = started.node.metrics;
  registry.register({ metrics: processMetrics(() => null) });
  return { metrics: registry.describe(), limits: await registry.limits() };
}
