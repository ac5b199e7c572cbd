/**
 * Carries out one step of a repair or a move: copies, compares, and changes the replica set in metadata.
 *
 * ⛔ V2. The order is copy, compare, add, and only then drop. Each command names the replica set that its checks relied on
 * (`expectedChanges`).
 *
 * @module
 */

import { majorityOf } from "../../../raft/mod.ts";
import { assert, type Clock, type Logger, sleep } from "../../../world/mod.ts";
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
  freeShareFloorOf,
  isThrottled,
  type RepairView,
  stepFor,
  targetReplicas,
} from "./repair_plan.ts";
import type { CopyStep, DropStep, RepairStep } from "./repair_step.ts";

/** Bytes that one call copies at most. Between two calls the step can end. */
const SLICE_BYTES_MAX = 32 * 1024 * 1024;
/** One call of a move copies the bytes of this time at its rate, milliseconds. Longer bursts would delay appends. */
const MOVE_SLICE_MS = 50;
/** A move that waits for its rate checks this often whether it should end, milliseconds. */
const PAUSE_MS_MAX = 1000;
/**
 * The longest pause inside a copy, milliseconds. The target deletes a partial copy after 70 s without a call
 * (`unregistered_copies.ts`). At a very low rate, the rest of the time passes after the copy.
 */
const SLICE_GAP_MS_MAX = 30_000;

const LOG_TEXTS = {
  copy: { level: "info", one: "segment copied", many: "segments copied" },
  move: { level: "debug", one: "segment moved", many: "segments moved" },
} as const;

/** A copy can't go on until the operator acts. Its source is not at fault. */
export class CopyPostponedError extends Error {
  override readonly name = "CopyPostponedError";
}

/** What repair asks of all replicas, this node's own included. */
export interface RepairLink {
  copySlice: (node: number, target: SegmentTarget, slice: CopySlice) => Promise<CopiedSlice>;
  digest: (node: number, target: SegmentTarget) => Promise<Digest>;
}

/** What a step runner is made from. */
export interface StepRunnerParts {
  metadata: Pick<Metadata, "propose" | "state">;
  link: RepairLink;
  view: () => RepairView;
  /** False once this node has stopped, or no longer leads Raft. */
  isActive: () => boolean;
  /** The rate of moves to a node. 0: it takes none. */
  moveBytesPerSecond: (node: number) => number;
  clock: Clock;
  logger: Logger;
}

/** A sealed segment, as it was when a step began. */
interface Sealed {
  readonly target: SegmentTarget;
  readonly end: number;
  readonly expectedChanges: number;
}

/** A slice that was copied, and when it began. Its bytes include earlier ones whose pause was cut short. */
interface TimedSlice {
  readonly bytes: number;
  readonly startMs: number;
}

/** Runs the steps that `Repair` starts, and reserves disk space for their copies. */
export class StepRunner {
  /** Since the start. A move also counts as a copy and as a drop. */
  readonly counts = { copied: 0, dropped: 0, moved: 0, movedBytes: 0 };
  readonly #parts: StepRunnerParts;
  readonly #log: AggregatedLog<keyof typeof LOG_TEXTS>;
  /** By a node's volume report: the bytes that were copied to the node since then. */
  readonly #unreportedBytes: WeakMap<Volume, number> = new WeakMap();
  /** The running copies, with the bytes that each has yet to write. */
  readonly #pendingBytes: Map<CopyStep, number> = new Map();

  constructor(parts: StepRunnerParts) {
    this.#parts = parts;
    this.#log = new AggregatedLog(parts, LOG_TEXTS);
  }

  stop(): void {
    this.#log.flush();
  }

  /**
   * Call it in the turn in which the step was planned or checked. Resolves early if the step is no longer wanted.
   *
   * @param onProgress Called after each slice of a copy.
   */
  async run(step: RepairStep, onProgress: () => void): Promise<void> {
    const sealed = this.#sealed(step);
    if (step.kind === "drop") return await this.#drop(step, { sealed, digests: new Map() });
    const added = await this.#addCopy(step, { sealed, onProgress }).catch((error) => {
      this.#pendingBytes.delete(step);
      // The segment was deleted, compacted or released meanwhile. That is no failure of these nodes.
      if (this.#isUnchanged(sealed)) throw error;
      return null;
    });
    this.#pendingBytes.delete(step);
    if (added === null) return;
    const { digests, lastSlice } = added;
    // ⛔ V2. The digests are evidence only for this log, and only if the addition was the one change since they were taken.
    const afterAdd = { ...sealed, expectedChanges: sealed.expectedChanges + 1 };
    const next = this.#isUnchanged(afterAdd) ? this.#nextStep(step) : null;
    if (next?.kind === "drop") {
      // ⛔ V2. Ask the target again. If this node was paused before the addition, the target has deleted the copy as
      // garbage. Otherwise it mostly answers without a second read (`SharedDigests`).
      digests.set(step.node, await this.#parts.link.digest(step.node, sealed.target));
      await this.#drop(next, { sealed: afterAdd, digests });
    }
    if (!isThrottled(step)) return;
    if (step.kind === "move" && next?.kind === "drop") this.counts.moved++;
    // Not before the addition: the target keeps a copy that metadata doesn't list only for a limited time.
    const shortUntilMs = lastSlice.startMs + (step.kind === "move" ? SLICE_GAP_MS_MAX : 0);
    const isWanted = () =>
      this.#mayMove(step) && (this.#parts.clock.nowMs() < shortUntilMs || !this.#needsRepair(step));
    await this.#pause(step, { ...lastSlice, onProgress, isWanted });
  }

