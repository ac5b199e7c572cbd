/**
 * Plans moves of sealed segments in the background (`move_plan.ts`), and hands them to repair when their nodes are idle.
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
import { FREE_SHARE_FLOOR, MovePlan, newestFirst, type PlannedMove } from "./move_plan.ts";
import type { NodeSlots } from "./node_slots.ts";
import { type RepairView, sourceFor } from "./repair_plan.ts";
import type { CopyStep } from "./repair_step.ts";

/** Moves of sealed segments between nodes. Only the Raft leader moves them; other nodes report what they did as one. */
export interface RebalanceReport {
  /** Moves under way. */
  running: number;
  /** Moves of the present plan that wait for their nodes. Further plans may follow. */
  planned: number;
  /** Moves since the start. */
  moved: number;
  /** Bytes that were copied for moves since the start. */
  movedBytes: number;
  /** Sealed segments that must move to other zones, machines or assigned nodes, at the last plan. */
  misplacedSegments: number;
  /** How much emptier the emptiest node was than the fullest one at the last plan, from 0 to 1. */
  imbalance: number;
}

/** Default of `RebalanceBounds.imbalanceBytesMin`. A nearly empty cluster moves nothing. */
const IMBALANCE_BYTES_MIN = 4 * 1024 * 1024;
/** The pause after a plan without moves grows by this for each segment, milliseconds: 100 s for a million. */
const PAUSE_MS_PER_SEGMENT = 0.1;
/** A segment whose move has failed is left alone for this many pauses, so that others are tried. */
const PAUSES_AFTER_FAILURE = 6;
/**
 * That backoff doubles with each further failure, at most this often: to an hour, by default. A plan tries one failing
 * segment for each target. With a fixed backoff, seven corrupt segments would take turns, and block all others forever.
 */
const DOUBLINGS_MAX = 6;
/** Maximum number of such segments. */
const FAILURES_MAX = 1000;

/** What a rebalancer is made from. */
export interface RebalancerParts {
  random: Random;
  metadata: Pick<Metadata, "state">;
  view: () => RepairView;
  /** See `Liveness.availableNodes`. */
  availableNodes: () => readonly number[];
  /** The rate of moves to a node. 0: it takes none. */
  moveBytesPerSecond: (node: number) => number;
  /** Called when a plan has moves. */
  onPlanned: () => void;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
  /** The pause after a plan without moves, milliseconds. */
  everyMs: number;
  bounds: RebalanceBounds & { afterMs: number };
}

