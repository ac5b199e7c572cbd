/**
 * How large metadata is, and how near to the limit of a Raft snapshot. Pure.
 *
 * @module
 */

import { MAX_SNAPSHOT_BYTES } from "../../raft/mod.ts";
import type { MetadataState } from "./state.ts";

/** Bytes in a snapshot. A segment has three replicas and an object. Each partition counts as a topic of its own. */
const BYTES = { partition: 128, segment: 116, aborted: 21 } as const;

/** From this size on, `check` warns. */
export const METADATA_WARNING_BYTES: number = MAX_SNAPSHOT_BYTES / 2;
/** From this size on, `segment.ms` and `local.retention.ms` seal no segments. */
export const METADATA_SOFT_LIMIT_BYTES: number = MAX_SNAPSHOT_BYTES * 3 / 4;

/**
 * Estimates the size of a snapshot from the partitions and their entries. The size of the last snapshot wouldn't do: with a
 * large state it is weeks old, and doesn't show that a topic was deleted.
 */
export function estimatedSnapshotBytes({ partitions }: Pick<MetadataState, "partitions">): number {
  let bytes = BYTES.partition * partitions.size;
  for (const { aborted, segments } of partitions.values()) {
    bytes += BYTES.segment * segments.length + BYTES.aborted * aborted.length;
  }
  return bytes;
}
