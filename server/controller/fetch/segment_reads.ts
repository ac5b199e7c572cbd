/**
 * Reads one segment from the nearest source: the local replica, a peer or the bucket. Offsets in
 * this module are relative to the segment. ⛔ The caller must ensure that all requested messages are
 * committed.
 *
 * @module
 */

import { OutOfRangeError } from "../../../storage/mod.ts";
import { sleep, suggestCommand } from "../../../world/mod.ts";
import {
  errorCodeOf,
  READ_BYTES_MAX,
  RemoteCorruptionError,
  REQUEST_TIMEOUT_MS,
  UnavailableError,
} from "../../common/mod.ts";
import { type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import {
  logNameOf,
  openStoredLog,
  readMessagesBefore,
  WouldBlockError,
} from "../../replication/mod.ts";
import {
  binary,
  defineService,
  type Endpoints,
  RemoteError,
  type ResponseMemory,
  rpc,
  serve,
} from "../../rpc/mod.ts";
import {
  type LocatedMessages,
  readFromDisk,
  readFromPeer,
  type RequestedMessages,
} from "../cache/mod.ts";
import {
  type BlockingMode,
  type ReadRequest,
  readRequest,
  readResponse,
} from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";

/** Maximum time that a consumer in this zone waits for a lagging local replica, in milliseconds. */
export const FOLLOWER_LAG_MS_MAX = 1000;
/**
 * How long a read on behalf of another node waits for the local replica to catch up, in
 * milliseconds. It is shorter than a consumer's wait ({@link FOLLOWER_LAG_MS_MAX}), because the
 * requesting node may have another replica nearby to try.
 */
const PEER_LAG_MS_MAX = 100;
/** The limit for a non-blocking read. After that, the fetch continues with its other partitions. */
const NON_BLOCKING_LAG_MS_MAX = 4;
/**
 * Bounds of the interval between reads of a lagging replica, in milliseconds. It grows with the
 * lag.
 */
const RETRY_MS = { min: 1, max: 50 } as const;

/** Reads the replica of another node. */
export const SEGMENT_READ_RPC = defineService("partitions", {
  read: rpc({ request: binary(readRequest), response: readResponse }),
});

/** Serves {@link SEGMENT_READ_RPC}. */
export function serveSegmentReads(routes: Routes): Endpoints {
  return serve(SEGMENT_READ_RPC, {
    read: (request) => awaitLocalReplica(routes, request, PEER_LAG_MS_MAX),
  });
}

/**
 * Reads the local replica as soon as it has the requested offset. A commit needs only a majority,
 * so a replica often writes a message shortly after the commit. Reading from another replica
 * instead could cause cross-zone traffic.
 *
 * The wait is measured per replica, not per read. Once the replica has lagged for `lagMsMax`,
 * further reads fail at once instead of each waiting that long.
 *
 * @throws {UnavailableError} if the replica doesn't catch up in time.
 * @throws {WouldBlockError} if the read is non-blocking and would have to wait.
 */
export async function awaitLocalReplica(
  routes: Routes,
  request: ReadRequest & BlockingMode,
  lagMsMax: number,
): Promise<LocatedMessages> {
  for (const startMs = routes.clock.nowMs();;) {
    try {
      return await readLocalReplica(routes, request);
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      const localEnd = routes.segments.localMessageCount(request);
      const nowMs = routes.clock.nowMs();
      const missing = { offset: request.offset, localEnd, nowMs };
      // Other readers can restart the shared measurement, so this read's own wait counts too.
      const lagMs = Math.max(routes.followed.lagMs(logNameOf(request), missing), nowMs - startMs);
      if (lagMs >= lagMsMax) throw error;
      const pauseMs = Math.min(Math.max(lagMs / 2, RETRY_MS.min), RETRY_MS.max);
      const retry = sleep(routes.clock, pauseMs);
      if (request.isNonBlocking && lagMs >= NON_BLOCKING_LAG_MS_MAX) {
        throw new WouldBlockError(retry);
      }
      await retry;
    }
  }
}

/** An open segment and its replica set. */
interface OpenReplicaSet {
  readonly number: number;
  readonly replicas: readonly number[];
  readonly count?: undefined;
  readonly stored?: undefined;
}

/** Tries the local replica, then each other replica, then the bucket. */
export async function readSegment(
  routes: Routes,
  segment: OpenReplicaSet | SegmentInfo,
  request: ReadRequest & BlockingMode,
): Promise<LocatedMessages> {
  const { replicas } = segment;
  try {
    if (replicas.length > 0 || !segment.stored) {
      return await readAnyReplica(routes, segment, request);
    }
  } catch (error) {
    const moved = segment.count ? await movedSegment(routes, { request, replicas, error }) : null;
    if (moved !== null) return await readSegment(routes, moved, request);
    // The segment may have been offloaded in the meantime.
    if (!segment.stored || routes.segments.storedLogs === undefined) throw error;
  }
  return await readFromBucket(routes, segment, request);
}

async function readAnyReplica(
  routes: Routes,
  segment: OpenReplicaSet | SegmentInfo,
  request: ReadRequest,
): Promise<LocatedMessages> {
  let failure: unknown = null;
  if (segment.replicas.includes(routes.nodeId)) {
    try {
      return await readLocalReplica(routes, request);
    } catch (error) {
      failure = error;
    }
  }
  const readRange = (range: RequestedMessages, memory?: ResponseMemory) =>
    callReplicas(routes, { segment, memory, failure }, { ...request, ...range });
  const { count = null } = segment;
  // Open segments are not cached, because a prefetch could read past the high watermark.
  if (count === null) return await readRange(request);
  return await readFromPeer(routes, { logName: logNameOf(request), count, readRange }, request);
}

/**
 * Reads the local replica, for a local client or another node.
 *
 * @throws {UnavailableError} if there is no local replica, or it doesn't have the offset yet.
 */
export async function readLocalReplica(
  routes: Routes,
  request: ReadRequest,
): Promise<LocatedMessages> {
  const { segments } = routes;
  const log = segments.requireReplica(request);
  if (log.endOffset <= request.offset) {
    throw new UnavailableError(
      `the local replica of segment ${request.segment} of ${request.partition} is lagging: ` +
        `it has only ${log.endOffset} messages`,
    );
  }
  const { count, offset } = request;
  const maxBytes = Math.min(request.maxBytes, READ_BYTES_MAX);
  try {
    const entries = await readFromDisk(routes, { log, offset, count, maxBytes });
    if (entries.count > 0) {
      // A batch is committed atomically, so all of it is committed even if fewer messages were
      // requested.
      const known = Math.max(offset + count, entries.firstOffset + entries.count);
      const { firstOffset } = entries;
      segments.emitterOf(request)?.({ kind: "read", offset: firstOffset, known, batch: entries });
      return entries;
    }
    entries.release?.();
  } catch (error) {
    // A log reports an offset that is appended but not yet written as out of range.
    if (!(error instanceof OutOfRangeError) || offset < log.startOffset) throw error;
  }
  // A majority may have committed a message that the local disk hasn't written yet.
  throw new UnavailableError(
    `message ${offset} in segment ${request.segment} of ${request.partition} is not yet written to the local disk`,
  );
}

/** Tries each remote replica. `failure` is the error from the local replica, if any. */
async function callReplicas(
  { nodeId, peers, rankOf, zones }: Routes,
  { segment, memory, failure }: {
    segment: OpenReplicaSet | SegmentInfo;
    memory: ResponseMemory | undefined;
    failure: unknown;
  },
  request: ReadRequest,
): Promise<LocatedMessages> {
  if (segment.replicas.length === 0) {
    const state = suggestCommand("walrus cli state", [request.partition]);
    throw new RemoteCorruptionError(
      `segment ${segment.number} of ${request.partition} is lost because it was missing from the restored ` +
        `backup: seek past it (${state} shows its offsets)`,
    );
  }
  // Prefer the best rank, and then the local zone.
  const rank = (id: number) => 2 * rankOf(id) + Number(zones.isRemote(id));
  const others = segment.replicas.filter((id) => id !== nodeId).sort((a, b) => rank(a) - rank(b));
  const options = { timeoutMs: REQUEST_TIMEOUT_MS, memory };
  let rejection: RemoteError | undefined;
  for (const replica of others) {
    try {
      const entries = await SEGMENT_READ_RPC.read.call(peers, replica, request, options);
      const { bytes, count, firstOffset } = entries;
      zones.countReceived(replica, bytes.length);
      if (firstOffset <= request.offset && request.offset < firstOffset + count) return entries;
      failure = new Error(`node ${replica} did not return the requested offset ${request.offset}`);
    } catch (error) {
      failure = error;
      if (error instanceof RemoteError && errorCodeOf(error) === "unavailable") rejection = error;
    }
  }
  const replicaIds = segment.replicas.join(", ");
  throw new UnavailableError(
    `failed to read segment ${segment.number} of ${request.partition} from its replicas (${replicaIds}): ` +
      (failure as Error).message,
    { cause: rejection },
  );
}

async function readFromBucket(
  routes: Routes,
  known: SegmentInfo,
  request: ReadRequest & BlockingMode,
): Promise<LocatedMessages> {
  const { count, isNonBlocking, offset } = request;
  const log = openStoredLog(routes.segments.storedLogs, request, { isNonBlocking, known });
  const maxBytes = Math.min(request.maxBytes, READ_BYTES_MAX);
  let memory = {};
  const copy = (shared: Uint8Array) => {
    const { bytes, ...taken } = routes.buffers.copyOf(shared);
    memory = taken;
    return bytes;
  };
  const limits = { maxBytes, maxRecords: count };
  const { messages } = await readMessagesBefore(log, { offset, end: offset + count, limits, copy });
  return { ...messages, ...memory };
}

/**
 * Called after a read from `replicas` fails. Returns the segment's current metadata if its replica
 * set has changed, so that the read can be retried. The old node deletes a replica that was moved,
 * and may do so before this node learns of the move.
 */
async function movedSegment(
  routes: Routes,
  { error, replicas, request }: {
    request: ReadRequest;
    replicas: readonly number[];
    error: unknown;
  },
): Promise<SegmentInfo | null> {
  // If no node responded, a refresh would probably only delay the error.
  if (!(error instanceof Error && error.cause instanceof RemoteError)) return null;
  await routes.refresh("a segment read failed").catch(() => {});
  const partition = routes.partitionNow(request.partition);
  const segment = partition && segmentOf(partition, request.segment);
  if (segment?.generation !== (request.generation ?? 0)) return null;
  return segment.replicas.join() === replicas.join() ? null : segment;
}
