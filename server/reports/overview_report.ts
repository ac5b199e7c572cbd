/**
 * The cluster overview, derived from metadata: totals, recent leader rotation, and unhealthy partitions. Its size is
 * bounded regardless of the number of topics.
 *
 * @module
 */

import type { PartitionRow } from "../common/mod.ts";
import {
  isBackedUp,
  isFolded,
  isHole,
  isInternal,
  isLossy,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  type SettingConflict,
  settingConflictsOf,
  totalSegmentsOf,
} from "../metadata/mod.ts";
import { MisplacedSegments, type PlacementView } from "./misplaced_segments.ts";
import { isOffline } from "./topics_report.ts";

/** Number of partitions whose recent segments are reported. */
const RECENT_PARTITIONS = 12;
/** Number of recent segments to report per partition. */
const RECENT_SEGMENTS = 24;
/** Maximum number of unhealthy partitions to list, and of topics that are excluded from the backup. */
const UNHEALTHY_MAX = 20;

/** The health of a partition. `holes` counts the segments that a restore could not recover. */
export type PartitionHealth =
  & Pick<PartitionRow, "under_replicated_segments" | "lossy_segments" | "recovering">
  & { readonly name: string; readonly holes?: number };

/** Totals, recent segments and problems of the cluster. */
export interface ClusterOverview {
  readonly topics: number;
  readonly partitions: number;
  readonly segments: number;
  /** The latest segments, oldest first, of the partitions that rolled over most recently. */
  readonly recent: readonly { partition: PartitionInfo; segments: readonly SegmentInfo[] }[];
  /** A sample of the unhealthy partitions, urgent ones first. */
  readonly unhealthy: readonly PartitionHealth[];
  readonly unhealthyCount: number;
  /** Number of offline or under-replicated partitions. Past data loss isn't urgent, because no action can undo it. */
  readonly urgentCount: number;
  /** Counts of misplaced segments, by failure domain. */
  readonly misplaced: MisplacedSegments["counts"];
  /** Whether any segment that a restore truncated still exists. */
  readonly isRestored: boolean;
  /** See `MetadataState.expectedNodes`. */
  readonly expectedNodes: number;
  readonly settingConflicts: readonly SettingConflict[];
  /** The number of topics with `backup.enable=false`, and the first few names. */
  readonly notBackedUp: { readonly count: number; readonly names: readonly string[] };
}

/** Inputs of the overview, besides metadata. */
export interface OverviewInput extends PlacementView {
  /** Whether the client is authorized to describe the topic. */
  readonly isVisible: (topic: string) => boolean;
  readonly isLive: (node: number) => boolean;
  readonly underReplication: (partition: PartitionInfo) => (segment: SegmentInfo) => boolean;
  /** Called periodically to yield to the event loop. */
  readonly maybeYield: () => Promise<void> | undefined;
}

/** Number of partitions to process between calls of `maybeYield`. */
const ROWS_PER_CHECK = 1000;

/** Builds the overview. */
export async function overviewReport(
  state: MetadataState,
  view: OverviewInput,
): Promise<ClusterOverview> {
  const topics = new Set<string>(), notBackedUp = new Set<string>();
  let partitions = 0, visited = 0, segments = 0;
  let recent: PartitionInfo[] = [];
  const urgent: PartitionHealth[] = [], lossy: PartitionHealth[] = [];
  let urgentCount = 0, lossyCount = 0, isRestored = false;
  const misplaced = new MisplacedSegments(state, view);
  for (const partition of [...state.partitions.values()]) {
    if (!view.isVisible(partition.topic.name)) continue;
    if (++visited % ROWS_PER_CHECK === 0) await view.maybeYield();
    const health = healthOf(partition, view);
    const { lossy_segments, recovering, under_replicated_segments } = health;
    if (recovering || under_replicated_segments > 0) {
      if (urgentCount++ < UNHEALTHY_MAX) urgent.push(health);
    } else if (lossy_segments > 0) {
      // List partitions with holes first, because reads fail there.
      if (health.holes) lossy.unshift(health);
      else if (lossyCount < UNHEALTHY_MAX) lossy.push(health);
      lossyCount++;
    }
    misplaced.add(partition);
    isRestored ||= partition.segments.some(({ isTruncatedByRestore }) => isTruncatedByRestore);
    // Internal topics appear only among the problems.
    if (isInternal(partition.topic.name)) continue;
    topics.add(partition.topic.name);
    if (!isBackedUp(partition.topic)) notBackedUp.add(partition.topic.name);
    partitions++;
    segments += totalSegmentsOf(partition);
    recent.push(partition);
    if (recent.length >= 2 * RECENT_PARTITIONS) recent = newestOf(recent);
  }
  return {
    topics: topics.size,
    partitions,
    segments,
    urgentCount,
    isRestored,
    misplaced: misplaced.counts,
    expectedNodes: state.expectedNodes,
    settingConflicts: settingConflictsOf(state),
    notBackedUp: { count: notBackedUp.size, names: [...notBackedUp].slice(0, UNHEALTHY_MAX) },
    unhealthy: [...urgent, ...lossy].slice(0, UNHEALTHY_MAX),
    unhealthyCount: urgentCount + lossyCount,
    recent: newestOf(recent).map((partition) => (
      {
        partition,
        segments: partition.segments.slice(-RECENT_SEGMENTS).filter((each) => !isFolded(each)),
      }
    )),
  };
}

function newestOf(partitions: readonly PartitionInfo[]): PartitionInfo[] {
  return partitions.toSorted((a, b) => lastSealMs(b) - lastSealMs(a)).slice(0, RECENT_PARTITIONS);
}

function lastSealMs({ segments }: PartitionInfo): number {
  return segments.at(-2)?.sealedMs ?? 0;
}

function healthOf(
  partition: PartitionInfo,
  { isLive, underReplication }: OverviewInput,
): PartitionHealth {
  const isUnderReplicated = underReplication(partition);
  let underReplicated = 0, lossy = 0, holes = 0;
  for (const segment of partition.segments) {
    if (isUnderReplicated(segment)) underReplicated++;
    if (isLossy(segment)) lossy++;
    if (isHole(segment)) holes++;
  }
  return {
    name: partition.name,
    under_replicated_segments: underReplicated,
    lossy_segments: lossy,
    ...holes > 0 && { holes },
    recovering: isOffline(openSegmentOf(partition), isLive),
  };
}
