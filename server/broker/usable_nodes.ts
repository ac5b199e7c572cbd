/**
 * Determines which nodes to advertise to clients: those that this node can reach, and those that it
 * cannot reach but that are evidently alive. For example:
 *
 * 1. A firewall separates nodes 2 and 3. Node 1 and the clients still reach both.
 * 2. Node 3 continues to lead its partitions if node 1 can't take them over, for example because
 *    its disk or network is slow.
 * 3. Node 2 must not report these partitions as leaderless. Kafka clients would keep polling it for
 *    metadata.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import { type MetadataState, openSegmentOf } from "../metadata/mod.ts";
import { majorityOf } from "../../raft/mod.ts";

/** Minimum interval between scans of all partitions, in milliseconds. */
const CHECK_MS = 1000;

/** Dependencies of {@link UsableNodes}. */
export interface UsableNodesDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly metadata: { readonly state: Pick<MetadataState, "leads" | "partitions"> };
  /** Whether this node has recent contact with `node`. */
  readonly isLive: (node: number) => boolean;
  /**
   * Whether `node` has been unreachable for so long that a failover would have happened if it were
   * down.
   */
  readonly isLost: (node: number) => boolean;
}

/** The set of nodes that the broker and the group coordinator advertise to clients. */
export class UsableNodes {
  readonly #deps: UsableNodesDeps;
  /**
   * Unreachable nodes that still lead a partition. They must be alive, or the partition would have
   * failed over.
   */
  #leading: ReadonlySet<number> = new Set();
  #checkedMs = -Infinity;

  constructor(deps: UsableNodesDeps) {
    this.#deps = deps;
  }

  has(node: number): boolean {
    const { isLive, isLost, metadata } = this.#deps;
    if (isLive(node)) return true;
    return isLost(node) && metadata.state.leads.of(node) > 0 && this.#findLeading().has(node);
  }

  #findLeading(): ReadonlySet<number> {
    const { clock, isLive, metadata } = this.#deps;
    if (clock.nowMs() - this.#checkedMs < CHECK_MS) return this.#leading;
    this.#checkedMs = clock.nowMs();
    const leading = new Set<number>();
    for (const partition of metadata.state.partitions.values()) {
      const { leader, replicas } = openSegmentOf(partition);
      if (leading.has(leader) || isLive(leader)) continue;
      if (replicas.filter(isLive).length >= majorityOf(replicas.length)) leading.add(leader);
    }
    this.#leading = leading;
    return leading;
  }
}
