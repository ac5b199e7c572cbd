/**
 * Checks the leader epochs that clients know, and says where they end. An epoch is a segment, and its number the
 * segment's.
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
 * Returns nothing if this node knows the epoch, so that most requests wait for nothing. Otherwise it brings its
 * metadata up to date before it refuses one.
 *
 * An older epoch is no error: any node takes any request. But one from before the topic was re-created means that the
 * client's offsets belong to the deleted topic.
 *
 * @throws {FencedLeaderEpochError | UnknownLeaderEpochError | UnknownTopicError}
 */
export function checkLeaderEpoch(
  routes: Routes,
  partition: string,
  leaderEpoch: number,
): Promise<void> | undefined {
  const known = routes.partitionNow(partition);
  const isKnown = known !== undefined && leaderEpoch >= known.topicEpoch &&
    leaderEpoch <= openSegmentOf(known).number;
  return isKnown ? undefined : checkNow(routes, partition, leaderEpoch);
}

async function checkNow(routes: Routes, partition: string, leaderEpoch: number): Promise<void> {
  await routes.refresh(`leader epoch ${leaderEpoch} of ${partition} is not known here`);
  const known = await routes.mustFindPartition(partition);
  if (leaderEpoch < known.topicEpoch) {
    throw new FencedLeaderEpochError(
      `leader epoch ${leaderEpoch} of ${partition} is from before the topic was created again`,
    );
  }
  const { number } = openSegmentOf(known);
  if (leaderEpoch > number) {
    throw new UnknownLeaderEpochError(
      `leader epoch ${leaderEpoch} of ${partition} is after ${number}, which is the present one`,
    );
  }
}

/** Where a leader epoch ends. */
export interface EpochEnd {
  /**
   * The epoch that was asked for, or the last one before it that has messages or ends a folded range. -1: there was none so
   * far.
   */
  readonly leaderEpoch: number;
  /** The offset after its last message; -1 if there was no such epoch so far. */
  readonly endOffset: number;
}

/**
 * An epoch ends where the next one begins, and a trimmed one at the first offset that is left. ⛔ Only its leader knows
 * where the open one ends.
 *
 * @throws errors like `findHighWatermark`.
 */
export async function routeEpochEnd(
  routes: Routes,
  partition: string,
  leaderEpoch: number,
): Promise<EpochEnd> {
  let known = await routes.mustFindPartition(partition);
  if (leaderEpoch > openSegmentOf(known).number) {
    await routes.refresh(`leader epoch ${leaderEpoch} of ${partition} is not known here`);
    known = await routes.mustFindPartition(partition);
  }
  const open = openSegmentOf(known);
  if (leaderEpoch > open.number) return { leaderEpoch: -1, endOffset: -1 };
  if (leaderEpoch === open.number) {
    const endOffset = await findHighWatermark(routes, partition);
    // The segment may have been sealed meanwhile: then this is the end of a later one.
    known = await routes.mustFindPartition(partition);
    if (openSegmentOf(known) !== open) return await routeEpochEnd(routes, partition, leaderEpoch);
    if (endOffset > open.baseOffset) return { leaderEpoch, endOffset };
  }
  // Metadata has no segments for most epochs without messages.
  const hasMessages = ({ count, number }: SegmentInfo) => number <= leaderEpoch && (count ?? 0) > 0;
  let last: SegmentInfo | undefined;
  for (const entry of known.segments.filter(hasMessages).reverse()) {
    // An idle consumer asks for the end of a folded range after each new epoch. It must not depend on the bucket.
    last = lastNumberOf(entry) <= leaderEpoch
      ? entry
      : [...await segmentsIn(routes, { partition: known, entry })].findLast(hasMessages);
    if (last !== undefined) break;
  }
  const firstOffset = logStartOffsetOf(known);
  if (last === undefined) return { leaderEpoch, endOffset: firstOffset }; // all of them are trimmed
  return {
    leaderEpoch: lastNumberOf(last),
    endOffset: Math.max(last.baseOffset + last.count!, firstOffset),
  };
}
