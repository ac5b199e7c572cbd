/**
 * The metrics that are derived from reports and metadata, and that no component owns.
 *
 * @module
 */

import type { PartitionRow } from "../common/mod.ts";
import type { Metrics } from "../metrics/mod.ts";
import { metadataMetrics } from "./metadata_metrics.ts";
import { placementMetrics, type PlacementView } from "./misplaced_segments.ts";
import { nodeMetrics, type StatusDeps } from "./node_status.ts";
import { peerMetrics } from "./nodes_report.ts";
import { partitionMetrics } from "./topics_report.ts";
import { tieredStorageMetrics } from "../features/backup/mod.ts";
import { transactionMetrics, type WaitingPartition } from "../features/transactions/mod.ts";

/** The node state that reports read. */
export type ReportDeps = StatusDeps & PlacementView & { isLive: (node: number) => boolean };

/** Declares all derived metrics. */
export function reportMetrics(
  node: ReportDeps,
  broker: {
    memoryBytes: number;
    otherNodes: () => number[];
    partitions: () => Promise<readonly PartitionRow[]>;
    waiting: () => readonly WaitingPartition[];
  },
): Metrics {
  return [
    ...nodeMetrics(node),
    ...peerMetrics(broker.otherNodes, node.isLive),
    ...metadataMetrics(node.metadata, broker.memoryBytes),
    ...placementMetrics(node.metadata, node),
    ...tieredStorageMetrics(node.metadata),
    ...transactionMetrics(broker.waiting),
    ...partitionMetrics(broker.partitions, () => node.raft.isLeader),
  ];
}
