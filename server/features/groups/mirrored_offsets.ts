/**
 * Stores the offsets that a mirror copies from its source. docs/internals/mirror.md defines rule
 * MR9.
 *
 * @module
 */

import { hasTopicEpoch, logStartOffsetOf, type PartitionInfo } from "../../metadata/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import type { GroupCoordinator } from "./coordinator.ts";
import { validateNames } from "./group_names.ts";
import {
  inCurrentEpoch,
  type OffsetCommit,
  type OffsetTable,
  type StoredGroup,
  type StoredOffset,
} from "./offsets/mod.ts";

type Partitions = Pick<Routes, "partitionNow">;

/** Whether a mirror has stored this offset, and no client. */
export function isMirrored({ commitMetadata }: StoredOffset): boolean {
  return commitMetadata?.isMirrored ?? false;
}

/**
 * Returns a group's offsets by partition, without those of deleted topics. Those of replaced copies
 * count (MR14).
 */
function currentOffsetsOf(
  group: StoredGroup | undefined,
  routes: Partitions,
): Map<PartitionInfo, StoredOffset> {
  const offsets = new Map<PartitionInfo, StoredOffset>();
  for (const stored of group?.offsets ?? []) {
    const info = routes.partitionNow(stored.partition.name);
    const { topicEpoch } = stored.partition;
    if (info === undefined || !hasTopicEpoch(info, topicEpoch)) continue;
    if (topicEpoch < (offsets.get(info)?.partition.topicEpoch ?? 0)) continue;
    offsets.set(info, { ...stored, ...inCurrentEpoch(info, stored) });
  }
  return offsets;
}

/** Decides which of one group's offsets a mirror may change. It is valid until the next `await`. */
export class MirroredGroup {
  readonly offsets: ReadonlyMap<PartitionInfo, StoredOffset>;
  /** The topics in which the group has a local commit or a subscribed member. */
  readonly movedTopics: Set<string>;
  readonly #hadMembers: boolean;

  /** @param options.subscribed Only the coordinator knows these topics. */
  constructor(
    group: StoredGroup | undefined,
    { routes, subscribed }: { routes: Partitions; subscribed: Iterable<string> },
  ) {
    this.offsets = currentOffsetsOf(group, routes);
    this.#hadMembers = (group?.state ?? null) !== null;
    this.movedTopics = new Set(subscribed);
    for (const [info, stored] of this.offsets) {
      if (!isMirrored(stored)) this.movedTopics.add(info.topic.name);
    }
  }

  /** ⛔ MR9. Whether a mirror may store this offset, or delete the stored one if it is `null`. */
  accepts(info: PartitionInfo, offset: number | null): boolean {
    const old = this.offsets.get(info);
    if (old === undefined) return offset !== null;
    if (!isMirrored(old)) return false;
    if (this.movedTopics.has(info.topic.name)) {
      return offset !== null && offset <= Math.max(old.offset, logStartOffsetOf(info));
    }
    // A member that has received no message has committed nothing, so this offset is its position.
    return offset !== null || !this.#hadMembers;
  }
}

/**
 * Commits copied offsets of one group on the coordinator, except in topics that are promoted or
 * where it has moved.
 */
export function storeMirroredOffsets(
  coordinator: GroupCoordinator,
  { commits, groupId, routes, segment, table }: {
    commits: readonly OffsetCommit[];
    groupId: string;
    routes: Partitions;
    segment: number | null;
    table: OffsetTable;
  },
): Promise<void> {
  const { log, quotas, writer } = coordinator;
  validateNames(groupId);
  return log.serve(() => {
    // ⛔ MR9. No `await` may separate these checks from the append.
    const subscribed = coordinator.subscribedTopicsOf(groupId);
    const group = new MirroredGroup(table.groups.get(groupId), { routes, subscribed });
    const copies = commits.filter(({ offset, partition }) => {
      const info = routes.partitionNow(partition.name);
      return info?.topic.mirror !== undefined && info.topicEpoch === partition.topicEpoch &&
        !writer.isInFlight({ kind: "offset", groupId, partition }) && group.accepts(info, offset);
    });
    return quotas.write(
      "",
      copies,
      () => writer.appendCommits(copies, { owner: "", quotaOwner: "" }),
    );
  }, segment);
}
