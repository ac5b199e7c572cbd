/**
 * Reads past the holes that a restore has left (`metadata/stored.ts`).
 *
 * A client's fetch fails at a hole, and the client decides where to continue. Queues, tables and `GET` keep their position
 * in the node, where no client can move it. So they read here. `check` reports the hole.
 *
 * @module
 */

import { BATCH_MESSAGES_MAX, RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";
import { errorCodeOf } from "../../common/mod.ts";
import { isTransactionalBatch } from "../../records/mod.ts";
import { isHole, type PartitionInfo, segmentAt, segmentOf } from "../../metadata/mod.ts";
import { fetchPartition } from "./fetch.ts";
import type { FetchedMessages, FetchSpec } from "./fetch_spec.ts";
import type { Routes } from "../routing/routes.ts";

/** The offsets from `first` to `end`, exclusive. */
export interface OffsetRange {
  readonly first: number;
  readonly end: number;
}

/** The result of {@link fetchPastHoles}. */
export interface EntriesAndLoss extends FetchedMessages {
  /** Offsets whose messages are lost. They are blanks in `bytes`. */
  readonly lost?: readonly OffsetRange[];
}

/**
 * Like `fetchPartition`, but returns lost messages as blanks. A message is lost if it is in a hole, or if only a hole knew
 * whether its transaction was aborted.
 */
export function fetchPastHoles(
  routes: Routes,
  partition: string,
  spec: FetchSpec,
): Promise<EntriesAndLoss> {
  const read = () => fetchPartition(routes, partition, spec);
  return routes.unpacking.readInTurn(read).catch(async (error) => {
    const known = errorCodeOf(error) === "corrupt" ? routes.partitionNow(partition) : undefined;
    if (known === undefined) throw error;
    const { offset } = spec, segment = segmentAt(known, offset);
    // Only metadata can declare a hole. A corrupt replica may be repaired, so its messages are not skipped.
    if (isHole(segment)) return blankUntil(offset, segment.baseOffset + segment.count!);
    const unknownFrom = firstUnknownOutcome(known, offset);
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

function blankUntil(first: number, holeEnd: number): EntriesAndLoss {
  const count = Math.min(holeEnd - first, BATCH_MESSAGES_MAX);
  const builder = new RecordBatchBuilder(0);
  builder.addBatch(new Uint8Array(0), { isBlank: true, messages: count, timestampMs: -1 });
  return { bytes: builder.bytes, count, firstOffset: first, lost: [{ first, end: first + count }] };
}

/** The first offset of the oldest transaction that a hole after `offset` has aborted; `Infinity`: there is none. */
function firstUnknownOutcome(partition: PartitionInfo, offset: number): number {
  return partition.aborted.reduce((first, { abortedFrom, endOffset, segment }) => {
    const info = endOffset > offset ? segmentOf(partition, segment) : undefined;
    return info !== undefined && isHole(info) ? Math.min(first, abortedFrom) : first;
  }, Infinity);
}

/** ⛔ Each of these transactions may have been aborted, so none is delivered. */
function withoutTransactions(found: FetchedMessages): EntriesAndLoss {
  const lost: OffsetRange[] = [];
  const reader = new RecordReader(found.bytes);
  for (let first = found.firstOffset!; reader.next(); first += reader.offsets) {
    if (!reader.isBatch || !isTransactionalBatch(reader.bytes, reader.start)) continue;
    lost.push({ first, end: first + reader.offsets });
    reader.blankMessages();
  }
  return { ...found, lost };
}
