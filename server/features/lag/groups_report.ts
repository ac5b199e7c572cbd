/**
 * The report of groups: their members, committed offsets and lag.
 *
 * In a partition without a committed offset, all retained messages count as lag. That is an upper
 * bound, because the server doesn't know the consumer's `auto.offset.reset`.
 *
 * @module
 */

import type { GroupOffset, GroupReport, TopicLag } from "../../common/mod.ts";
import { inCurrentEpoch, type StoredOffset } from "../groups/offsets/mod.ts";
import type { MembersReport } from "../groups/mod.ts";
import {
  hasTopicEpoch,
  logStartOffsetOf,
  type PartitionInfo,
  partitionName,
} from "../../metadata/mod.ts";

/** Input of {@link groupsReport}. */
export interface GroupsView {
  /** The committed offsets to report. */
  readonly positions: readonly StoredOffset[];
  readonly members: readonly MembersReport[];
  readonly partitionNow: (name: string) => PartitionInfo | undefined;
  /** High watermarks of the partitions whose leaders responded. */
  readonly ends: ReadonlyMap<string, { readonly next: number }>;
  /**
   * Whether partitions with neither a commit nor a member get rows. For all groups, no quota would
   * bound them.
   */
  readonly hasAllPartitions?: boolean;
  /** Called periodically to yield to the event loop. */
  readonly maybeYield: () => Promise<void> | undefined;
}

/** Number of rows to process between calls of `maybeYield`. */
const ROWS_PER_CHECK = 1000;

/** Returns the names of all partitions of the report's topics. */
export function reportedPartitions(
  { members, partitionNow, positions }: Pick<GroupsView, "members" | "partitionNow" | "positions">,
): Set<string> {
  const names = new Set(positions.map(({ partition }) => partition.name));
  for (const { members: each } of members) {
    for (const { partitions } of each) for (const name of namesOf(partitions)) names.add(name);
  }
  for (const topic of new Set(names.values().map((name) => partitionNow(name)?.topic))) {
    for (const { name } of topic?.partitions ?? []) names.add(name);
  }
  return names;
}

/** Builds one report per group, sorted by group id. */
export async function groupsReport(view: GroupsView): Promise<GroupReport[]> {
  const { members, partitionNow, maybeYield, positions } = view;
  const rows = new Map<string, Map<string, GroupOffset>>();
  let rowCount = 0;
  const put = (group: string, name: string, position: Position) => {
    const partition = partitionNow(name);
    if (partition === undefined) return;
    const groupRows = rows.get(group) ?? new Map<string, GroupOffset>();
    rows.set(
      group,
      groupRows.set(name, rowOf(partition, view.ends.get(name)?.next ?? null, position)),
    );
  };
  for (const stored of positions) {
    if (++rowCount % ROWS_PER_CHECK === 0) await maybeYield();
    const partition = partitionNow(stored.partition.name);
    if (!partition || !hasTopicEpoch(partition, stored.partition.topicEpoch)) continue;
    const { commitMetadata, offset } = inCurrentEpoch(partition, stored);
    const committed_ms = commitMetadata?.committedMs ?? (stored.writtenMs || null);
    put(stored.groupId, partition.name, { committedOffset: offset, committed_ms, member: null });
  }
  const summaries = new Map<string, Omit<GroupReport, "positions" | "topics" | "lag">>();
  for (const { group, members: each, ...summary } of members) {
    for (const { id, partitions } of each) {
      for (const name of namesOf(partitions)) {
        if (++rowCount % ROWS_PER_CHECK === 0) await maybeYield();
        const { committedOffset = null, committed_ms = null } = rows.get(group)?.get(name) ?? {};
        put(group, name, { committedOffset, committed_ms, member: id });
      }
    }
    summaries.set(group, {
      group,
      ...summary,
      members: each.map(({ partitions: _, ...member }) => member),
    });
  }
  const reports: GroupReport[] = [];
  const retained = new Map<string, number>();
  for (const group of [...new Set([...rows.keys(), ...summaries.keys()])].sort()) {
    if (view.hasAllPartitions) {
      for (const topic of new Set(rows.get(group)?.values().map(({ topic }) => topic))) {
        for (const { name } of partitionNow(topic)?.topic.partitions ?? []) {
          if (!rows.get(group)!.has(name)) put(group, name, NO_POSITION);
        }
      }
    }
    const groupRows = [...rows.get(group)?.values() ?? []].sort(byPartition);
    const summary = summaries.get(group) ?? { group, type: null, state: "empty", members: [] };
    const topics = topicLagsOf(groupRows, { view, retained });
    reports.push({ ...summary, positions: groupRows, topics, lag: totalLagOf(topics) });
    rowCount += groupRows.length;
    if (rowCount < ROWS_PER_CHECK) continue;
    await maybeYield();
    rowCount = 0;
  }
  return reports;
}

type Position = Pick<GroupOffset, "committedOffset" | "committed_ms" | "member">;

const NO_POSITION: Readonly<Position> = { committedOffset: null, committed_ms: null, member: null };

/**
 * Sums a group's lag by topic. `retained` caches each topic's message count for all groups. `NaN`
 * is unknown.
 */
function topicLagsOf(
  rows: readonly GroupOffset[],
  { retained, view }: { view: GroupsView; retained: Map<string, number> },
): TopicLag[] {
  const retainedIn = (partition?: PartitionInfo) =>
    partition === undefined
      ? NaN
      : Math.max(0, (view.ends.get(partition.name)?.next ?? NaN) - logStartOffsetOf(partition));
  return Array.from(Map.groupBy(rows, ({ topic }) => topic), ([topic, ofTopic]) => {
    const partitions = view.partitionNow(topic)?.topic.partitions ?? [];
    const committed = ofTopic.filter(({ committedOffset }) => committedOffset !== null);
    const total = retained.getOrInsertComputed(
      topic,
      () => partitions.reduce((sum, each) => sum + retainedIn(each), 0),
    );
    const lagWithoutCommit = committed.length === partitions.length
      ? 0
      : committed.reduce((rest, { partition }) => rest - retainedIn(partitions[partition]), total);
    const lag = committed.reduce((sum, { lag }) => sum + (lag ?? NaN), lagWithoutCommit);
    return Number.isNaN(lag)
      ? { topic, lag: null, lagWithoutCommit: null }
      : { topic, lag, lagWithoutCommit };
  });
}

function rowOf(partition: PartitionInfo, end: number | null, position: Position): GroupOffset {
  const { committedOffset } = position;
  // A group behind the log start offset resumes there.
  const next = Math.max(committedOffset ?? 0, logStartOffsetOf(partition));
  const lag = end === null ? null : Math.max(0, end - next);
  return {
    topic: partition.topic.name,
    partition: partition.index,
    ...position,
    endOffset: end,
    lag,
  };
}

/** Returns a group's total lag, or `null` if the lag of any partition is unknown. */
export function totalLagOf(
  topics: readonly TopicLag[],
  part: "lag" | "lagWithoutCommit" = "lag",
): number | null {
  let sum = 0;
  for (const { [part]: lag } of topics) {
    if (lag === null) return null;
    sum += lag;
  }
  return sum;
}

function* namesOf(partitions: MembersReport["members"][number]["partitions"]): Iterable<string> {
  for (const [topic, indexes] of partitions) {
    for (const index of indexes) yield partitionName(topic, index);
  }
}

function byPartition(a: GroupOffset, b: GroupOffset): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1;
}
