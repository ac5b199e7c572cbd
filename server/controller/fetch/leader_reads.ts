/**
 * Reads an open segment on its leader. Only the leader has the current high watermark, so only it
 * can report the end of the partition or an offset out of range. Offsets in this module are
 * partition offsets.
 *
 * @module
 */

import { OffsetOutOfRangeError, UnavailableError } from "../../common/mod.ts";
import { commonEndOf, openSegmentOf } from "../../metadata/mod.ts";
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

/** Served by `wait/watermark_watcher.ts`, because the read may be a long poll. */
export const LEADER_READ_RPC = defineService("partitions", {
  readOpen: rpc({ request: binary(readOpenRequest), response: readOpenResponse }),
});

/** Returns the partition's high watermark, confirmed by its leader. */
export async function findHighWatermark(routes: Routes, partition: string): Promise<number> {
  return (await findWatermarks(routes, partition)).highWatermark;
}

/** Returns the confirmed high watermark and the transaction state at that offset. */
export function findWatermarks(routes: Routes, partition: string): Promise<Watermarks> {
  return routes.callLeader(partition, (open, timeoutMs) => {
    const emptyRead = { offset: open.baseOffset, count: 0, maxBytes: 0, waitMs: 0 };
    const request = { partition, segment: open.number, ...emptyRead };
    return readFromLeader(routes, request, { leader: open.leader, timeoutMs });
  }, { isRead: true });
}

/**
 * Reads the view's open segment from its leader. Returns `"stale"` if the segment has since been
 * sealed.
 */
export function queryLeader(
  routes: Routes,
  { open: segment, partition: { name: partition } }: PartitionView,
  spec: FetchSpec,
): Promise<OpenSegmentRecords | "stale"> {
  return routes.callLeader<OpenSegmentRecords | "stale">(partition, async (open, timeoutMs) => {
    if (open !== segment) return "stale";
    return await readFromLeader(
      routes,
      { partition, segment: open.number, ...spec, waitMs: 0 },
      { leader: open.leader, timeoutMs },
    );
  }, { isRead: true });
}

async function readFromLeader(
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
 * Reads a segment that this node leads, for a local client or another node. Returns `null` if this
 * node is not the leader or can't confirm its leadership. Committed messages can be read without a
 * lease, because they stay committed. Reporting the end of the partition requires confirmation by a
 * majority.
 *
 * @throws {OffsetOutOfRangeError}
 */
export async function readAsLeader(
  routes: Routes,
  request: ReadOpenRequest,
): Promise<OpenSegmentRecords | null> {
  const led = ledBy(routes, request);
  if (led === null) return null;
  // The confirmation may take seconds. If messages arrive in the meantime, return them without
  // waiting for it.
  const readsAtEnd = () => request.count === 0 || request.offset >= leaderEndOffsetOf(led, request);
  if (readsAtEnd()) {
    const isEnd = await led.writer.confirmHighWatermark(readsAtEnd);
    if (ledBy(routes, request) !== led || (!isEnd && readsAtEnd())) return null;
  }
  return await readLeaderSegment(routes, led, request);
}

/**
 * Reads committed messages from a segment that this node leads. It stops at the high watermark,
 * because a failover may truncate the records beyond it.
 *
 * If the local disk is slow, the followers may have committed and served messages that the leader
 * hasn't written yet. The reported high watermark still includes them.
 */
export async function readLeaderSegment(
  routes: Routes,
  led: OpenSegment,
  request: ReadOpenRequest,
): Promise<OpenSegmentRecords> {
  const { offset, count, maxBytes } = request;
  const { highWatermark, transactions } = led;
  // An offset beyond the high watermark is out of range, with one exception. ⛔ When a mirror
  // discards a topic and copies it again, consumers of the old copy are ahead of the new one. They
  // must wait, because an error would reset their position (rule MR14 in docs/internals/mirror.md).
  // So no offset is rejected until the new copy reaches `commonEndOf()`, the offset up to which the
  // old copy agreed with the source.
  if (
    offset > highWatermark && highWatermark >= commonEndOf(routes.partitionNow(request.partition))
  ) {
    throw new OffsetOutOfRangeError(
      `offset ${offset} is beyond the high watermark ${highWatermark} of ${request.partition}`,
    );
  }
  const requested = Math.min(count, leaderEndOffsetOf(led, request) - offset);
  if (requested <= 0) {
    return { highWatermark, transactions, bytes: NO_BYTES, count: 0, firstOffset: offset };
  }
  const first = offset - led.baseOffset;
  const readLocalLog = async () => {
    const count = Math.min(requested, led.readableEndOffset - offset);
    if (count <= 0) {
      throw new UnavailableError(
        `offset ${offset} of ${request.partition} is not yet written to the local disk`,
      );
    }
    return await readFromDisk(routes, { log: led.writer.log, offset: first, count, maxBytes });
  };
  const { firstOffset, ...entries } = await readLocalLog().catch(() => {
    // Fall back to the other replicas.
    const { partition, segment } = request;
    const limits = { count: requested, maxBytes };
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

/** Returns the request's segment if it is open and this node leads it, or else `null`. */
export function ledBy(routes: Routes, request: ReadOpenRequest): OpenSegment | null {
  const led = routes.segments.leaderSegment(request.partition);
  if (led?.number !== request.segment) return null;
  const info = routes.partitionNow(request.partition);
  return info && openSegmentOf(info).number === request.segment ? led : null;
}

/** Returns the leader's high watermark or last stable offset, depending on the isolation level. */
export function leaderEndOffsetOf(led: OpenSegment, { isUncommitted }: Isolation): number {
  return isUncommitted ? led.highWatermark : led.lastStableOffset;
}
