/**
 * Resolves folded ranges to their segments for the read path. A folded range is one metadata entry
 * that stands for many offloaded segments, which a manifest in the bucket lists (see
 * `metadata/backup/folds.ts`).
 *
 * @module
 */

import { isFolded, type PartitionInfo, type SegmentInfo } from "../../metadata/mod.ts";
import { requireManifest } from "../../replication/mod.ts";
import type { Routes } from "../routing/routes.ts";

/**
 * Returns the segments that an entry of `PartitionInfo.segments` represents. That is the entry
 * itself, unless it is a *folded range*: many offloaded segments, which a manifest in the bucket
 * lists.
 *
 * @param wanted.sinceMs For a range, skips segments whose timestamps are all earlier. Default:
 * skips none.
 * @throws {UnavailableError} if the manifest of a folded range can't be read.
 */
export async function segmentsIn(
  { segments }: { segments: Pick<Routes["segments"], "manifests"> },
  { entry, partition, sinceMs = 0 }: {
    partition: PartitionInfo;
    entry: SegmentInfo;
    sinceMs?: number;
  },
): Promise<Iterable<SegmentInfo>> {
  if (!isFolded(entry)) return [entry];
  return (await requireManifest(segments.manifests, { partition, range: entry })).reaching(
    sinceMs,
  );
}
