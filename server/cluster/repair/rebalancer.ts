/**
 * Plans moves of sealed segments in the background (`move_plan.ts`), and passes them to repair when
 * nodes are idle.
 *
 * @module
 */

import { Backoff, type Clock, type Logger, type Random } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  BoundedMap,
  type RebalanceBounds,
  segmentSubject,
} from "../../common/mod.ts";
import {
  type Metadata,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import { FREE_RATIO_FLOOR, MovePlan, newestFirst, type PlannedMove } from "./move_plan.ts";
import type { NodeSlots } from "./node_slots.ts";
import { type RepairView, sourceFor } from "./repair_plan.ts";
import type { CopyStep } from "./repair_step.ts";

/**
 * Rebalancing statistics. Only the Raft leader moves segments; other nodes report totals from their
 * time as leader.
 */
export interface RebalanceReport {
  /** Number of moves in progress. */
  running: number;
  /** Number of moves in the current plan that have not started. Further plans may follow. */
  planned: number;
  /** Number of moves completed since startup. */
  moved: number;
  /** Bytes copied for moves since startup. */
  movedBytes: number;
  /**
   * Number of sealed segments that the last plan found on the wrong zones, hosts or assigned nodes.
   */
  misplacedSegments: number;
  /** `MovePlan.imbalance` of the last plan, from 0 to 1. */
  imbalance: number;
}

/** Default of `RebalanceBounds.imbalanceBytesMin`. A nearly empty cluster moves nothing. */
const IMBALANCE_BYTES_MIN = 4 * 1024 * 1024;
/**
 * Additional delay per segment after an empty plan, in milliseconds: 100 s for a million segments.
 */
const DELAY_MS_PER_SEGMENT = 0.1;
/**
 * Initial backoff of a segment after a failed move, in planning intervals. Other segments are tried
 * meanwhile.
 */
const BACKOFF_INTERVALS = 6;
/**
 * Maximum number of times that a segment's backoff doubles after failed moves. By default it then
 * reaches one hour.
 *
 * The backoff must grow, because one failed move cancels all planned moves to the same node. With a
 * fixed backoff, a few corrupt segments could take turns to fail first in every plan, and no other
 * segment would ever move.
 */
const DOUBLINGS_MAX = 6;
/** Maximum number of segments whose failures are tracked. */
const FAILURES_MAX = 1000;

/** Dependencies of {@link Rebalancer}. */
export interface RebalancerDeps {
  random: Random;
  metadata: Pick<Metadata, "state">;
  view: () => RepairView;
  /** See `Liveness.availableNodes`. */
  availableNodes: () => readonly number[];
  /** Returns the rate limit for moves to a node. 0 disables them. */
  moveBytesPerSecond: (node: number) => number;
  /** Called when a plan has moves. */
  onPlanned: () => void;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
  /** Planning interval: the delay after an empty plan, in milliseconds. */
  everyMs: number;
  bounds: RebalanceBounds & { afterMs: number };
}

/**
 * Plans and starts the moves of sealed segments. `Repair` calls it while this node is the Raft
 * leader.
 */
export class Rebalancer {
  /** The background job. It tracks failures per target node. */
  readonly job: BackgroundJob;
  readonly #deps: RebalancerDeps;
  /** Planned moves that have not started. */
  #queue: PlannedMove[] = [];
  #running = 0;
  /** Failed moves, by segment. The segment is not moved before `untilMs`. */
  readonly #failures = new BoundedMap<string, { to: number; untilMs: number; attempts: number }>(
    FAILURES_MAX,
  );
  /** Identifies the planning run in progress. `null` if there is none. */
  #planning: object | null = null;
  #nextPlanMs = 0;
  /** Fingerprint of the live nodes and their node epochs, and the time of its last change. */
  #membership = { text: "", sinceMs: 0 };
  /** Whether the last plan had moves for space. */
  #isBalancing = false;
  /**
   * Number of moves since the start of rebalancing was logged. `null` while no rebalancing is in
   * progress.
   */
  #movesSinceLogged: number | null = null;
  #stats = { misplacedSegments: 0, imbalance: 0 };

  constructor(deps: RebalancerDeps) {
    this.#deps = deps;
    this.job = deps.jobs.register({
      name: "replica-move",
      impact: "sealed segments are not rebalanced across zones and nodes",
      advice: "Moves are retried automatically. Check for a full target disk or a corrupt replica",
      severity: "note",
    });
  }

  get report(): Omit<RebalanceReport, "moved" | "movedBytes"> {
    return { running: this.#running, planned: this.#queue.length, ...this.#stats };
  }

  /** Discards all state. Call it when this node stops or is not the Raft leader. */
  reset(): void {
    this.#queue = [];
    this.#failures.clear();
    this.#planning = null;
    this.#movesSinceLogged = null;
    this.#membership = { text: "", sinceMs: 0 };
    this.#isBalancing = false;
    this.#stats = { misplacedSegments: 0, imbalance: 0 };
    this.job.reset();
  }

  /** Starts a new plan if one is due. Call it periodically. */
  check(): void {
    const { clock, metadata: { state: { nodes } } } = this.#deps;
    const nowMs = clock.nowMs();
    const text = this.#sources().map((id) => `${id} ${nodes.get(id)!.nodeEpoch}`).join();
    if (text !== this.#membership.text) {
      this.#membership = { text, sinceMs: nowMs };
      this.#queue = [];
      this.#planning = null;
      // A restart may have fixed the cause of the failures.
      this.#failures.clear();
    }
    const isIdle = this.#planning === null && this.#queue.length === 0 && this.#running === 0;
    if (isIdle && nowMs >= this.#nextPlanMs) this.job.run(() => this.#plan());
  }

  /**
   * Removes from the queue the planned moves that can start now, and returns them as steps. It
   * counts each in `slots`, which limits the concurrent steps per node. Call {@link ended} for each
   * step.
   *
   * @param isRunning Whether a step is already running for the move's segment.
   */
  take(slots: NodeSlots, isRunning: (move: PlannedMove) => boolean): CopyStep[] {
    const steps: CopyStep[] = [];
    if (this.#queue.length === 0) return steps;
    const view = this.#deps.view();
    this.#queue = this.#queue.filter((move) => {
      if (slots.inbound(move.to) > 0) return true;
      const step = isRunning(move) ? null : this.#stepOf(move, { view, slots });
      if (step === null) return false;
      if (!slots.admits(step)) return true;
      slots.occupy(step);
      steps.push(step);
      return false;
    });
    this.#running += steps.length;
    return steps;
  }

  /**
   * Records the result of a move. After a failure, its target receives no more moves until the next
   * plan.
   */
  ended(step: CopyStep, { isDone }: { isDone: boolean }): void {
    const { clock, everyMs } = this.#deps;
    const subject = segmentSubject(step);
    const attempts = this.#failures.get(subject)?.attempts ?? 0;
    this.#running--;
    this.#failures.delete(subject);
    if (isDone) {
      if (this.#movesSinceLogged !== null) this.#movesSinceLogged++;
      return;
    }
    this.#queue = this.#queue.filter(({ to }) => to !== step.node);
    this.#nextPlanMs = clock.nowMs() + everyMs;
    const minMs = BACKOFF_INTERVALS * everyMs;
    const backoff = new Backoff({ minMs, maxMs: minMs * 2 ** DOUBLINGS_MAX });
    const untilMs = clock.nowMs() + backoff.delayMs(attempts + 1, this.#deps.random);
    this.#failures.set(subject, { to: step.node, untilMs, attempts: attempts + 1 });
  }

  /** Converts a planned move to a step. Returns `null` if the plan is stale for this segment. */
  #stepOf(
    move: PlannedMove,
    { slots, view }: { view: RepairView; slots: NodeSlots },
  ): CopyStep | null {
    const { metadata: { state }, moveBytesPerSecond } = this.#deps;
    const partition = state.partitions.get(move.partition);
    const segment = partition && segmentOf(partition, move.segment);
    if (segment?.replicaChanges !== move.replicaChanges) return null;
    if (moveBytesPerSecond(move.to) === 0 || !view.isLive(move.to)) return null;
    if (view.topology.freeRatioOf(move.to) < FREE_RATIO_FLOOR) return null;
    const attempt = this.#failures.get(segmentSubject(move))?.attempts ?? 0;
    const from = sourceFor(state, { segment, node: move.to, attempt, slots }, view);
    if (from === undefined) return null;
    const target = { partition: move.partition, segment: move.segment };
    return { kind: "move", ...target, node: move.to, from, replaces: move.from };
  }

  #sources(): number[] {
    const { draining, nodes } = this.#deps.metadata.state;
    const { isLive } = this.#deps.view();
    return [...nodes.keys()].filter((id) => isLive(id) && !draining.has(id));
  }

  /** Builds a plan in one or two scans of all segments, yielding to the event loop. */
  async #plan(): Promise<void> {
    const { availableNodes, bounds, clock, everyMs, moveBytesPerSecond, view } = this.#deps;
    const planning = {};
    this.#planning = planning;
    // Set this first, so that the next plan is also delayed if this one fails or is abandoned.
    this.#nextPlanMs = clock.nowMs() + everyMs;
    try {
      const sources = this.#sources();
      const plan = new MovePlan({
        topology: view().topology,
        sources,
        targets: availableNodes().filter((id) =>
          sources.includes(id) && moveBytesPerSecond(id) > 0
        ),
        isBalancing: this.#isBalancing,
        imbalanceBytesMin: bounds.imbalanceBytesMin ?? IMBALANCE_BYTES_MIN,
      });
      const isAbandoned = () => this.#planning !== planning;
      await this.#scanSegments(
        isAbandoned,
        (...found) => plan.count(...found, this.#mayMove(...found)),
      );
      const { imbalance, misplaced } = plan;
      // A recent membership change may be part of a rolling restart, or the first of several
      // additions.
      const isStable = clock.nowMs() - this.#membership.sinceMs >= bounds.afterMs;
      const isForSpace = isStable && plan.isUneven;
      if (isForSpace) {
        await this.#scanSegments(() => isAbandoned() || plan.isFull, (...found) => {
          if (this.#mayMove(...found)) plan.balance(...found);
        });
      }
      if (isAbandoned()) return;
      this.#stats = { misplacedSegments: misplaced, imbalance: Math.round(100 * imbalance) / 100 };
      this.#isBalancing = isForSpace && plan.moves.length > 0;
      this.#adopt(plan);
    } finally {
      if (this.#planning === planning) this.#planning = null;
    }
  }

  #adopt({ moves, segments }: MovePlan): void {
    const { clock, everyMs, logger, onPlanned } = this.#deps;
    const nowMs = clock.nowMs();
    this.#queue = moves;
    // Keep a failure while its segment is in backoff or is planned again.
    const planned = new Set(moves.map(segmentSubject));
    for (const [subject, { untilMs }] of this.#failures) {
      if (untilMs + everyMs <= nowMs && !planned.has(subject)) this.#failures.delete(subject);
    }
    const failing = new Set(this.#failures.values().map(({ to }) => `node ${to}`));
    this.job.retain((subject) => failing.has(subject));
    if (moves.length > 0) {
      if (this.#movesSinceLogged === null) {
        logger.log("info", "started rebalancing sealed segments", this.#stats);
      }
      this.#movesSinceLogged ??= 0;
      this.#nextPlanMs = nowMs;
      return onPlanned();
    }
    this.#nextPlanMs = nowMs + everyMs + segments * DELAY_MS_PER_SEGMENT;
    if (this.#movesSinceLogged === null) return;
    const fields = { moves: this.#movesSinceLogged, ...this.#stats };
    logger.log("info", "finished rebalancing sealed segments", fields);
    this.#movesSinceLogged = null;
  }

  #mayMove({ name: partition }: PartitionInfo, { number: segment }: SegmentInfo): boolean {
    if (this.#failures.size === 0) return true;
    const failure = this.#failures.get(segmentSubject({ partition, segment }));
    return failure === undefined || failure.untilMs <= this.#deps.clock.nowMs();
  }

  #scanSegments(
    isDone: () => boolean,
    visit: (partition: PartitionInfo, segment: SegmentInfo) => void,
  ): Promise<void> {
    const { clock, metadata } = this.#deps;
    function* segments() {
      for (const found of newestFirst(metadata.state)) {
        if (isDone()) return;
        yield found;
      }
    }
    return clock.scheduler.forEach(segments(), ({ partition, segment }) => {
      if (segment !== undefined) visit(partition, segment);
    });
  }
}
