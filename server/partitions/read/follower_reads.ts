/**
 * Reads from this node's own replica, for a consumer in this node's zone.
 *
 * The leader commits with a majority, so a follower often learns of a commit a moment before it has written the entries.
 * The same holds for a seal. The read waits for the entries, since the other replicas are in other zones.
 *
 * @module
 */

import { OutOfRangeError } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import type { PartitionInfo, SegmentInfo } from "../../metadata/mod.ts";
import { WouldBlockError } from "../../replication/mod.ts";
import type { LocatedMessages } from "../cache/mod.ts";
import type { Patience, ReadRequest } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import { readLocalReplica } from "./segment_reads.ts";

/** Maximum time that reads wait for a replica that is behind, milliseconds. Then they read from another node. */
export const FOLLOWER_LAG_MS_MAX = 1000;
/** An impatient read waits only for this long, milliseconds. Then its request goes on with the other partitions. */
const NON_BLOCKING_LAG_MS_MAX = 4;
/** Bounds of the pause between two attempts, milliseconds. It grows with the lag. */
const RETRY_MS = { min: 1, max: 50 } as const;

/**
 * Reads the local replica as soon as it has the requested offset. Returns `null` if the replica stays behind, or can't be
 * read.
 *
 * @throws {WouldBlockError} if the reader is impatient.
 */
export async function awaitLocalReplica(
  routes: Routes,
  { partition, segment }: { partition: PartitionInfo; segment: SegmentInfo },
  request: ReadRequest & Patience,
): Promise<LocatedMessages | null> {
  const followed = routes.followed.of(partition), offset = segment.baseOffset + request.offset;
  for (;;) {
    try {
      return await readLocalReplica(routes, request);
    } catch (error) {
      // A log refuses an offset that it has accepted and not written yet as out of range.
      if (!(error instanceof UnavailableError || error instanceof OutOfRangeError)) return null;
    }
    const localEnd = segment.baseOffset + routes.segments.heldMessageCount(request);
    const lagMs = followed.lagMs({ offset, localEnd, nowMs: routes.nowMs() });
    if (lagMs >= FOLLOWER_LAG_MS_MAX) return null;
    const pauseMs = Math.min(Math.max(lagMs / 2, RETRY_MS.min), RETRY_MS.max);
    const retry = new Promise<void>((resolve) => routes.after(pauseMs, resolve));
    if (request.isNonBlocking && lagMs >= NON_BLOCKING_LAG_MS_MAX) throw new WouldBlockError(retry);
    await retry;
  }
}
