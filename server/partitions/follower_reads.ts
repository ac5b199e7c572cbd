/**
 * Reads from this node's own replica, for a consumer in this node's zone.
 *
 * The leader commits with a majority, so a follower often learns of a commit a moment before it has written the entries.
 * The same holds for a seal. The read waits for the entries, since the other replicas are in other zones.
 *
 * @module
 */

import { OutOfRangeError } from "../../storage/mod.ts";
import { UnavailableError } from "../common/mod.ts";
import type { PartitionInfo, SegmentInfo } from "../metadata/mod.ts";
import { NotYetError, targetOf } from "../replication/mod.ts";
import { endFor, type PartitionView } from "./routing/committed_reads.ts";
import type { FetchSpec } from "./fetch_router.ts";
import type { OpenEntries } from "./routing/messages.ts";
import { readReplica } from "./partition_reader.ts";
import type { Routes } from "./routing/routes.ts";

/** Maximum time that reads wait for a replica that is behind, milliseconds. Then they read from another node. */
export const FOLLOWER_LAG_MS_MAX = 1000;
/** An impatient read waits only for this long, milliseconds. Then its request goes on with the other partitions. */
const IMPATIENT_MS_MAX = 4;
/** Bounds of the pause between two attempts, milliseconds. It grows with the lag. */
const RETRY_MS = { min: 1, max: 50 } as const;

/**
 * Reads the open segment from this node's replica. ⛔ It reads only up to the view's committed end: a recovery may cut what
 * the replica holds after that.
 *
 * @throws {UnavailableError} if the replica doesn't have the offset yet.
 */
export async function readOwnReplica(
  routes: Routes,
  view: PartitionView,
  spec: FetchSpec,
): Promise<OpenEntries> {
  const { end, open: { baseOffset, number: segment }, partition, transactions } = view;
  const count = Math.min(spec.count, endFor(view, spec) - spec.offset);
  const place = { partition: partition.name, segment, offset: spec.offset - baseOffset };
  const request = { ...place, count, maxBytes: spec.maxBytes };
  const entries = await readReplica(routes.segments, request, routes.buffers);
  return { ...entries, firstOffset: baseOffset + entries.firstOffset, end, transactions };
}

/**
 * Repeats `read` until this node's replica of the segment has the reader's offset. Returns `null` if the replica stays
 * behind, or can't be read.
 *
 * @throws {NotYetError} if the reader is impatient.
 */
export async function awaitOwnReplica<T>(
  routes: Routes,
  { partition, segment, spec }: { partition: PartitionInfo; segment: SegmentInfo; spec: FetchSpec },
  read: () => Promise<T>,
): Promise<T | null> {
  const followed = routes.followed.of(partition), target = targetOf(partition.name, segment);
  for (;;) {
    try {
      return await read();
    } catch (error) {
      // A log refuses an offset that it has accepted and not written yet as out of range.
      if (!(error instanceof UnavailableError || error instanceof OutOfRangeError)) return null;
    }
    const localEnd = segment.baseOffset + routes.segments.heldEntries(target);
    const lagMs = followed.lagMs({ offset: spec.offset, localEnd, nowMs: routes.nowMs() });
    if (lagMs >= FOLLOWER_LAG_MS_MAX) return null;
    const pauseMs = Math.min(Math.max(lagMs / 2, RETRY_MS.min), RETRY_MS.max);
    const retry = new Promise<void>((resolve) => routes.after(pauseMs, resolve));
    if (spec.isImpatient && lagMs >= IMPATIENT_MS_MAX) throw new NotYetError(retry);
    await retry;
  }
}
