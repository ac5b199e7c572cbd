/**
 * The order in which nodes are chosen for work. `Liveness.rankOf` assigns the ranks, and
 * docs/internals/failover.md lists their effects.
 *
 * @module
 */

/** The ranks, best first. A node has the worst one that applies. */
export const RANK = {
  healthy: 0,
  /**
   * It serves its data, but accepts no new segments: it is stopping, restarting, or its disk is
   * full or stalled.
   */
  withdrawn: 1,
  /** This node has no connection to it. */
  disconnected: 2,
  /** Its network or disk can't serve clients. A call may cost a full timeout. */
  impaired: 3,
} as const;

/** Returns a node's current {@link RANK}. */
export type RankOf = (node: number) => typeof RANK[keyof typeof RANK];
