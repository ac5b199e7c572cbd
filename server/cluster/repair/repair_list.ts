/**
 * Knows which segments may need repair, so that not all of them must be checked all the time: those that changed, and
 * all of them when a node is added, removed, lost or live again. Pure.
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

/** Segments that are checked at a time. The rest waits for the next check, so that clients needn't wait. */
const LOOKS_MAX = 2000;
/**
 * How many steps that wait for busy nodes are passed at a time: in one partition, and in all. The segments of a partition
 * mostly have the same nodes, so other partitions are more likely to have work for idle ones.
 */
const BLOCKED_MAX = { inPartition: 16, inAll: 128 } as const;
/** Before a failed step is tried again. A change of the nodes ends the wait. */
const BACKOFF = new Backoff({ minMs: 1000, maxMs: 30_000 });

/** The segments of a partition that may need repair. */
interface Suspects {
  /** All segments from this number on. Infinity for none. */
  from: number;
  /** Besides them: segments that changed, or need a step that isn't done yet. */
  readonly single: Set<number>;
  /** Segments whose step failed, until it succeeds. */
  readonly failures: Map<number, Failure>;
}

interface Failure {
  /** How often it failed, timeouts not included. */
  attempts: number;
  /** The same with timeouts. */
  count: number;
  notBeforeMs: number;
  /** See `StepSubject.resumesAt`. */
  resumesAt: number | undefined;
}

/** What {@link RepairList.steps} may return. */
interface StepLimits {
  limit: number;
  nowMs: number;
  /** The returned steps occupy these. Default: all nodes are idle. */
  slots?: NodeSlots;
  /** Whether a step for the segment is under way. Default: none is. */
  isRunning?: (target: Target) => boolean;
}

/** The segment of a step. */
type Target = Pick<RepairStep, "partition" | "segment">;

/** The segments of a list: those with one replica left, those below a raised factor, those on no disk, or all others. */
type Scope = "lastReplica" | "raised" | "released" | "ordinary";

/** The list of one node. At first it has all segments. */
export class RepairList {
  readonly #partitions: Map<string, Suspects> = new Map();
  #isAll = true;
  /** The state of the nodes when the list was last used. */
  #nodes = "";
  readonly #scope: Scope | undefined;
  #hasUnchecked = false;

  /** @param scope Default: all segments. */
  constructor(scope?: Scope) {
    this.#scope = scope;
  }

  /** Metadata changed; `null`: anything may have. */
  changed(change: Change | null): void {
    if (change === null) {
      this.#isAll = true;
      this.#partitions.clear();
    } else if (change.kind === "partition") {
      if (change.segment === null) this.#suspect(change.partition).from = 0;
      else this.#suspect(change.partition).single.add(change.segment);
    }
  }

  /**
   * The step failed. It is returned again after a while, after those that haven't failed. `isSlow`: it timed out. What
   * it has copied stays, and the same step continues.
   */
  failed(
    { node, partition, segment }: RepairStep,
    { nowMs, isSlow, random }: { nowMs: number; isSlow: boolean; random: Random },
  ): void {
    const suspects = this.#suspect(partition);
    const last = suspects.failures.get(segment) ?? { attempts: 0, count: 0 };
    const count = last.count + 1, notBeforeMs = nowMs + BACKOFF.delayMs(count, random);
    const attempts = last.attempts + (isSlow ? 0 : 1);
    const resumesAt = isSlow ? node : undefined;
    suspects.failures.set(segment, { attempts, count, notBeforeMs, resumesAt });
    // Move it to the end of both orders. Otherwise failed steps could block all others forever, if there are as many
    // as are checked at a time.
    suspects.single.delete(segment);
    suspects.single.add(segment);
    this.#partitions.delete(partition);
    this.#partitions.set(partition, suspects);
  }

  /** The step succeeded. The segment's next step hasn't failed yet. */
  done({ partition, segment }: Target): void {
    this.#partitions.get(partition)?.failures.delete(segment);
  }

  /** The segments whose step has failed, and will be retried. */
  *failures(): Iterable<Target> {
    for (const [partition, { failures }] of this.#partitions) {
      for (const segment of failures.keys()) yield { partition, segment };
    }
  }

  /** Whether {@link steps} has last stopped among segments that need nothing. Then the next call needn't wait. */
  get hasUnchecked(): boolean {
    return this.#hasUnchecked;
  }

