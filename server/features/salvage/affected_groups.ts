/**
 * Finds the consumer groups that had commits in a lost range of the offsets topic. Most bytes of a
 * corrupt batch are usually intact, so the names can often still be read. No checksum confirms
 * them, so they are used only in the report for the operator.
 *
 * @module
 */

import { hasTopicEpoch } from "../../metadata/mod.ts";
import { logNameOf, readIntact, targetOf } from "../../replication/mod.ts";
import { findOffsetKeys } from "../groups/offsets/mod.ts";
import type { CopiesDeps, Sealed } from "./copies.ts";

/** Maximum number of groups that are named for one segment. */
const GROUPS_MAX = 500;

/**
 * Returns the groups with a legible commit in a corrupt batch of the local replica. The list is a
 * hint. It misses zeroed, unreadable and compressed batches. A name may be garbled, or its group
 * may have committed again.
 */
export async function affectedGroupsOf(
  { crc32c, metadata, store }: Pick<CopiesDeps, "crc32c" | "metadata" | "store">,
  { partition, segment }: Sealed,
): Promise<string[]> {
  const log = store.get(logNameOf(targetOf(partition.name, segment)));
  if (log === undefined) return [];
  const corruptCommits = new Map<string, number>();
  const count = (bytes: Uint8Array, step: number) => {
    for (const { groupId, partition: { name, topicEpoch } } of findOffsetKeys(bytes)) {
      if (!hasTopicEpoch(metadata.state.partitions.get(name), topicEpoch)) continue;
      corruptCommits.set(groupId, (corruptCommits.get(groupId) ?? 0) + step);
    }
  };
  // Positions and the length count messages and control records, not bytes.
  const end = { baseOffset: segment.baseOffset, length: segment.length! };
  for (const { firstPosition: position } of log.damage) {
    if (position >= end.length) break;
    // Both reads cover the same corrupt range. Count all its commits, and subtract those in intact
    // batches.
    count((await log.readCorrupt(position)).bytes, 1);
    const { runs } = await readIntact(log, { ...end, crc32c, position });
    for (const { bytes } of runs) count(bytes, -1);
  }
  return [...corruptCommits.keys()].filter((group) => corruptCommits.get(group)! > 0).sort().slice(
    0,
    GROUPS_MAX,
  );
}
