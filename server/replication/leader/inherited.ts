/**
 * Loads the state that a segment inherits from an earlier sealed segment: the producer table, the
 * queue state, or a delay list (a queue's index of delayed messages).
 *
 * @module
 */

import { Backoff, sleep } from "../../../world/mod.ts";
import { errorCodeOf, REQUEST_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import { isHole, type PartitionInfo, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import {
  BoundedLog,
  logNameOf,
  openStoredLog,
  type SealedEnd,
  type SegmentTarget,
  targetOf,
} from "../segment/mod.ts";
import type { SegmentContext } from "./segment_context.ts";

/** Backoff between passes over the replicas. */
const BACKOFF = new Backoff({ minMs: 10, maxMs: 200 });

/** Dependencies of {@link readInherited}. */
export type InheritedDeps = Pick<
  SegmentContext,
  "clock" | "link" | "metadata" | "nodeId" | "random" | "salvagedProducers" | "store" | "storedLogs"
>;

/** Describes where one kind of state is, and how to read it. */
export interface Inheritance<T> {
  /** Names the state in errors and log lines. */
  readonly what: "producer state" | "queue state" | "delayed-message index";
  readonly segmentIn: (partition: PartitionInfo) => number | null;
  /** Reads the state from the local replica or from the bucket. */
  readonly readLocalLog: (log: BoundedLog, sealed: SealedEnd) => Promise<T>;
  readonly readRemote: (node: number, target: SegmentTarget, sealed: SealedEnd) => Promise<T>;
  /** Rebuilds the state from the intact records of a damaged segment, if that is safe. */
  readonly readSalvaged?: ((target: SegmentTarget) => Promise<T | null>) | undefined;
}

/**
 * Loads the producer or queue state that an open segment inherits from an earlier, sealed segment.
 * Returns `null` if no earlier segment has it, or if a restore has lost that segment. ⛔ State that
 * exists but can't be read never counts as empty. The leader would forget the open transactions,
 * and consumers would see their messages even if they abort.
 *
 * @throws {UnavailableError} if no replica is currently readable.
 */
export async function readInherited<T>(
  deps: InheritedDeps,
  { partition, segment }: SegmentTarget,
  inheritance: Inheritance<T>,
): Promise<T | null> {
  const { clock, metadata } = deps;
  const deadlineMs = clock.nowMs() + REQUEST_TIMEOUT_MS / 2;
  for (let failures = 1;; failures++) {
    const info = metadata.state.partitions.get(partition);
    const sealed = info && segmentOf(info, inheritance.segmentIn(info) ?? 0);
    if (sealed === undefined || sealed.number >= segment || isHole(sealed)) return null;
    const found = await readFromAnyReplica(deps, { partition, sealed }, inheritance);
    if (found !== null) return found;
    if (clock.nowMs() >= deadlineMs) {
      throw new UnavailableError(
        `failed to load the ${inheritance.what} of ${partition}: no replica of segment ${sealed.number} is readable. Run: walrus cli check`,
      );
    }
    await sleep(clock, BACKOFF.delayMs(failures, deps.random));
  }
}

/**
 * Tries the local replica first, and then the others and the bucket. Returns `null` if none is
 * readable.
 */
async function readFromAnyReplica<T>(
  { metadata, nodeId, store, storedLogs }: InheritedDeps,
  { partition, sealed }: { partition: string; sealed: SegmentInfo },
  { readLocalLog, readRemote, readSalvaged }: Inheritance<T>,
): Promise<T | null> {
  const target = targetOf(partition, sealed);
  const end = { length: sealed.length!, baseOffset: sealed.baseOffset };
  const isLocal = (id: number) => Number(id === nodeId);
  let isLost = true;
  for (const node of [...sealed.replicas].sort((a, b) => isLocal(b) - isLocal(a))) {
    try {
      if (node !== nodeId) return await readRemote(node, target, end);
      return await readLocalLog(new BoundedLog(store.get(logNameOf(target)), end.length), end);
    } catch (error) {
      const isGone = metadata.state.declaredLost.has(node) || !metadata.state.nodes.has(node);
      isLost &&= isGone || errorCodeOf(error) === "corrupt";
    }
  }
  if (sealed.stored !== null && isLost) {
    try {
      return await readLocalLog(new BoundedLog(openStoredLog(storedLogs, target), end.length), end);
    } catch {
      // The reader has logged the error.
    }
  }
  return await readSalvaged?.(target).catch(() => null) ?? null;
}
