/**
 * Validates the leader epochs that clients send, and looks up the end offset of an epoch.
 * `metadata/leader_epochs.ts` defines the epochs.
 *
 * @module
 */

import { FencedLeaderEpochError, UnknownLeaderEpochError } from "../../common/mod.ts";
import {
  commonEndOf,
  endOfEarlierEpoch,
  type EpochEnd,
  leaderEpochOf,
  logStartOffsetOf,
  type PartitionInfo,
} from "../../metadata/mod.ts";
import { findHighWatermark } from "./leader_reads.ts";
import type { Routes } from "../routing/routes.ts";

/**
 * Validates a client's leader epoch, unless it is negative, and returns the current one. It is
 * synchronous in the common case that local metadata has the partition and the epoch is valid.
 *
 * @throws {FencedLeaderEpochError | UnknownLeaderEpochError | UnknownTopicError}
 */
export function checkLeaderEpoch(
  routes: Routes,
  partition: string,
  leaderEpoch: number,
): Promise<number> | number {
  const info = routes.partitionNow(partition);
  const known = info && leaderEpochOf(info);
  if (known !== undefined && (known === leaderEpoch || leaderEpoch < 0)) return known;
  return partitionAtLeast(routes, partition, leaderEpoch).then((found) => {
    const current = leaderEpochOf(found);
    if (leaderEpoch >= 0) requireLeaderEpoch(partition, { leaderEpoch, current });
    return current;
  });
}

/**
 * Throws unless the client's leader epoch is the current one. ⛔ A new epoch means that offsets may
 * have been reused for other messages. The error makes the client validate its position. Otherwise
 * it would skip the new messages at the offsets that it has already read.
 *
 * @throws {FencedLeaderEpochError | UnknownLeaderEpochError}
 */
export function requireLeaderEpoch(
  partition: string,
  { current, leaderEpoch }: { leaderEpoch: number; current: number },
): void {
  if (leaderEpoch === current) return;
  const what = `leader epoch ${leaderEpoch} of ${partition}`;
  throw leaderEpoch > current
    ? new UnknownLeaderEpochError(`${what} is newer than the current epoch ${current}`)
    : new FencedLeaderEpochError(
      `${what} has ended: the partition was restored, re-created or may have lost data`,
    );
}

/**
 * Returns the offset at which a leader epoch ends, but at least the log start offset. For the
 * current epoch, it asks the leader for the high watermark. A stale local value could be below the
 * consumer's position, which the consumer would take for a truncation.
 *
 * @throws the errors of `findHighWatermark()`.
 */
export async function routeEpochEnd(
  routes: Routes,
  partition: string,
  requested: number,
): Promise<EpochEnd> {
  let info = await partitionAtLeast(routes, partition, requested);
  // Epochs start at 1. A client sends 0 if a program has left the field unset, which implies no
  // truncation.
  const leaderEpoch = requested === 0 ? leaderEpochOf(info) : requested;
  if (leaderEpoch < 0 || leaderEpoch > leaderEpochOf(info)) {
    return { leaderEpoch: -1, endOffset: -1 };
  }
  if (leaderEpoch === leaderEpochOf(info)) {
    const endOffset = await findHighWatermark(routes, partition);
    // If the epoch has ended in the meantime, `endOffset` belongs to a later one.
    info = await routes.mustFindPartition(partition);
    if (leaderEpoch === leaderEpochOf(info)) {
      return { leaderEpoch, endOffset: Math.max(endOffset, commonEndOf(info)) };
    }
  }
  const end = endOfEarlierEpoch(info, leaderEpoch);
  return { ...end, endOffset: Math.max(end.endOffset, logStartOffsetOf(info)) };
}

/**
 * Returns the partition. Refreshes metadata first if the client knows a newer epoch than this node.
 */
async function partitionAtLeast(
  routes: Routes,
  partition: string,
  leaderEpoch: number,
): Promise<PartitionInfo> {
  const info = await routes.mustFindPartition(partition);
  if (leaderEpoch <= leaderEpochOf(info)) return info;
  await routes.refresh(`leader epoch ${leaderEpoch} of ${partition} is unknown on this node`);
  return await routes.mustFindPartition(partition);
}
