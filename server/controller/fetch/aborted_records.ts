/**
 * Filters the messages of aborted transactions for `read_committed` consumers.
 *
 * docs/internals/backup.md explains folded ranges, and defines rule F5.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { GAP_PRODUCER_ID, UnavailableError } from "../../common/mod.ts";
import { isTransactionalBatch, producerIdOf } from "../../records/mod.ts";
import {
  type AbortedIn,
  foldedRangeOf,
  hasControlRecords,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import { type AbortedRange, requireManifest } from "../../replication/mod.ts";
import type { LocatedMessages } from "../cache/mod.ts";
import { type AbortSource, findAborts } from "./abort_lists.ts";
import type { PartitionView } from "../routing/watermarks.ts";
import type { Routes } from "../routing/routes.ts";

/**
 * Replaces aborted batches with gap records, which occupy their offsets but have no messages.
 * Returns `undefined` in the common case that no lookup is needed.
 *
 * @param records Records below the view's last stable offset, with partition offsets. They are
 * modified in place.
 * @throws {UnavailableError} asynchronously, if an abort list can't be read.
 */
export function filterAborted(
  routes: Routes,
  view: PartitionView,
  records: LocatedMessages,
): Promise<void> | undefined {
  if (view.aborted.length === 0 && view.transactions.abortsAt === null) return undefined;
  const reader = new RecordReader(records.bytes);
  while (reader.next()) {
    if (isInTransaction(reader)) return filterBatches(routes, view, records);
  }
}

function isInTransaction({ bytes, isBatch, start }: RecordReader): boolean {
  return isBatch && isTransactionalBatch(bytes, start);
}

async function filterBatches(
  routes: Routes,
  view: PartitionView,
  records: LocatedMessages,
): Promise<void> {
  const offsets = { start: records.firstOffset, end: records.firstOffset + records.count };
  const byProducer = new Map<bigint, AbortedRange[]>();
  for (const source of await sourcesOf(routes, view, offsets)) {
    for (const range of await findAborts(routes, source, offsets)) {
      const ranges = byProducer.get(range.producerId) ?? [];
      byProducer.set(range.producerId, ranges);
      ranges.push(range);
    }
  }
  if (byProducer.size === 0) return;
  // `pop()` removes each producer's oldest range. After data loss, ranges may overlap.
  for (const ranges of byProducer.values()) ranges.sort((a, b) => b.first - a.first);
  const ofAllProducers = byProducer.get(GAP_PRODUCER_ID) ?? [];
  const reader = new RecordReader(records.bytes);
  for (let offset = offsets.start; reader.next(); offset += reader.offsets) {
    if (!isInTransaction(reader)) continue;
    const ranges = byProducer.get(producerIdOf(reader.bytes, reader.start)) ?? [];
    if (advanceTo(ranges, offset) || advanceTo(ofAllProducers, offset)) reader.blankMessages();
  }
}

/** Removes the ranges that end before the offset, and returns whether the next one contains it. */
function advanceTo(ranges: AbortedRange[], offset: number): boolean {
  while (ranges.length > 0 && ranges.at(-1)!.last < offset) ranges.pop();
  return ranges.length > 0 && ranges.at(-1)!.first <= offset;
}

/**
 * Returns the segments that may have abort markers for these offsets. A marker can be in any later
 * segment.
 */
async function sourcesOf(
  routes: Routes,
  view: PartitionView,
  { end, start }: { start: number; end: number },
): Promise<AbortSource[]> {
  const { aborted, isNonBlocking, open, partition, transactions } = view;
  const sources: AbortSource[] = [];
  const { name } = partition;
  for (let at = aborted.length - 1; at >= 0 && aborted[at]!.endOffset > start; at--) {
    const { abortedFrom, isFolded, segment } = aborted[at]!;
    if (abortedFrom >= end) continue;
    const info = segmentOf(partition, segment);
    const found = info !== undefined && !isFolded
      ? [info]
      : await foldedSourcesOf(routes, view, { ...aborted[at]!, start, end });
    // A segment's aborted transactions are listed in its control records. Those are gone if the
    // segment was deleted or compacted after `view` was taken, so the read must fail.
    if (found === null || !found.every(hasControlRecords)) {
      throw new UnavailableError(`segment ${segment} of ${name} was deleted during the read`);
    }
    for (const known of found.reverse()) {
      const { generation, length: position, number: segment, replicas } = known;
      const source = { partition: name, segment, generation, replicas, known, isNonBlocking };
      sources.push({ ...source, position: position!, isLength: true });
    }
  }
  sources.reverse();
  const { abortedFrom, abortsAt: position } = transactions;
  if (position !== null && abortedFrom! < end) {
    sources.push({
      partition: name,
      segment: open.number,
      replicas: open.replicas,
      position,
      isLength: false,
    });
  }
  return sources;
}

/**
 * Returns the offloaded segments whose lists of aborted transactions a read needs, for one item of
 * `view.aborted`. Metadata has only one entry for many such segments (a *folded range*), so they
 * are looked up in its manifest in the bucket. Returns `null` if that range no longer includes all
 * of them.
 */
async function foldedSourcesOf(
  { segments }: Routes,
  { isNonBlocking, partition }: PartitionView,
  { end, endOffset, isFolded, segment, start }: AbortedIn & { start: number; end: number },
): Promise<SegmentInfo[] | null> {
  const range = foldedRangeOf(partition, segment);
  // F5: since the view was taken, the range may have been unfolded and only partly folded again.
  if (range === undefined || range.baseOffset + range.count! < endOffset) return null;
  const listed = await requireManifest(segments.manifests, { partition, range }, { isNonBlocking });
  if (!isFolded) {
    const found = listed.withNumber(segment);
    return found === undefined ? null : [found];
  }
  // A later fold may have added segments that other items of the view cover.
  return listed.aborting({ start, end })
    .filter(({ baseOffset, number }) => number >= segment && baseOffset < endOffset);
}