  /**
   * The next steps whose nodes have free slots, at most `limit`. A step is returned until `state` shows that it is done.
   * A failed one is returned only after its delay, and only if the others leave its slots free.
   */
  steps(state: MetadataState, view: RepairView, limits: StepLimits): RepairStep[] {
    const { isRunning, limit, nowMs, slots = new NodeSlots() } = limits;
    view = remembered(view);
    if (this.#scope === "lastReplica" && !state.nodes.keys().some(view.isLost)) {
      // No segment is in this scope. The loss of a node makes the list check all of them.
      this.changed(null);
      this.#hasUnchecked = false;
      return [];
    }
    this.#maybeSuspectAll(state, view);
    const steps: RepairStep[] = [], retries: RepairStep[] = [];
    const admit = (step: RepairStep) => {
      if (steps.length >= limit || !slots.admits(step)) return false;
      slots.occupy(step);
      steps.push(step);
      return true;
    };
    let looks = 0, needless = 0, blocked = 0;
    const isOver = () => steps.length >= limit || looks > LOOKS_MAX || blocked > BLOCKED_MAX.inAll;
    const waiting: [string, Suspects][] = [];
    const targetByFactor = new Map<number, number>();
    for (const [name, suspects] of this.#partitions) {
      if (isOver()) break;
      const partition = state.partitions.get(name);
      if (this.#scope === "raised" && partition?.topic.reassignments === 0) {
        this.#partitions.delete(name);
        continue;
      }
      const factor = partition?.topic.replicationFactor ?? 0;
      const wanted = targetByFactor.get(factor) ??
        (partition ? targetReplicas(state, partition, view) : 0);
      targetByFactor.set(factor, wanted);
      const blockedBefore = blocked;
      for (const number of partition ? numbersOf(partition, suspects) : []) {
        suspects.single.add(number);
        if (isRunning?.({ partition: name, segment: number })) continue;
        const segment = segmentOf(partition!, number);
        const failure = suspects.failures.get(number);
        const { attempts: attempt = 0, resumesAt } = failure ?? {};
        const subject = { partition: partition!, segment, wanted, attempt, resumesAt, slots };
        const step = segment && this.#isInScope(state, { partition: partition!, segment }, view)
          ? stepFor(state, subject, view)
          : null;
        looks++;
        if (step === null) {
          needless++;
          suspects.single.delete(number);
          suspects.failures.delete(number);
        } else if (failure === undefined) {
          if (!admit(step)) blocked++;
        } else if (failure.notBeforeMs <= nowMs) retries.push(step);
        if (isOver() || blocked - blockedBefore >= BLOCKED_MAX.inPartition) break;
      }
      const isDone = suspects.single.size === 0 && suspects.from === Infinity;
      if (!partition || isDone) this.#partitions.delete(name);
      else if (blocked > blockedBefore) waiting.push([name, suspects]);
    }
    // The next call begins with other partitions.
    for (const [name, suspects] of waiting) {
      this.#partitions.delete(name);
      this.#partitions.set(name, suspects);
    }
    for (const step of retries) admit(step);
    this.#hasUnchecked = looks > LOOKS_MAX && 2 * needless > looks;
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
    const nodes = [...state.nodes.keys()].map((id) =>
      `${id} ${view.isLive(id)} ${view.isLost(id)} ${view.isAwaited?.(id)} ${
        state.draining.has(id)
      }`
    ).join();
    if (nodes === this.#nodes && !this.#isAll) return;
    this.#nodes = nodes;
    this.#isAll = false;
    for (const suspects of this.#partitions.values()) suspects.failures.clear();
    for (const partition of state.partitions.values()) {
      if (this.#scope === "raised" && partition.topic.reassignments === 0) continue;
      if (hasSealed(partition)) this.#suspect(partition.name).from = 0;
    }
  }

  #suspect(partition: string): Suspects {
    const known = this.#partitions.get(partition) ?? {
      from: Infinity,
      single: new Set(),
      failures: new Map(),
    };
    this.#partitions.set(partition, known);
    return known;
  }
}

/** Whether the partition exists, and has a sealed segment. */
export function hasSealed(partition: PartitionInfo | undefined): boolean {
  return partition !== undefined && partition.segments.length > 1;
}

/** The same view, but each node is looked at only once: there may be thousands of segments. */
function remembered(view: RepairView): RepairView {
  const once = (ask: (node: number) => boolean) => {
    const known = new Map<number, boolean>();
    return (node: number) => {
      let answer = known.get(node);
      if (answer === undefined) known.set(node, answer = ask(node));
      return answer;
    };
  };
  return {
    ...view,
    isAwaited: once((node) => view.isAwaited?.(node) ?? false),
    isLive: once((node) => view.isLive(node)),
    isLost: once((node) => view.isLost(node)),
  };
}

/** Single segments first, so that steps under way are continued before other segments are checked. */
function* numbersOf(partition: PartitionInfo, suspects: Suspects): Iterable<number> {
  const single = new Set(suspects.single);
  yield* single;
  const { segments } = partition;
  for (let index = indexFrom(partition, suspects.from); index < segments.length; index++) {
    const { count, number } = segments[index]!;
    if (count === null) continue;
    // Count it before the caller checks it. If the caller stops there, the next call begins after it.
    suspects.from = number + 1;
    if (!single.has(number)) yield number;
  }
  suspects.from = Infinity;
}
