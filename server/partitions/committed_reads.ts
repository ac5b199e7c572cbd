/**
 * What readers of committed messages get: nothing from the stable end on, and no message of an aborted transaction.
 *
 * @module
 */

import { RecordReader } from "../../storage/mod.ts";
import { UnavailableError } from "../common/mod.ts";
import { isTransactionalBatch, producerIdOf } from "../messages/mod.ts";
import {
  type AbortedIn,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "../metadata/mod.ts";
import { type AbortedRange, inheritedTransactions } from "../replication/mod.ts";
import type { AbortSource } from "./abort_lists.ts";
import type { CommittedEnd, Isolation, Patience, PlacedEntries } from "./messages.ts";
import type { Routes } from "./routes.ts";

/**
 * All that is known of a partition's transactions at one moment. ⛔ Take it before the read: a trim or a compaction may
 * remove the segments that say what was aborted, and the read may still bring the messages.
 */
export interface PartitionView extends CommittedEnd, Patience {
  readonly partition: PartitionInfo;
  readonly open: SegmentInfo;
  /** Of the segments before the open one. */
  readonly aborted: readonly AbortedIn[];
}

/** What this node knows by itself: as the leader, from the leader's last message, or from metadata alone. */
export function viewOf(
  { segments }: Pick<Routes, "segments">,
  partition: PartitionInfo,
): PartitionView {
  const open = openSegmentOf(partition);
  const { aborted, name } = partition;
  const led = segments.led(name);
  if (led?.number === open.number) {
    return { partition, open, aborted, end: led.committedEnd, transactions: led.transactions };
  }
  const target = { partition: name, segment: open.number };
  const end = open.baseOffset + segments.replicas.committedEntries(target);
  const transactions = segments.replicas.transactionsOf(target) ?? inheritedTransactions(partition);
  return { partition, open, aborted, end, transactions };
}

/** Offset of the first undecided message, or the end. */
export function stableEndOf({ end, transactions: { undecidedFrom } }: CommittedEnd): number {
  return undecidedFrom === null ? end : Math.min(end, undecidedFrom);
}

/** Where the partition ends for a reader. */
export function endFor(committed: CommittedEnd, { isUncommitted }: Isolation): number {
  return isUncommitted ? committed.end : stableEndOf(committed);
}

/**
 * Turns the batches of aborted transactions into blanks. Returns nothing if there is nothing to wait for, as mostly.
 *
 * @param records They lie before the view's stable end. Their offset is in the partition. ⛔ Their bytes are changed.
 * @throws {UnavailableError} as a rejection.
 */
export function hideAborted(
  routes: Routes,
  view: PartitionView,
  records: PlacedEntries,
): Promise<void> | undefined {
  if (view.aborted.length === 0 && view.transactions.abortsAt === null) return undefined;
  const reader = new RecordReader(records.bytes);
  while (reader.next()) {
    if (isInTransaction(reader)) return hideSome(routes, view, records);
  }
}

function isInTransaction({ bytes, isBatch, start }: RecordReader): boolean {
  return isBatch && isTransactionalBatch(bytes, start);
}

async function hideSome(
  routes: Routes,
  view: PartitionView,
  records: PlacedEntries,
): Promise<void> {
  const offsets = { start: records.firstOffset, end: records.firstOffset + records.count };
  const byProducer = new Map<bigint, AbortedRange[]>();
  for (const source of sourcesOf(view, offsets)) {
    for (const range of await routes.aborts.within(routes, source, offsets)) {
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
    if (ranges.length > 0 && ranges.at(-1)!.first <= offset) reader.hideMessages();
  }
}

/** The segments that may have aborted some of these offsets, in order. ⛔ A transaction may end in any later segment. */
function sourcesOf(
  { aborted, isImpatient, open, partition, transactions }: PartitionView,
  { end, start }: { start: number; end: number },
): AbortSource[] {
  const sources: AbortSource[] = [];
  const { name } = partition;
  for (let at = aborted.length - 1; at >= 0 && aborted[at]!.endOffset > start; at--) {
    const { abortedFrom, segment } = aborted[at]!;
    if (abortedFrom >= end) continue;
    const info = segmentOf(partition, segment);
    // ⛔ After compaction its length is that of another log.
    if (info === undefined || info.generation > 0) {
      throw new UnavailableError(`segment ${segment} of ${name} was deleted during the read`);
    }
    sources.push({
      partition: name,
      segment,
      replicas: info.replicas,
      isImpatient,
      position: info.length!,
      isLength: true,
    });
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
