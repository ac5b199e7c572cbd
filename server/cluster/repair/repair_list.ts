/**
 * Tracks which segments may need repair, to avoid repeated full scans. A segment is checked when it
 * changes. All segments are checked when a node is added, removed, lost or live again. Pure.
 *
 * @module
 */

import { Backoff, type Random } from "../../../world/mod.ts";
import {
  type Change,
  indexFrom,
  isOffloaded,
  type MetadataState,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import { NodeSlots } from "./node_slots.ts";
import {
  hasLastReplica,
  isBelowRaisedFactor,
  type RepairView,
  stepFor,
  targetReplicas,
} from "./repair_plan.ts";
import type { RepairStep } from "./repair_step.ts";

/** Maximum number of segments checked per call, so that the scan does not delay client requests. */
const CHECKS_MAX = 2000;
/**
 * A scan for repair steps skips those whose nodes are busy. After `inPartition` such steps it moves
 * on to the next partition, and after `inAll` it stops. A partition's segments mostly share the
 * same nodes, so other partitions are more likely to have work for idle nodes.
 */
const BLOCKED_MAX = { inPartition: 16, inAll: 128 } as const;
/** Backoff before a failed step is retried. A change in node state resets it. */
const BACKOFF = new Backoff({ minMs: 1000, maxMs: 30_000 });

/** The segments of a partition that may need repair. */
interface Suspects {
  /** Every segment from this number on must be checked. Infinity if there is no such range. */
  from: number;
  /** Individual segments that have changed or have an unfinished step. */
  readonly single: Set<number>;
  /** Failed steps, by segment number. An entry is removed when the step succeeds. */
  readonly failures: Map<number, Failure>;
}

interface Failure {
  /** Number of failures, excluding timeouts. */
  attempts: number;
  /** Number of failures, including timeouts. */
  count: number;
  notBeforeMs: number;
  /** See `StepSubject.resumesAt`. */
  resumesAt: number | undefined;
}

/** Limits on the steps that {@link RepairList.steps} returns. */
interface StepLimits {
  limit: number;
  nowMs: number;
  /** The slots that the returned steps occupy. Default: all nodes are idle. */
  slots?: NodeSlots;
  /** Whether a step is in progress for the segment. Default: false. */
  isRunning?: (target: Target) => boolean;
}

/** The segment of a step. */
type Target = Pick<RepairStep, "partition" | "segment">;

/**
 * Which segments a repair list covers:
 *
 * - `lastReplica`: those with only one replica left.
 * - `raised`: those that lack replicas because the replication factor was raised.
 * - `released`: those that were offloaded to the bucket, and may have to be copied back.
 * - `ordinary`: all others.
 */
type Scope = "lastReplica" | "raised" | "released" | "ordinary";

/** The segments of one scope that may need repair. Initially it contains all segments. */
export class RepairList {
  readonly #partitions: Map<string, Suspects> = new Map();
  #needsFullScan = true;
  /** Fingerprint of the node states when the list was last used. */
  #fingerprint = "";
  readonly #scope: Scope | undefined;
  #hasUnchecked = false;

  /** @param scope Default: all segments. */
  constructor(scope?: Scope) {
    this.#scope = scope;
  }

  /** Handles a metadata change. `null` means that anything may have changed. */
  changed(change: Change | null): void {
    if (change === null) {
      this.#needsFullScan = true;
      this.#partitions.clear();
    } else if (change.kind === "partition") {
      if (change.segment === null) this.#suspect(change.partition).from = 0;
      else this.#suspect(change.partition).single.add(change.segment);
    }
  }

  /**
   * Records that a repair step has failed. {@link steps} offers it again after a backoff, with
   * lower priority than the steps that have not failed. `isSlow` means that it timed out, in which
   * case the retry resumes the partial copy.
   */
  failed(
    { node, partition, segment }: RepairStep,
    { nowMs, isSlow, random }: { nowMs: number; isSlow: boolean; random: Random },
  ): void {
    const suspects = this.#suspect(partition);
    const last = suspects.failures.get(segment) ?? { attempts: 0, count: 0 };
    const count = last.count + 1;
    const notBeforeMs = nowMs + BACKOFF.delayMs(count, random);
    const attempts = last.attempts + (isSlow ? 0 : 1);
    const resumesAt = isSlow ? node : undefined;
    suspects.failures.set(segment, { attempts, count, notBeforeMs, resumesAt });
    // Move the segment and its partition to the end. Otherwise failed steps could fill every scan
    // and starve the other segments.
    suspects.single.delete(segment);
    suspects.single.add(segment);
    this.#partitions.delete(partition);
    this.#partitions.set(partition, suspects);
  }

  /** Records a successful step, which resets the segment's backoff. */
  done({ partition, segment }: Target): void {
    this.#partitions.get(partition)?.failures.delete(segment);
  }

  /** Iterates over the segments whose step has failed and will be retried. */
  *failures(): Iterable<Target> {
    for (const [partition, { failures }] of this.#partitions) {
      for (const segment of failures.keys()) yield { partition, segment };
    }
  }

  /**
   * Whether the last {@link steps} call hit its scan limit on mostly healthy segments, and should
   * be repeated soon.
   */
  get hasUnchecked(): boolean {
    return this.#hasUnchecked;
  }

  /**
   * Returns up to `limit` repair steps that can start now, because their nodes have spare capacity
   * (`slots`). Later calls return a step again, unless it is running or `state` shows that it is
   * done. A step that has failed must wait for its backoff, and gets only the capacity that the
   * others leave.
   */
  steps(state: MetadataState, view: RepairView, limits: StepLimits): RepairStep[] {
    const { isRunning, limit, nowMs, slots = new NodeSlots() } = limits;
    view = memoized(view);
    if (this.#scope === "lastReplica" && !state.nodes.keys().some(view.isLost)) {
      // This scope is empty while no node is lost. Losing a node triggers a full scan.
      this.changed(null);
      this.#hasUnchecked = false;
      return [];
    }
    this.#maybeSuspectAll(state, view);
    const steps: RepairStep[] = [];
    const retries: RepairStep[] = [];
    const admit = (step: RepairStep) => {
      if (steps.length >= limit || !slots.admits(step)) return false;
      slots.occupy(step);
      steps.push(step);
      return true;
    };
    let checks = 0;
    let healthy = 0;
    let blocked = 0;
    const isAtLimit = () =>
      steps.length >= limit || checks > CHECKS_MAX || blocked > BLOCKED_MAX.inAll;
    const waiting: [string, Suspects][] = [];
    const targetByFactor = new Map<number, number>();
    for (const [name, suspects] of this.#partitions) {
      if (isAtLimit()) break;
      const partition = state.partitions.get(name);
      if (!partition || (this.#scope === "raised" && partition.topic.reassignments === 0)) {
        this.#partitions.delete(name);
        continue;
      }
      const targetOf = () => targetReplicas(state, partition, view);
      const wanted = targetByFactor.getOrInsertComputed(
        partition.topic.replicationFactor,
        targetOf,
      );
      const blockedBefore = blocked;
      for (const number of numbersOf(partition, suspects)) {
        suspects.single.add(number);
        if (isRunning?.({ partition: name, segment: number })) continue;
        const segment = segmentOf(partition, number);
        const failure = suspects.failures.get(number);
        const { attempts: attempt = 0, resumesAt } = failure ?? {};
        const subject = { partition, segment, wanted, attempt, resumesAt, slots };
        const step = segment && this.#isInScope(state, { partition, segment }, view)
          ? stepFor(state, subject, view)
          : null;
        checks++;
        if (step === null) {
          healthy++;
          suspects.single.delete(number);
          suspects.failures.delete(number);
        } else if (failure === undefined) {
          if (!admit(step)) blocked++;
        } else if (failure.notBeforeMs <= nowMs) retries.push(step);
        if (isAtLimit() || blocked - blockedBefore >= BLOCKED_MAX.inPartition) break;
      }
      const isDone = suspects.single.size === 0 && suspects.from === Infinity;
      if (isDone) this.#partitions.delete(name);
      else if (blocked > blockedBefore) waiting.push([name, suspects]);
    }
    // Move blocked partitions to the end, so that the next call starts with others.
    for (const [name, suspects] of waiting) {
      this.#partitions.delete(name);
      this.#partitions.set(name, suspects);
    }
    for (const step of retries) admit(step);
    this.#hasUnchecked = checks > CHECKS_MAX && 2 * healthy > checks;
    return steps;
  }

  #isInScope(
    state: MetadataState,
    subject: { partition: PartitionInfo; segment: SegmentInfo },
    view: RepairView,
  ): boolean {
    const { segment } = subject;
    if (this.#scope === undefined) return true;
    if (isOffloaded(segment)) return this.#scope === "released";
    if (isBelowRaisedFactor(state, subject, view)) return this.#scope === "raised";
    return this.#scope === (hasLastReplica(state, segment, view) ? "lastReplica" : "ordinary");
  }

  #maybeSuspectAll(state: MetadataState, view: RepairView): void {
    const nodes = [...state.nodes.keys()].map((id) => {
      const isDraining = state.draining.has(id);
      return `${id} ${view.isLive(id)} ${view.isLost(id)} ${view.isAwaited?.(id)} ${isDraining}`;
    }).join();
    if (nodes === this.#fingerprint && !this.#needsFullScan) return;
    this.#fingerprint = nodes;
    this.#needsFullScan = false;
    for (const suspects of this.#partitions.values()) suspects.failures.clear();
    for (const partition of state.partitions.values()) {
      if (this.#scope === "raised" && partition.topic.reassignments === 0) continue;
      if (hasSealed(partition)) this.#suspect(partition.name).from = 0;
    }
  }

  #suspect(partition: string): Suspects {
    const create = () => ({ from: Infinity, single: new Set<number>(), failures: new Map() });
    return this.#partitions.getOrInsertComputed(partition, create);
  }
}

/** Whether the partition exists and has a sealed segment. */
export function hasSealed(partition: PartitionInfo | undefined): boolean {
  return partition !== undefined && partition.segments.length > 1;
}

/** Memoizes the view per node, because it is queried for thousands of segments. */
function memoized(view: RepairView): RepairView {
  const once = (query: (node: number) => boolean) => {
    const results = new Map<number, boolean>();
    return (node: number) => results.getOrInsertComputed(node, query);
  };
  return {
    ...view,
    isAwaited: once((node) => view.isAwaited?.(node) ?? false),
    isLive: once((node) => view.isLive(node)),
    isLost: once((node) => view.isLost(node)),
  };
}

/**
 * Yields individual segments first, so that unfinished steps continue before other segments are
 * checked.
 */
function* numbersOf(partition: PartitionInfo, suspects: Suspects): Iterable<number> {
  const single = new Set(suspects.single);
  yield* single;
  const { segments } = partition;
  for (let index = indexFrom(partition, suspects.from); index < segments.length; index++) {
    const { count, number } = segments[index]!;
    if (count === null) continue;
    // Advance before yielding, so that the next call resumes after this segment if the caller stops
    // here.
    suspects.from = number + 1;
    if (!single.has(number)) yield number;
  }
  suspects.from = Infinity;
}
