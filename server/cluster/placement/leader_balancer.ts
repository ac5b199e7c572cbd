/**
 * Decides when a node that leads too many partitions transfers leadership to other nodes.
 *
 * A restarted node initially leads nothing, so after a rolling restart one node leads almost all
 * partitions. A segment roll can pick a new leader (`leader_balance.ts`), which reduces the
 * imbalance, but that can take days.
 *
 * The leadership of a single-partition topic rotates with each segment, but Kafka clients keep
 * seeing one node: its *advertised leader* (docs/internals/placement.md). The balancer counts the
 * partition for that node, so a rotation never causes a transfer.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { type LeaderCounts, type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { isOverloadedLeader, LeaderMoves } from "./leader_moves.ts";
import type { Liveness } from "./liveness.ts";
import { FREE_RATIO_MIN, type Topology } from "./topology.ts";

/**
 * Maximum number of leadership transfers per periodic check. Each transfer starts a new segment and
 * delays clients by a few milliseconds. At this rate, 10,000 partitions take about five minutes.
 */
const MOVES_PER_CHECK = 250;
/**
 * Maximum number of times the backoff doubles after reverted transfers. By default the backoff
 * reaches two hours.
 */
const DOUBLINGS_MAX = 6;
/**
 * Minimum free fraction of a receiving node's volume. With less, the node would soon lose the
 * partitions again.
 */
const TARGET_FREE_RATIO_MIN = 1.5 * FREE_RATIO_MIN;

/** Dependencies of {@link LeaderBalancer}. */
export interface LeaderBalancerDeps {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes" | "draining" | "leads" | "partitions">;
  liveness: Pick<Liveness, "leaderNodes" | "isLost" | "isLongUnavailable">;
  topology: () => Topology;
  clock: Pick<Clock, "nowMs">;
  /** See `NodeConfig.balanceAfterMs`. */
  afterMs: number;
}

/**
 * Tracks cluster stability and this node's leader load. `Housekeeping` requests a plan at each
 * periodic check.
 */
export class LeaderBalancer {
  readonly #deps: LeaderBalancerDeps;
  /**
   * Fingerprint of the nodes at the last check: their ids, node epochs, and whether they are lost.
   */
  #fingerprint = "";
  /** Time since which the fingerprint has been unchanged. */
  #stableSinceMs = Infinity;
  /** Time since which this node has been overloaded. */
  #overloadedSinceMs = Infinity;
  #lastPlan: LeaderMoves | null = null;
  /**
   * How many times in a row failovers have undone this node's leadership transfers. Each one
   * doubles the wait before the next transfers. Without this backoff, a target that this node can
   * reach, but the Raft leader can't, would be given partitions and lose them again forever.
   */
  #reverts = 0;

  constructor(deps: LeaderBalancerDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the transfers that this node should make now. Returns `null` if a node has recently
   * started, failed or been removed, because clients and replicas need time to settle, and a
   * rolling restart may be in progress.
   */
  plan(): LeaderMoves | null {
    const { afterMs, clock, liveness, metadata, nodeId: node, topology } = this.#deps;
    const { draining, nodes } = metadata();
    const available = liveness.leaderNodes();
    const nowMs = clock.nowMs();
    const isGone = (id: number) => liveness.isLost(id) || liveness.isLongUnavailable(id);
    const fingerprint = [...nodes.values()]
      .map(({ id, nodeEpoch }) => `${id} ${nodeEpoch} ${isGone(id)}`).join();
    const last = this.#lastPlan;
    const hasChanged = fingerprint !== this.#fingerprint;
    if (hasChanged) this.#reverts = 0;
    else if (last?.wasReverted) this.#reverts = Math.min(this.#reverts + 1, DOUBLINGS_MAX);
    if (hasChanged || draining.size > 0 || last?.wasReverted) this.#stableSinceMs = nowMs;
    this.#fingerprint = fingerprint;
    this.#lastPlan = null;
    // Transfer nothing while a node is temporarily unavailable. This doesn't reset
    // `#stableSinceMs`, unlike a node's restart. If it did, an overloaded node that is often
    // briefly unresponsive would keep postponing the transfers that relieve it.
    if (![...nodes.keys()].every((id) => available.includes(id) || isGone(id))) return null;
    const receivers = topology().leadersAmong(available, TARGET_FREE_RATIO_MIN);
    const leaders = available.filter((id) => id === node || receivers.includes(id));
    const leads = this.#advertisedLeads(available);
    // Only sustained overload counts.
    if (!isOverloadedLeader(node, { available: leaders, leads })) {
      this.#overloadedSinceMs = Infinity;
    } else this.#overloadedSinceMs = Math.min(this.#overloadedSinceMs, nowMs);
    if (nowMs - this.#stableSinceMs < afterMs * 2 ** this.#reverts) return null;
    // Balance within topics first, because that also changes the totals.
    const isCrossTopic = last?.isWithinTopics === false &&
      nowMs - this.#overloadedSinceMs >= afterMs;
    const movesMax = MOVES_PER_CHECK;
    this.#lastPlan = new LeaderMoves({
      node,
      available,
      leaders,
      leads,
      isCrossTopic,
      movesMax,
    });
    return this.#lastPlan;
  }

  /** Returns the number of partitions that each node leads, as Kafka clients see it. */
  #advertisedLeads(available: readonly number[]): LeaderCounts {
    const { leads, partitions } = this.#deps.metadata();
    const counts = leads.copy();
    for (const partition of partitions.values()) {
      const { advertisedLeader } = partition;
      if (advertisedLeader === undefined || !available.includes(advertisedLeader)) continue;
      counts.add(openSegmentOf(partition).leader, -1);
      counts.add(advertisedLeader, 1);
    }
    return counts;
  }
}
