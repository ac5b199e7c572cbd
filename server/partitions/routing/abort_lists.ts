/**
 * The transactions that were aborted in a segment, from any of its replicas or the bucket. A node keeps the lists that its readers need.
 *
 * | method | request | reply |
 * | ------ | ------- | ----- |
 * | 29 aborts | {@link ABORTS} | `abortList` (replication/segment/control_record.ts) |
 *
 * @module
 */

import { bool, string, struct, u32, u64 } from "../../../world/mod.ts";
import { RemoteCorruptionError, UnavailableError } from "../../common/mod.ts";
import { isHole, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import {
  type AbortedRange,
  type AbortList,
  abortList,
  BUCKET,
  mustBeStored,
  NotYetError,
  readAborts,
  type SegmentTarget,
  type WantedAborts,
} from "../../replication/mod.ts";
import { ask, type NodeCall } from "../../rpc/mod.ts";
import type { Patience } from "./messages.ts";
import type { Routes } from "./routes.ts";

/** Memory of one range, in bytes. */
const RANGE_BYTES = 84;
/** What a list counts besides its ranges. This bounds their number. */
const LIST_COST = 8;

/** Reads lists of a replica. */
export const ABORTS: Readonly<NodeCall<SegmentTarget & WantedAborts, AbortList>> = {
  method: "aborts",
  request: struct({
    partition: string,
    segment: u32,
    position: u64,
    isLength: bool,
    knownBefore: u64,
  }),
  reply: abortList,
};

/** A segment, and up to where its aborts are wanted. */
export interface AbortSource extends SegmentTarget, Omit<WantedAborts, "knownBefore">, Patience {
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
  /** What it counts in the bound for all. */
  cost = LIST_COST;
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
    let low = 0;
    for (let high = ranges.length; low < high;) {
      const middle = (low + high) >> 1;
      if (ranges[middle]!.last < start) low = middle + 1;
      else high = middle;
    }
    const found: AbortedRange[] = [];
    for (let at = low; at < ranges.length && ranges[at]!.last - this.#spanMax < end; at++) {
      if (ranges[at]!.first < end) found.push(ranges[at]!);
    }
    return found;
  }
}

/** One per node. */
export class AbortLists {
  /** In the order of their last use. */
  readonly #segments: Map<string, SegmentAborts> = new Map();
  readonly #bytesMax: number;
  #cost = 0;

  /** @param bytesMax Limit for all lists together. One longer list is kept alone. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get usedBytes(): number {
    return this.#cost * RANGE_BYTES;
  }

  /**
   * Returns the ranges of a segment that have an offset in `[start, end)`.
   *
   * @throws {UnavailableError} if no replica can be read now.
   */
  async within(
    routes: Routes,
    source: AbortSource,
    { end, start }: { start: number; end: number },
  ): Promise<AbortedRange[]> {
    // A sealed segment is read anew: a seal that has lost entries may have lost aborts.
    const key = `${source.partition}/${source.segment} ${source.isLength}`;
    const known = this.#use(key);
    while (known.knownBefore <= source.position) {
      const reading = known.reading ??= readNew(routes, source, known).finally(() =>
        known.reading = null
      );
      // The bucket may need hundreds of requests, one after the other. They go on without this reader.
      const isLeft = source.isImpatient && source.replicas.length === 0 &&
        await Promise.race([reading, routes.nextTurn().then(() => true)]);
      if (isLeft) throw new NotYetError(reading.catch(() => {}));
      await reading;
    }
    if (this.#segments.get(key) === known) this.#count(known);
    return known.within(start, end);
  }

  #use(key: string): SegmentAborts {
    const known = this.#segments.get(key) ?? new SegmentAborts();
    if (!this.#segments.delete(key)) this.#cost += known.cost;
    this.#segments.set(key, known);
    this.#count(known);
    return known;
  }

  #count(kept: SegmentAborts): void {
    const cost = LIST_COST + kept.ranges.length;
    this.#cost += cost - kept.cost;
    kept.cost = cost;
    for (const [key, other] of this.#segments) {
      if (this.usedBytes <= this.#bytesMax) return;
      if (other === kept) continue;
      this.#segments.delete(key);
      this.#cost -= other.cost;
    }
  }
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
  wanted: AbortSource & WantedAborts,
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
      return await ask(peers, node, ABORTS, wanted);
    } catch (error) {
      failure = error;
    }
  }
  throw new UnavailableError(
    `segment ${wanted.segment} of ${wanted.partition} knows which transactions were aborted, and can't be ` +
      `read now: ${(failure as Error).message}`,
  );
}
