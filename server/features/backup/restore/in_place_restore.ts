/**
 * In-place restore, which serves clients before the data is copied. Sealed segments stay in the
 * bucket as offloaded segments. The new cluster reads them from the old prefix, and copies them to
 * its own (`backup/tiers.ts`).
 *
 * @module
 */

import { type Clock, isObjectStoreError } from "../../../../world/mod.ts";
import { bucketReadsOf } from "../bucket_reads.ts";
import { readSegmentIndex } from "../data_object.ts";
import { readRange } from "../manifest.ts";
import { segmentIdOf, segmentObjectName } from "../names.ts";
import { isUnusable, unlessUnusable } from "../object_check.ts";
import { listEntries } from "../segment_listing.ts";
import { forEachConcurrently } from "../../../common/mod.ts";
import { isFolded, isInternal, segmentCountOf, type SegmentInfo } from "../../../metadata/mod.ts";
import type { StoredLogs } from "../../../replication/mod.ts";
import { REQUEST_LIMIT } from "../backup_records.ts";
import {
  downloadedRangesOf,
  listUnfoldedObjects,
  type PlannedRange,
  RANGE_CONCURRENCY,
  unfold,
  UNFOLDED_MAX,
} from "./folded_ranges.ts";
import type { RestorePlan } from "./plan.ts";

/** Read timeout, in milliseconds. The backup's own retries are exhausted before it expires. */
const WAIT_MS_MAX = 3_600_000;

/**
 * Returns a plan that leaves sealed segments in the bucket instead of downloading them. It still
 * downloads the internal topics, the segments without an object, and each partition's newest
 * segments: from the one that was open when the backup cycle first queried the partition.
 *
 * ⛔ An object counts as present only if the bucket lists it, because one that metadata marks as
 * uploaded may have expired. The restore must then use the chunks that were uploaded while the
 * segment was open, or report the data as lost.
 *
 * @throws {ObjectStoreError}
 */
export async function planInPlace(plan: RestorePlan): Promise<RestorePlan> {
  const { backup: { clusterId }, partitions } = plan;
  const inBucket = await rangesLeftInBucket(plan);
  const listed = await listUnfoldedObjects(plan);
  const candidates: { segment: SegmentInfo; prefix: string; name: string }[] = [];
  for (const { first, info } of partitions) {
    // Exclude the last segment. It is truncated at the restore point, and its object is longer.
    for (const segment of isInternal(info.name) ? [] : info.segments.slice(0, -1)) {
      if (segment.number >= first.segment) break;
      if (isFolded(segment) || plan.records.isLostRange(segmentIdOf(info, segment))) continue;
      // Prefer the backup's own prefix. An earlier cluster's prefix may be deleted once its objects
      // are copied.
      const nameIn = (prefix: string) => segmentObjectName(prefix, segmentIdOf(info, segment));
      const objectIn = (prefix: string) => listed.get(nameIn(prefix));
      const found = [clusterId, segment.stored ?? clusterId].filter(objectIn);
      // Accept an archived object. Retrieval can take a day, but only its consumers have to wait.
      const prefix = found.find((prefix) => !objectIn(prefix)!.isArchived) ?? found[0];
      if (prefix !== undefined) candidates.push({ segment, prefix, name: nameIn(prefix) });
    }
  }
  let bytes = inBucket.keys().reduce((inPlace, range) => inPlace - range.bytes!, plan.bytes);
  await forEachConcurrently(candidates, async ({ prefix, name, segment }) => {
    const sha256 = segment.sha256 ?? await digestOf(plan, name);
    if (sha256 === null) return;
    inBucket.set(segment, { stored: prefix, sha256 });
    bytes -= segment.bytes!;
  }, REQUEST_LIMIT);
  return { ...plan, bytes, inBucket };
}

/**
 * Returns the *folded ranges* that stay in the bucket. Each is one metadata entry for many
 * offloaded segments. A range with a missing object is instead split into one entry per segment, so
 * that only the missing segment is lost. At most {@link UNFOLDED_MAX} segments are split off in
 * total. Further incomplete ranges are returned too, and the new cluster's verification reports
 * them.
 */
async function rangesLeftInBucket(
  plan: RestorePlan,
): Promise<Map<SegmentInfo, { stored: string; sha256: string }>> {
  const inPlace = new Map<SegmentInfo, { stored: string; sha256: string }>();
  let unfoldedCount = 0;
  await forEachConcurrently(downloadedRangesOf(plan), async (folded) => {
    const { range } = folded;
    const prefix = await completePrefixOf(plan, folded);
    if (prefix === null) unfoldedCount += segmentCountOf(range);
    if (prefix === null && unfoldedCount <= UNFOLDED_MAX) {
      await unfold(plan, folded);
    } else inPlace.set(range, { stored: prefix ?? range.stored!, sha256: range.sha256! });
  }, { concurrency: RANGE_CONCURRENCY });
  return inPlace;
}

/**
 * Returns a prefix that contains the range's manifest and all its segments, or `null` if there is
 * none.
 */
async function completePrefixOf(
  { backup }: RestorePlan,
  folded: PlannedRange,
): Promise<string | null> {
  const { clusterId, store } = backup;
  const { partition, range } = folded;
  for (const prefix of new Set([clusterId, range.stored!])) {
    try {
      const segments = await readRange(backup, folded, prefix);
      const last = segments.withNumber(range.manifest.lastNumber)!;
      const listed = await listEntries({ store, prefix }, { partition, from: range.number, last });
      const isListed = (segment: SegmentInfo) =>
        listed.has(segmentObjectName(prefix, segmentIdOf(partition, segment)));
      if (segments.all().every(isListed)) return prefix;
    } catch (error) {
      // Accept an archived manifest, like an archived segment.
      if (isObjectStoreError(error, "archived") && prefix === range.stored) return prefix;
      if (!isUnusable(error)) throw error;
    }
  }
  return null;
}

/**
 * Reads the digest of an object uploaded after the restore point's metadata. Returns `null` if it
 * is unusable.
 */
async function digestOf({ backup }: RestorePlan, name: string): Promise<string | null> {
  const index = await unlessUnusable(readSegmentIndex(backup, { name, sha256: null }));
  return index?.sha256 ?? null;
}

/** Opens the segments that stay in the bucket. They may contain producer and queue state. */
export function logsLeftInBucket({ backup, partitions }: RestorePlan, clock: Clock): StoredLogs {
  const state = { partitions: new Map(partitions.map(({ info }) => [info.name, info])) };
  const { crc32c, store } = backup;
  return bucketReadsOf({
    store,
    crc32c,
    clock,
    outcomes: null,
    metadata: () => state,
    waitMsMax: WAIT_MS_MAX,
  }).storedLogs;
}
