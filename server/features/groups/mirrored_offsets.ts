/**
 * Stores the offsets that a mirror copies from its source. docs/internals/mirror.md defines rule MR9.
 *
 * @module
 */

import type { Routes } from "../../partitions/mod.ts";
import type { GroupCoordinator } from "./coordinator.ts";
import { validateNames } from "./group_names.ts";
import type { OffsetCommit, OffsetTable, StoredGroup } from "./offsets/mod.ts";
import { assertContained } from "../contract/mod.ts";

/** Whether a group has had a member or a commit in this cluster. Its records show that, also during a restart. */
export function hasMoved(group: StoredGroup | undefined): boolean {
  return group?.records.values().some(({ commitMetadata }) => !commitMetadata?.isMirrored) ?? false;
}

/** Commits copied offsets of one group on the coordinator, unless the group has moved or the topic is promoted. */
export function storeMirroredOffsets(
  { log, quotas, writer }: GroupCoordinator,
  { commits, groupId, routes, segment, table }: {
    commits: readonly OffsetCommit[];
    groupId: string;
    routes: Pick<Routes, "partitionNow">;
    segment: number | null;
    table: OffsetTable;
  },
): Promise<void> {
  validateNames(groupId);
  return log.serve(() => {
    // ⛔ MR9. No `await` may separate these checks from the append.
    if (writer.isWriting(groupId) || hasMoved(table.groups.get(groupId))) return;
    const copies = commits.filter(({ partition }) =>
      routes.partitionNow(partition.name)?.topic.mirror !== undefined
    );
    return quotas.write("", copies, () => {
      const group = table.groups.get(groupId);
      for (const { partition } of copies) {
        const old = table.groups.offsetIn(group, partition);
        assertContained(
          old === undefined || old.commitMetadata?.isMirrored,
          "MR9: a mirror never replaces a local commit",
        );
      }
      return writer.appendCommits(copies, { owner: "", quotaOwner: "" });
    });
  }, segment);
}
