/**
 * Chooses the leaders that a node advertises while a network partition isolates it from the majority.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import type { Random } from "../../world/mod.ts";
import type { MetadataState } from "../metadata/mod.ts";

/** Dependencies of {@link IsolationDetector}. */
export interface IsolationDetectorDeps {
  readonly raft: Pick<RaftNode, "status">;
  readonly metadata: { readonly state: Pick<MetadataState, "nodes"> };
  readonly random: Random;
  /** Whether this node has recent contact with `node`. */
  readonly isLive: (node: number) => boolean;
}

/** Detects that the node is isolated. The broker and the group coordinator consult it. */
export class IsolationDetector {
  readonly #deps: IsolationDetectorDeps;

  constructor(deps: IsolationDetectorDeps) {
    this.#deps = deps;
  }

  /** Whether this node reaches fewer than half of the voters, so that the other voters may form a majority. */
  get isNetworkIsolated(): boolean {
    const { isLive, raft } = this.#deps;
    const { voters } = raft.status.config;
    const reachable = voters.filter(isLive).length;
    return reachable === 0 || 2 * reachable < voters.length;
  }

  /**
   * A random node to advertise as partition leader, or `null` if this node isn't isolated. A client that can't reach
   * that node refreshes its metadata, and any live node accepts its requests. The choice varies because some clients,
   * such as KafkaJS, never move away from an unresponsive node.
   *
   * This node is also a candidate: if the others are down, clients can still read its local data.
   */
  get fallbackLeader(): number | null {
    return this.#randomNode(() => true);
  }

  /**
   * Like {@link fallbackLeader}, for the group coordinator and the controller. Both need a majority, which only the
   * unreachable nodes can have. This node would reject such requests, and some clients exit on that error.
   */
  get fallbackCoordinator(): number | null {
    return this.#randomNode((id) => !this.#deps.isLive(id));
  }

  #randomNode(isEligible: (id: number) => boolean): number | null {
    if (!this.isNetworkIsolated) return null;
    const { metadata, random } = this.#deps;
    const ids = [...metadata.state.nodes.keys()].filter(isEligible);
    return ids[random.nextU32() % ids.length] ?? null;
  }
}
