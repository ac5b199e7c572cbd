/**
 * Decides which batches and watermarks a Kafka consumer gets from one partition. The consumer
 * advances only by the batches that it receives, so this module skips what it would not receive:
 * aborted batches, and *gaps*, which are offsets without messages, as compaction leaves them.
 *
 * @module
 */

import type { KafkaRecords } from "../../records/mod.ts";
import type { FetchedMessages } from "./fetch_spec.ts";
import { requireLeaderEpoch } from "./leader_epoch.ts";

/**
 * Maximum number of consecutive reads that a fetch skips because they contain only aborted batches.
 * After that it responds anyway, so that the client advances. The client would time out if one
 * fetch skipped gigabytes.
 */
const ABORTED_READS_MAX = 64;
/**
 * Once a fetch has skipped this many offsets without finding a message, it reads at least
 * {@link GAP_READ_BYTES} at a time. Such offsets, as compaction leaves them, are stored as small
 * *gap records* of up to 2^19 offsets each. A client with a size limit of one byte would otherwise
 * cause one read per gap record.
 */
const LONG_GAP_OFFSETS = 2 ** 24;
const GAP_READ_BYTES = 64 * 1024;

/** Where and how a consumer reads. */
export interface ConsumerPosition {
  readonly partition: string;
  readonly offset: number;
  /** The consumer's leader epoch, or -1 if it has none. */
  readonly leaderEpoch: number;
  readonly isUncommitted: boolean;
}

/** The offsets that a fetch reports for a partition. */
export interface ReportedOffsets {
  highWatermark: number;
  lastStableOffset: number;
  logStartOffset: number;
}

/** One read of {@link readVisibleBatches}. */
export interface ReadAttempt {
  readonly offset: number;
  readonly bytesMin: number;
  readonly isNonBlocking: boolean;
}

/** The result of a read. */
export interface BatchRead<Found> {
  readonly found: Found;
  readonly batches: KafkaRecords;
  /**
   * Why only the watermarks were read: the response has no room, or the data is still on its way to
   * this node.
   */
  readonly deferral: "full" | "inFlight" | null;
}

/** The read that goes to the consumer. The caller must release `found`. */
export interface VisibleBatches<Found> extends BatchRead<Found> {
  readonly offsets: ReportedOffsets;
  /** The offset after the read. */
  readonly nextOffset: number;
  /** Whether the consumer's next request gets more data. */
  readonly hasMore: boolean;
}

/**
 * Reads until there are batches that the consumer can use, or none are left. Throws if the leader
 * epoch has ended.
 */
export async function readVisibleBatches<Found extends FetchedMessages>(
  position: ConsumerPosition,
  read: (attempt: ReadAttempt) => Promise<BatchRead<Found>>,
): Promise<VisibleBatches<Found>> {
  for (let { offset } = position, skippedReads = 0;; skippedReads++) {
    const bytesMin = offset - position.offset >= LONG_GAP_OFFSETS ? GAP_READ_BYTES : 1;
    // A non-blocking read returns empty if its data is still loading from the bucket. Only the
    // first read may do that. If a later one did, the next poll would start again at the fetch
    // offset, skip the same aborted batches, and might never get past them.
    const result = await read({ offset, bytesMin, isNonBlocking: skippedReads === 0 });
    const visible = visibleBatchesOf(result, { position, offset, skippedReads });
    if (typeof visible !== "number") return visible;
    offset = visible;
  }
}

/**
 * Returns the batches and watermarks to send for one read at `offset`. If the read has only gaps or
 * aborted batches, releases its buffer instead, and returns the offset at which to read next.
 */
export function visibleBatchesOf<Found extends FetchedMessages>(
  { batches, deferral, found }: BatchRead<Found>,
  { offset, position, skippedReads }: {
    position: ConsumerPosition;
    offset: number;
    skippedReads: number;
  },
): VisibleBatches<Found> | number {
  const { isUncommitted } = position;
  requireSameEpoch(position, found);
  const offsets = offsetsOf(found, { offset, isUncommitted, isDeferred: deferral !== null });
  const visibleEnd = isUncommitted ? offsets.highWatermark : offsets.lastStableOffset;
  const nextOffset = Math.max(offset, (found.firstOffset ?? offset) + found.count);
  const isEmpty = batches.records.length === 0;
  // Decide whether there may be more to read after this result. If it has only offsets without
  // messages, the fetch must read on, or the client would request the same offset forever. Compare
  // with the high watermark, and not with the last stable offset (LSO) known here. That LSO may lie
  // among the empty offsets, or the leader's LSO may already be further.
  const mayContinue = nextOffset < offsets.highWatermark || found.isLowerBound === true;
  // A consumer needs a gap marker only to reach the end of the partition.
  const isGap = batches.isGapMarker
    ? nextOffset < visibleEnd
    : isEmpty && offset < nextOffset && mayContinue;
  if (batches.isHidden ? skippedReads < ABORTED_READS_MAX : isGap) {
    found.release?.();
    return nextOffset;
  }
  // The marker becomes visible when the LSO advances. Until then, report the fetch offset as the
  // LSO.
  const isHeldBack = !isUncommitted && skippedReads > 0 && isEmpty && deferral === null;
  if (isHeldBack) offsets.lastStableOffset = position.offset;
  const hasMore = deferral === "full" || (found.count > 0 && nextOffset < visibleEnd);
  return { batches, deferral, found, offsets, nextOffset, hasMore };
}

/** ⛔ The epoch may have ended since the caller checked it. */
function requireSameEpoch(
  { leaderEpoch, partition }: ConsumerPosition,
  found: FetchedMessages,
): void {
  const current = found.leaderEpoch ?? 0;
  if (leaderEpoch < 0 || leaderEpoch === current) return;
  found.release?.();
  requireLeaderEpoch(partition, { leaderEpoch, current });
}

/** A deferred partition may have records, so its end is reported beyond the fetch offset. */
function offsetsOf(
  found: FetchedMessages,
  { isDeferred, isUncommitted, offset }: {
    offset: number;
    isUncommitted: boolean;
    isDeferred: boolean;
  },
): ReportedOffsets {
  const logStartOffset = found.startOffset ?? -1;
  const highWatermark = Math.max(found.highWatermark ?? 0, isDeferred ? offset + 1 : offset);
  const lastStableOffset = Math.max(
    found.lastStableOffset ?? highWatermark,
    logStartOffset,
    isDeferred && !isUncommitted ? offset + 1 : 0,
  );
  return { highWatermark, lastStableOffset, logStartOffset };
}
