/**
 * Executes one repair or move step: copies the segment, verifies the copy, and updates the replica
 * set in metadata.
 *
 * ⛔ The order is fixed: copy the segment, compare the copy with its source, add the new replica,
 * and only then drop an old one (rule V2 in docs/internals/placement.md). Each metadata command is
 * rejected if the replica set has changed since the step checked it (`expectedChanges`).
 *
 * @module
 */

import { majorityOf } from "../../../raft/mod.ts";
import { assert, type Clock, type Logger, sleep } from "../../../world/mod.ts";
import { RateLimit } from "../../common/mod.ts";
import { type Metadata, segmentOf } from "../../metadata/mod.ts";
import type { Volume } from "../placement/mod.ts";
import {
  AggregatedLog,
  BUCKET,
  type CopiedSlice,
  type CopySlice,
  type Digest,
  isSameDigest,
  type SegmentTarget,
  segmentWith,
  targetOf,
} from "../../replication/mod.ts";
import {
  freeRatioFloorOf,
  isThrottled,
  type RepairView,
  stepFor,
  targetReplicas,
} from "./repair_plan.ts";
import type { CopyStep, DropStep, RepairStep } from "./repair_step.ts";

/** Maximum bytes copied per RPC. A step can be cancelled between RPCs. */
const SLICE_BYTES_MAX = 32 * 1024 * 1024;
/** Burst size of a move, in milliseconds at its rate limit. Longer bursts would delay appends. */
const MOVE_SLICE_MS = 50;
/** Interval at which a throttled move checks for cancellation, in milliseconds. */
const CANCEL_CHECK_MS = 1000;
/**
 * Maximum pause between two chunks (slices) of a rate-limited segment copy, in milliseconds. It
 * must be short, because the target node deletes a partial copy after 70 s without an RPC
 * (`unregistered_copies.ts`). If the rate limit requires longer pauses, the rest is waited out
 * after the copy.
 */
const SLICE_GAP_MS_MAX = 30_000;

const LOG_TEXTS = {
  copy: { level: "info", one: "segment copied", many: "segments copied" },
  move: { level: "debug", one: "segment moved", many: "segments moved" },
} as const;

/** A copy cannot continue without operator action. The error is not caused by the source. */
export class CopyPostponedError extends Error {
  override readonly name = "CopyPostponedError";
}

/** The operations that repair invokes on a local or remote replica. */
export interface RepairLink {
  copySlice: (node: number, target: SegmentTarget, slice: CopySlice) => Promise<CopiedSlice>;
  digest: (node: number, target: SegmentTarget) => Promise<Digest>;
}

/** Dependencies of {@link StepRunner}. */
export interface StepRunnerDeps {
  metadata: Pick<Metadata, "propose" | "state">;
  link: RepairLink;
  view: () => RepairView;
  /** False once this node has stopped or is no longer the Raft leader. */
  isActive: () => boolean;
  /** Returns the rate limit for moves to a node. 0 disables them. */
  moveBytesPerSecond: (node: number) => number;
  clock: Clock;
  logger: Logger;
}

/** The state of a sealed segment at the start of a step. */
interface Sealed {
  readonly target: SegmentTarget;
  readonly end: number;
  readonly expectedChanges: number;
}

/** The start time of a copied slice, and the rate limit of its copy. */
interface TimedSlice {
  readonly limit: RateLimit;
  readonly startMs: number;
}

/** Runs the steps that `Repair` starts, and reserves disk space for their copies. */
export class StepRunner {
  /** Totals since startup. A move also counts as a copy and as a drop. */
  readonly counts = { copied: 0, dropped: 0, failed: 0, moved: 0, movedBytes: 0 };
  readonly #deps: StepRunnerDeps;
  readonly #log: AggregatedLog<keyof typeof LOG_TEXTS>;
  /** Bytes copied to a node since its latest volume report, keyed by that report. */
  readonly #unreportedBytes: WeakMap<Volume, number> = new WeakMap();
  /** Remaining bytes of each running copy. */
  readonly #pendingBytes: Map<CopyStep, number> = new Map();

  constructor(deps: StepRunnerDeps) {
    this.#deps = deps;
    this.#log = new AggregatedLog(deps, LOG_TEXTS);
  }

