/**
 * Reads an open segment at its leader. Only the leader knows the high watermark, so only it can say that there is nothing
 * more, or that an offset is out of range. Offsets count from the partition's beginning here.
 *
 * @module
 */

import { OffsetOutOfRangeError, UnavailableError } from "../../common/mod.ts";
import { openSegmentOf } from "../../metadata/mod.ts";
import type { OpenSegment } from "../../replication/mod.ts";
import { binary, defineService, rpc } from "../../rpc/mod.ts";
import { readFromDisk } from "../cache/mod.ts";
import {
  type Isolation,
  type OpenSegmentRecords,
  type ReadOpenRequest,
  readOpenRequest,
  readOpenResponse,
  type Watermarks,
} from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import type { PartitionView } from "../routing/watermarks.ts";
import type { FetchSpec } from "./fetch_spec.ts";
import { readSegment } from "./segment_reads.ts";

const NO_BYTES = new Uint8Array(0);

/** A read may wait for records, so `wait/watermark_watcher.ts` serves it. */
export const LEADER_READ_RPC = defineService("partitions", {
  readOpen: rpc({ request: binary(readOpenRequest), response: readOpenResponse }),
});

/** Returns the offset after the partition's last committed entry, as its leader confirms it. */
export async function findHighWatermark(routes: Routes, partition: string): Promise<number> {
  return (await findWatermarks(routes, partition)).highWatermark;
}

/** Returns the confirmed high watermark, with the transactions that are open or aborted there. */
export function findWatermarks(routes: Routes, partition: string): Promise<Watermarks> {
  return routes.callLeader(partition, (open, timeoutMs) => {
    const nothing = { offset: open.baseOffset, count: 0, maxBytes: 0, waitMs: 0 };
    const request = { partition, segment: open.number, ...nothing };
    return sendToLeader(routes, request, { leader: open.leader, timeoutMs });
  }, { isRead: true });
}

/** Reads the view's open segment at its leader. `"stale"`: it was sealed meanwhile. */
export function askLeader(
  routes: Routes,
  { open: segment, partition: { name: partition } }: PartitionView,
  spec: FetchSpec,
): Promise<OpenSegmentRecords | "stale"> {
  return routes.callLeader<OpenSegmentRecords | "stale">(partition, async (open, timeoutMs) => {
    if (open !== segment) return "stale";
    return await sendToLeader(routes, { partition, segment: open.number, ...spec, waitMs: 0 }, {
      leader: open.leader,
      timeoutMs,
    });
  }, { isRead: true });
}

async function sendToLeader(
  routes: Routes,
  request: ReadOpenRequest,
  { leader, timeoutMs }: { leader: number; timeoutMs: number },
): Promise<OpenSegmentRecords | null> {
  if (leader === routes.nodeId) return await readAsLeader(routes, request);
  const entries = await LEADER_READ_RPC.readOpen.call(routes.peers, leader, request, { timeoutMs });
  routes.zones.countReceived(leader, entries?.bytes.length ?? 0);
  return entries;
}

/**
 * Reads an open segment that this node leads, for its own clients or for another node. Returns `null` if it doesn't
 * lead the segment (any more), or can't tell. Committed entries stay committed, so they can be read without a lease.
 * But a majority must confirm the high watermark before the leader reports it.
 *
 * @throws {OffsetOutOfRangeError}
 */
export async function readAsLeader(
  routes: Routes,
  request: ReadOpenRequest,
): Promise<OpenSegmentRecords | null> {
  const led = ledBy(routes, request);
  if (led === null) return null;
  // Entries that come while it asks are returned without the answer: that may take seconds.
  const isAboutEnd = () => request.count === 0 || request.offset >= leaderEndOffsetOf(led, request);
  if (isAboutEnd()) {
    const isEnd = await led.writer.confirmHighWatermark(isAboutEnd);
    if (ledBy(routes, request) !== led || (!isEnd && isAboutEnd())) return null;
  }
  return await readLeaderSegment(routes, led, request);
}

/**
 * Reads the leader's log up to the high watermark. A recovery may truncate what it holds after that.
 *
 * If this node's disk is slow, other replicas may have returned entries already that it has not written yet. Nobody may
 * be told that the partition ends before those.
 */
export async function readLeaderSegment(
  routes: Routes,
  led: OpenSegment,
  request: ReadOpenRequest,
): Promise<OpenSegmentRecords> {
  const { offset, count, maxBytes } = request;
  const { highWatermark, transactions } = led;
  if (offset > highWatermark) {
    throw new OffsetOutOfRangeError(
      `${offset} is beyond ${highWatermark}, which is the next one to come in ${request.partition}`,
    );
  }
  const wanted = Math.min(count, leaderEndOffsetOf(led, request) - offset);
  if (wanted <= 0) {
    return { highWatermark, transactions, bytes: NO_BYTES, count: 0, firstOffset: offset };
  }
  const first = offset - led.baseOffset;
  const readOwnLog = async () => {
    const count = Math.min(wanted, led.readableEndOffset - offset);
    if (count <= 0) throw new UnavailableError("the entries are on their way to this node's disk");
    return await readFromDisk(routes, { log: led.writer.log, offset: first, count, maxBytes });
  };
  const { firstOffset, ...entries } = await readOwnLog().catch(() => {
    // Other replicas have the entries, too.
    const { partition, segment } = request;
    const limits = { count: wanted, maxBytes };
    return readSegment(routes, led, { partition, segment, offset: first, ...limits });
  });
  const known = highWatermark - led.baseOffset;
  routes.segments.emitterOf(request)?.({
    kind: "read",
    offset: firstOffset,
    known,
    batch: entries,
  });
  return { highWatermark, transactions, ...entries, firstOffset: led.baseOffset + firstOffset };
}

/** The request's segment, if it is open and this node leads it. */
export function ledBy(routes: Routes, request: ReadOpenRequest): OpenSegment | null {
  const led = routes.segments.led(request.partition);
  if (led?.number !== request.segment) return null;
  const known = routes.partitionNow(request.partition);
  return known && openSegmentOf(known).number === request.segment ? led : null;
}

/** Where a partition that this node leads ends at a reader's isolation level. */
export function leaderEndOffsetOf(led: OpenSegment, { isUncommitted }: Isolation): number {
  return isUncommitted ? led.highWatermark : led.lastStableOffset;
}
