/**
 * Fetches committed messages by offset, on any node. This is the entry point of the read path (see
 * `mod.ts`).
 *
 * A sealed segment is read from any source that has it. The open segment is read from the local
 * replica up to the locally known high watermark, and otherwise from the leader. By default, a
 * fetch stops at the last stable offset and filters aborted transactions (`read_committed`).
 *
 * @module
 */

import { type BufferLease, OffsetOutOfRangeError } from "../../common/mod.ts";
import {
  type FoldedRange,
  isFolded,
  leaderEpochOf,
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  recopyStartOf,
  requireRetained,
  segmentAt,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import { readTailBefore, requireManifest, WouldBlockError } from "../../replication/mod.ts";
import type { LocatedMessages } from "../cache/mod.ts";
import type {
  BlockingMode,
  Isolation,
  OpenSegmentRecords,
  ReadRequest,
  Watermarks,
} from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";
import {
  lastStableOffsetOf,
  type PartitionView,
  viewOf,
  visibleEndOffsetOf,
} from "../routing/watermarks.ts";
import { filterAborted } from "./aborted_records.ts";
import type { FetchedMessages, FetchSpec } from "./fetch_spec.ts";
import { leaderEndOffsetOf, queryLeader } from "./leader_reads.ts";
import {
  awaitLocalReplica,
  FOLLOWER_LAG_MS_MAX,
  readLocalReplica,
  readSegment,
} from "./segment_reads.ts";

const NO_BYTES = new Uint8Array(0);
/** Maximum size of a read that needs no slot of `ReadBuffers`, in bytes. */
const TAIL_BYTES_MAX = 128 * 1024;

/**
 * `"stale"` means that the segment was sealed or compacted during the read, so the fetch must be
 * retried.
 */
type SegmentResult = OpenSegmentRecords | "stale";

/**
 * Returns messages from one segment, starting at the given offset. The result is empty at the end
 * of the partition.
 *
 * @throws {OffsetOutOfRangeError | TopicRecreatedError | UnknownTopicError | UnavailableError}
 */
export function fetchPartition(
  routes: Routes,
  partition: string,
  spec: FetchSpec,
): Promise<FetchedMessages> {
  const tail = routes.buffers.isBusy ? null : fetchTail(routes, partition, spec);
  return tail === null ? retryWhileStale(routes, partition, spec) : Promise.resolve(tail);
}

/**
 * The most common fetch, without any `await`: it reads the newest committed messages from the
 * leader's memory. Returns `null` if they are elsewhere, or exceed `maxBytes`.
 * {@link fetchPartition} handles every case.
 */
export function fetchTail(
  routes: Routes,
  partition: string,
  spec: FetchSpec,
): FetchedMessages | null {
  const { count, isUncommitted, maxBytes, offset, topicId = null } = spec;
  const info = routes.partitionNow(partition);
  if (info === undefined || count === 0 || topicId !== null) return null;
  const { baseOffset, number: segment } = openSegmentOf(info);
  const led = routes.segments.leaderSegment(partition);
  const startOffset = logStartOffsetOf(info);
  if (led?.number !== segment || offset < baseOffset || offset < startOffset) return null;
  const end = Math.min(led.readableEndOffset, leaderEndOffsetOf(led, spec), offset + count);
  if (offset >= end) return null;
  if (!isUncommitted && led.transactions.abortsAt !== null) return null;
  if (routes.mayMissTombstones(info)) return null;
  if (!routes.segments.hasLease) return null;
  let lease: BufferLease | undefined;
  const batch = readTailBefore(led.writer.log, {
    offset: offset - baseOffset,
    end: end - baseOffset,
    limits: {
      maxBytes: Math.min(maxBytes, TAIL_BYTES_MAX),
      allocate: (lengthBytes) => {
        lease = routes.buffers.pool.lease(lengthBytes);
        return lease.bytes;
      },
    },
  });
  if (batch === null) return null;
  const { highWatermark } = led;
  const known = highWatermark - baseOffset;
  routes.segments.emitterOf({ partition, segment })?.({
    kind: "read",
    offset: batch.firstOffset,
    known,
    batch,
  });
  // The lease also covers the records after `end`. A small result must not hold them.
  const unusedBytes = lease!.bytes.length - batch.bytes.byteOffset - batch.bytes.length;
  const copy = unusedBytes > batch.bytes.length ? routes.buffers.copyOf(batch.bytes) : null;
  if (copy !== null) lease!.release();
  const { bytes } = copy ?? batch;
  return {
    bytes,
    count: batch.count,
    release: (copy ?? lease!).release,
    headroomBefore: bytes.byteOffset,
    firstOffset: baseOffset + batch.firstOffset,
    segment,
    leaderEpoch: leaderEpochOf(info),
    startOffset,
    highWatermark,
    lastStableOffset: lastStableOffsetOf(led),
    topicId: routes.topicIds.of(info.topic),
  };
}

async function retryWhileStale(
  routes: Routes,
  partition: string,
  spec: FetchSpec,
): Promise<FetchedMessages> {
  for (let isRefreshed = false;;) {
    const info = await routes.mustFindPartition(partition, spec.topicId);
    if (!isRefreshed && spec.count > 0 && routes.mayMissTombstones(info)) {
      await routes.refresh(`${partition} may have been compacted`);
      isRefreshed = true;
      continue;
    }
    const place = {
      topicId: routes.topicIds.of(info.topic),
      startOffset: logStartOffsetOf(info),
      leaderEpoch: leaderEpochOf(info),
    };
    // ⛔ MR14. The new copy may start later than the one that the consumer was reading.
    if (spec.maySkipToStart && spec.offset >= 0 && spec.offset < recopyStartOf(info)) {
      spec = { ...spec, offset: place.startOffset };
    }
    try {
      validateOffset(info, spec.offset);
      if (spec.count === 0) return emptyFetchAt(routes, viewOf(routes, info), spec.offset)!;
      const found = await readVisible(routes, info, spec);
      if (found !== "stale") return { ...found, ...place };
    } catch (error) {
      // If the partition was deleted during the fetch, the next iteration reports it.
      if (routes.partitionNow(partition)?.topicEpoch === info.topicEpoch) throw error;
    }
  }
}

/** Reads the segment that contains the offset, and filters aborted transactions. */
async function readVisible(
  routes: Routes,
  info: PartitionInfo,
  spec: FetchSpec,
): Promise<FetchedMessages | "stale"> {
  const { hasLease } = routes.segments;
  const own = viewOf(routes, info);
  const view = isInZone(routes, own.open, spec) ? routes.followed.of(info).extend(own) : own;
  const entry = segmentAt(info, spec.offset);
  const segment = isFolded(entry)
    ? await foldedSegmentAt(routes, { partition: info, range: entry }, spec)
    : entry;
  if (segment === null) return "stale";
  const found = segment === view.open
    ? await readOpenSegment(routes, view, spec)
    : await readSealedSegment(routes, view, { segment, spec });
  if (found === "stale") return found;
  const { highWatermark, transactions } = found;
  try {
    const filtering = spec.isUncommitted ? undefined : filterAborted(
      routes,
      { ...view, highWatermark, transactions, isNonBlocking: spec.isNonBlocking },
      found,
    );
    if (filtering !== undefined) await filtering;
  } catch (error) {
    found.release?.();
    // The segment with the abort list may have been deleted or compacted.
    const now = routes.partitionNow(info.name);
    if (now?.aborted !== view.aborted || openSegmentOf(now) !== view.open) return "stale";
    throw error;
  }
  // Decide whether the result's watermarks may be lower than the true ones. There are two cases:
  //
  // - The records came from a leader whose lease has expired, so it may have been replaced. An
  //   empty result doesn't count, because the leader confirms its leadership for that.
  // - This node isn't the leader, and served the read from what it knew, without asking the leader.
  const isLowerBound = (!hasLease && found.count > 0) ||
    (view.isLowerBound === true && spec.offset < visibleEndOffsetOf(view, spec));
  return {
    ...found,
    segment: segment.number,
    lastStableOffset: lastStableOffsetOf(found),
    isLowerBound,
  };
}

/**
 * Finds the segment for an offset in a folded range: one metadata entry for many offloaded
 * segments, which a manifest in the bucket lists. Returns `null` if the manifest read failed and
 * the range has since changed.
 */
async function foldedSegmentAt(
  routes: Routes,
  folded: { partition: PartitionInfo; range: FoldedRange },
  spec: FetchSpec,
): Promise<SegmentInfo | null> {
  try {
    return (await requireManifest(routes.segments.manifests, folded, spec)).at(spec.offset);
  } catch (error) {
    if (routes.partitionNow(folded.partition.name)?.segments.includes(folded.range)) throw error;
    return null;
  }
}

/**
 * Reads the open segment from the local replica if possible, and otherwise from the leader. If the
 * offset isn't locally known to be committed, the leader must be asked. For a consumer in this
 * node's zone, only the watermarks are requested. The records then come from the local replica once
 * it has them, which avoids cross-zone traffic.
 */
async function readOpenSegment(
  routes: Routes,
  view: PartitionView,
  spec: FetchSpec,
): Promise<SegmentResult> {
  const segment = view.open;
  const waitsForReplica = isInZone(routes, segment, spec);
  if (spec.offset >= visibleEndOffsetOf(view, spec)) {
    if (!waitsForReplica) return await queryLeader(routes, view, spec);
    const followed = routes.followed.of(view.partition);
    const reported = await queryLeader(routes, view, { ...spec, count: 0, maxBytes: 0 });
    if (reported === "stale") return reported;
    followed.learn(reported);
    if (spec.offset >= visibleEndOffsetOf(reported, spec)) return reported;
    view = followed.extend(view);
  }
  const request = boundedRequest(view, segment, spec);
  const entries = waitsForReplica
    ? await readInZone(routes, request)
    : await readLocalReplica(routes, request).catch(() => null);
  if (entries === null) return await queryLeader(routes, view, spec);
  return inPartition(entries, segment, view);
}

/**
 * Reads a sealed segment. If the offset is beyond the known last stable offset, first queries the
 * leader for it.
 */
async function readSealedSegment(
  routes: Routes,
  view: PartitionView,
  { segment, spec }: { segment: SegmentInfo; spec: FetchSpec },
): Promise<SegmentResult> {
  const { offset } = spec;
  const { open, partition } = view;
  const reported = offset < visibleEndOffsetOf(view, spec)
    ? view
    : await queryLeader(routes, view, { offset: open.baseOffset, count: 0, maxBytes: 0 });
  if (reported === "stale") return reported;
  const { highWatermark, transactions } = reported;
  const request = boundedRequest({ ...view, highWatermark, transactions }, segment, spec);
  if (request.count <= 0) {
    return { bytes: NO_BYTES, count: 0, firstOffset: offset, highWatermark, transactions };
  }
  try {
    const local = isInZone(routes, segment, spec) ? await readInZone(routes, request) : null;
    const entries = local ?? await readSegment(routes, segment, request);
    return inPartition(entries, segment, reported);
  } catch (error) {
    if (error instanceof WouldBlockError) throw error;
    if (await routes.isReplaced(partition, segment)) return "stale";
    // If the offset was deleted during the read, report that instead.
    const now = routes.partitionNow(partition.name);
    if (now !== undefined) validateOffset(now, offset);
    throw error;
  }
}

/**
 * ⛔ Limits a request to the high watermark or last stable offset. A recovery may truncate
 * uncommitted records.
 */
function boundedRequest(
  view: PartitionView,
  { baseOffset, count, generation, number }: SegmentInfo,
  spec: FetchSpec,
): ReadRequest & BlockingMode {
  const end = Math.min(visibleEndOffsetOf(view, spec), baseOffset + (count ?? Infinity));
  return {
    partition: view.partition.name,
    segment: number,
    generation,
    offset: spec.offset - baseOffset,
    count: Math.min(spec.count, end - spec.offset),
    maxBytes: spec.maxBytes,
    isNonBlocking: spec.isNonBlocking,
  };
}

/**
 * Converts a segment-relative result to partition offsets, and attaches the watermarks that bounded
 * the read.
 */
function inPartition(
  entries: LocatedMessages,
  segment: SegmentInfo,
  { highWatermark, transactions }: Watermarks,
): OpenSegmentRecords {
  const firstOffset = segment.baseOffset + entries.firstOffset;
  return { ...entries, firstOffset, highWatermark, transactions };
}

/** Waits for the local replica. Returns `null` if it doesn't catch up in time or can't be read. */
function readInZone(
  routes: Routes,
  request: ReadRequest & BlockingMode,
): Promise<LocatedMessages | null> {
  return awaitLocalReplica(routes, request, FOLLOWER_LAG_MS_MAX).catch((error) => {
    if (error instanceof WouldBlockError) throw error;
    return null;
  });
}

/** Whether the consumer is in this node's zone, and this node has a replica of the segment. */
function isInZone({ nodeId }: Routes, segment: SegmentInfo, spec: FetchSpec): boolean {
  return spec.isZoneLocal === true && segment.replicas.includes(nodeId);
}

/** Rejects an offset that is below the log start offset, or too large to encode in an RPC. */
function validateOffset(partition: PartitionInfo, offset: number): void {
  if (offset > Number.MAX_SAFE_INTEGER) {
    throw new OffsetOutOfRangeError(`offset ${offset} is beyond the end of ${partition.name}`);
  }
  requireRetained(partition, offset);
}

/**
 * A fast path for consumers that poll many idle partitions. Returns an empty result if this node
 * leads the partition and `offset` is its end. Otherwise returns `null`, and the caller must use
 * `fetchPartition()`. This node may have been replaced as leader, so send the result to a client
 * only if a `LeadershipCheck` completed before this call.
 */
export function emptyFetchFrom(
  routes: Routes,
  partition: string,
  offset: number,
  isolation: Isolation = {},
): FetchedMessages | null {
  const info = routes.partitionNow(partition);
  if (info === undefined) return null;
  const led = routes.segments.leaderSegment(partition);
  const open = openSegmentOf(info);
  if (
    led?.number !== open.number || leaderEndOffsetOf(led, isolation) !== offset ||
    !led.writer.isActiveLeader
  ) {
    return null;
  }
  const { highWatermark, transactions } = led;
  return emptyFetchAt(
    routes,
    { partition: info, open, aborted: info.aborted, highWatermark, transactions },
    offset,
  );
}

/**
 * Builds an empty result at `offset` from the view. Returns `null` if the offset is below the log
 * start offset.
 */
export function emptyFetchAt(
  routes: Routes,
  view: PartitionView,
  offset: number,
): FetchedMessages | null {
  const { highWatermark, open, partition } = view;
  const startOffset = logStartOffsetOf(partition);
  if (offset < startOffset) return null;
  return {
    bytes: NO_BYTES,
    count: 0,
    firstOffset: offset,
    segment: open.number,
    leaderEpoch: leaderEpochOf(partition),
    startOffset,
    highWatermark,
    lastStableOffset: lastStableOffsetOf(view),
    isLowerBound: view.isLowerBound === true,
    topicId: routes.topicIds.of(partition.topic),
  };
}
