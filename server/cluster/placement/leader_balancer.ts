/**
 * Says when a node gives partitions to others, because it leads more than its share.
 *
 * A restarted node leads nothing at first, and when all nodes have been restarted, one after the other, one of them leads
 * nearly everything. Segments that fill even that out (`leader_balance.ts`), but that may take days.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import { isOverloadedLeader, LeaderMoves } from "./leader_moves.ts";
import type { Liveness } from "./liveness.ts";
import { FREE_SHARE_MIN, type Topology } from "./topology.ts";

/**
 * How many partitions a node gives away at each regular check. Their clients wait for some milliseconds, and each one gets
 * a new segment. So ten thousand partitions take about five minutes.
 */
const MOVES_PER_CHECK = 250;
/** The wait after moves that others have undone doubles so many times at most: to two hours, by default. */
const DOUBLINGS_MAX = 6;
/** A node gets partitions only with this free share. With less, they would soon leave it again for lack of space. */
const RECEIVER_FREE_SHARE_MIN = 1.5 * FREE_SHARE_MIN;

/** What a balancer is made from. */
export interface LeaderBalancerParts {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes" | "draining" | "leads">;
  liveness: Pick<Liveness, "availableNodes" | "isLost" | "isLongUnavailable">;
  topology: () => Topology;
  clock: Pick<Clock, "nowMs">;
  /** See `NodeConfig.balanceAfterMs`. */
  afterMs: number;
}

/** One per node. */
export class LeaderBalancer {
  readonly #parts: LeaderBalancerParts;
  /** The nodes at the last check, with their node epochs, and whether the others do without them. */
  #nodes = "";
  /** Since when they have been the same. */
  #sameSinceMs = Infinity;
  /** Since when this node has led clearly too many partitions. */
  #overloadedSinceMs = Infinity;
  #last: LeaderMoves | null = null;
  /**
   * How often in a row others have undone what it did. ⛔ This node may be able to reach one that the Raft leader can't: then
   * each partition would come back at once, and get new segments without end. So it waits twice as long each time.
   */
  #timesUndone = 0;

  constructor(parts: LeaderBalancerParts) {
    this.#parts = parts;
  }

  /**
   * Call this at each regular check. Returns what this node should give away now; `null`: nothing, since a node was
   * started, lost or removed lately. Clients and replicas need some time then, and the next node may be about to restart.
   */
  plan(): LeaderMoves | null {
    const { afterMs, clock, liveness, metadata, nodeId: node, topology } = this.#parts;
    const { draining, leads, nodes } = metadata();
    const available = liveness.availableNodes();
    const nowMs = clock.nowMs();
    const isGone = (id: number) => liveness.isLost(id) || liveness.isLongUnavailable(id);
    const now = [...nodes.values()].map(({ id, nodeEpoch }) => `${id} ${nodeEpoch} ${isGone(id)}`)
      .join();
    const last = this.#last;
    if (now !== this.#nodes) this.#timesUndone = 0;
    else if (last?.wereUndone) this.#timesUndone = Math.min(this.#timesUndone + 1, DOUBLINGS_MAX);
    if (now !== this.#nodes || draining.size > 0 || last?.wereUndone) this.#sameSinceMs = nowMs;
    this.#nodes = now;
    this.#last = null;
    // A node that stops returns with another node epoch. But one that has too much to do may only be silent for a
    // moment, again and again. Then the wait goes on, or such a node would never be relieved.
    if (![...nodes.keys()].every((id) => available.includes(id) || isGone(id))) return null;
    const receivers = topology().leadersAmong(available, RECEIVER_FREE_SHARE_MIN);
    const leaders = available.filter((id) => id === node || receivers.includes(id));
    // The leaders of busy topics with one partition change all the time. Only what lasts counts.
    if (!isOverloadedLeader(node, { available: leaders, leads })) {
      this.#overloadedSinceMs = Infinity;
    } else this.#overloadedSinceMs = Math.min(this.#overloadedSinceMs, nowMs);
    if (nowMs - this.#sameSinceMs < afterMs * 2 ** this.#timesUndone) return null;
    // Moves within topics change the sum, too. So they come first.
    const isOfAllTopics = last?.isWithinTopics === false &&
      nowMs - this.#overloadedSinceMs >= afterMs;
    const movesMax = MOVES_PER_CHECK;
    return this.#last = new LeaderMoves({
      node,
      available,
      leaders,
      leads,
      isOfAllTopics,
      movesMax,
    });
  }
}
