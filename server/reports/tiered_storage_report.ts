/**
 * How much only the bucket has, and what keeps segments from going there or coming back.
 *
 * @module
 */

import {
  backupFolderOf,
  isOffloaded,
  localRetentionOf,
  type MetadataState,
  segmentCountOf,
} from "../metadata/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";

/** What only the bucket has, in the whole cluster. */
export interface TieredStorageReport {
  /** Whether this node has one. */
  hasBucket: boolean;
  /** Whether the cluster's own folder has a moment, as far as this node has heard. */
  hasRestorePoint: boolean;
  /** The segments without a replica, and their payload. */
  offloadedSegments: number;
  offloadedBytes: number;
  /** Those of them that are to be copied to the disks: their topic has no local retention. */
  rehydratingSegments: number;
  /** After a restore: by the id of an earlier cluster, how many segments are still in its folder. */
  inOtherFolders: Record<string, number>;
}

/** `backup`: `null` on a node without a bucket. */
export function tieredStorageReport(
  state: MetadataState,
  { backup, clusterId }: {
    backup: { restorePointMs: number | null } | null;
    clusterId: string | null;
  },
): TieredStorageReport {
  const counts = { offloadedSegments: 0, offloadedBytes: 0, rehydratingSegments: 0 };
  const others: Record<string, number> = {}, own = backupFolderOf(state, clusterId ?? "");
  for (const topic of state.topics.values()) {
    const isRehydrating = localRetentionOf(topic) === null;
    for (const { segments } of topic.partitions) {
      for (const segment of segments) {
        const { stored } = segment, count = segmentCountOf(segment);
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
    hasRestorePoint: backup !== null && backup.restorePointMs !== null,
    ...counts,
    inOtherFolders: others,
  };
}

/** Says in some sentences whether the cluster needs its bucket, and which other folders in it. None without a bucket. */
export function tieredStorageLines(report: TieredStorageReport): string[] {
  if (!report.hasBucket) return [];
  const { offloadedSegments: released, rehydratingSegments: returning } = report;
  const bytes = report.offloadedBytes;
  const size = bytes < 1e10 ? `${Math.ceil(bytes / 1e6)} MB` : `${Math.round(bytes / 1e9)} GB`;
  const others = Object.entries(report.inOtherFolders).map(([folder, count]) =>
    `keep the folder ${folder}: ${count} of its segments are not yet copied to this cluster's`
  );
  // ⛔ After a restore, the old folder is the only backup until then.
  const own = report.hasRestorePoint
    ? "the cluster needs no folder of the bucket but its own"
    : "keep the other folders of the bucket: this cluster's first backup is not yet whole";
  return [
    released === 0
      ? "all segments are on the disks: the bucket is needed only as a backup"
      : `${released} segments (${size}) are only in the bucket` +
        (returning > 0 ? `, and ${returning} of them are on their way back to the disks` : ""),
    ...others.length > 0 ? others : [own],
  ];
}

/** Declares the metrics of tiered storage. All nodes report the same values. */
export function tieredStorageMetrics(state: () => MetadataState): Metrics {
  const rows = () => [tieredStorageReport(state(), { backup: null, clusterId: null })];
  return [defineRowMetrics({ rows }, {
    walrus_tiered_storage_offloaded_segments: gauge(
      "Segments of the cluster that are only in the bucket.",
      (report) => report.offloadedSegments,
    ),
    walrus_tiered_storage_offloaded_bytes: gauge(
      "Payload bytes of the segments that are only in the bucket.",
      (report) => report.offloadedBytes,
    ),
    walrus_tiered_storage_rehydrating_segments: gauge(
      "Offloaded segments that wait to be copied back to the disks.",
      (report) => report.rehydratingSegments,
    ),
  })];
}
