/**
 * How far a partition may be read: up to its high watermark, or up to its last stable offset.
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
import type { Isolation, Patience, Watermarks } from "./messages.ts";

/**
 * All that is known of a partition's transactions at one moment. ⛔ Take it before the read: a trim or a compaction may
 * remove the segments that say what was aborted, and the read may still bring the messages.
 */
export interface PartitionView extends Watermarks, Patience {
  readonly partition: PartitionInfo;
  readonly open: SegmentInfo;
  /** Of the segments before the open one. */
  readonly aborted: readonly AbortedIn[];
}

/** What this node knows by itself: as the leader, from the leader's last message, or from metadata alone. */
export function viewOf(
  { segments }: { segments: Segments },
  partition: PartitionInfo,
): PartitionView {
  const open = openSegmentOf(partition);
  const { aborted, name } = partition;
  const led = segments.led(name);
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
  return { partition, open, aborted, highWatermark, transactions };
}

/** Offset of the first message of an open transaction, or the high watermark. */
export function lastStableOffsetOf(
  { highWatermark, transactions: { firstUnstableOffset } }: Watermarks,
): number {
  return firstUnstableOffset === null
    ? highWatermark
    : Math.min(highWatermark, firstUnstableOffset);
}

/** Where the partition ends at a reader's isolation level. */
export function visibleEndOffsetOf(committed: Watermarks, { isUncommitted }: Isolation): number {
  return isUncommitted ? committed.highWatermark : lastStableOffsetOf(committed);
}
