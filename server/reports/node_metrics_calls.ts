/**
 * Asks the other nodes for their metrics. See metrics_report.ts.
 *
 * @module
 */

import type { NodeMetrics } from "../../client/report_types.ts";
import { defineService, type Endpoints, type Peers, rpc, serve } from "../rpc/mod.ts";

const METRICS_RPC = defineService("metrics", {
  report: rpc<void, NodeMetrics>({ timeoutMs: 1000 }),
});

/** Serves this node's metrics. */
export function serveMetrics(report: () => Promise<NodeMetrics>): Endpoints {
  return serve(METRICS_RPC, { report });
}

/** Returns the metrics of the nodes that answer. */
export async function metricsOf(
  peers: Pick<Peers, "call">,
  nodes: readonly number[],
): Promise<NodeMetrics[]> {
  const calls = nodes.map((node) =>
    METRICS_RPC.report.call(peers, node, undefined).catch(() => [])
  );
  return (await Promise.all(calls)).flat();
}
