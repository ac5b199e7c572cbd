/**
 * Periodic maintenance on each node. It seals open segments whose replicas could be placed better,
 * rebalances leadership, deletes obsolete replicas, and repairs corrupt ones. It also expires
 * unused committed offsets, groups and transactional ids, and raises the replication factor of the
 * offsets topic.
 *
 * @module
 */

import { type Clock, type Logger, OncePerTurn, type Timer } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import type { Metadata, PartitionInfo } from "../../metadata/mod.ts";
import type { LeaderBalancer, Liveness, Misplacement, Placer, Volumes } from "../placement/mod.ts";
import type { AppendMeter, Segments } from "../../replication/mod.ts";
import { targetReplicas } from "./repair_plan.ts";

/**
 * Maximum number of open segments that one check seals only to improve their zones, hosts or
 * volumes.
 */
export const RESPREAD_PER_CHECK = 250;

/** Dependencies of {@link Housekeeping}. */
export interface HousekeepingDeps {
  metadata: Pick<Metadata, "refresh" | "state">;
  segments: Pick<Segments, "check" | "replicas">;
  liveness: Pick<Liveness, "isLost" | "isLongUnavailable" | "availableNodes" | "storingNodes">;
  placer: Pick<Placer, "placeNext" | "topology">;
  volumes: Pick<Volumes, "maybeReport">;
  balancer: Pick<LeaderBalancer, "plan">;
  expireOffsets: () => Promise<void>;
  replicateOffsets: () => Promise<void>;
  meter: Pick<AppendMeter, "maybeSample">;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
  /** See `NodeConfig.monitorCheckMs`. */
  everyMs: number;
}

/** Owns the timer of the node's periodic check, and runs the maintenance jobs on it. */
export class Housekeeping {
  readonly #deps: HousekeepingDeps;
  readonly #checkJob: BackgroundJob;
  readonly #cleanupJob: BackgroundJob;
  readonly #expiryJob: BackgroundJob;
  readonly #replicationJob: BackgroundJob;
  #timer: Timer | null = null;
  #isChecking = false;
  #mustCheckAgain = false;
  #isCollecting = false;

