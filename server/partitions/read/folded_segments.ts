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
 * @throws {UnavailableError} if it is a folded range, and its manifest can't be read.
 */
export async function segmentsIn(
  { segments }: Pick<Routes, "segments">,
  { entry, partition }: { partition: PartitionInfo; entry: SegmentInfo },
): Promise<SegmentInfo[]> {
  if (!isFolded(entry)) return [entry];
  return (await mustReadManifest(segments.manifests, { partition, range: entry })).all();
}
