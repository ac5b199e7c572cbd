/**
 * The read limits of a partition: the high watermark and the last stable offset.
 *
 * @module
 */

import {
  type AbortedIn,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import { inheritedTransactions, type Segments } from "../../replication/mod.ts";
import type { BlockingMode, Isolation, Watermarks } from "./messages.ts";

/**
 * A snapshot of a partition's watermarks and transaction state. Take it before the read. During the
 * read, retention or compaction may remove the segments that list the aborted transactions. A later
 * snapshot would not show those transactions, although the read has returned their messages.
 */
export interface PartitionView extends Watermarks, BlockingMode {
  readonly partition: PartitionInfo;
  readonly open: SegmentInfo;
  /** Aborted transactions in the sealed segments. */
  readonly aborted: readonly AbortedIn[];
  /** Whether this node is not the leader, whose watermarks may be higher. */
  readonly isLowerBound?: boolean;
}

/**
 * Returns the partition's watermarks and transaction state as this node knows them, without an RPC.
 * The leader has the current values. A follower has those of the last replication request, and any
 * other node only those in metadata, so theirs are lower bounds.
 */
export function viewOf(
  { segments }: { segments: Segments },
  partition: PartitionInfo,
): PartitionView {
  const open = openSegmentOf(partition);
  const { aborted, name } = partition;
  const led = segments.leaderSegment(name);
  if (led?.number === open.number) {
    return {
      partition,
      open,
      aborted,
      highWatermark: led.highWatermark,
      transactions: led.transactions,
    };
  }
  const target = { partition: name, segment: open.number };
  const highWatermark = open.baseOffset + segments.replicas.committedMessageCount(target);
  const transactions = segments.replicas.transactionsOf(target) ?? inheritedTransactions(partition);
  return { partition, open, aborted, highWatermark, transactions, isLowerBound: true };
}

/**
 * Returns the first offset of the oldest open transaction, or the high watermark if there is none.
 */
export function lastStableOffsetOf(
  { highWatermark, transactions: { firstUnstableOffset } }: Watermarks,
): number {
  return firstUnstableOffset === null
    ? highWatermark
    : Math.min(highWatermark, firstUnstableOffset);
}

/** Returns the high watermark or the last stable offset, depending on the isolation level. */
export function visibleEndOffsetOf(committed: Watermarks, { isUncommitted }: Isolation): number {
  return isUncommitted ? committed.highWatermark : lastStableOffsetOf(committed);
}
