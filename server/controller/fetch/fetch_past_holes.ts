/**
 * Reads past holes, which are ranges of offsets that a restore could not recover (see
 * `metadata/backup/stored.ts`).
 *
 * A client's fetch fails at a hole, and the client decides where to resume. Queues, key lookups and
 * `GET` track their position on the server, where a client can't seek, so they use this module. The
 * `check` command reports the hole.
 *
 * @module
 */

import { BATCH_MESSAGES_MAX, RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";
import { errorCodeOf } from "../../common/mod.ts";
import { isTransactionalBatch } from "../../records/mod.ts";
import { isHole, type PartitionInfo, segmentAt, segmentOf } from "../../metadata/mod.ts";
import { fetchPartition } from "./fetch_partition.ts";
import type { FetchedMessages, FetchSpec } from "./fetch_spec.ts";
import type { Routes } from "../routing/routes.ts";

/** The offsets from `first` to `end`, exclusive. */
export interface OffsetRange {
  readonly first: number;
  readonly end: number;
}

/** The result of {@link fetchPastHoles}. */
export interface FetchedWithLoss extends FetchedMessages {
  /**
   * The offsets of lost messages. In `bytes` they are gap records, which occupy offsets but have no
   * messages.
   */
  readonly lost?: readonly OffsetRange[];
}

/**
 * Like `fetchPartition()`, but doesn't fail at a *hole*, a range of offsets that a restore could
 * not recover. It returns gap records instead, which occupy the offsets but have no messages. They
 * also replace the messages of a transaction whose outcome was recorded only in a hole.
 */
export function fetchPastHoles(
  routes: Routes,
  partition: string,
  spec: FetchSpec,
): Promise<FetchedWithLoss> {
  const read = () => fetchPartition(routes, partition, spec);
  return routes.decompression.readInTurn(read).catch(async (error) => {
    const current = errorCodeOf(error) === "corrupt" ? routes.partitionNow(partition) : undefined;
    if (current === undefined) throw error;
    const { offset } = spec;
    const segment = segmentAt(current, offset);
    // Skip only holes that are recorded in metadata. A corrupt replica may still be repaired.
    if (isHole(segment)) return gapUntil(offset, segment.baseOffset + segment.count!);
    const unknownFrom = firstUnknownOutcome(current, offset);
    if (unknownFrom === Infinity || spec.isUncommitted) throw error;
    return offset < unknownFrom
      ? await fetchPartition(routes, partition, {
        ...spec,
        count: Math.min(spec.count, unknownFrom - offset),
      })
      : withoutTransactions(
        await fetchPartition(routes, partition, { ...spec, isUncommitted: true }),
      );
  });
}

function gapUntil(first: number, holeEnd: number): FetchedWithLoss {
  const count = Math.min(holeEnd - first, BATCH_MESSAGES_MAX);
  const builder = new RecordBatchBuilder(0);
  builder.addBatch(new Uint8Array(0), { isBlank: true, messages: count, timestampMs: -1 });
  return { bytes: builder.bytes, count, firstOffset: first, lost: [{ first, end: first + count }] };
}

/**
 * Returns the first offset of the oldest transaction that was aborted in a hole after `offset`, or
 * `Infinity`.
 */
function firstUnknownOutcome(partition: PartitionInfo, offset: number): number {
  return partition.aborted.reduce((first, { abortedFrom, endOffset, segment }) => {
    const info = endOffset > offset ? segmentOf(partition, segment) : undefined;
    return info !== undefined && isHole(info) ? Math.min(first, abortedFrom) : first;
  }, Infinity);
}

/** Drops all transactional batches, because any of them may have been aborted. */
function withoutTransactions(found: FetchedMessages): FetchedWithLoss {
  const lost: OffsetRange[] = [];
  const reader = new RecordReader(found.bytes);
  for (let first = found.firstOffset!; reader.next(); first += reader.offsets) {
    if (!reader.isBatch || !isTransactionalBatch(reader.bytes, reader.start)) continue;
    lost.push({ first, end: first + reader.offsets });
    reader.blankMessages();
  }
  return { ...found, lost };
}