/** Plans and starts the moves of sealed segments. `Repair` calls it while this node leads Raft. */
export class Rebalancer {
  /** Its subjects are the nodes that take segments. */
  readonly job: BackgroundJob;
  readonly #parts: RebalancerParts;
  /** Planned moves that haven't begun. */
  #queue: PlannedMove[] = [];
  #running = 0;
  /** By segment. `untilMs`: until then it isn't moved. */
  readonly #failures = new BoundedMap<string, { to: number; untilMs: number; attempts: number }>(
    FAILURES_MAX,
  );
  /** Identifies the plan that is being made; `null`: none is. */
  #planning: object | null = null;
  #nextPlanMs = 0;
  /** The live nodes and their node epochs, and since when these are the same. */
  #nodes = { text: "", sinceMs: 0 };
  /** Whether the last plan had moves for space. */
  #isBalancing = false;
  /** Moves since the log said that they begin; `null`: it hasn't. */
  #movesSinceLogged: number | null = null;
  #found = { misplacedSegments: 0, imbalance: 0 };

  constructor(parts: RebalancerParts) {
    this.#parts = parts;
    this.job = parts.jobs.register({
      name: "rebalance",
      impact: "sealed segments don't move to other zones or to emptier nodes",
      advice: "It is retried. Usually the target's disk is full, or a replica is damaged",
      severity: "note",
    });
  }

  get report(): Omit<RebalanceReport, "moved" | "movedBytes"> {
    return { running: this.#running, planned: this.#queue.length, ...this.#found };
  }

  /** Forgets everything. Call it when this node stops, or doesn't lead Raft. */
  reset(): void {
    this.#queue = [];
    this.#failures.clear();
    this.#planning = this.#movesSinceLogged = null;
    this.#nodes = { text: "", sinceMs: 0 };
    this.#isBalancing = false;
    this.#found = { misplacedSegments: 0, imbalance: 0 };
    this.job.reset();
  }

  /** Begins a new plan if one is due. Call it regularly. */
  check(): void {
    const { clock, metadata: { state: { nodes } } } = this.#parts;
    const nowMs = clock.nowMs();
    const text = this.#sources().map((id) => `${id} ${nodes.get(id)!.nodeEpoch}`).join();
    if (text !== this.#nodes.text) {
      this.#nodes = { text, sinceMs: nowMs };
      this.#queue = [];
      this.#planning = null;
      // A restart may have removed the cause.
      this.#failures.clear();
    }
    const isIdle = this.#planning === null && this.#queue.length === 0 && this.#running === 0;
    if (isIdle && nowMs >= this.#nextPlanMs) this.job.run(() => this.#plan());
  }

  /**
   * Takes the moves whose nodes are idle, and occupies their slots. Call {@link ended} for each.
   *
   * @param isRunning Whether repair works on the segment.
   */
  take(slots: NodeSlots, isRunning: (move: PlannedMove) => boolean): CopyStep[] {
    const steps: CopyStep[] = [];
    if (this.#queue.length === 0) return steps;
    const view = this.#parts.view();
    this.#queue = this.#queue.filter((move) => {
      if (slots.taking(move.to) > 0) return true;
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

  /** A move has ended. After a failure its target gets nothing more until the next plan. */
  ended(step: CopyStep, { isDone }: { isDone: boolean }): void {
    const { clock, everyMs } = this.#parts;
    const subject = segmentSubject(step), attempts = this.#failures.get(subject)?.attempts ?? 0;
    this.#running--;
    this.#failures.delete(subject);
    if (isDone) {
      if (this.#movesSinceLogged !== null) this.#movesSinceLogged++;
      return;
    }
    this.#queue = this.#queue.filter(({ to }) => to !== step.node);
    this.#nextPlanMs = clock.nowMs() + everyMs;
    const minMs = PAUSES_AFTER_FAILURE * everyMs;
    const backoff = new Backoff({ minMs, maxMs: minMs * 2 ** DOUBLINGS_MAX });
    const untilMs = clock.nowMs() + backoff.delayMs(attempts + 1, this.#parts.random);
    this.#failures.set(subject, { to: step.node, untilMs, attempts: attempts + 1 });
  }

  /** `null`: the plan is outdated for this segment. */
  #stepOf(
    move: PlannedMove,
    { slots, view }: { view: RepairView; slots: NodeSlots },
  ): CopyStep | null {
    const { metadata: { state }, moveBytesPerSecond } = this.#parts;
    const partition = state.partitions.get(move.partition);
    const segment = partition && segmentOf(partition, move.segment);
    if (segment?.replicaChanges !== move.replicaChanges) return null;
    if (moveBytesPerSecond(move.to) === 0 || !view.isLive(move.to)) return null;
    if (view.topology.freeShareOf(move.to) < FREE_SHARE_FLOOR) return null;
    const attempt = this.#failures.get(segmentSubject(move))?.attempts ?? 0;
    const from = sourceFor(state, { segment, node: move.to, attempt, slots }, view);
    if (from === undefined) return null;
    const target = { partition: move.partition, segment: move.segment };
    return { kind: "move", ...target, node: move.to, from, replaces: move.from };
  }

  #sources(): number[] {
    const { draining, nodes } = this.#parts.metadata.state, { isLive } = this.#parts.view();
    return [...nodes.keys()].filter((id) => isLive(id) && !draining.has(id));
  }

  /** Walks all segments once or twice, in turns with other work. */
  async #plan(): Promise<void> {
    const { availableNodes, bounds, clock, everyMs, moveBytesPerSecond, view } = this.#parts;
    const planning = this.#planning = {};
    // If this plan fails or is abandoned, the next one waits, too.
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
      await this.#walk(isAbandoned, (...found) => plan.count(...found, this.#mayMove(...found)));
      const { imbalance, misplaced } = plan;
      // A node that has just come or gone may be part of a rolling restart, or the first of several new ones.
      const isCalm = clock.nowMs() - this.#nodes.sinceMs >= bounds.afterMs;
      const isForSpace = isCalm && plan.isUneven;
      if (isForSpace) {
        await this.#walk(() => isAbandoned() || plan.isFull, (...found) => {
          if (this.#mayMove(...found)) plan.balance(...found);
        });
      }
      if (isAbandoned()) return;
      this.#found = { misplacedSegments: misplaced, imbalance: Math.round(100 * imbalance) / 100 };
      this.#isBalancing = isForSpace && plan.moves.length > 0;
      this.#adopt(plan);
    } finally {
      if (this.#planning === planning) this.#planning = null;
    }
  }

  #adopt({ moves, segments }: MovePlan): void {
    const { clock, everyMs, logger, onPlanned } = this.#parts;
    const nowMs = clock.nowMs();
    this.#queue = moves;
    // A failure counts while its segment is left alone, or is planned again.
    const planned = new Set(moves.map(segmentSubject));
    for (const [subject, { untilMs }] of this.#failures) {
      if (untilMs + everyMs <= nowMs && !planned.has(subject)) this.#failures.delete(subject);
    }
    const failing = new Set(this.#failures.values().map(({ to }) => `node ${to}`));
    this.job.retain((subject) => failing.has(subject));
    if (moves.length > 0) {
      if (this.#movesSinceLogged === null) {
        logger.log("info", "sealed segments begin to move to other nodes", this.#found);
      }
      this.#movesSinceLogged ??= 0;
      this.#nextPlanMs = nowMs;
      return onPlanned();
    }
    this.#nextPlanMs = nowMs + everyMs + segments * PAUSE_MS_PER_SEGMENT;
    if (this.#movesSinceLogged === null) return;
    const fields = { moves: this.#movesSinceLogged, ...this.#found };
    logger.log("info", "sealed segments have stopped moving", fields);
    this.#movesSinceLogged = null;
  }

  #mayMove({ name: partition }: PartitionInfo, { number: segment }: SegmentInfo): boolean {
    if (this.#failures.size === 0) return true;
    const failure = this.#failures.get(segmentSubject({ partition, segment }));
    return failure === undefined || failure.untilMs <= this.#parts.clock.nowMs();
  }

  #walk(
    isDone: () => boolean,
    visit: (partition: PartitionInfo, segment: SegmentInfo) => void,
  ): Promise<void> {
    const { clock, metadata } = this.#parts;
    function* segments() {
      for (const found of newestFirst(metadata.state)) {
        if (isDone()) return;
        yield found;
      }
    }
    return clock.turns.forEach(segments(), ({ partition, segment }) => {
      if (segment !== undefined) visit(partition, segment);
    });
  }
}
