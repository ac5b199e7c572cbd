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
   * its partitions. Otherwise returns `null`. The purpose is to send clients away: any live node
   * accepts their requests, and a client that can't reach the chosen node refreshes its metadata.
   * The choice is random because some clients, such as KafkaJS, would otherwise stay with one
   * unresponsive node forever.
   *
   * The other nodes may really be down, and clients can then still read this node's local data. So
   * this node is a candidate too, once a peer's port is closed or the clients have had time to
   * move.
   */
  get fallbackLeader(): number | null {
    return this.#randomNode((id) => !this.#deps.isLive(id) || this.#mayPeerBeDown);
  }

  /**
   * If this node is cut off from the majority, returns a random unreachable node to advertise as
   * group coordinator and controller. Otherwise returns `null`. Unlike {@link fallbackLeader}, it
   * never returns this node. Both roles need a majority, so this node would reject the requests,
   * and some clients exit on that error.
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
