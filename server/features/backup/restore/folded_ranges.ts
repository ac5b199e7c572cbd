/**
 * Handles the folded ranges of a restore plan. A *folded range* is a run of offloaded segments that
 * share one metadata entry and are listed in a manifest (`metadata/backup/folds.ts`). The ranges
 * can contain millions of segments, so only a few manifests are in memory at a time.
 *
 * @module
 */

import type { ObjectInfo } from "../../../../world/mod.ts";
import { listEntries, listUnfolded } from "../segment_listing.ts";
import { forEachConcurrently } from "../../../common/mod.ts";
import {
  type FoldedRange,
  type FoldedSegment,
  isFolded,
  type PartitionInfo,
  replaceEntries,
  segmentCountOf,
  withAborts,
} from "../../../metadata/mod.ts";
import { RestoreError } from "./backup.ts";
import { type Listing, REQUEST_LIMIT } from "../backup_records.ts";
import {
  expectedOf,
  type PlannedPartition,
  type RestorePlan,
  type SegmentToRestore,
  segmentToRestore,
} from "./plan.ts";

/**
 * Maximum number of segments that a restore moves from manifests into the new cluster's metadata.
 */
export const UNFOLDED_MAX = 500_000;
/**
 * Number of ranges checked concurrently. Each makes its own requests and holds about 1 MB of names.
 */
export const RANGE_CONCURRENCY = 16;

/** A folded range of a plan. */
export interface PlannedRange {
  readonly partition: PartitionInfo;
  readonly range: FoldedRange;
}

/** A range of offsets that belongs to the restore point but is missing from the backup. */
export interface Hole {
  readonly partition: string;
  readonly firstOffset: number;
  readonly endOffset: number;
}

/** Returns the ranges that the plan downloads instead of restoring in place. */
export function downloadedRangesOf({ inBucket, partitions }: RestorePlan): PlannedRange[] {
  return partitions.flatMap(({ info: partition }) =>
    partition.segments.filter(isFolded).filter((range) => !inBucket?.has(range))
      .map((range) => ({ partition, range }))
  );
}

/**
 * Whether the ranges that the plan downloads are small enough to expand into one metadata entry per
 * segment.
 */
export function isUnfoldable(plan: RestorePlan): boolean {
  const counts = downloadedRangesOf(plan).map(({ range }) => segmentCountOf(range));
  return counts.reduce((sum, count) => sum + count, 0) <= UNFOLDED_MAX;
}

/**
 * Replaces the downloaded ranges with their segments, because each local segment needs its own
 * metadata entry.
 *
 * @throws {RestoreError} if there are too many segments.
 */
export async function unfoldDownloaded(plan: RestorePlan): Promise<void> {
  if (!isUnfoldable(plan)) {
    throw new RestoreError(
      `the backup has more than ${UNFOLDED_MAX} offloaded segments, which is too many to download to one node. ` +
        "Leave them in the bucket with --download needed, or choose one topic with --topic <name>",
    );
  }
  await forEachConcurrently(
    downloadedRangesOf(plan),
    (folded) => unfold(plan, folded),
    REQUEST_LIMIT,
  );
}

/** Replaces one range of the plan with its segments. */
export async function unfold(plan: RestorePlan, folded: PlannedRange): Promise<void> {
  replaceEntries(folded.partition, { old: [folded.range], by: await segmentsOf(plan, folded) });
}

/**
 * Returns a range's segments. If the manifest is lost, the whole range becomes one unreadable
 * segment.
 */
async function segmentsOf(
  { records }: RestorePlan,
  folded: PlannedRange,
): Promise<FoldedSegment[]> {
  const listed = await records.readRange(folded);
  if (listed !== null) return listed.all();
  const { manifest: _, ...lost } = withAborts(folded.partition, [folded.range])[0]!;
  return [lost];
}

/**
 * Yields the segments in order. Each batch is one folded range, or a run of segments outside any
 * range.
 */
