/**
 * The status of tiered storage: offloaded segments, rehydration, and the bucket prefixes that the
 * cluster depends on.
 *
 * @module
 */

import {
  backupPrefixOf,
  isOffloaded,
  localRetentionOf,
  type MetadataState,
  segmentCountOf,
} from "../../metadata/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";

/** Cluster-wide status of tiered storage. */
export interface TieredStorageReport {
  /** Whether this node has a bucket. */
  hasBucket: boolean;
  /**
   * Whether the cluster's own prefix has a restore point, according to this node's last backup
   * status.
   */
  restorePoint: "exists" | "none" | "unknown";
  /** Number and payload size of the segments without a local replica. */
  offloadedSegments: number;
  offloadedBytes: number;
  /**
   * Offloaded segments that await rehydration, because their topic no longer has a local retention
   * limit.
   */
  rehydratingSegments: number;
  /**
   * After a restore: the number of segments that are still under an earlier cluster's prefix, by
   * prefix.
   */
  inOtherPrefixes: Record<string, number>;
}

/** Builds the report. `backup` is `null` on a node without a bucket. */
export function tieredStorageReport(
  state: MetadataState,
  { backup, clusterId }: {
    backup: { isLagKnown: boolean; restorePointMs: number | null } | null;
    clusterId: string | null;
  },
): TieredStorageReport {
  const counts = { offloadedSegments: 0, offloadedBytes: 0, rehydratingSegments: 0 };
  const others: Record<string, number> = {};
  const own = backupPrefixOf(state, clusterId ?? "");
  for (const topic of state.topics.values()) {
    const isRehydrating = localRetentionOf(topic) === null;
    for (const { segments } of topic.partitions) {
      for (const segment of segments) {
        const { stored } = segment;
        const count = segmentCountOf(segment);
        if (stored !== null && stored !== own) others[stored] = (others[stored] ?? 0) + count;
        if (!isOffloaded(segment)) continue;
        counts.offloadedSegments += count;
        counts.offloadedBytes += segment.bytes!;
        if (isRehydrating) counts.rehydratingSegments += count;
      }
    }
  }
  return {
    hasBucket: backup !== null,
    restorePoint: backup !== null && backup.restorePointMs !== null
      ? "exists"
      : backup?.isLagKnown
      ? "none"
      : "unknown",
    ...counts,
    inOtherPrefixes: others,
  };
}

/**
 * Describes whether the cluster depends on its bucket, and on which prefixes. Returns no lines
 * without a bucket.
 */
export function tieredStorageLines(report: TieredStorageReport): string[] {
  if (!report.hasBucket) return [];
  const { offloadedSegments: offloaded, rehydratingSegments: rehydrating } = report;
  const bytes = report.offloadedBytes;
  const size = bytes < 1e10 ? `${Math.ceil(bytes / 1e6)} MB` : `${Math.round(bytes / 1e9)} GB`;
  const others = Object.entries(report.inOtherPrefixes).map(([prefix, count]) =>
    `keep the prefix ${prefix}: ${count} of its segments are not yet copied to this cluster's prefix`
  );
  // ⛔ After a restore, the old prefix is the only backup until the first new restore point exists.
  const own = {
    exists: "the cluster depends only on its own prefix in the bucket",
    none: "keep the other prefixes in the bucket: this cluster's first backup is not yet complete",
    unknown: "it is not yet known which prefixes in the bucket the cluster depends on",
  }[report.restorePoint];
  return [
    offloaded === 0
      ? "all segments have local replicas: the bucket is needed only as a backup"
      : `${offloaded} segments (${size}) are only in the bucket` +
        (rehydrating > 0 ? `, and ${rehydrating} of them are being rehydrated` : ""),
    ...others.length > 0 ? others : [own],
  ];
}

/** Declares the metrics of tiered storage. All nodes report the same values. */
export function tieredStorageMetrics(state: () => MetadataState): Metrics {
  const rows = () => [tieredStorageReport(state(), { backup: null, clusterId: null })];
  return [defineRowMetrics(
    { rows },
    {
      walrus_tiered_storage_offloaded_segments: gauge(
        "Segments of the cluster that are only in the bucket.",
        (report) => report.offloadedSegments,
      ),
      walrus_tiered_storage_offloaded_bytes: gauge(
        "Payload bytes of the segments that are only in the bucket.",
        (report) => report.offloadedBytes,
      ),
      walrus_tiered_storage_rehydrating_segments: gauge(
        "Offloaded segments that are waiting to be copied back to local disks.",
        (report) => report.rehydratingSegments,
      ),
    },
  )];
}
