/**
 * Maintains the replication factor of sealed segments, moves segments to better nodes, and removes
 * drained nodes. Runs on the Raft leader (docs/internals/placement.md).
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import type { Clock, Logger, Random, Timer } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  REQUEST_TIMEOUT_MS,
  segmentSubject,
} from "../../common/mod.ts";
import type { Change, Metadata } from "../../metadata/mod.ts";
import type { Topology } from "../placement/mod.ts";
import { CallTimeoutError } from "../../rpc/mod.ts";
import { BUCKET } from "../../replication/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import { NodeSlots } from "./node_slots.ts";
import { Rebalancer, type RebalancerDeps, type RebalanceReport } from "./rebalancer.ts";
import { hasSealed, RepairList } from "./repair_list.ts";
import type { RepairView } from "./repair_plan.ts";
import type { CopyStep, RepairStep } from "./repair_step.ts";
import { CopyPostponedError, type RepairLink, StepRunner } from "./step_runner.ts";

/** Interval between repair checks, in milliseconds. */
const CHECK_MS = 1000;
/** Delay before repair continues scanning a long list of segments, in milliseconds. */
const SCAN_DELAY_MS = 10;
/**
 * Maximum number of concurrent steps in the cluster. With fewer than 128 nodes, `node_slots.ts`
 * limits them first.
 */
const STEPS_MAX = 256;
/**
 * Time for which other sources are preferred after a copy from the bucket has failed, in
 * milliseconds.
 */
const BUCKET_AVOIDED_MS = 60_000;
/** Options for changes of the Raft configuration or leader. */
const RAFT_CHANGE = { timeoutMs: REQUEST_TIMEOUT_MS };
/** Time for which repair waits for a zone whose nodes are all unresponsive, in milliseconds. */
export const ZONE_WAIT_MS = 3_600_000;

/** Dependencies of {@link Repair}. */
export interface RepairDeps extends Pick<RepairView, "isLive" | "isLost" | "rankOf"> {
  random: Random;
  nodeId: number;
  raft: RaftNode;
  metadata: Metadata;
  link: RepairLink;
  topology: () => Topology;
  /** See `Liveness.absentMs`. */
  absentMs: (node: number) => number;
  moves: Pick<RebalancerDeps, "availableNodes" | "bounds" | "everyMs" | "moveBytesPerSecond">;
  hasBucket?: boolean;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
}

/**
 * Schedules repair steps and moves, and removes drained nodes. It is active only on the Raft
 * leader.
 */