export async function* inBatches(
  plan: RestorePlan,
  all: readonly SegmentToRestore[],
): AsyncGenerator<SegmentToRestore[]> {
  let unfoldedRun: SegmentToRestore[] = [];
  for (const wanted of all) {
    const { planned, segment } = wanted;
    if (!isFolded(segment)) unfoldedRun.push(wanted);
    else {
      if (unfoldedRun.length > 0) yield unfoldedRun;
      unfoldedRun = [];
      yield await segmentsToRestore(plan, { planned, range: segment });
    }
  }
  if (unfoldedRun.length > 0) yield unfoldedRun;
}

/**
 * Yields all segments that the backup must contain, in batches. The segments that have their own
 * metadata entry, instead of a line in a manifest, form a single batch, because their records may
 * share objects in the bucket.
 */
export function expectedBatchesOf(plan: RestorePlan): AsyncGenerator<SegmentToRestore[]> {
  const rank = ({ segment }: SegmentToRestore) => Number(isFolded(segment));
  return inBatches(plan, expectedOf(plan).sort((a, b) => rank(a) - rank(b)));
}

async function segmentsToRestore(
  plan: RestorePlan,
  { planned, range }: { planned: PlannedPartition; range: FoldedRange },
): Promise<SegmentToRestore[]> {
  const segments = await segmentsOf(plan, { partition: planned.info, range });
  return segments.map((segment) => segmentToRestore(planned, segment));
}

/**
 * Lists the objects of the segments that have their own metadata entry, under each prefix that may
 * contain them.
 */
export async function listUnfoldedObjects({ backup, partitions }: RestorePlan): Promise<Listing> {
  const { clusterId, store } = backup;
  const infos = partitions.map(({ info }) => info);
  const unfolded = infos.flatMap(({ segments }) => segments.filter((each) => !isFolded(each)));
  const listed: Listing = new Map();
  const add = ({ isArchived, name }: ObjectInfo) => listed.set(name, { isArchived });
  for (const prefix of new Set([clusterId, ...unfolded.flatMap(({ stored }) => stored ?? [])])) {
    await listUnfolded({ store, prefix }, infos, add);
  }
  return listed;
}

/**
 * Returns the offset ranges that are incomplete in the backup, judging by listings, manifests and
 * tail indexes.
 */
export async function findMissing(plan: RestorePlan): Promise<Hole[]> {
  const { backup: { clusterId, store }, records } = plan;
  const all = expectedOf(plan);
  const unfoldedRun = all.filter(({ segment }) => !isFolded(segment));
  const holes = holesOf(await records.findMissing(unfoldedRun, await listUnfoldedObjects(plan)));
  const ranges = all.filter(({ segment }) => isFolded(segment));
  await forEachConcurrently(ranges, async ({ planned, segment }) => {
    const range = segment as FoldedRange;
    const listed: Listing = new Map();
    const wanted = await segmentsToRestore(plan, { planned, range });
    const span = { partition: planned.info, from: range.number, last: wanted.at(-1)!.segment };
    for (const prefix of new Set([range.stored!, clusterId])) {
      for (const entry of await listEntries({ store, prefix }, span)) listed.set(...entry);
    }
    const missing = await records.findMissing(wanted, listed);
    holes.push(...holesOf(missing, { merge: true }));
  }, { concurrency: RANGE_CONCURRENCY });
  return holes;
}

/** Converts segments to holes. With `merge`, adjacent segments become one hole. */
export function holesOf(missing: readonly SegmentToRestore[], { merge = false } = {}): Hole[] {
  const holes: Hole[] = [];
  const ordered = merge ? missing.toSorted((a, b) => a.id.segment - b.id.segment) : missing;
  for (const { id: { baseOffset, partition }, segment } of ordered) {
    const last = holes.at(-1);
    const isAdjacent = merge && last?.partition === partition && last.endOffset === baseOffset;
    const firstOffset = isAdjacent ? holes.pop()!.firstOffset : baseOffset;
    holes.push({ partition, firstOffset, endOffset: baseOffset + segment.count! });
  }
  return holes;
}
