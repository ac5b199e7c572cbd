/**
 * An overview of the cluster, from metadata: how much there is, where leadership goes, and which partitions have
 * problems. It stays small, however many topics there are.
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
  totalSegmentsOf,
} from "../metadata/mod.ts";
import type { PartitionHealth } from "./cluster_problems.ts";
import { MisplacedSegments, type PlacementView } from "./misplaced_segments.ts";
import { isBlocked } from "./topics_report.ts";

/** Partitions whose newest segments are told. */
const RECENT_PARTITIONS = 12;
/** Segments of each of them. */
const RECENT_SEGMENTS = 24;
/** Partitions with problems that are told, and topics that are not backed up. */
const UNHEALTHY_MAX = 20;

/** See above. */
export interface ClusterOverview {
  readonly topics: number;
  readonly partitions: number;
  readonly segments: number;
  /** The newest segments of the partitions whose last one began last, the oldest first. */
  readonly recent: readonly { partition: PartitionInfo; segments: readonly SegmentInfo[] }[];
  /** Some of the partitions with problems, the urgent ones first. */
  readonly troubled: readonly PartitionHealth[];
  readonly unhealthyCount: number;
  /** Those that may only have lost messages are not: nobody can change that. */
  readonly urgentCount: number;
  /** The segments whose replicas share a zone or a machine needlessly. */
  readonly misplaced: MisplacedSegments["counts"];
  /** Some partition still has the segment that a restore has ended. */
  readonly isRestored: boolean;
  /** See `MetadataState.expectedNodes`. */
  readonly expectedNodes: number;
  /** The topics with `remote.storage.enable=false`: their number, and the first names. */
  readonly notBackedUp: { readonly count: number; readonly names: readonly string[] };
}

/** What the report reads besides metadata. */
export interface OverviewInput extends PlacementView {
  /** Whether the client may know of the topic. */
  readonly isVisible: (topic: string) => boolean;
  readonly isLive: (node: number) => boolean;
  readonly underReplication: (partition: PartitionInfo) => (segment: SegmentInfo) => boolean;
  /** Called now and then. Others get their turn. */
  readonly pause: () => Promise<void> | undefined;
}

/** Partitions between two calls of `pause`. */
const ROWS_PER_CHECK = 1000;

/** Makes the report. */
export async function overviewReport(
  state: MetadataState,
  view: OverviewInput,
): Promise<ClusterOverview> {
  const topics = new Set<string>(), notBackedUp = new Set<string>();
  let partitions = 0, seen = 0, segments = 0;
  let recent: PartitionInfo[] = [];
  const urgent: PartitionHealth[] = [], lossy: PartitionHealth[] = [];
  let urgentCount = 0, lossyCount = 0, isRestored = false;
  const misplaced = new MisplacedSegments(state, view);
  for (const partition of [...state.partitions.values()]) {
    if (!view.isVisible(partition.topic.name)) continue;
    if (++seen % ROWS_PER_CHECK === 0) await view.pause();
    const health = healthOf(partition, view);
    const { lossy_segments, recovering, under_replicated_segments } = health;
    if (recovering || under_replicated_segments > 0) {
      if (urgentCount++ < UNHEALTHY_MAX) urgent.push(health);
    } else if (lossy_segments > 0) {
      // Holes come first: reads fail there.
      if (health.holes) lossy.unshift(health);
      else if (lossyCount < UNHEALTHY_MAX) lossy.push(health);
      lossyCount++;
    }
    misplaced.add(partition);
    isRestored ||= partition.segments.some(({ isTruncatedByRestore }) => isTruncatedByRestore);
    // Clients know nothing of the cluster's own topics, except that something is wrong with them.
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
    notBackedUp: { count: notBackedUp.size, names: [...notBackedUp].slice(0, UNHEALTHY_MAX) },
    troubled: [...urgent, ...lossy].slice(0, UNHEALTHY_MAX),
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
  let short = 0, lossy = 0, holes = 0;
  for (const segment of partition.segments) {
    if (isUnderReplicated(segment)) short++;
    if (isLossy(segment)) lossy++;
    if (isHole(segment)) holes++;
  }
  return {
    name: partition.name,
    under_replicated_segments: short,
    lossy_segments: lossy,
    ...holes > 0 && { holes },
    recovering: isBlocked(openSegmentOf(partition), isLive),
  };
}
