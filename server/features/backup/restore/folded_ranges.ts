/**
 * The folded ranges of a restore plan (`metadata/folds.ts`). A backup may have millions of segments in them, so readers hold
 * a few manifests at a time.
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
import { REQUEST_LIMIT } from "./backup_records.ts";
import {
  expectedOf,
  type PlannedPartition,
  type RestorePlan,
  type SegmentToRestore,
  segmentToRestore,
} from "./plan.ts";

/** Maximum number of segments that a restore moves from manifests into the new cluster's metadata. */
export const UNFOLDED_MAX = 500_000;
/** Ranges that are checked at the same time. Each has its own requests, and a megabyte of names. */
export const RANGE_CONCURRENCY = 16;

/** A folded range of a plan. */
export interface PlannedRange {
  readonly partition: PartitionInfo;
  readonly range: FoldedRange;
}

/** Offsets that the moment has, and the backup lacks. */
export interface Hole {
  readonly partition: string;
  readonly firstOffset: number;
  readonly endOffset: number;
}

/** The ranges that the plan doesn't leave in the bucket. */
export function downloadedRangesOf({ inBucket, partitions }: RestorePlan): PlannedRange[] {
  return partitions.flatMap(({ info: partition }) =>
    partition.segments.filter(isFolded).filter((range) => !inBucket?.has(range))
      .map((range) => ({ partition, range }))
  );
}

/** Whether metadata has room for all segments that the plan downloads. */
export function isUnfoldable(plan: RestorePlan): boolean {
  const counts = downloadedRangesOf(plan).map(({ range }) => segmentCountOf(range));
  return counts.reduce((sum, count) => sum + count, 0) <= UNFOLDED_MAX;
}

/**
 * Replaces the ranges that are downloaded by their segments: metadata has an entry for each segment on a disk.
 *
 * @throws {RestoreError} if they are too many.
 */
export async function unfoldDownloaded(plan: RestorePlan): Promise<void> {
  if (!isUnfoldable(plan)) {
    throw new RestoreError(
      `the backup has more than ${UNFOLDED_MAX} offloaded segments, which is too many for the disks of one node. ` +
        "Leave them in the bucket with --download needed, or choose one topic with --topic <name>",
    );
  }
  await forEachConcurrently(
    downloadedRangesOf(plan),
    (folded) => unfold(plan, folded),
    REQUEST_LIMIT,
  );
}

/** Replaces one range of the plan by its segments. */
export async function unfold(plan: RestorePlan, folded: PlannedRange): Promise<void> {
  replaceEntries(folded.partition, { old: [folded.range], by: await segmentsOf(plan, folded) });
}

/** If the manifest is lost, the whole range is one segment that can't be read. */
async function segmentsOf(
  { records }: RestorePlan,
  folded: PlannedRange,
): Promise<FoldedSegment[]> {
  const listed = await records.readRange(folded);
  if (listed !== null) return listed.all();
  const { manifest: _, ...lost } = withAborts(folded.partition, [folded.range])[0]!;
  return [lost];
}

/** Yields the segments in their order, in batches: those of one range, or adjacent ones that aren't folded. */
export async function* inBatches(
  plan: RestorePlan,
  all: readonly SegmentToRestore[],
): AsyncGenerator<SegmentToRestore[]> {
  let plain: SegmentToRestore[] = [];
  for (const wanted of all) {
    const { planned, segment } = wanted;
    if (!isFolded(segment)) plain.push(wanted);
    else {
      if (plain.length > 0) yield plain;
      plain = [];
      yield await wantedIn(plan, { planned, range: segment });
    }
  }
  if (plain.length > 0) yield plain;
}

/** Yields all segments that the backup must have. Those that aren't folded come together, since they share tail objects. */
export function expectedBatchesOf(plan: RestorePlan): AsyncGenerator<SegmentToRestore[]> {
  const rank = ({ segment }: SegmentToRestore) => Number(isFolded(segment));
  return inBatches(plan, expectedOf(plan).sort((a, b) => rank(a) - rank(b)));
}

async function wantedIn(
  plan: RestorePlan,
  { planned, range }: { planned: PlannedPartition; range: FoldedRange },
): Promise<SegmentToRestore[]> {
  const segments = await segmentsOf(plan, { partition: planned.info, range });
  return segments.map((segment) => segmentToRestore(planned, segment));
}

/** Returns the offsets of which the backup lacks some, by its lists, its manifests and the indexes of the tail. */
export async function findMissing(plan: RestorePlan): Promise<Hole[]> {
  const { backup: { clusterId, store }, partitions, records } = plan;
  const all = expectedOf(plan), plain = all.filter(({ segment }) => !isFolded(segment));
  const noteIn = (listed: Set<string>) => ({ isArchived, name }: ObjectInfo) => {
    if (!isArchived) listed.add(name);
  };
  const listed = new Set<string>(), infos = partitions.map(({ info }) => info);
  for (const folder of new Set([clusterId, ...plain.flatMap(({ stored }) => stored ?? [])])) {
    await listUnfolded({ store, folder }, infos, noteIn(listed));
  }
  const holes = holesOf(await records.findMissing(plain, listed));
  const ranges = all.filter(({ segment }) => isFolded(segment));
  await forEachConcurrently(ranges, async ({ planned, segment }) => {
    const range = segment as FoldedRange, listed = new Set<string>();
    const wanted = await wantedIn(plan, { planned, range });
    const span = { partition: planned.info, from: range.number, last: wanted.at(-1)!.segment };
    for (const folder of new Set([range.stored!, clusterId])) {
      (await listEntries({ store, folder }, span)).forEach(noteIn(listed));
    }
    const missing = await records.findMissing(wanted, listed);
    holes.push(...holesOf(missing, { joins: true }));
  }, { concurrency: RANGE_CONCURRENCY });
  return holes;
}

/** The offsets of these segments. `joins`: adjacent ones become one hole. */
export function holesOf(missing: readonly SegmentToRestore[], { joins = false } = {}): Hole[] {
  const holes: Hole[] = [];
  const ordered = joins ? missing.toSorted((a, b) => a.id.segment - b.id.segment) : missing;
  for (const { id: { baseOffset, partition }, segment } of ordered) {
    const last = holes.at(-1);
    const isNext = joins && last?.partition === partition && last.endOffset === baseOffset;
    const firstOffset = isNext ? holes.pop()!.firstOffset : baseOffset;
    holes.push({ partition, firstOffset, endOffset: baseOffset + segment.count! });
  }
  return holes;
}
