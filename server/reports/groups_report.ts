/**
 * The report of all groups, with one object per group.
 *
 * | key | value |
 * | --- | ----- |
 * | `group` | the group id |
 * | `kind` | the group protocol, `classic` or `consumer`; null if the group never had members |
 * | `state` | `empty`, `joining`, `syncing` or `stable` (features/groups/classic_group.ts) |
 * | `members` | [{`id`, `client`, `host`}], at most 4 MiB in total |
 * | `positions` | for each partition that has a committed offset or is assigned: {`topic`, `partition`} and these keys: |
 * | … `committed`, `committed_ms` | the committed offset, and the time of a Kafka client's commit; null without a commit |
 * | … `end`, `lag` | the high watermark, and the retained messages between both offsets; null if the leader doesn't respond |
 * | … `member` | id of the member that is assigned the partition, or null |
 * | `lag` | the sum over all partitions; null if any lag is unknown |
 *
 * @module
 */

import type { GroupOffset, GroupReport } from "../common/mod.ts";
import type { StoredOffset } from "../features/groups/offsets/mod.ts";
import type { MembersReport } from "../features/groups/mod.ts";
import { logStartOffsetOf, type PartitionInfo, partitionName } from "../metadata/mod.ts";

/** Input of {@link groupsReport}. */
export interface GroupsView {
  /** The committed offsets to report. */
  readonly positions: readonly StoredOffset[];
  readonly members: readonly MembersReport[];
  readonly partitionNow: (name: string) => PartitionInfo | undefined;
  /** High watermarks of the partitions whose leaders responded. */
  readonly ends: ReadonlyMap<string, { readonly next: number }>;
  /** Called periodically to yield to the event loop. */
  readonly maybeYield: () => Promise<void> | undefined;
}

/** Number of rows to process between calls of `maybeYield`. */
const ROWS_PER_CHECK = 1000;

/** Collects committed offsets, yielding periodically. 100 groups on 10,000 partitions have a million of them. */
export async function collectGroupOffsets(
  all: Iterable<StoredOffset>,
  { maybeYield }: Pick<GroupsView, "maybeYield">,
): Promise<StoredOffset[]> {
  const positions: StoredOffset[] = [];
  for (const position of all) {
    if (positions.push(position) % ROWS_PER_CHECK === 0) await maybeYield();
  }
  return positions;
}

/** Returns the names of all partitions in the report. */
export function reportedPartitions(
  { members, positions }: Pick<GroupsView, "members" | "positions">,
): Set<string> {
  const names = new Set(positions.map(({ partition }) => partition.name));
  for (const { members: each } of members) {
    for (const { partitions } of each) for (const name of namesOf(partitions)) names.add(name);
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
  for (const { groupId, commitMetadata, offset, partition } of positions) {
    if (++rowCount % ROWS_PER_CHECK === 0) await maybeYield();
    if (partitionNow(partition.name)?.topicEpoch !== partition.topicEpoch) continue;
    const committed_ms = commitMetadata?.committedMs ?? null;
    put(groupId, partition.name, { committedOffset: offset, committed_ms, member: null });
  }
  const summaries = new Map<string, Omit<GroupReport, "positions" | "lag">>();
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
  for (const group of [...new Set([...rows.keys(), ...summaries.keys()])].sort()) {
    const groupRows = [...rows.get(group)?.values() ?? []].sort(byPartition);
    const summary = summaries.get(group) ?? { group, type: null, state: "empty", members: [] };
    reports.push({ ...summary, positions: groupRows, lag: totalLagOf(groupRows) });
    if ((rowCount += groupRows.length) < ROWS_PER_CHECK) continue;
    await maybeYield();
    rowCount = 0;
  }
  return reports;
}

type Position = Pick<GroupOffset, "committedOffset" | "committed_ms" | "member">;

function rowOf(partition: PartitionInfo, end: number | null, position: Position): GroupOffset {
  const { committedOffset } = position;
  // A group behind the log start offset resumes there.
  const next = committedOffset === null
    ? null
    : Math.max(committedOffset, logStartOffsetOf(partition));
  const lag = next === null || end === null ? null : Math.max(0, end - next);
  return {
    topic: partition.topic.name,
    partition: partition.index,
    ...position,
    endOffset: end,
    lag,
  };
}

/** Returns a group's total lag, or `null` if the lag of any partition is unknown. */
export function totalLagOf(rows: readonly GroupOffset[]): number | null {
  let sum = 0;
  for (const { committedOffset, lag } of rows) {
    if (committedOffset === null) continue;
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
