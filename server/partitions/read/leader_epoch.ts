/**
 * Validates the leader epochs that clients send, and looks up the end offset of an epoch. Each segment is one leader
 * epoch, identified by the segment number.
 *
 * @module
 */

import { FencedLeaderEpochError, UnknownLeaderEpochError } from "../../common/mod.ts";
import {
  lastNumberOf,
  logStartOffsetOf,
  openSegmentOf,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import { findHighWatermark } from "./leader_reads.ts";
import { segmentsIn } from "./folded_segments.ts";
import type { Routes } from "../routing/routes.ts";

/**
 * Validates a client's leader epoch. Returns `undefined` synchronously in the common case that it is valid. If it
 * appears invalid, this function refreshes metadata before rejecting it.
 *
 * An old epoch is not an error, because any node can serve any request. The exception is an epoch from before the topic
 * was re-created, which means that the client's offsets refer to the deleted topic.
 *
 * @throws {FencedLeaderEpochError | UnknownLeaderEpochError | UnknownTopicError}
 */
export function checkLeaderEpoch(
  routes: Routes,
  partition: string,
  leaderEpoch: number,
): Promise<void> | undefined {
  const info = routes.partitionNow(partition);
  const isValid = info !== undefined && leaderEpoch >= info.topicEpoch &&
    leaderEpoch <= openSegmentOf(info).number;
  return isValid ? undefined : recheck(routes, partition, leaderEpoch);
}

async function recheck(routes: Routes, partition: string, leaderEpoch: number): Promise<void> {
  await routes.refresh(`leader epoch ${leaderEpoch} of ${partition} is unknown on this node`);
  const info = await routes.mustFindPartition(partition);
  if (leaderEpoch < info.topicEpoch) {
    throw new FencedLeaderEpochError(
      `leader epoch ${leaderEpoch} of ${partition} belongs to a deleted topic of the same name`,
    );
  }
  const { number } = openSegmentOf(info);
  if (leaderEpoch > number) {
    throw new UnknownLeaderEpochError(
      `leader epoch ${leaderEpoch} of ${partition} is newer than the current epoch ${number}`,
    );
  }
}

/** The end offset of a leader epoch. */
export interface EpochEnd {
  /**
   * The requested epoch, or the latest earlier one that has messages or ends a folded range. -1 if the requested epoch
   * doesn't exist yet.
   */
  readonly leaderEpoch: number;
  /** The epoch's exclusive end offset, or -1 if the epoch doesn't exist yet. */
  readonly endOffset: number;
}

/**
 * Returns the end offset of an epoch: the start of the next epoch, or the log start offset if the epoch was deleted.
 * ⛔ The end of the current epoch must come from the leader.
 *
 * @throws the errors of `findHighWatermark()`.
 */
export async function routeEpochEnd(
  routes: Routes,
  partition: string,
  leaderEpoch: number,
): Promise<EpochEnd> {
  let info = await routes.mustFindPartition(partition);
  if (leaderEpoch > openSegmentOf(info).number) {
    await routes.refresh(`leader epoch ${leaderEpoch} of ${partition} is unknown on this node`);
    info = await routes.mustFindPartition(partition);
  }
  const open = openSegmentOf(info);
  if (leaderEpoch > open.number) return { leaderEpoch: -1, endOffset: -1 };
  if (leaderEpoch === open.number) {
    const endOffset = await findHighWatermark(routes, partition);
    // If the segment was sealed in the meantime, `endOffset` belongs to a later epoch.
    info = await routes.mustFindPartition(partition);
    if (openSegmentOf(info) !== open) return await routeEpochEnd(routes, partition, leaderEpoch);
    if (endOffset > open.baseOffset) return { leaderEpoch, endOffset };
  }
  // Most epochs without messages have no segment in metadata.
  const hasMessages = ({ count, number }: SegmentInfo) => number <= leaderEpoch && (count ?? 0) > 0;
  let last: SegmentInfo | undefined;
  for (const entry of info.segments.filter(hasMessages).reverse()) {
    // An idle consumer repeats this request after each new epoch. If the epoch ends a folded range (see
    // `metadata/folds.ts`), respond without reading the range's manifest from the bucket.
    last = lastNumberOf(entry) <= leaderEpoch
      ? entry
      : [...await segmentsIn(routes, { partition: info, entry })].findLast(hasMessages);
    if (last !== undefined) break;
  }
  const firstOffset = logStartOffsetOf(info);
  if (last === undefined) return { leaderEpoch, endOffset: firstOffset }; // all were deleted
  return {
    leaderEpoch: lastNumberOf(last),
    endOffset: Math.max(last.baseOffset + last.count!, firstOffset),
  };
}