export class Repair {
  readonly #deps: RepairDeps;
  /**
   * The lists of segments that may need repair, most urgent first. If there is a bucket, the
   * constructor adds a last list, for copying offloaded segments back to local disks. That can take
   * days, and must not delay replacing the replicas of a lost node.
   */
  readonly #lists = [
    new RepairList("lastReplica"),
    new RepairList("ordinary"),
    new RepairList("raised"),
  ];
  readonly #rebalancer: Rebalancer;
  readonly #runner: StepRunner;
  readonly #slots = new NodeSlots();
  /** The segments that have a running step. */
  readonly #running: Set<string> = new Set();
  /** The background job. It tracks failures per segment. */
  readonly #job: BackgroundJob;
  readonly #removalJob: BackgroundJob;
  #listTimer: Timer | null = null;
  #bucketFailedMs = -Infinity;
  #isRemoving = false;
  #isStopped = false;
  readonly metrics: Metrics = [
    defineRowMetrics(
      { rows: () => [this.progress] },
      {
        walrus_repairs_in_progress: gauge(
          "Replica copies and deletions in progress in the cluster. Reported by the Raft leader.",
          () => this.#running.size,
        ),
        walrus_repair_copied_replicas_total: counter(
          "Segment replicas copied by repair or rebalancing.",
          (p) => p.copied,
        ),
        walrus_repair_deleted_replicas_total: counter(
          "Excess segment replicas deleted by repair or rebalancing.",
          (p) => p.dropped,
        ),
        walrus_repair_failures_total: counter(
          "Failed attempts to copy or delete a segment replica. They are retried.",
          (p) => p.failed,
        ),
      },
    ),
    defineRowMetrics(
      { rows: () => [this.rebalance] },
      {
        walrus_replica_moves_in_progress: gauge("Segment replicas being moved.", (r) => r.running),
        walrus_replica_moves_pending: gauge(
          "Planned replica moves that have not started.",
          (r) => r.planned,
        ),
        walrus_replica_moves_total: counter("Replicas moved to another node.", (r) => r.moved),
        walrus_replica_moved_bytes_total: counter(
          "Bytes copied for replica moves.",
          (r) => r.movedBytes,
        ),
        walrus_disk_imbalance_ratio: gauge(
          "Disk usage imbalance: 1 - (usage of the emptiest node / usage of the fullest node).",
          (r) => r.imbalance,
        ),
      },
    ),
  ];

  constructor(deps: RepairDeps) {
    this.#deps = deps;
    // `check` already fails for missing replicas and for a draining node. These jobs only add the
    // reason.
    this.#job = deps.jobs.register({
      name: "repair",
      impact: "missing replicas are not copied, and excess replicas are not deleted",
      advice:
        "Repairs are retried automatically. Check for a full disk or a corrupt source replica",
      severity: "note",
    });
    this.#removalJob = deps.jobs.register({
      name: "node-removal",
      impact: "a drained node cannot leave the cluster",
      advice: "Start or remove the nodes that are down",
      severity: "note",
    });
    if (deps.hasBucket) this.#lists.push(new RepairList("released"));
    const shared = { ...deps, ...deps.moves, view: () => this.#view() };
    this.#runner = new StepRunner({ ...shared, isActive: () => this.#isActive });
    this.#rebalancer = new Rebalancer({ ...shared, onPlanned: () => this.#startSteps() });
  }

  start(): void {
    this.#job.every(CHECK_MS, () => this.#check());
  }

  stop(): void {
    this.#isStopped = true;
    this.#listTimer?.cancel();
    this.#job.stop();
    this.#removalJob.stop();
    this.#rebalancer.job.stop();
    this.#rebalancer.reset();
    this.#runner.stop();
  }

  /**
   * Notes which segments a metadata change may have left in need of repair. `null` means that
   * anything may have changed, including Raft leadership. Raft followers ignore all other changes:
   * they run no repairs, so their lists would only grow.
   */
  changed(change: Change | null): void {
    const { metadata, raft } = this.#deps;
    if (change !== null) {
      if (!raft.isLeader || change.kind !== "partition") return;
      // Only sealed segments are repaired. Thousands of partitions without any may be created or
      // deleted at once.
      if (!hasSealed(metadata.state.partitions.get(change.partition))) return;
    }
    for (const list of this.#lists) list.changed(change);
  }

  /** The step counters. They include moves. */
  get progress(): Readonly<StepRunner["counts"]> {
    return this.#runner.counts;
  }

  /** The state of rebalancing. */
  get rebalance(): RebalanceReport {
    const { moved, movedBytes } = this.#runner.counts;
    return { ...this.#rebalancer.report, moved, movedBytes };
  }

  get #isActive(): boolean {
    return !this.#isStopped && this.#deps.raft.isLeader;
  }

  #check(): void {
    if (!this.#deps.raft.isLeader) {
      this.#job.retain(() => false);
      this.#rebalancer.reset();
      return this.#removalJob.reset();
    }
    this.#rebalancer.check();
    this.#startSteps();
    let failed: Set<string> | undefined;
    this.#job.retain((subject) => {
      failed ??= new Set(this.#lists.flatMap((list) => [...list.failures()].map(segmentSubject)));
      return failed.has(subject);
    });
    if (!this.#isRemoving) this.#removeDrained();
  }

  #view(): RepairView {
    const { clock, hasBucket, isLive, isLost, rankOf, topology } = this.#deps;
    const isFailing = clock.nowMs() - this.#bucketFailedMs < BUCKET_AVOIDED_MS;
    const bucket = hasBucket ? isFailing ? "failing" : "good" : undefined;
    return {
      isLive,
      isLost,
      rankOf,
      isAwaited: (id) => this.#isAwaited(id),
      topology: topology(),
      bucket,
    };
  }

  #isAwaited(node: number): boolean {
    const { absentMs, isLive, metadata: { state: { nodes } } } = this.#deps;
    const zone = nodes.get(node)?.zone;
    return zone !== undefined && absentMs(node) < ZONE_WAIT_MS &&
      nodes.values().every((other) => other.zone !== zone || !isLive(other.id));
  }

  /** Fills the free slots, first with repairs and then with moves. */
  #startSteps(): void {
    if (!this.#isActive) return;
    const { clock, metadata } = this.#deps;
    const slots = this.#slots;
    const view = this.#view();
    const isRunning = (target: Pick<RepairStep, "partition" | "segment">) =>
      this.#running.has(segmentSubject(target));
    for (const list of this.#lists) {
      const limit = STEPS_MAX - this.#running.size;
      const limits = { limit, nowMs: clock.nowMs(), slots, isRunning };
      for (const step of list.steps(metadata.state, view, limits)) this.#repair(step, list);
      // After a membership change all lists are long, so scan only one per event loop turn.
      if (list.hasUnchecked) break;
    }
    for (const step of this.#rebalancer.take(slots, isRunning)) this.#move(step);
    if (!this.#lists.some(({ hasUnchecked }) => hasUnchecked)) return;
    this.#listTimer ??= clock.after(SCAN_DELAY_MS, () => {
      this.#listTimer = null;
      this.#startSteps();
    });
  }

  async #repair(step: RepairStep, list: RepairList): Promise<void> {
    try {
      await this.#run(step, { job: this.#job, subject: segmentSubject(step) });
    } catch (error) {
      // A failed repair waits for the next check.
      const isSlow = error instanceof CallTimeoutError;
      const { clock, random } = this.#deps;
      return list.failed(step, { nowMs: clock.nowMs(), isSlow, random });
    }
    list.done(step);
    // Start the next repair immediately. Otherwise removing a node with 1,000 small segments would
    // take minutes.
    this.#startSteps();
  }

  async #move(step: CopyStep): Promise<void> {
    const tracking = { job: this.#rebalancer.job, subject: `node ${step.node}` };
    const isDone = await this.#run(step, tracking).then(() => true, () => false);
    this.#rebalancer.ended(step, { isDone });
    if (isDone) this.#startSteps();
  }

  /** Runs a step whose slots are already occupied, then releases them. */
  async #run(
    step: RepairStep,
    { job, subject }: { job: BackgroundJob; subject: string },
  ): Promise<void> {
    this.#running.add(segmentSubject(step));
    try {
      await job.track(this.#runner.run(step, () => job.progressed()), subject);
    } catch (error) {
      if (step.kind !== "drop" && step.from === BUCKET && !(error instanceof CopyPostponedError)) {
        this.#bucketFailedMs = this.#deps.clock.nowMs();
      }
      this.#runner.counts.failed++;
      throw error;
    } finally {
      this.#running.delete(segmentSubject(step));
      this.#slots.release(step);
    }
  }

  /**
   * Removes draining nodes that have no replicas: demotes them, removes them from metadata, and
   * then from Raft.
   */
  async #removeDrained(): Promise<void> {
    const { metadata } = this.#deps;
    const job = this.#removalJob;
    this.#isRemoving = true;
    await job.run(() => this.#removeUnregistered());
    job.retain((subject) => [...metadata.state.draining].some((id) => subject === `node ${id}`));
    for (const id of metadata.state.draining) {
      if (await this.#hasReplicas(id)) continue;
      // Continue after a failure, because this removal may depend on another node being removed
      // first.
      await job.run(() => this.#removeOne(id), `node ${id}`);
    }
    this.#isRemoving = false;
  }

  async #removeUnregistered(): Promise<void> {
    const { logger, metadata, raft } = this.#deps;
    // Remove from Raft the members that metadata doesn't list. A joining node enters metadata
    // before Raft, so these can only be removed nodes. They left metadata at least one periodic
    // check ago, so they have had time to learn of it.
    //
    // Refresh metadata first. A newly elected leader may have applied only part of its log, and its
    // metadata may then lack nodes that were never removed.
    if (this.#unregisteredMembers().length > 0) await metadata.refresh();
    for (const id of this.#unregisteredMembers()) {
      await raft.removeNode(id, RAFT_CHANGE);
      logger.log("info", "node removed", { removed: id });
    }
  }

  async #removeOne(id: number): Promise<void> {
    if (id === this.#deps.nodeId) return await this.#transferRaftAway();
    await this.#demoteToLearner(id);
    await this.#deps.metadata.propose({ kind: "removeNode", id });
  }

  /**
   * A node stops as soon as it learns of its removal, so it must lose its vote first. Otherwise a
   * two-node cluster could never commit again. The node remains a learner, so that it does learn of
   * its removal.
   */
  async #demoteToLearner(id: number): Promise<void> {
    const { raft } = this.#deps;
    if (raft.status.config.voters.includes(id)) await raft.removeNode(id, RAFT_CHANGE);
    await raft.addLearner(id, RAFT_CHANGE);
  }

  /** Returns the Raft members that are not in the local metadata. */
  #unregisteredMembers(): number[] {
    const { metadata, raft } = this.#deps;
    const { voters, learners } = raft.status.config;
    return [...voters, ...learners].filter((id) => !metadata.state.nodes.has(id));
  }

  /**
   * Transfers Raft leadership away from this draining node, so that the new leader can remove it.
   */
  async #transferRaftAway(): Promise<void> {
    const { metadata, raft, isLive } = this.#deps;
    const { draining } = metadata.state;
    const successor = raft.status.config.voters.find((voter) =>
      !draining.has(voter) && isLive(voter)
    );
    if (successor !== undefined) {
      await raft.transferLeadership(successor, RAFT_CHANGE);
    }
  }

  /**
   * Whether the node has any replica. The scan yields to the event loop, so its result may be
   * stale. The `removeNode` command therefore checks again.
   */
  async #hasReplicas(id: number): Promise<boolean> {
    const { clock, metadata } = this.#deps;
    let isFound = false;
    await clock.scheduler.forEach(metadata.state.partitions.values(), ({ segments }) => {
      isFound ||= segments.some(({ replicas }) => replicas.includes(id));
    });
    return isFound;
  }
}
