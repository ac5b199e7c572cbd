/**
 * How much only the bucket has, and what keeps segments from going there or coming back.
 *
 * @module
 */

import type { NodeMetrics, OldDataReport } from "../../client/report_types.ts";
import {
  backupFolderOf,
  isReleased,
  localRetentionOf,
  type MetadataState,
  segmentCountOf,
} from "../metadata/mod.ts";

/** What a node with a bucket knows besides metadata. */
export interface TiersStatus {
  /** See `Tiers.problems`. */
  waiting: string[];
  hasMoment: boolean;
}

/** `tiers`: `null` on a node without a bucket. */
export function oldDataReport(
  state: MetadataState,
  { clusterId, tiers }: { clusterId: string | null; tiers: TiersStatus | null },
): OldDataReport {
  const counts = { released_segments: 0, released_bytes: 0, returning_segments: 0 };
  const others: Record<string, number> = {}, own = backupFolderOf(state, clusterId ?? "");
  for (const topic of state.topics.values()) {
    const isReturning = localRetentionOf(topic) === null;
    for (const { segments } of topic.partitions) {
      for (const segment of segments) {
        const { stored } = segment, count = segmentCountOf(segment);
        if (stored !== null && stored !== own) others[stored] = (others[stored] ?? 0) + count;
        if (!isReleased(segment)) continue;
        counts.released_segments += count;
        counts.released_bytes += segment.bytes!;
        if (isReturning) counts.returning_segments += count;
      }
    }
  }
  return {
    has_bucket: tiers !== null,
    has_moment: tiers?.hasMoment ?? false,
    ...counts,
    in_other_folders: others,
    waiting: tiers?.waiting ?? [],
  };
}

/** Says in some sentences whether the cluster needs its bucket, and which other folders in it. None without a bucket. */
export function oldDataLines({ old_data: report }: NodeMetrics): string[] {
  if (!report?.has_bucket) return [];
  const { released_segments: released, returning_segments: returning } = report;
  const bytes = report.released_bytes;
  const size = bytes < 1e10 ? `${Math.ceil(bytes / 1e6)} MB` : `${Math.round(bytes / 1e9)} GB`;
  const others = Object.entries(report.in_other_folders).map(([folder, count]) =>
    `keep the folder ${folder}: ${count} of its segments are not yet copied to this cluster's`
  );
  // ⛔ After a restore, the old folder is the only backup until then.
  const own = report.has_moment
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
