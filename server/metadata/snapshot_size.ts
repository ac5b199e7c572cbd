/**
 * Estimates the size of the metadata, relative to the size limit of a Raft snapshot. No I/O.
 *
 * @module
 */

import { MAX_SNAPSHOT_BYTES } from "../../raft/mod.ts";
import { RUNTIME_BYTES } from "../common/mod.ts";
import type { MetadataState } from "./state.ts";

/**
 * Encoded sizes, assuming three replicas and an object per segment, and one partition per topic.
 */
const BYTES = { partition: 140, segment: 116, aborted: 21 } as const;

/** Metadata size above which no more segments are loaded from manifests. */
export const METADATA_WARNING_BYTES: number = MAX_SNAPSHOT_BYTES / 2;

/**
 * The part of {@link metadataBytesMax} at which `segment.ms` and `local.retention.ms` stop
 * triggering segment rolls.
 */
export const METADATA_SOFT_LIMIT_RATIO = 0.75;

/**
 * Memory budget per encoded byte. A segment uses eight times its encoded size, and segments may use
 * half of the budget.
 */
const BUDGET_BYTES_PER_BYTE = 15;

/** Returns the metadata size that fits in both a snapshot and a memory budget of `memoryBytes`. */
export function metadataBytesMax(memoryBytes: number): number {
  const affordable = Math.floor((memoryBytes - RUNTIME_BYTES) / BUDGET_BYTES_PER_BYTE);
  return Math.min(MAX_SNAPSHOT_BYTES, affordable);
}

/**
 * Estimates the snapshot size from the partition and segment counts. The size of the last snapshot
 * is not a substitute: with a large state, that snapshot can be weeks old and still include topics
 * that have since been deleted.
 */
export function estimatedSnapshotBytes({ partitions }: Pick<MetadataState, "partitions">): number {
  let bytes = BYTES.partition * partitions.size;
  for (const { aborted, segments } of partitions.values()) {
    bytes += BYTES.segment * segments.length + BYTES.aborted * aborted.length;
  }
  return bytes;
}
