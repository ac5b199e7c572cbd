/**
 * Reads from the local replica for a consumer in the same zone.
 *
 * A commit needs only a majority, so a follower often learns of a commit or a seal shortly before it has written the
 * messages. The read waits for that write, because reading from another replica would cause cross-zone traffic.
 *
 * @module
 */

import { UnavailableError } from "../../common/mod.ts";
import type { PartitionInfo, SegmentInfo } from "../../metadata/mod.ts";
import { WouldBlockError } from "../../replication/mod.ts";
import type { LocatedMessages } from "../cache/mod.ts";
import type { BlockingMode, ReadRequest } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import { readLocalReplica } from "./segment_reads.ts";

/** Maximum time to wait for a lagging replica before reading from another node, in milliseconds. */
export const FOLLOWER_LAG_MS_MAX = 1000;
/** Maximum wait of a non-blocking read, in milliseconds. After that, the fetch continues with its other partitions. */
const NON_BLOCKING_LAG_MS_MAX = 4;
/** Bounds of the retry backoff, in milliseconds. The backoff grows with the lag. */
const RETRY_MS = { min: 1, max: 50 } as const;

/**
 * Reads the local replica as soon as it has the requested offset. Returns `null` if the replica doesn't catch up in
 * time or can't be read.
 *
 * @throws {WouldBlockError} if the read is non-blocking and would have to wait.
 */
export async function awaitLocalReplica(
  routes: Routes,
  { partition, segment }: { partition: PartitionInfo; segment: SegmentInfo },
  request: ReadRequest & BlockingMode,
): Promise<LocatedMessages | null> {
  const followed = routes.followed.of(partition), offset = segment.baseOffset + request.offset;
  for (;;) {
    try {
      return await readLocalReplica(routes, request);
    } catch (error) {
      if (!(error instanceof UnavailableError)) return null;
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