  stop(): void {
    this.#log.flush();
  }

  /**
   * Runs a step. Call it in the event loop turn that planned or validated the step. Resolves early
   * if the step becomes obsolete.
   *
   * @param onProgress Called after each slice of a copy.
   */
  async run(step: RepairStep, onProgress: () => void): Promise<void> {
    const sealed = this.#sealed(step);
    if (step.kind === "drop") return await this.#drop(step, { sealed, digests: new Map() });
    const added = await this.#addCopy(step, { sealed, onProgress }).catch((error) => {
      this.#pendingBytes.delete(step);
      // Ignore the error if the segment was deleted, compacted or offloaded meanwhile.
      if (this.#isUnchanged(sealed)) throw error;
      return null;
    });
    this.#pendingBytes.delete(step);
    if (added === null) return;
    const { digests, lastSlice } = added;
    // ⛔ If an old replica is dropped next, the drop reuses the lengths and checksums (`digests`)
    // that the copy has read. They are valid only if the segment wasn't compacted since, and adding
    // the new replica was the only change to its replica set (rule V2 in
    // docs/internals/placement.md).
    const afterAdd = { ...sealed, expectedChanges: sealed.expectedChanges + 1 };
    const next = this.#isUnchanged(afterAdd) ? this.#nextStep(step) : null;
    if (next?.kind === "drop") {
      // ⛔ Ask the new replica's node for its checksum again before dropping an old replica (rule V2
      // in docs/internals/placement.md). If this node was paused before it added the replica to
      // metadata, that node may have deleted the copy as unused. The answer is usually cached
      // (`SharedDigests`).
      digests.set(step.node, await this.#deps.link.digest(step.node, sealed.target));
      await this.#drop(next, { sealed: afterAdd, digests });
    }
    if (!isThrottled(step)) return;
    if (step.kind === "move" && next?.kind === "drop") this.counts.moved++;
    // Now make the pause that the rate limit requires after the last slice of the copy. It had to
    // wait until the new replica was in metadata, because a node soon deletes a copy that metadata
    // doesn't list. From `preemptAtMs` on, the pause ends early if this segment needs a repair.
    const preemptAtMs = lastSlice.startMs + (step.kind === "move" ? SLICE_GAP_MS_MAX : 0);
    const isWanted = () =>
      this.#mayMove(step) && (this.#deps.clock.nowMs() < preemptAtMs || !this.#needsRepair(step));
    await this.#throttle(step, { ...lastSlice, onProgress, isWanted });
  }

