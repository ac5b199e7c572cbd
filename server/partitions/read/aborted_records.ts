/**
 * Hides the messages of aborted transactions from readers of committed messages.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { isTransactionalBatch, producerIdOf } from "../../records/mod.ts";
import { type AbortedIn, foldedRangeOf, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import { type AbortedRange, mustReadManifest } from "../../replication/mod.ts";
import type { LocatedMessages } from "../cache/mod.ts";
import { type AbortSource, findAborts } from "./abort_lists.ts";
import type { PartitionView } from "../routing/watermarks.ts";
import type { Routes } from "../routing/routes.ts";

/**
 * Turns the batches of aborted transactions into blanks. Returns nothing if there is nothing to wait for, as mostly.
 *
 * @param records They lie before the view's last stable offset. Their offset is in the partition. ⛔ Their bytes are changed.
 * @throws {UnavailableError} as a rejection.
 */
export function filterAborted(
  routes: Routes,
  view: PartitionView,
  records: LocatedMessages,
): Promise<void> | undefined {
  if (view.aborted.length === 0 && view.transactions.abortsAt === null) return undefined;
  const reader = new RecordReader(records.bytes);
  while (reader.next()) {
    if (isInTransaction(reader)) return filterSome(routes, view, records);
  }
}

function isInTransaction({ bytes, isBatch, start }: RecordReader): boolean {
  return isBatch && isTransactionalBatch(bytes, start);
}

async function filterSome(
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
  // Each producer's next range is its last.
  for (const ranges of byProducer.values()) ranges.reverse();
  const reader = new RecordReader(records.bytes);
  for (let offset = offsets.start; reader.next(); offset += reader.offsets) {
    if (!isInTransaction(reader)) continue;
    const ranges = byProducer.get(producerIdOf(reader.bytes, reader.start)) ?? [];
    while (ranges.length > 0 && ranges.at(-1)!.last < offset) ranges.pop();
    if (ranges.length > 0 && ranges.at(-1)!.first <= offset) reader.blankMessages();
  }
}

/** The segments that may have aborted some of these offsets, in order. ⛔ A transaction may end in any later segment. */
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
    // ⛔ After compaction its length is that of another log.
    if (found === null || found.some(({ generation }) => generation > 0)) {
      throw new UnavailableError(`segment ${segment} of ${name} was deleted during the read`);
    }
    for (const known of found.reverse()) {
      const { length: position, number: segment, replicas } = known;
      const source = { partition: name, segment, replicas, known, isNonBlocking };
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

/** The folded segments that an item of the view's `aborted` stands for. `null`: some are no longer in a manifest. */
async function foldedSourcesOf(
  { segments }: Routes,
  { isNonBlocking, partition }: PartitionView,
  { end, endOffset, isFolded, segment, start }: AbortedIn & { start: number; end: number },
): Promise<SegmentInfo[] | null> {
  const range = foldedRangeOf(partition, segment);
  // ⛔ F5. The range may have been unfolded since the view was taken, and only its beginning folded again.
  if (range === undefined || range.baseOffset + range.count! < endOffset) return null;
  const listed = await mustReadManifest(segments.manifests, { partition, range }, {
    isNonBlocking,
  });
  if (!isFolded) {
    const found = listed.withNumber(segment);
    return found === undefined ? null : [found];
  }
  // A later fold may have added segments, for which the view has other items.
  return listed.aborting({ start, end })
    .filter(({ baseOffset, number }) => number >= segment && baseOffset < endOffset);
}
