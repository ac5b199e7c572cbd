/**
 * Knows which segments may need repair, so that not all of them must be checked all the time: those that changed, and
 * all of them when a node is added, removed, lost or live again. Pure.
 *
 * @module
 */

import {
  type Change,
  isReleased,
  type MetadataState,
  type PartitionInfo,
  segmentOf,
} from "../metadata/mod.ts";
import { type RepairStep, type RepairView, stepFor, wantedReplicas } from "./repair_plan.ts";

/** Segments that are checked at a time. The rest waits for the next check, so that clients needn't wait. */
const LOOKS_MAX = 2000;
/**
 * How long to wait before a failed step is tried again, milliseconds. It doubles from the first value to the second. A
 * change of the nodes ends the wait.
 */
const RETRY_MS_MIN = 1000;
const RETRY_MS_MAX = 30_000;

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
  delayMs: number;
  notBeforeMs: number;
}

/** The segment of a step. */
type Target = Pick<RepairStep, "partition" | "segment">;

/** The list of one node. At first it has all segments. */
export class RepairList {
  readonly #partitions: Map<string, Suspects> = new Map();
  #isAll = true;
  /** The state of the nodes when the list was last used. */
  #nodes = "";
  readonly #isOfReleased: boolean;

  /** @param options `isOfReleased`: it has only the segments that are on no disk, and otherwise none of them. */
  constructor({ isOfReleased = false }: { isOfReleased?: boolean } = {}) {
    this.#isOfReleased = isOfReleased;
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
    { partition, segment }: Target,
    { nowMs, isSlow }: { nowMs: number; isSlow: boolean },
  ): void {
    const suspects = this.#suspect(partition);
    const last = suspects.failures.get(segment) ?? { attempts: 0, delayMs: RETRY_MS_MIN / 2 };
    const delayMs = Math.min(2 * last.delayMs, RETRY_MS_MAX);
    const attempts = last.attempts + (isSlow ? 0 : 1);
    suspects.failures.set(segment, { attempts, delayMs, notBeforeMs: nowMs + delayMs });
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

  /**
   * The next steps, at most `limit`. A step is returned until `state` shows that it is done. A failed one is returned
   * only after its delay, and only if there are too few others.
   */
  steps(
    state: MetadataState,
    view: RepairView,
    { limit, nowMs }: { limit: number; nowMs: number },
  ): RepairStep[] {
    view = remembered(view);
    this.#maybeSuspectAll(state, view);
    const steps: RepairStep[] = [];
    const retries: RepairStep[] = [];
    let looks = 0;
    const wantedByFactor = new Map<number, number>();
    for (const [name, suspects] of this.#partitions) {
      const partition = state.partitions.get(name);
      const factor = partition?.topic.replicationFactor ?? 0;
      const wanted = wantedByFactor.get(factor) ??
        (partition ? wantedReplicas(state, partition, view) : 0);
      wantedByFactor.set(factor, wanted);
      for (const number of partition ? numbersOf(partition, suspects) : []) {
        const segment = segmentOf(partition!, number);
        const failure = suspects.failures.get(number);
        const attempt = failure?.attempts ?? 0;
        const step = segment && isReleased(segment) === this.#isOfReleased
          ? stepFor(state, { partition: partition!, segment, wanted, attempt }, view)
          : null;
        if (step === null) {
          suspects.single.delete(number);
          suspects.failures.delete(number);
        } else {
          suspects.single.add(number);
          if (failure === undefined) steps.push(step);
          else if (failure.notBeforeMs <= nowMs && retries.length < limit) retries.push(step);
        }
        if (steps.length >= limit) return steps;
        if (++looks > LOOKS_MAX) return [...steps, ...retries].slice(0, limit);
      }
      if (!partition || suspects.single.size === 0) this.#partitions.delete(name);
    }
    return [...steps, ...retries].slice(0, limit);
  }

  #maybeSuspectAll(state: MetadataState, view: RepairView): void {
    const nodes = [...state.nodes.keys()].map((id) =>
      `${id} ${view.isLive(id)} ${view.isLost(id)} ${state.draining.has(id)}`
    ).join();
    if (nodes === this.#nodes && !this.#isAll) return;
    this.#nodes = nodes;
    this.#isAll = false;
    for (const suspects of this.#partitions.values()) suspects.failures.clear();
    for (const partition of state.partitions.values()) {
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
    bucket: view.bucket,
    isLive: once((node) => view.isLive(node)),
    isLost: once((node) => view.isLost(node)),
  };
}

/** Single segments first, so that steps under way are continued before other segments are checked. */
function* numbersOf(partition: PartitionInfo, suspects: Suspects): Iterable<number> {
  const single = new Set(suspects.single);
  yield* single;
  for (const { count, number } of partition.segments) {
    if (number < suspects.from || count === null) continue;
    // Count it before the caller checks it. If the caller stops there, the next call begins after it.
    suspects.from = number + 1;
    if (!single.has(number)) yield number;
  }
  suspects.from = Infinity;
}
