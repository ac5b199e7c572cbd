/**
 * The report of all groups, with one object per group.
 *
 * | key | value |
 * | --- | ----- |
 * | `group` | its name |
 * | `kind` | the protocol of its members, `classic` or `consumer`; null: it never had any |
 * | `state` | `empty`, `joining`, `syncing` or `stable` (groups/classic_group.ts) |
 * | `members` | [{`id`, `client`, `host`}]. At most 4 MiB of them |
 * | `positions` | for each partition where it has committed something, or that a member has: {`topic`, `partition`} and these keys: |
 * | … `committed`, `committed_ms` | the next offset to consume; when a Kafka client has committed it. Null: nothing was committed |
 * | … `end`, `lag` | the next offset to come; messages between both that are not trimmed. Null: the partition's leader doesn't answer |
 * | … `member` | id of the member that has the partition; null: none |
 * | `lag` | the sum over all partitions; null if one of them isn't known |
 *
 * @module
 */

import type { GroupOffset, GroupReport } from "../common/mod.ts";
import type { StoredOffset } from "../features/groups/offsets/mod.ts";
import type { MembersReport } from "../features/groups/mod.ts";
import { logStartOffsetOf, type PartitionInfo, partitionName } from "../metadata/mod.ts";

/** What the report is made from. */
export interface GroupsView {
  /** All positions to be reported. */
  readonly positions: readonly StoredOffset[];
  readonly members: readonly MembersReport[];
  readonly partitionNow: (name: string) => PartitionInfo | undefined;
  /** The next offset to come, for partitions whose leaders have answered. */
  readonly ends: ReadonlyMap<string, { readonly next: number }>;
  /** Called now and then. Others get their turn. */
  readonly pause: () => Promise<void> | undefined;
}

/** Groups and partitions between two calls of `pause`. */
const ROWS_PER_CHECK = 1000;

/** Lists positions, of which there may be a million: some hundred groups that all read ten thousand partitions. */
export async function collectGroupOffsets(
  all: Iterable<StoredOffset>,
  { pause }: Pick<GroupsView, "pause">,
): Promise<StoredOffset[]> {
  const positions: StoredOffset[] = [];
  for (const position of all) {
    if (positions.push(position) % ROWS_PER_CHECK === 0) await pause();
  }
  return positions;
}

/** All partitions that the report is about, by name. */
export function reportedPartitions(
  { members, positions }: Pick<GroupsView, "members" | "positions">,
): Set<string> {
  const names = new Set(positions.map(({ partition }) => partition.name));
  for (const { members: each } of members) {
    for (const { partitions } of each) for (const name of namesOf(partitions)) names.add(name);
  }
  return names;
}

/** Makes the reports, sorted by name. */
export async function groupsReport(view: GroupsView): Promise<GroupReport[]> {
  const { members, partitionNow, pause, positions } = view;
  const rows = new Map<string, Map<string, GroupOffset>>();
  let made = 0;
  const put = (group: string, name: string, position: Position) => {
    const known = partitionNow(name);
    if (known === undefined) return;
    const own = rows.get(group) ?? new Map<string, GroupOffset>();
    rows.set(group, own.set(name, rowOf(known, view.ends.get(name)?.next ?? null, position)));
  };
  for (const { cursor, note, offset, partition } of positions) {
    if (++made % ROWS_PER_CHECK === 0) await pause();
    if (partitionNow(partition.name)?.topicEpoch !== partition.topicEpoch) continue;
    const committed_ms = note?.committedMs ?? null;
    put(cursor, partition.name, { committed: offset, committed_ms, member: null });
  }
  const heads = new Map<string, Omit<GroupReport, "positions" | "lag">>();
  for (const { group, members: each, ...head } of members) {
    for (const { id, partitions } of each) {
      for (const name of namesOf(partitions)) {
        if (++made % ROWS_PER_CHECK === 0) await pause();
        const { committed = null, committed_ms = null } = rows.get(group)?.get(name) ?? {};
        put(group, name, { committed, committed_ms, member: id });
      }
    }
    heads.set(group, {
      group,
      ...head,
      members: each.map(({ partitions: _, ...member }) => member),
    });
  }
  const reports: GroupReport[] = [];
  for (const group of [...new Set([...rows.keys(), ...heads.keys()])].sort()) {
    const own = [...rows.get(group)?.values() ?? []].sort(byPartition);
    const head = heads.get(group) ?? { group, kind: null, state: "empty", members: [] };
    reports.push({ ...head, positions: own, lag: totalLagOf(own) });
    if ((made += own.length) < ROWS_PER_CHECK) continue;
    await pause();
    made = 0;
  }
  return reports;
}

type Position = Pick<GroupOffset, "committed" | "committed_ms" | "member">;

function rowOf(partition: PartitionInfo, end: number | null, position: Position): GroupOffset {
  const { committed } = position;
  // Trimmed messages are gone: the group goes on with the first one that is left.
  const next = committed === null ? null : Math.max(committed, logStartOffsetOf(partition));
  const lag = next === null || end === null ? null : Math.max(0, end - next);
  return { topic: partition.topic.name, partition: partition.index, ...position, end, lag };
}

/** Returns the lag of a group with these positions; `null` if that of one of them is unknown. */
export function totalLagOf(rows: readonly GroupOffset[]): number | null {
  let sum = 0;
  for (const { committed, lag } of rows) {
    if (committed === null) continue;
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
