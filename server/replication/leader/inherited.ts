/**
 * Finds what a segment inherits from the sealed one that has it last: the table of producers, the queues, or their lists.
 *
 * @module
 */

import { Backoff, sleep } from "../../../world/mod.ts";
import { errorCodeOf, REQUEST_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import {
  isOffloaded,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import {
  BoundedLog,
  mustBeStored,
  type SealedEnd,
  segmentLogName,
  type SegmentTarget,
} from "../segment/mod.ts";
import type { SegmentContext } from "./segment_context.ts";

/** Before the replicas are asked again. */
const BACKOFF = new Backoff({ minMs: 10, maxMs: 200 });

/** What the search needs. */
export type InheritedParts = Pick<
  SegmentContext,
  "clock" | "link" | "logger" | "metadata" | "nodeId" | "random" | "store" | "storedLogs"
>;

/** What to look for. */
export interface Inheritance<T> {
  /** For messages. */
  readonly what: "producers" | "queues" | "delayed messages";
  readonly segmentIn: (partition: PartitionInfo) => number | null;
  /** Reads this node's replica, or the log in the bucket. */
  readonly here: (log: BoundedLog, sealed: SealedEnd) => Promise<T>;
  readonly there: (node: number, target: SegmentTarget, sealed: SealedEnd) => Promise<T>;
}

/**
 * `null`: no earlier segment has it, or all its replicas are lost.
 *
 * @throws {UnavailableError} if no replica can be read now.
 */
export async function readInherited<T>(
  parts: InheritedParts,
  { partition, segment }: SegmentTarget,
  wanted: Inheritance<T>,
): Promise<T | null> {
  const { clock, metadata } = parts;
  const deadlineMs = clock.nowMs() + REQUEST_TIMEOUT_MS / 2;
  for (let failures = 1;; failures++) {
    const info = metadata.state.partitions.get(partition);
    const sealed = info && segmentOf(info, wanted.segmentIn(info) ?? 0);
    if (sealed === undefined || sealed.number >= segment) return null;
    const found = await readFromAnyReplica(parts, { partition, sealed }, wanted);
    if (found !== undefined) return found;
    if (clock.nowMs() >= deadlineMs) {
      throw new UnavailableError(
        `the ${wanted.what} of ${partition} are known to segment ${sealed.number}, which can't be read now`,
      );
    }
    await sleep(clock, BACKOFF.delayMs(failures, parts.random));
  }
}

/** Asks this node's replica first, and the bucket last. Returns `undefined` if another attempt may succeed. */
async function readFromAnyReplica<T>(
  { logger, metadata, nodeId, store, storedLogs }: InheritedParts,
  { partition, sealed }: { partition: string; sealed: SegmentInfo },
  { here, there, what }: Inheritance<T>,
): Promise<T | null | undefined> {
  const target = { partition, segment: sealed.number };
  const end = { length: sealed.length!, baseOffset: sealed.baseOffset };
  const isOwn = (id: number) => Number(id === nodeId);
  // ⛔ A released segment is never taken for lost: the bucket's name may be wrong, or its directory not mounted.
  let isLost = !isOffloaded(sealed);
  for (const node of [...sealed.replicas].sort((a, b) => isOwn(b) - isOwn(a))) {
    try {
      if (node !== nodeId) return await there(node, target, end);
      const replica = store.get(segmentLogName(partition, sealed.number));
      return await here(new BoundedLog(replica, end.length), end);
    } catch (error) {
      const isGone = metadata.state.declaredLost.has(node) || !metadata.state.nodes.has(node);
      isLost &&= isGone || errorCodeOf(error) === "corrupt";
    }
  }
  if (sealed.stored !== null && (isLost || isOffloaded(sealed))) {
    try {
      return await here(new BoundedLog(mustBeStored(storedLogs, target), end.length), end);
    } catch {
      // The reader has logged why. Where all replicas are lost, appends don't wait for the bucket.
    }
  }
  if (!isLost) return undefined;
  // Otherwise the partition would never serve such a producer, or a queue, again.
  logger.log("error", `the ${what} of a partition are forgotten: no replica can be read`, target);
  return null;
}