  /** Copies, compares and adds. `null`: the step is no longer wanted. */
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

  /** Copies slice by slice. Returns the last slice; `null`: the step is no longer wanted. */
  async #copy(
    step: CopyStep,
    { onProgress, sealed }: { sealed: Sealed; onProgress: () => void },
  ): Promise<TimedSlice | null> {
    const { clock, isActive, link, moveBytesPerSecond } = this.#parts;
    const { from, kind, node } = step, { end, target } = sealed;
    const isSlow = isThrottled(step);
    if (step.isThrottled && moveBytesPerSecond(node) === 0) {
      throw new CopyPostponedError(
        `segment.move.bytes.per.second is 0 for node ${node}. Raise it to copy for a higher replication factor`,
      );
    }
    // A slow move must not delay the repair of its segment.
    const isWanted = () =>
      this.#isUnchanged(sealed) &&
      (isSlow ? this.#mayMove(step) && !this.#needsRepair(step) : isActive());
    for (let reached = -1, debtBytes = 0; isWanted();) {
      if (kind === "copy") this.#mustHaveSpace(step);
      const startMs = clock.nowMs();
      const pacedBytes = Math.ceil(moveBytesPerSecond(node) * MOVE_SLICE_MS / 1000);
      const maxBytes = Math.min(isSlow ? pacedBytes : Infinity, SLICE_BYTES_MAX);
      const { bytes, position } = await link.copySlice(node, target, { from, end, maxBytes });
      onProgress();
      if (kind === "move") this.counts.movedBytes += bytes;
      this.#noteCopied(step, bytes);
      const slice = { bytes: debtBytes + bytes, startMs };
      if (position >= end) return slice;
      if (position <= reached) {
        throw new Error(`the copy on node ${node} went back to ${position} of ${end} records`);
      }
      reached = position;
      if (!isSlow) continue;
      const untilMs = clock.nowMs() + SLICE_GAP_MS_MAX, isInGap = () => clock.nowMs() < untilMs;
      await this.#pause(step, { ...slice, onProgress, isWanted: () => isInGap() && isWanted() });
      const paidBytes = moveBytesPerSecond(node) * (clock.nowMs() - startMs) / 1000;
      debtBytes = isInGap() ? 0 : Math.max(0, slice.bytes - paidBytes);
    }
    return null;
  }

  /**
   * Reserves space for the rest of the copy. Appends need the space below the floor.
   *
   * @throws {CopyPostponedError}
   */
  #mustHaveSpace(step: CopyStep): void {
    const { state } = this.#parts.metadata, view = this.#parts.view();
    const volume = view.topology.volumeOf(step.node);
    if (volume === undefined) return;
    const segment = segmentOf(state.partitions.get(step.partition)!, step.segment)!;
    const neededBytes = this.#pendingBytes.get(step) ?? segment.bytes ?? 0;
    let freeBytes = volume.freeBytes - (this.#unreportedBytes.get(volume) ?? 0);
    for (const [other, bytes] of this.#pendingBytes) {
      if (other !== step && other.node === step.node) freeBytes -= bytes;
    }
    const floorBytes = Math.ceil(freeShareFloorOf(state, segment, view) * volume.sizeBytes);
    if (freeBytes - neededBytes < floorBytes) {
      this.#pendingBytes.delete(step);
      throw new CopyPostponedError(
        `node ${step.node} has ${
          Math.max(0, freeBytes)
        } bytes free. The copy needs ${neededBytes}, ` +
          `and must leave ${floorBytes} for appends. Add disk space or nodes, or delete data`,
      );
    }
    this.#pendingBytes.set(step, neededBytes);
  }

  #noteCopied(step: CopyStep, bytes: number): void {
    const volume = this.#parts.view().topology.volumeOf(step.node);
    if (volume === undefined) return;
    this.#unreportedBytes.set(volume, (this.#unreportedBytes.get(volume) ?? 0) + bytes);
    const pending = this.#pendingBytes.get(step);
    if (pending !== undefined) this.#pendingBytes.set(step, Math.max(0, pending - bytes));
  }

  /** Whether the step's segment needs a step that isn't throttled. */
  #needsRepair(step: CopyStep): boolean {
    if (!this.#parts.metadata.state.partitions.has(step.partition)) return false;
    const next = this.#nextStep(step);
    return next !== null && !isThrottled(next);
  }

  #mayMove({ node }: CopyStep): boolean {
    return this.#parts.isActive() && this.#parts.moveBytesPerSecond(node) > 0;
  }

  /** Waits until a slice has taken as long as the rate demands. The rate may change meanwhile. */
  async #pause(
    { node }: CopyStep,
    slice: TimedSlice & { onProgress: () => void; isWanted: () => boolean },
  ): Promise<void> {
    const { clock, moveBytesPerSecond } = this.#parts;
    while (slice.isWanted()) {
      const leftMs = slice.startMs + 1000 * slice.bytes / moveBytesPerSecond(node) - clock.nowMs();
      if (leftMs < 1) return;
      await sleep(clock, Math.min(leftMs, PAUSE_MS_MAX));
      slice.onProgress();
    }
  }

  /** ⛔ V1. A copy counts only if it equals a second replica. Returns the digests of both, by node. */
  async #compare({ from, node }: CopyStep, { end, target }: Sealed): Promise<Map<number, Digest>> {
    const { link } = this.#parts;
    const [original, copy] = await Promise.all([
      link.digest(from, target),
      link.digest(node, target),
    ]);
    if (original.length !== end || !isSameDigest(original, copy)) {
      throw new Error(
        `the copy on node ${node} (${describe(copy)}) differs from that on node ${from} ` +
          `(${describe(original)}), which should have ${end} records`,
      );
    }
    return new Map([[from, original], [node, copy]]);
  }

  async #add({ from, kind, node }: CopyStep, { expectedChanges, target }: Sealed): Promise<void> {
    await this.#parts.metadata.propose({ kind: "addReplica", ...target, node, expectedChanges });
    this.counts.copied++;
    this.#log.add(kind, target, { from: from === BUCKET ? "bucket" : from, to: node });
  }

  /**
   * ⛔ Drops a replica only when a majority of all others, and at least one, have the segment whole. V3: A healthy replica
   * is dropped only when all others have it whole, so moves never lower redundancy.
   *
   * Their answers may be outdated when the drop is committed, since this node may have been paused, or may no longer
   * lead Raft. But `expectedChanges` makes sure that no other repair was committed in between: another Raft leader may
   * have relied on the very replica that this one drops (spec/DECISIONS.md, 28).
   *
   * @param digests Those that are known already. Further replicas are read only if these are too few.
   */
  async #drop(
    { isSurplus, keepers, node }: DropStep,
    { digests, sealed }: { sealed: Sealed; digests: Map<number, Digest> },
  ): Promise<void> {
    const { link, metadata } = this.#parts;
    const { end, expectedChanges, target } = sealed;
    const needed = isSurplus ? keepers.length : majorityOf(keepers.length);
    const wholeOnes = () =>
      keepers.flatMap((id) => digests.get(id) ?? []).filter(({ length }) => length === end);
    const errors = new Map<number, string>();
    if (wholeOnes().length < needed) {
      const ask = (id: number) =>
        link.digest(id, target).then(
          (digest) => void digests.set(id, digest),
          (error) => void errors.set(id, error.message),
        );
      await Promise.all(keepers.filter((id) => !digests.has(id)).map(ask));
    }
    const whole = wholeOnes();
    if (whole.length < needed || !whole.every((digest) => isSameDigest(digest, whole[0]!))) {
      const answers = keepers.map((id) =>
        `node ${id}: ${
          digests.has(id) ? describe(digests.get(id)!) : errors.get(id) ?? "not asked"
        }`
      );
      throw new Error(
        `node ${node} keeps its replica until ${needed} others have the same ${end} records ` +
          `(${answers.join("; ")})`,
      );
    }
    await metadata.propose({ kind: "dropReplica", ...target, node, expectedChanges });
    this.counts.dropped++;
  }

  /** What repair would do with the step's segment now. */
  #nextStep(step: CopyStep): RepairStep | null {
    const { state } = this.#parts.metadata, view = this.#parts.view();
    const partition = state.partitions.get(step.partition)!;
    const segment = segmentOf(partition, step.segment);
    const wanted = targetReplicas(state, partition, view);
    return stepFor(state, { partition, segment, wanted, replaces: step.replaces }, view);
  }

  /** Whether the segment still has this log and this replica set. */
  #isUnchanged({ expectedChanges, target }: Sealed): boolean {
    return segmentWith(this.#parts.metadata.state, target)?.replicaChanges === expectedChanges;
  }

  /** ⛔ From the same state as the step. So read this before any other node is asked. */
  #sealed(step: RepairStep): Sealed {
    const partition = this.#parts.metadata.state.partitions.get(step.partition)!;
    const segment = segmentOf(partition, step.segment);
    const end = segment?.length ?? null;
    assert(end !== null, "only sealed segments are repaired");
    const target = targetOf(step.partition, segment!);
    return { end, expectedChanges: segment!.replicaChanges, target };
  }
}

function describe({ checksum, entries, length }: Digest): string {
  return `${length} records, ${entries} entries, checksum ${checksum.toString(16)}`;
}
