/**
 * Asks the leaders of many partitions where these end, and where their shared cursors are, with one call for each node. A
 * report may be wrong by what is appended meanwhile. (`findHighWatermark` asks for one partition, until it is certain.)
 *
 * @module
 */

import { bool, list, orNull, string, struct, u32, u64 } from "../../../world/mod.ts";
import { openSegmentOf } from "../../metadata/mod.ts";
import { type TransactionSummary, transactionSummary } from "../../replication/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import type { Routes } from "../routing/routes.ts";

/** Partitions in one call. */
const PARTITIONS_MAX = 10_000;
/** A report doesn't wait longer for a node, milliseconds. */
const TIMEOUT_MS = 2000;

/** What a leader tells of a partition. */
export interface PartitionEnd {
  /** The offset of the next message to come. */
  readonly next: number;
  /** The offset of its shared cursor. */
  readonly cursor: number;
  /** The number of its open segment. */
  readonly segment: number;
  /** What is undecided and aborted at `next`. */
  readonly transactions: TransactionSummary;
  /** Whether the leader has a lease, and has not closed the segment. */
  readonly mayBeEnd: boolean;
}

/** Names partitions. The answer for one is `null` if the node doesn't lead it. */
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
            transactions: transactionSummary,
            mayBeEnd: bool,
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

/** Where the partitions end. Those whose leader doesn't answer are missing. */
export async function findEndOffsets(
  routes: Routes,
  partitions: Iterable<string>,
): Promise<Map<string, PartitionEnd>> {
  const byLeader = Map.groupBy(partitions, (name) => {
    const known = routes.partitionNow(name);
    return known && openSegmentOf(known).leader;
  });
  byLeader.delete(undefined);
  const ends = new Map<string, PartitionEnd>();
  await Promise.all([...byLeader].map(async ([leader, names]) => {
    for (let start = 0; start < names.length; start += PARTITIONS_MAX) {
      const some = names.slice(start, start + PARTITIONS_MAX);
      const found = leader === routes.nodeId
        ? localEndOffsets(routes, some)
        : await END_OFFSETS_RPC.partitionEndOffsets.call(routes.peers, leader!, some).catch(() =>
          null
        );
      if (found === null) return; // it doesn't answer the next call, either
      for (const [i, end] of found.entries()) if (end !== null) ends.set(some[i]!, end);
    }
  }));
  return ends;
}

/** Answers for the partitions that this node leads. */
export function localEndOffsets(routes: Routes, names: readonly string[]): (PartitionEnd | null)[] {
  return names.map((name) => {
    const known = routes.partitionNow(name);
    const led = routes.segments.led(name);
    const isOpen = known !== undefined && led?.number === openSegmentOf(known).number;
    if (!isOpen) return null;
    const { highWatermark: next, cursorOffset: cursor, number: segment, transactions } = led;
    return { next, cursor, segment, transactions, mayBeEnd: led.writer.mayBeEnd };
  });
}
