/**
 * The version of a group, and the conditions of its reset or deletion (`common/expected.ts`).
 *
 * @module
 */

import {
  type Expecting,
  requireExpected,
  requireNoMoreSkipped,
  versionOf,
} from "../../common/mod.ts";
import { hasTopicEpoch } from "../../metadata/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import type { OffsetCommit } from "./offsets/mod.ts";

type Offsets = Iterable<Pick<OffsetCommit, "offset" | "partition">>;
type Partitions = Pick<Routes, "partitionNow">;

/** What must hold for a group's committed offsets. */
export interface GroupCondition extends Expecting {
  /** The moves that a preview has shown. */
  readonly moves?: readonly { partition: string; offset: number; from: number }[] | undefined;
}

/** Covers the committed offsets. A group has no identity apart from its name. */
export function groupVersionOf(offsets: Offsets, partitions: Partitions): string {
  return versionOf("g", [...currentOf(offsets, partitions)].sort());
}

/** @param offsets `null` if the group doesn't exist. @throws {ChangedError} */
export function requireGroupCondition(
  condition: GroupCondition,
  offsets: Offsets | null,
  partitions: Partitions,
): void {
  requireExpected(condition, "the group", () => offsets && groupVersionOf(offsets, partitions));
  const current = currentOf(offsets ?? [], partitions);
  for (const move of condition.moves ?? []) {
    const position = current.get(move.partition) ?? 0;
    requireNoMoreSkipped(move, { position, what: "the group's offset" });
  }
}

/** Later records replace earlier ones. Offsets of deleted topics don't count. */
function currentOf(offsets: Offsets, partitions: Partitions): Map<string, number> {
  const current = new Map<string, number>();
  for (const { offset, partition: { name, topicEpoch } } of offsets) {
    if (!hasTopicEpoch(partitions.partitionNow(name), topicEpoch)) continue;
    if (offset === null) current.delete(name);
    else current.set(name, offset);
  }
  return current;
}
