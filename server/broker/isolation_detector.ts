/**
 * Chooses the leaders that a node advertises while a network partition isolates it from the
 * majority.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import type { Random } from "../../world/mod.ts";
import type { MetadataState } from "../metadata/mod.ts";
import type { Peers } from "../rpc/mod.ts";

/**
 * Time in which the clients of an isolated node find another one: twice Kafka's default
 * `request.timeout.ms`.
 */
const CLIENT_MOVE_MS = 60_000;

/** Dependencies of {@link IsolationDetector}. */
export interface IsolationDetectorDeps {
  readonly raft: Pick<RaftNode, "status">;
  readonly metadata: { readonly state: Pick<MetadataState, "nodes"> };
  readonly peers: Pick<Peers, "epochIfPortClosed" | "hadContact">;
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

  /**
   * Whether this node reaches fewer than half of the voters, so that the other voters may form a
   * majority.
   */
  get isNetworkIsolated(): boolean {
    const { isLive, raft } = this.#deps;
    const { voters } = raft.status.config;
    const reachable = voters.filter(isLive).length;
    return reachable === 0 || 2 * reachable < voters.length;
  }

  /**
   * If this node is cut off from the majority, returns a random node to advertise as the leader of
   * this node's partitions. Otherwise returns `null`. The purpose is to send clients away. The node
   * needn't be the real leader, because any live node accepts their requests. With a fixed choice,
   * clients such as KafkaJS could stay with one unresponsive node forever.
   *
   * At first, only nodes that this one can't reach are chosen. But they may really be down, and
   * clients could still read local data here. So all nodes, including this one, become candidates
   * once an unreachable peer's port is closed, or it has been silent for `CLIENT_MOVE_MS`.
   */
  get fallbackLeader(): number | null {
    return this.#randomNode((id) => !this.#deps.isLive(id) || this.#mayPeerBeDown);
  }

  /**
   * If this node is cut off from the majority, returns a node to advertise as group coordinator and
   * controller. Otherwise returns `null`. It is a random one of the nodes that this node can't
   * reach, because clients may still reach them. It is never this node: both roles need a majority,
   * so this node would reject the requests, and some clients exit on that error.
   */
  get fallbackCoordinator(): number | null {
    return this.#randomNode((id) => !this.#deps.isLive(id));
  }

  get #mayPeerBeDown(): boolean {
    const { isLive, metadata, peers } = this.#deps;
    return metadata.state.nodes.keys().filter((id) => !isLive(id)).some((id) =>
      !peers.hadContact(id, CLIENT_MOVE_MS) || peers.epochIfPortClosed(id) !== null
    );
  }

  #randomNode(isEligible: (id: number) => boolean): number | null {
    if (!this.isNetworkIsolated) return null;
    const { metadata, random } = this.#deps;
    const ids = [...metadata.state.nodes.keys()].filter(isEligible);
    return ids[random.nextU32() % ids.length] ?? null;
  }
}
