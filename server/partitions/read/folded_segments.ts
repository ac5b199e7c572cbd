/**
 * Finds the segments of folded ranges for readers (`metadata/folds.ts`).
 *
 * @module
 */

import { isFolded, type PartitionInfo, type SegmentInfo } from "../../metadata/mod.ts";
import { mustReadManifest } from "../../replication/mod.ts";
import type { Routes } from "../routing/routes.ts";

/**
 * Returns the segments that an entry of the partition stands for.
 *
 * @param wanted.sinceMs Of a range, only those that may have this timestamp or a later one. Default: all.
 * @throws {UnavailableError} if it is a folded range, and its manifest can't be read.
 */
export async function segmentsIn(
  { segments }: Pick<Routes, "segments">,
  { entry, partition, sinceMs = 0 }: {
    partition: PartitionInfo;
    entry: SegmentInfo;
    sinceMs?: number;
  },
): Promise<Iterable<SegmentInfo>> {
  if (!isFolded(entry)) return [entry];
  return (await mustReadManifest(segments.manifests, { partition, range: entry })).reaching(
    sinceMs,
  );
}
