/**
 * The regular work of a node for the segments that it leads and holds: it rolls over segments on the wrong nodes, and
 * some of them if it leads too many. It deletes replicas that other nodes hold now, replaces corrupt ones, and has
 * unused cursors, groups and transactional ids forgotten.
 *
 * @module
 */

import { type Clock, type Logger, OncePerTurn, type Timer } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import type { Metadata, PartitionInfo } from "../../metadata/mod.ts";
import type { LeaderBalancer, Liveness, Placer, Volumes } from "../placement/mod.ts";
import type { AppendMeter, Segments } from "../../replication/mod.ts";
import { targetReplicas } from "./repair_plan.ts";

/** Maximum number of open segments that one check seals only for a better zone, machine or volume. */
export const RESPREAD_PER_CHECK = 250;

/** What housekeeping is made from. */
export interface HousekeepingParts {
  metadata: Pick<Metadata, "refresh" | "state">;
  segments: Pick<Segments, "check" | "replicas">;
  liveness: Pick<Liveness, "isLost" | "isLongUnavailable" | "availableNodes">;
  placer: Pick<Placer, "placeNext" | "topology">;
  volumes: Pick<Volumes, "maybeReport">;
  balancer: Pick<LeaderBalancer, "plan">;
  expireOffsets: () => Promise<void>;
  meter: Pick<AppendMeter, "remember">;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
  /** See `NodeConfig.monitorCheckMs`. */
  everyMs: number;
}

/** One per node. */
export class Housekeeping {
  readonly #parts: HousekeepingParts;
  readonly #checkJob: BackgroundJob;
  readonly #cleanupJob: BackgroundJob;
  readonly #expiryJob: BackgroundJob;
  #timer: Timer | null = null;
  #isChecking = false;
  #mustCheckAgain = false;
  #isCollecting = false;

  constructor(parts: HousekeepingParts) {
    this.#parts = parts;
    this.#checkJob = parts.jobs.register({
      name: "segment-check",
      impact: "retention, sealing by age and leader balancing have stopped",
      advice: "Restart the node, and report this as a bug",
    });
    this.#cleanupJob = parts.jobs.register({
      name: "replica-cleanup",
      impact: "deleted and moved segments stay on the disk",
      advice: "Check the node's disk",
    });
    this.#expiryJob = parts.jobs.register({
      name: "offset-expiry",
      impact: "unused committed offsets, groups and transactional ids don't expire",
      advice: "Check that consumer groups work: their coordinator can't read or write its log",
      severity: "note",
    });
  }

  start(): void {
    const { clock, everyMs, expireOffsets, jobs, meter, segments, volumes } = this.#parts;
    meter.remember(clock.nowMs());
    volumes.maybeReport();
    this.#timer = clock.after(everyMs, () => {
      this.checkSegments();
      this.#collectGarbage();
      segments.replicas.repairCorrupt();
      segments.replicas.sealCompleteLogs();
      if (!this.#expiryJob.isRunning) this.#expiryJob.run(expireOffsets);
      jobs.logProblems();
      this.start();
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /**
   * Seals segments that are due, and those whose next segment would be on better nodes. Other work has its turn meanwhile.
   * If this is called again before it is done, it checks all segments once more.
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
    const { balancer, clock, logger, metadata, segments } = this.#parts;
    const moves = balancer.plan();
    // Thousands of partitions have one of a few replica sets.
    const known = new OncePerTurn(clock, () => new Map<string, boolean>());
    const canRespread = new OncePerTurn(clock, () => this.#respreadTest());
    const lacksReplicas = (partition: PartitionInfo, replicas: readonly number[]) => {
      // While nodes are drained, it depends on the partition, too.
      if (metadata.state.draining.size > 0) return this.isMisplaced(partition, replicas);
      const key = `${partition.topic.replicationFactor} ${replicas}`;
      const isMisplaced = known.value.get(key) ?? this.isMisplaced(partition, replicas);
      known.value.set(key, isMisplaced);
      return isMisplaced;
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
        "sealing open segments: other zones, machines or volumes suit them better",
        {
          segments: respread,
        },
      );
    }
    if (partitions === 0) return;
    logger.log("info", "this node led more than its share: others lead some of it now", {
      partitions,
    });
  }

  /** Returns a test for the open segments of one turn: whether the next segment would be better by `Topology`. */
  #respreadTest(): (partition: PartitionInfo, replicas: readonly number[]) => boolean {
    const { liveness, placer } = this.#parts;
    const topology = placer.topology(), available = liveness.availableNodes();
    const known = new Map<readonly number[], boolean>();
    return (partition, replicas) => {
      if (partition.assigned !== undefined) return false;
      const hasBetter = known.get(replicas) ?? topology.misplacement(replicas, available) !== null;
      known.set(replicas, hasBetter);
      // ⛔ Z3. A leader that is low on space may have to stay. Its segments would be sealed at each check, without end.
      return hasBetter && topology.isBetter(placer.placeNext(partition).replicas, replicas);
    };
  }

  /** Whether the open segment lacks replicas that the next one would have: `replicas` are too few, lost or draining. */
  isMisplaced(partition: PartitionInfo, replicas: readonly number[]): boolean {
    const { liveness, metadata: { state }, placer } = this.#parts;
    if (replicas.length < targetReplicas(state, partition, liveness)) return true;
    if (replicas.length > partition.topic.replicationFactor) return true;
    const leavingOf = (ids: readonly number[]) => ids.filter((id) => state.draining.has(id)).length;
    const leaving = leavingOf(replicas);
    if (leaving > 0) return leavingOf(placer.placeNext(partition).replicas) < leaving;
    const hasReplacement = liveness.availableNodes().some((id) => !replicas.includes(id));
    return hasReplacement &&
      replicas.some((id) => liveness.isLost(id) || liveness.isLongUnavailable(id));
  }

  /** Deletes replicas that other nodes hold now, by fresh metadata. */
  async #collectGarbage(): Promise<void> {
    if (this.#isCollecting) return;
    const { metadata, segments } = this.#parts;
    this.#isCollecting = true;
    // Without a majority this isn't due. `check` reports that as a problem of its own.
    const isFresh = await metadata.refresh().then(() => true, () => false);
    if (isFresh) await this.#cleanupJob.run(() => segments.replicas.collectGarbage());
    this.#isCollecting = false;
  }
}
