/**
 * The cluster overview, derived from metadata: totals, recent leader rotation, and unhealthy
 * partitions. Its size is bounded regardless of the number of topics.
 *
 * @module
 */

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
import { UnhealthyPartitions } from "./unhealthy_partitions.ts";

/** Number of partitions whose recent segments are reported. */
const RECENT_PARTITIONS = 12;
/** Number of recent segments to report per partition. */
const RECENT_SEGMENTS = 24;
/** Maximum number of topics to list that are excluded from the backup. */
const EXCLUDED_MAX = 20;

/** Totals, recent segments and problems of the cluster. */
export interface ClusterOverview {
  readonly topics: number;
  readonly partitions: number;
  readonly segments: number;
  /** The latest segments, oldest first, of the partitions that rolled over most recently. */
  readonly recent: readonly { partition: PartitionInfo; segments: readonly SegmentInfo[] }[];
  readonly unhealthy: UnhealthyPartitions;
  /** Counts of misplaced segments, by failure domain. */
  readonly misplaced: MisplacedSegments["counts"];
  readonly zoneDependent: MisplacedSegments["zoneDependent"];
  /** Whether any segment that a restore truncated still exists. */
  readonly isRestored: boolean;
  /** See `MetadataState.expectedNodes`. */
  readonly expectedNodes: number;
  readonly metadataVersion: number;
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
  const topics = new Set<string>();
  const notBackedUp = new Set<string>();
  let partitions = 0;
  let visited = 0;
  let segments = 0;
  let recent: PartitionInfo[] = [];
  const unhealthy = new UnhealthyPartitions();
  let isRestored = false;
  const misplaced = new MisplacedSegments(state, view);
  for (const partition of [...state.partitions.values()]) {
    // The totals and problems cover the cluster, whoever asks. Only the names are hidden.
    const name = view.isVisible(partition.topic.name) ? partition.name : null;
    if (++visited % ROWS_PER_CHECK === 0) await view.maybeYield();
    addHealth(unhealthy, { name, partition, view });
    misplaced.add(partition, name);
    isRestored ||= partition.segments.some(({ isTruncatedByRestore }) => isTruncatedByRestore);
    // Internal topics appear only among the problems.
    if (isInternal(partition.topic.name)) continue;
    unhealthy.unreplicated.add(name, Number(openSegmentOf(partition).replicas.length === 1));
    if (!isBackedUp(partition.topic)) notBackedUp.add(partition.topic.name);
    topics.add(partition.topic.name);
    partitions++;
    segments += totalSegmentsOf(partition);
    if (name !== null) recent.push(partition);
    if (recent.length >= 2 * RECENT_PARTITIONS) recent = newestOf(recent);
  }
  return {
    topics: topics.size,
    partitions,
    segments,
    unhealthy,
    isRestored,
    misplaced: misplaced.counts,
    zoneDependent: misplaced.zoneDependent,
    expectedNodes: state.expectedNodes,
    metadataVersion: state.format,
    settingConflicts: settingConflictsOf(state),
    notBackedUp: {
      count: notBackedUp.size,
      names: [...notBackedUp].filter((name) => view.isVisible(name)).slice(0, EXCLUDED_MAX),
    },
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

function addHealth(
  unhealthy: UnhealthyPartitions,
  { name, partition, view }: { name: string | null; partition: PartitionInfo; view: OverviewInput },
): void {
  const { replicationFactor } = partition.topic;
  const isUnderReplicated = view.underReplication(partition);
  let underReplicated = 0;
  let lossy = 0;
  let holes = 0;
  for (const segment of partition.segments) {
    if (isUnderReplicated(segment)) underReplicated++;
    if (isLossy(segment)) lossy++;
    if (isHole(segment)) holes++;
    if (segment.isFactorRaised && segment.replicas.length < replicationFactor) {
      unhealthy.hasRaisedFactor = true;
    }
  }
  unhealthy.offline.add(name, Number(isOffline(openSegmentOf(partition), view.isLive)));
  unhealthy.lossy.add(name, lossy);
  unhealthy.holes.add(name, holes);
  unhealthy.underReplicated.add(name, underReplicated);
  if (underReplicated === 0) return;
  unhealthy.replicationFactorMax = Math.max(unhealthy.replicationFactorMax, replicationFactor);
}
