/**
 * Loads a segment's list of aborted transactions from a replica or the bucket, through the read
 * cache.
 *
 * @module
 */

import { bisect, bool, nextTurn, string, struct, u32, u64 } from "../../../world/mod.ts";
import { RemoteCorruptionError, UnavailableError } from "../../common/mod.ts";
import { isHole, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import {
  type AbortedRange,
  type AbortList,
  abortList,
  type AbortListQuery,
  BUCKET,
  logNameOf,
  openStoredLog,
  readAborts,
  type SegmentTarget,
  WouldBlockError,
} from "../../replication/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import type { RangeKind } from "../cache/mod.ts";
import type { BlockingMode } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";

/** Memory used by one aborted range, in bytes. */
const RANGE_BYTES = 84;

const QUERY = { partition: string, segment: u32, position: u64, isLength: bool, knownBefore: u64 };

/** Reads abort lists from a replica. */
export const ABORTS_RPC = defineService("partitions", {
  aborts: rpc<SegmentTarget & AbortListQuery, AbortList>({
    request: binary(struct(QUERY)),
    response: binary(abortList),
  }),
  /** Like `aborts`, whose request has no generation. */
  salvagedAborts: rpc<SegmentTarget & AbortListQuery, AbortList>({
    request: binary(struct({ ...QUERY, generation: u32 })),
    response: binary(abortList),
  }),
});

/** Serves {@link ABORTS_RPC}. */
export function serveAborts(routes: Routes): Endpoints {
  const aborts = (requested: SegmentTarget & AbortListQuery) =>
    readAborts(routes.segments.requireReplica(requested), requested);
  return serve(ABORTS_RPC, { aborts, salvagedAborts: aborts });
}

/** A segment, and the position up to which its aborted transactions are needed. */
export interface AbortSource
  extends SegmentTarget, Omit<AbortListQuery, "knownBefore">, BlockingMode {
  readonly replicas: readonly number[];
  /** The segment's metadata, if it is sealed. See `StoredLogs`. */
  readonly known?: SegmentInfo;
}

/** The aborted transactions of one segment that have been loaded so far. */
class SegmentAborts {
  /** Ordered by the offset of the abort marker. */
  readonly ranges: AbortedRange[] = [];
  /** All abort lists before this position have been loaded. */
  knownBefore = 0;
  reading: Promise<void> | null = null;
  /** Length of the longest range, in offsets. */
  #spanMax = 0;

  /** Adds ranges, skipping duplicates. */
  add(ranges: readonly AbortedRange[]): void {
    for (const range of ranges) {
      const { first, last } = range;
      const all = this.ranges;
      // Find the position of this aborted transaction's offset range in the list, which is sorted
      // by last offset, then by first. Ranges normally arrive in that order, because each ends at
      // its abort marker. But the range of a transaction whose marker was lost may arrive out of
      // order, and may share its last offset with others.
      const at = bisect(all.length, (at) => (all[at]!.last - last || all[at]!.first - first) < 0);
      if (all[at]?.last === last && all[at].first === first) continue;
      all.splice(at, 0, range);
      this.#spanMax = Math.max(this.#spanMax, range.last - range.first);
    }
  }

  /** Returns the ranges that overlap `[start, end)`. */
  within(start: number, end: number): AbortedRange[] {
    const { ranges } = this;
    const from = bisect(ranges.length, (at) => ranges[at]!.last < start);
    const found: AbortedRange[] = [];
    for (let at = from; at < ranges.length && ranges[at]!.last - this.#spanMax < end; at++) {
      if (ranges[at]!.first < end) found.push(ranges[at]!);
    }
    return found;
  }
}

const ABORT_LISTS: RangeKind<SegmentAborts> = {
  isRemote: true,
  sizeOf: ({ ranges }) => RANGE_BYTES * ranges.length,
};

/**
 * Returns the segment's aborted ranges that overlap `[start, end)`.
 *
 * @throws {UnavailableError} if no replica is readable.
 */
export async function findAborts(
  routes: Routes,
  source: AbortSource,
  { end, start }: { start: number; end: number },
): Promise<AbortedRange[]> {
  const { cache } = routes;
  // Reload the list once the segment is sealed, because a seal with data loss may have lost abort
  // markers.
  const key = `${logNameOf(source)} ${source.isLength}`;
  const found = cache.find(ABORT_LISTS, key);
  const aborts = found?.value ?? new SegmentAborts();
  const cached = found ?? cache.put(ABORT_LISTS, { key, value: aborts, priority: "blocking" });
  if (found !== null) cache.touch(found);
  while (aborts.knownBefore <= source.position) {
    const reading = aborts.reading ??= loadNewAborts(routes, source, aborts).finally(() => {
      aborts.reading = null;
      if (cached !== null) cache.resize(cached);
    });
    // Loading from the bucket may take hundreds of sequential requests. They continue in the
    // background.
    const wouldBlock = source.isNonBlocking && source.replicas.length === 0 &&
      await Promise.race([reading, nextTurn(routes.clock).then(() => true)]);
    if (wouldBlock) throw new WouldBlockError(reading.catch(() => {}));
    await reading;
  }
  return aborts.within(start, end);
}

async function loadNewAborts(
  routes: Routes,
  source: AbortSource,
  aborts: SegmentAborts,
): Promise<void> {
  const { knownBefore } = aborts;
  const lists: (readonly AbortedRange[])[] = [];
  for (let requested = source;;) {
    const { beforeAt, ranges } = await readFromAnySource(routes, { ...requested, knownBefore });
    lists.push(ranges);
    if (beforeAt === null || beforeAt < knownBefore) break;
    requested = { ...source, position: beforeAt, isLength: false };
  }
  for (const ranges of lists.reverse()) aborts.add(ranges);
  aborts.knownBefore = source.position + 1;
}

/**
 * Tries the local replica, then the other replicas with connected nodes first, and finally the
 * bucket.
 */
async function readFromAnySource(
  routes: Routes,
  requested: AbortSource & AbortListQuery,
): Promise<AbortList> {
  const { nodeId, peers, segments } = routes;
  const partition = routes.partitionNow(requested.partition);
  const info = partition && segmentOf(partition, requested.segment);
  // Use a non-retriable error. Otherwise clients would retry forever without seeing the cause.
  if (info !== undefined && isHole(info)) {
    const nextOffset = info.baseOffset + info.count!;
    throw new RemoteCorruptionError(
      `the outcome of earlier transactions is unknown because segment ${info.number} of ${requested.partition} ` +
        `was missing from the restored backup: seek to offset ${nextOffset}, or use read_uncommitted`,
    );
  }
  const rank = (node: number) => node === nodeId ? -1 : routes.rankOf(node);
  const { known } = requested;
  let failure: unknown;
  const sources = requested.replicas.toSorted((a, b) => rank(a) - rank(b));
  if (sources.length === 0 || segments.storedLogs?.(requested, { known })) sources.push(BUCKET);
  for (const node of sources) {
    try {
      if (node === BUCKET) {
        return await readAborts(
          openStoredLog(segments.storedLogs, requested, { known }),
          requested,
        );
      }
      if (node === nodeId) return await readAborts(segments.requireReplica(requested), requested);
      const method = requested.generation ? ABORTS_RPC.salvagedAborts : ABORTS_RPC.aborts;
      return await method.call(peers, node, requested);
    } catch (error) {
      failure = error;
    }
  }
  throw new UnavailableError(
    `failed to read the aborted transactions in segment ${requested.segment} of ${requested.partition}: ` +
      (failure as Error).message,
  );
}