  /** Copies, compares and adds the replica. Returns `null` if the step became obsolete. */
  async #addCopy(
    step: CopyStep,
    options: { sealed: Sealed; onProgress: () => void },
  ): Promise<{ digests: Map<number, Digest>; lastSlice: TimedSlice } | null> {
    const lastSlice = await this.#copy(step, options);
    if (lastSlice === null) return null;
    const digests = await this.#compare(step, options.sealed);
    await this.#add(step, options.sealed);
    return { digests, lastSlice };
  }

  /**
   * Copies the segment in slices. Returns the last slice, or `null` if the step became obsolete.
   */
  async #copy(
    step: CopyStep,
    { onProgress, sealed }: { sealed: Sealed; onProgress: () => void },
  ): Promise<TimedSlice | null> {
    const { clock, isActive, link, moveBytesPerSecond } = this.#deps;
    const { from, kind, node } = step;
    const { end, target } = sealed;
    const isPaced = isThrottled(step);
    if (step.isThrottled && moveBytesPerSecond(node) === 0) {
      throw new CopyPostponedError(
        `segment.move.bytes.per.second is 0 for node ${node}: raise it to apply the higher replication factor`,
      );
    }
    // A slow move must not delay the repair of its segment.
    const isWanted = () =>
      this.#isUnchanged(sealed) &&
      (isPaced ? this.#mayMove(step) && !this.#needsRepair(step) : isActive());
    const limit = new RateLimit(moveBytesPerSecond(node), clock.nowMs(), { burstMs: 0 });
    for (let lastPosition = -1; isWanted();) {
      if (kind === "copy") this.#reserveSpace(step);
      const startMs = clock.nowMs();
      const pacedBytes = Math.ceil(moveBytesPerSecond(node) * MOVE_SLICE_MS / 1000);
      const maxBytes = Math.min(isPaced ? pacedBytes : Infinity, SLICE_BYTES_MAX);
      const { bytes, position } = await link.copySlice(node, target, { from, end, maxBytes });
      onProgress();
      if (kind === "move") this.counts.movedBytes += bytes;
      this.#recordCopied(step, bytes);
      limit.take(bytes, startMs);
      const slice = { limit, startMs };
      if (position >= end) return slice;
      if (position <= lastPosition) {
        throw new Error(`the copy on node ${node} stalled at ${position} of ${end} log records`);
      }
      lastPosition = position;
      if (!isPaced) continue;
      const untilMs = clock.nowMs() + SLICE_GAP_MS_MAX;
      const isInGap = () => clock.nowMs() < untilMs;
      await this.#throttle(step, { ...slice, onProgress, isWanted: () => isInGap() && isWanted() });
    }
    return null;
  }

  /**
   * Reserves space for the remainder of the copy, leaving the minimum free space for appends.
   *
   * @throws {CopyPostponedError}
   */
  #reserveSpace(step: CopyStep): void {
    const { state } = this.#deps.metadata;
    const view = this.#deps.view();
    const volume = view.topology.volumeOf(step.node);
    if (volume === undefined) return;
    const segment = segmentOf(state.partitions.get(step.partition)!, step.segment)!;
    const neededBytes = this.#pendingBytes.get(step) ?? segment.bytes ?? 0;
    let freeBytes = volume.freeBytes - (this.#unreportedBytes.get(volume) ?? 0);
    for (const [other, bytes] of this.#pendingBytes) {
      if (other !== step && other.node === step.node) freeBytes -= bytes;
    }
    const floorBytes = Math.ceil(freeRatioFloorOf(state, segment, view) * volume.sizeBytes);
    if (freeBytes - neededBytes < floorBytes) {
      this.#pendingBytes.delete(step);
      const availableBytes = Math.max(0, freeBytes);
      throw new CopyPostponedError(
        `node ${step.node} has ${availableBytes} bytes free. The copy needs ${neededBytes} bytes, ` +
          `and ${floorBytes} bytes must remain free for appends. Add disk space or nodes, or delete data`,
      );
    }
    this.#pendingBytes.set(step, neededBytes);
  }

  #recordCopied(step: CopyStep, bytes: number): void {
    const volume = this.#deps.view().topology.volumeOf(step.node);
    if (volume === undefined) return;
    this.#unreportedBytes.set(volume, (this.#unreportedBytes.get(volume) ?? 0) + bytes);
    const pending = this.#pendingBytes.get(step);
    if (pending !== undefined) this.#pendingBytes.set(step, Math.max(0, pending - bytes));
  }

  /** Whether the step's segment needs an unthrottled repair. */
  #needsRepair(step: CopyStep): boolean {
    if (!this.#deps.metadata.state.partitions.has(step.partition)) return false;
    const next = this.#nextStep(step);
    return next !== null && !isThrottled(next);
  }

  #mayMove({ node }: CopyStep): boolean {
    return this.#deps.isActive() && this.#deps.moveBytesPerSecond(node) > 0;
  }

  /** Waits until the slice conforms to the rate limit, which may change during the wait. */
  async #throttle(
    { node }: CopyStep,
    slice: TimedSlice & { onProgress: () => void; isWanted: () => boolean },
  ): Promise<void> {
    const { clock, moveBytesPerSecond } = this.#deps;
    while (slice.isWanted()) {
      slice.limit.change(moveBytesPerSecond(node), clock.nowMs());
      const leftMs = slice.limit.waitMs(clock.nowMs());
      if (leftMs < 1) return;
      await sleep(clock, Math.min(leftMs, CANCEL_CHECK_MS));
      slice.onProgress();
    }
  }

  /** ⛔ V1. Verifies that the copy equals a second replica. Returns both digests, by node. */
  async #compare({ from, node }: CopyStep, { end, target }: Sealed): Promise<Map<number, Digest>> {
    const { link } = this.#deps;
    const [original, copy] = await Promise.all([
      link.digest(from, target),
      link.digest(node, target),
    ]);
    if (original.length !== end || !isSameDigest(original, copy)) {
      throw new Error(
        `the copy on node ${node} (${describe(copy)}) does not match its source on node ${from} ` +
          `(${describe(original)}); expected ${end} log records`,
      );
    }
    return new Map([[from, original], [node, copy]]);
  }

  async #add({ from, kind, node }: CopyStep, { expectedChanges, target }: Sealed): Promise<void> {
    await this.#deps.metadata.propose({ kind: "addReplica", ...target, node, expectedChanges });
    this.counts.copied++;
    this.#log.add(kind, target, { from: from === BUCKET ? "bucket" : from, to: node });
  }

  /**
   * Removes a replica from a segment's replica set. ⛔ A majority of the other replicas, and at
   * least one, must be complete. If the replica is on a healthy node, all others must be, so that a
   * move never reduces redundancy (rule V3 in docs/internals/placement.md).
   *
   * This node may be paused or lose Raft leadership between that check and the commit. Another Raft
   * leader could meanwhile drop a replica that the check has counted. So the command is rejected if
   * the replica set has changed (`expectedChanges`).
   *
   * @param digests The replicas' lengths and checksums that were already read. More are read only
   * if these are not enough.
   */
  async #drop(
    { isSurplus, survivors, node }: DropStep,
    { digests, sealed }: { sealed: Sealed; digests: Map<number, Digest> },
  ): Promise<void> {
    const { link, metadata } = this.#deps;
    const { end, expectedChanges, target } = sealed;
    const needed = isSurplus ? survivors.length : majorityOf(survivors.length);
    const completeDigests = () =>
      survivors.flatMap((id) => digests.get(id) ?? []).filter(({ length }) => length === end);
    const errors = new Map<number, string>();
    if (completeDigests().length < needed) {
      const query = (id: number) =>
        link.digest(id, target).then(
          (digest) => {
            digests.set(id, digest);
          },
          (error) => {
            errors.set(id, error.message);
          },
        );
      await Promise.all(survivors.filter((id) => !digests.has(id)).map(query));
    }
    const intact = completeDigests();
    if (intact.length < needed || !intact.every((digest) => isSameDigest(digest, intact[0]!))) {
      const results = survivors.map((id) => {
        const result = digests.has(id)
          ? describe(digests.get(id)!)
          : errors.get(id) ?? "not queried";
        return `node ${id}: ${result}`;
      });
      throw new Error(
        `cannot drop the replica on node ${node} until ${needed} others have the same ${end} log records ` +
          `(${results.join("; ")})`,
      );
    }
    await metadata.propose({ kind: "dropReplica", ...target, node, expectedChanges });
    this.counts.dropped++;
  }

  /** Returns the step that repair would now plan for the same segment. */
  #nextStep(step: CopyStep): RepairStep | null {
    const { state } = this.#deps.metadata;
    const view = this.#deps.view();
    const partition = state.partitions.get(step.partition)!;
    const segment = segmentOf(partition, step.segment);
    const wanted = targetReplicas(state, partition, view);
    return stepFor(state, { partition, segment, wanted, replaces: step.replaces }, view);
  }

  /** Whether the segment still has this log and this replica set. */
  #isUnchanged({ expectedChanges, target }: Sealed): boolean {
    return segmentWith(this.#deps.metadata.state, target)?.replicaChanges === expectedChanges;
  }

  /** ⛔ Must read the same metadata state as the step's plan, so call it before any RPC. */
  #sealed(step: RepairStep): Sealed {
    const partition = this.#deps.metadata.state.partitions.get(step.partition)!;
    const segment = segmentOf(partition, step.segment);
    const end = segment?.length ?? null;
    assert(end !== null, "only sealed segments are repaired");
    const target = targetOf(step.partition, segment!);
    return { end, expectedChanges: segment!.replicaChanges, target };
  }
}

function describe({ checksum, entries, length }: Digest): string {
  return `${length} log records, ${entries} messages, checksum ${checksum.toString(16)}`;
}
