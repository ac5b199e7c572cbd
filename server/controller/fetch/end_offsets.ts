/**
 * Queries the high watermarks and `GET` cursor offsets of many partitions, with one RPC per leader.
 * The results may be stale. `findHighWatermark()` returns a confirmed value for a single partition.
 *
 * @module
 */

import { bool, list, orNull, string, struct, u32, u64 } from "../../../world/mod.ts";
import { openSegmentOf } from "../../metadata/mod.ts";
import { openSizeOf, type TransactionSummary, transactionSummary } from "../../replication/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import type { Routes } from "../routing/routes.ts";

/** Maximum number of partitions per RPC. */
const PARTITIONS_MAX = 10_000;
/** RPC timeout, in milliseconds. */
const TIMEOUT_MS = 2000;

/** A partition's offsets as reported by its leader. */
export interface PartitionEnd {
  /** The high watermark, which is the offset of the next message to be committed. */
  readonly next: number;
  /** The offset that the next `GET` returns. */
  readonly cursor: number;
  /** The number of the open segment. */
  readonly segment: number;
  /** Size of the open segment's committed messages, as retention counts it. */
  readonly openBytes: number;
  /** See `OpenSegment.firstMessageMs`. */
  readonly firstMessageMs: number | null;
  /** The transaction state at the high watermark. */
  readonly transactions: TransactionSummary;
  /** Whether the leader holds a lease and the segment is not closed. */
  readonly isActiveLeader: boolean;
}

/**
 * The request lists partition names. A partition's result is `null` if the node is not its leader.
 */
export const END_OFFSETS_RPC = defineService("partitions", {
  partitionEndOffsets: rpc<readonly string[], (PartitionEnd | null)[]>({
    request: binary(list(string)),
    response: binary(
      list(
        orNull(
          struct({
            next: u64,
            cursor: u64,
            segment: u32,
            openBytes: u64,
            firstMessageMs: orNull(u64),
            transactions: transactionSummary,
            isActiveLeader: bool,
          }),
        ),
      ),
    ),
    timeoutMs: TIMEOUT_MS,
  }),
});

/** Serves {@link END_OFFSETS_RPC}. */
export function serveEndOffsets(routes: Routes): Endpoints {
  return serve(END_OFFSETS_RPC, {
    partitionEndOffsets: (names) => localEndOffsets(routes, names),
  });
}

/** Returns the end offsets by partition. Partitions whose leader doesn't respond are omitted. */
export async function findEndOffsets(
  routes: Routes,
  partitions: Iterable<string>,
): Promise<Map<string, PartitionEnd>> {
  const byLeader = Map.groupBy(partitions, (name) => {
    const info = routes.partitionNow(name);
    return info && openSegmentOf(info).leader;
  });
  byLeader.delete(undefined);
  const ends = new Map<string, PartitionEnd>();
  await Promise.all([...byLeader].map(async ([leader, names]) => {
    for (let start = 0; start < names.length; start += PARTITIONS_MAX) {
      const page = names.slice(start, start + PARTITIONS_MAX);
      const found = leader === routes.nodeId
        ? localEndOffsets(routes, page)
        : await END_OFFSETS_RPC.partitionEndOffsets.call(routes.peers, leader!, page).catch(() =>
          null
        );
      if (found === null) return; // further calls to this leader would fail too
      for (const [i, end] of found.entries()) if (end !== null) ends.set(page[i]!, end);
    }
  }));
  return ends;
}

/** Returns the end offsets of the partitions that this node leads, and `null` for the others. */
export function localEndOffsets(routes: Routes, names: readonly string[]): (PartitionEnd | null)[] {
  return names.map((name) => {
    const info = routes.partitionNow(name);
    const open = routes.segments.leaderSegment(name);
    const isCurrent = info !== undefined && open?.number === openSegmentOf(info).number;
    // Without a lease, this node may have been replaced long ago, so its offsets are only lower
    // bounds.
    if (!isCurrent || !open.writer.hasLease) return null;
    const { highWatermark: next, cursorOffset: cursor, number: segment, transactions } = open;
    return {
      next,
      cursor,
      segment,
      // Uncommitted control records can make the size negative.
      openBytes: Math.max(0, openSizeOf(open).openBytes),
      firstMessageMs: open.firstMessageMs && Math.floor(open.firstMessageMs),
      transactions,
      isActiveLeader: open.writer.isActiveLeader,
    };
  });
}
