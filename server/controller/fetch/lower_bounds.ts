/**
 * Replaces the watermarks that a non-leader knows with those of the leader, before a fetch reports
 * them.
 *
 * The local values are lower bounds: without a live replica, they omit the whole open segment.
 * ⛔ Clients treat a lag of 0 as "all records are read" (KIP-695), so only the leader's response may
 * produce it.
 *
 * @module
 */

import { RANK, withLimit } from "../../common/mod.ts";
import { leaderEpochOf, openSegmentOf, type PartitionInfo } from "../../metadata/mod.ts";
import type { Watermarks } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import { lastStableOffsetOf, viewOf } from "../routing/watermarks.ts";
import { findEndOffsets } from "./end_offsets.ts";
import type { ConsumerPosition, ReportedOffsets } from "./visible_batches.ts";

/** Time for which a leader's response also serves consumers that are behind it, in milliseconds. */
const WATERMARK_AGE_MS_MAX = 250;
/** Maximum time for which records wait for the leader's response, in milliseconds. */
export const WATERMARK_WAIT_MS_MAX = 250;

/** A partition in a fetch response whose watermarks come from local state. */
export interface LowerBound {
  /** The consumer's position after the response, with the leader epoch of the read. */
  readonly position: ConsumerPosition;
  readonly reported: ReportedOffsets;
}

/**
 * Updates the watermarks that a fetch is about to report (`reported` of each item), which may be
 * too low on a non-leader. It asks the leaders where necessary, with at most one RPC each. Without
 * a leader's confirmation, the watermarks are set beyond the consumer's position, so that it
 * doesn't conclude that it has read everything. Never rejects.
 */
export async function raiseLowerBounds(
  routes: Routes,
  bounds: readonly LowerBound[],
): Promise<void> {
  const { clock } = routes;
  const outdated = new Set<PartitionInfo>();
  const confirmed = new Set<string>();
  await forEachBound(routes, bounds, (bound) => {
    const info = raiseToKnown(routes, bound);
    if (info === null) return;
    const ageMs = clock.nowMs() - routes.followed.of(info).refreshedMs;
    if (isAtEnd(bound) || ageMs > WATERMARK_AGE_MS_MAX) outdated.add(info);
  });
  if (outdated.size > 0) {
    const refresh = refreshWatermarks(routes, { partitions: outdated, confirmed });
    await withLimit(clock, WATERMARK_WAIT_MS_MAX, refresh);
  }
  await forEachBound(routes, bounds, (bound) => {
    const { position: { isUncommitted, offset, partition }, reported } = bound;
    if (raiseToKnown(routes, bound) !== null && confirmed.has(partition)) return;
    reported.highWatermark = Math.max(reported.highWatermark, offset + 1);
    if (!isUncommitted) reported.lastStableOffset = Math.max(reported.lastStableOffset, offset + 1);
  });
}

/** Returns the highest watermarks that this node knows. */
export function knownWatermarksOf(routes: Routes, partition: PartitionInfo): Watermarks {
  return routes.followed.of(partition).extend(viewOf(routes, partition));
}

/**
 * Updates the known watermarks from the leaders. Adds each partition to `confirmed` when its leader
 * responds.
 */
export async function refreshWatermarks(
  routes: Routes,
  { confirmed, partitions }: { partitions: Iterable<PartitionInfo>; confirmed?: Set<string> },
): Promise<void> {
  const sentMs = routes.clock.nowMs();
  const byLeader = Map.groupBy(partitions, (info) => openSegmentOf(info).leader);
  await Promise.all(Array.from(byLeader, async ([leader, infos]) => {
    if (leader !== routes.nodeId && routes.rankOf(leader) > RANK.withdrawn) return;
    // Skip a partition with an overdue request, so that a stalled leader doesn't delay every fetch.
    const queried = infos.map((info) => ({ name: info.name, followed: routes.followed.of(info) }))
      .filter(({ followed }) =>
        sentMs < (followed.refreshingSinceMs ?? sentMs) + WATERMARK_WAIT_MS_MAX
      );
    for (const { followed } of queried) followed.refreshingSinceMs ??= sentMs;
    const ends = await findEndOffsets(routes, queried.map(({ name }) => name));
    for (const { followed, name } of queried) {
      const end = ends.get(name);
      followed.refreshingSinceMs = null;
      if (end?.segment !== followed.number) continue;
      followed.learn({ highWatermark: end.next, transactions: end.transactions });
      if (!end.isActiveLeader) continue;
      followed.refreshedMs = routes.clock.nowMs();
      confirmed?.add(name);
    }
  }));
}

/** Yields regularly, because a request can list 100,000 partitions. */
async function forEachBound(
  { clock: { scheduler } }: Routes,
  bounds: readonly LowerBound[],
  visit: (bound: LowerBound) => void,
): Promise<void> {
  for (const [steps, bound] of bounds.entries()) {
    if (steps > 0 && scheduler.isTimeUp) await scheduler.nextAfter(steps);
    visit(bound);
  }
}

/**
 * Raises `reported` to the highest watermarks that this node knows. Returns the partition, or
 * `null` if the leader epoch of the read has ended.
 */
function raiseToKnown(routes: Routes, { position, reported }: LowerBound): PartitionInfo | null {
  const info = routes.partitionNow(position.partition);
  if (info === undefined || leaderEpochOf(info) !== position.leaderEpoch) return null;
  const known = knownWatermarksOf(routes, info);
  reported.highWatermark = Math.max(reported.highWatermark, known.highWatermark);
  reported.lastStableOffset = Math.max(reported.lastStableOffset, lastStableOffsetOf(known));
  return info;
}

function isAtEnd({ position: { isUncommitted, offset }, reported }: LowerBound): boolean {
  return offset >= (isUncommitted ? reported.highWatermark : reported.lastStableOffset);
}
