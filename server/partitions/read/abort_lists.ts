/**
 * The transactions that were aborted in a segment, from any of its replicas or the bucket. The read cache keeps the lists.
 *
 * @module
 */

import { bool, string, struct, u32, u64 } from "../../../world/mod.ts";
import { bisect, RemoteCorruptionError, UnavailableError } from "../../common/mod.ts";
import { isHole, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import {
  type AbortedRange,
  type AbortList,
  abortList,
  type AbortListQuery,
  BUCKET,
  mustBeStored,
  readAborts,
  type SegmentTarget,
  WouldBlockError,
} from "../../replication/mod.ts";
import { binary, defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import type { RangeKind } from "../cache/mod.ts";
import type { Patience } from "../routing/messages.ts";
import type { Routes } from "../routing/routes.ts";

/** Memory of one range, in bytes. */
const RANGE_BYTES = 84;

/** Reads lists of a replica. */
export const ABORTS_RPC = defineService("partitions", {
  aborts: rpc<SegmentTarget & AbortListQuery, AbortList>({
    request: binary(
      struct({ partition: string, segment: u32, position: u64, isLength: bool, knownBefore: u64 }),
    ),
    response: binary(abortList),
  }),
});

/** Serves {@link ABORTS_RPC}. */
export function serveAborts(routes: Routes): Endpoints {
  return serve(ABORTS_RPC, {
    aborts: (wanted) => readAborts(routes.segments.mustHold(wanted), wanted),
  });
}

/** A segment, and up to where its aborts are wanted. */
export interface AbortSource extends SegmentTarget, Omit<AbortListQuery, "knownBefore">, Patience {
  readonly replicas: readonly number[];
  /** Its entry, if it is sealed: see `StoredLogs`. */
  readonly known?: SegmentInfo;
}

/** What was aborted in one segment, as far as it was read. */
class SegmentAborts {
  /** In the order of their markers. */
  readonly ranges: AbortedRange[] = [];
  /** All lists before this position were read. */
  knownBefore = 0;
  reading: Promise<void> | null = null;
  /** Offsets of the longest range. */
  #spanMax = 0;

  /** Adds those that are new. */
  add(ranges: readonly AbortedRange[]): void {
    for (const range of ranges) {
      if (range.last <= (this.ranges.at(-1)?.last ?? -1)) continue;
      this.ranges.push(range);
      this.#spanMax = Math.max(this.#spanMax, range.last - range.first);
    }
  }

  /** Those with an offset in `[start, end)`. */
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
 * Returns the aborted ranges of a segment that have an offset in `[start, end)`.
 *
 * @throws {UnavailableError} if no replica can be read now.
 */
export async function findAborts(
  routes: Routes,
  source: AbortSource,
  { end, start }: { start: number; end: number },
): Promise<AbortedRange[]> {
  const { cache } = routes;
  // A sealed segment is read anew: a seal that has lost entries may have lost aborts.
  const key = `${source.partition}/${source.segment} ${source.isLength}`;
  const found = cache.find(ABORT_LISTS, key), known = found?.value ?? new SegmentAborts();
  const cached = found ?? cache.put(ABORT_LISTS, { key, value: known, priority: "blocking" });
  if (found !== null) cache.touch(found);
  while (known.knownBefore <= source.position) {
    const reading = known.reading ??= readNew(routes, source, known).finally(() => {
      known.reading = null;
      if (cached !== null) cache.resize(cached);
    });
    // The bucket may need hundreds of requests, one after the other. They go on without this reader.
    const isLeft = source.isNonBlocking && source.replicas.length === 0 &&
      await Promise.race([reading, routes.nextTurn().then(() => true)]);
    if (isLeft) throw new WouldBlockError(reading.catch(() => {}));
    await reading;
  }
  return known.within(start, end);
}

async function readNew(routes: Routes, source: AbortSource, known: SegmentAborts): Promise<void> {
  const { knownBefore } = known;
  const parts: (readonly AbortedRange[])[] = [];
  for (let wanted = source;;) {
    const { beforeAt, ranges } = await readAnywhere(routes, { ...wanted, knownBefore });
    parts.push(ranges);
    if (beforeAt === null || beforeAt < knownBefore) break;
    wanted = { ...source, position: beforeAt, isLength: false };
  }
  for (const ranges of parts.reverse()) known.add(ranges);
  known.knownBefore = source.position + 1;
}

/** Asks this node's replica first, then those of connected nodes, and the bucket last. */
async function readAnywhere(
  routes: Routes,
  wanted: AbortSource & AbortListQuery,
): Promise<AbortList> {
  const { nodeId, peers, segments } = routes, partition = routes.partitionNow(wanted.partition);
  const info = partition && segmentOf(partition, wanted.segment);
  // Otherwise clients would retry, and never learn why.
  if (info !== undefined && isHole(info)) {
    throw new RemoteCorruptionError(
      `segment ${info.number} of ${wanted.partition} knew which transactions before it were aborted, and the backup from ` +
        `which the cluster was restored lacked it. Go on at offset ${
          info.baseOffset + info.count!
        }, or read uncommitted messages`,
    );
  }
  const rank = (node: number) => node === nodeId ? 0 : peers.isConnected(node) ? 1 : 2;
  const { known } = wanted;
  let failure: unknown;
  const sources = wanted.replicas.toSorted((a, b) => rank(a) - rank(b));
  if (sources.length === 0 || segments.storedLogs?.(wanted, { known })) sources.push(BUCKET);
  for (const node of sources) {
    try {
      if (node === BUCKET) {
        return await readAborts(mustBeStored(segments.storedLogs, wanted, { known }), wanted);
      }
      if (node === nodeId) return await readAborts(segments.mustHold(wanted), wanted);
      return await ABORTS_RPC.aborts.call(peers, node, wanted);
    } catch (error) {
      failure = error;
    }
  }
  throw new UnavailableError(
    `segment ${wanted.segment} of ${wanted.partition} knows which transactions were aborted, and can't be ` +
      `read now: ${(failure as Error).message}`,
  );
}