  constructor(deps: HousekeepingDeps) {
    this.#deps = deps;
    this.#checkJob = deps.jobs.register({
      name: "segment-check",
      impact: "retention, time-based rollover and leader balancing have stopped",
      advice: "Restart the node, and report this as a bug",
    });
    this.#cleanupJob = deps.jobs.register({
      name: "replica-cleanup",
      impact: "deleted and moved segments remain on disk",
      advice: "Check the node's disk",
    });
    this.#expiryJob = deps.jobs.register({
      name: "offset-expiry",
      impact: "unused committed offsets, groups and transactional ids do not expire",
      advice: "Check the consumer groups: their coordinator cannot read or write its log",
      severity: "note",
    });
    this.#replicationJob = deps.jobs.register({
      name: "offset-replication",
      impact: "the offsets topic keeps a replication factor that is too low",
      advice: "Check that a majority of the nodes is running",
    });
  }

  start(): void {
    const { clock, everyMs, expireOffsets, jobs, meter, segments, volumes } = this.#deps;
    meter.maybeSample(clock.nowMs());
    volumes.maybeReport();
    this.#timer = clock.after(everyMs, () => {
      this.checkSegments();
      this.#collectGarbage();
      segments.replicas.repairCorrupt();
      segments.replicas.sealCompleteLogs();
      if (!this.#expiryJob.isRunning) this.#expiryJob.run(expireOffsets);
      if (!this.#replicationJob.isRunning) this.#replicationJob.run(this.#deps.replicateOffsets);
      jobs.logProblems();
      this.start();
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /**
   * Seals the open segments that are due for rollover, or whose next segment would get
   * better-placed replicas. It yields to the event loop as it goes. If a check is already running,
   * this returns at once, and another complete check follows the running one.
   */
  async checkSegments(): Promise<void> {
    this.#mustCheckAgain = true;
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      while (this.#mustCheckAgain) {
        this.#mustCheckAgain = false;
        await this.#checkJob.track(this.#checkAll());
      }
    } finally {
      this.#isChecking = false;
    }
  }

  async #checkAll(): Promise<void> {
    const { balancer, clock, logger, metadata, segments } = this.#deps;
    const moves = balancer.plan();
    // Cache the results by replica set, because thousands of partitions share a few sets.
    const results = new OncePerTurn(clock, () => new Map<string, boolean>());
    const canRespread = new OncePerTurn(clock, () => this.#respreadTest());
    const lacksReplicas = (partition: PartitionInfo, replicas: readonly number[]) => {
      // While nodes are draining, the result also depends on the partition.
      if (metadata.state.draining.size > 0) return this.isMisplaced(partition, replicas);
      const key = `${partition.topic.replicationFactor} ${replicas}`;
      return results.value.getOrInsertComputed(key, () => this.isMisplaced(partition, replicas));
    };
    let respread = 0;
    const partitions = await segments.check({
      isMisplaced: (partition, replicas) => {
        if (lacksReplicas(partition, replicas)) return true;
        if (respread === RESPREAD_PER_CHECK || !canRespread.value(partition, replicas)) {
          return false;
        }
        respread++;
        return true;
      },
      nextLeaderOf: (partition) => moves?.nextLeaderOf(partition) ?? null,
    });
    if (respread > 0) {
      logger.log(
        "info",
        "sealing open segments to improve their placement across zones, hosts and volumes",
        {
          segments: respread,
        },
      );
    }
    if (partitions === 0) return;
    logger.log("info", "transferred partition leadership to reduce leader imbalance", {
      partitions,
    });
  }

  /**
   * Returns a function that says whether sealing a partition's open segment would give it
   * better-placed replicas. It caches the state of the nodes, so use it only in this event loop
   * turn.
   */
  #respreadTest(): (partition: PartitionInfo, replicas: readonly number[]) => boolean {
    const { liveness, placer } = this.#deps;
    const topology = placer.topology();
    const storing = liveness.storingNodes();
    const results = new Map<readonly number[], Misplacement | null>();
    const misplacementOf = (set: readonly number[]) => topology.misplacement(set, storing);
    return (partition, replicas) => {
      if (partition.assigned !== undefined) return false;
      const hasBetter = results.getOrInsertComputed(replicas, misplacementOf) !== null;
      // Seal only if the replica set that the next segment would actually get is better (rule Z3 in
      // docs/internals/placement.md). A better set may exist and still not be chosen, for example
      // if a leader that is low on space has to remain the leader. Every check would then seal
      // again.
      return hasBetter && topology.isBetter(placer.placeNext(partition).replicas, replicas);
    };
  }

  /**
   * Whether a rollover would improve the replica set, because it has the wrong size, or lost or
   * draining nodes.
   */
  isMisplaced(partition: PartitionInfo, replicas: readonly number[]): boolean {
    const { liveness, metadata: { state }, placer } = this.#deps;
    if (replicas.length < targetReplicas(state, partition, liveness)) return true;
    if (replicas.length > partition.topic.replicationFactor) return true;
    const leavingOf = (ids: readonly number[]) => ids.filter((id) => state.draining.has(id)).length;
    const leaving = leavingOf(replicas);
    if (leaving > 0) return leavingOf(placer.placeNext(partition).replicas) < leaving;
    const hasReplacement = liveness.availableNodes().some((id) => !replicas.includes(id));
    return hasReplacement &&
      replicas.some((id) => liveness.isLost(id) || liveness.isLongUnavailable(id));
  }

  /**
   * Refreshes metadata, then deletes the local replicas that are no longer assigned to this node.
   */
  async #collectGarbage(): Promise<void> {
    if (this.#isCollecting) return;
    const { metadata, segments } = this.#deps;
    this.#isCollecting = true;
    // Skip the cleanup without a quorum. `check` reports a lost quorum separately.
    const isFresh = await metadata.refresh().then(() => true, () => false);
    if (isFresh) await this.#cleanupJob.run(() => segments.replicas.cleaner.collectGarbage());
    this.#isCollecting = false;
  }
}
