/**
 * Ranks the nodes, from their connections, announcements and health reports
 * (docs/internals/failover.md).
 *
 * @module
 */

import { majorityOf, type RaftNode } from "../../../raft/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { type FailureTimeouts, RANK, type RankOf } from "../../common/mod.ts";
import type { MetadataState, NodeInfo } from "../../metadata/mod.ts";
import type { Peers } from "../../rpc/mod.ts";
import type { Verdict } from "../health/mod.ts";

/** Dependencies of {@link Liveness}. */
export interface LivenessDeps {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes" | "draining">;
  peers: Pick<
    Peers,
    | "disconnectedSinceMs"
    | "hadContact"
    | "isConnected"
    | "isConnectedTo"
    | "lastInboundMs"
    | "lastContactMs"
  >;
  raft: Pick<RaftNode, "stalledMs">;
  /** Nodes that have announced that they accept no new segments. */
  unavailableNodes: {
    readonly isEmpty: boolean;
    has(node: NodeInfo): boolean;
    failoverAtMs(node: NodeInfo | undefined): number;
  };
  /** See `NodeHealth.impaired`. */
  impaired: () => ReadonlyMap<number, Omit<Verdict, "reason">>;
  /** This node's own availability. */
  own: { readonly isWithdrawn: boolean; readonly isDiskFull: boolean };
  clock: Pick<Clock, "nowMs">;
  /** See `NodeConfig`. */
  config: { repairAfterMs: number };
  timeouts: FailureTimeouts;
}

/**
 * This node's view of which nodes are live, available or lost. Placement, repair and failover query
 * it.
 */
export class Liveness {
  readonly #deps: LivenessDeps;
  /** Start time of this node. Time without contact is never measured from an earlier time. */
  readonly #startedMs: number;

  constructor(deps: LivenessDeps) {
    this.#deps = deps;
    this.#startedMs = deps.clock.nowMs();
  }

  /**
   * Returns the nodes that accept new segments: this node, and connected peers with recent contact.
   * Unavailable peers are excluded. Draining nodes, and this node while it is unavailable, are used
   * only if no other node remains.
   *
   * These nodes must not be assigned a segment:
   *
   * - A killed process, whose last contact is still recent although its connection is closed.
   * - A restarted node whose new node epoch is not registered yet. Metadata would assign the
   *   segment to the old epoch, and only a recovery could release it.
   * - A node that would be failed over immediately. Each recovery would trigger the next.
   * - A paused process. It keeps its existing segments for a while.
   * - An impaired node, if the others are a majority.
   */
  availableNodes(): number[] {
    const willing = this.#willingNodes();
    const healthy = this.#unimpaired(willing);
    return healthy.length >= majorityOf(this.#deps.metadata().nodes.size) ? healthy : willing;
  }

  /**
   * Returns the nodes that may store a new replica: {@link availableNodes}, plus the *impaired*
   * (slow or faulty) nodes that can still receive data. A node whose network links keep failing is
   * left out. Its replica would stay empty, so the failure of one more node would take the
   * partition offline.
   */
  storingNodes(): number[] {
    return this.#willingNodes().filter((id) => {
      const verdict = this.#deps.impaired().get(id);
      // After a network partition, old reports briefly blame healthy nodes.
      return !(verdict?.cause === "links" && verdict.isRepeated);
    });
  }

  #willingNodes(): number[] {
    const { unavailableNodes, metadata, nodeId, own, peers, timeouts } = this.#deps;
    const { draining, nodes } = metadata();
    const inContact = [...nodes.values()].filter((node) =>
      !unavailableNodes.has(node) && (node.id === nodeId ||
        (peers.isConnectedTo(node.id, node.nodeEpoch) &&
          peers.hadContact(node.id, timeouts.failoverMs) &&
          this.usableMsLeft(node.id) > 0))
    ).map(({ id }) => id);
    const staying = inContact.filter((id) => !draining.has(id));
    const available = staying.length > 0 ? staying : inContact;
    return own.isWithdrawn && available.length > 1
      ? available.filter((id) => id !== nodeId)
      : available;
  }

  /**
   * Returns the available nodes that may lead a partition or Raft. Impaired nodes do so only if
   * there is no other.
   */
  leaderNodes(): number[] {
    const available = this.availableNodes();
    const healthy = this.#unimpaired(available);
    return healthy.length > 0 ? healthy : available;
  }

  /** Whether the node is impaired, and a healthy node can lead instead. */
  mustYield(node: number): boolean {
    return this.rankOf(node) === RANK.impaired &&
      this.#unimpaired(this.availableNodes()).length > 0;
  }

  /** Returns the node's rank. Every choice among nodes prefers a lower one. */
  rankOf(node: number): ReturnType<RankOf> {
    const { impaired, metadata, nodeId, own, peers, unavailableNodes } = this.#deps;
    if (impaired().has(node)) return RANK.impaired;
    if (node === nodeId) return own.isWithdrawn ? RANK.withdrawn : RANK.healthy;
    if (!peers.isConnected(node)) return RANK.disconnected;
    const info = metadata().nodes.get(node);
    const isRegistered = info !== undefined && peers.isConnectedTo(node, info.nodeEpoch);
    return isRegistered && !unavailableNodes.has(info) ? RANK.healthy : RANK.withdrawn;
  }

  /** Whether the node is connected and has had recent contact. It may be draining or stopping. */
  isLive(node: number): boolean {
    const { nodeId, peers, timeouts } = this.#deps;
    return node === nodeId ||
      (peers.isConnected(node) && peers.hadContact(node, timeouts.connectionMs));
  }

  /**
   * Returns the time since the last contact with the node, capped at this node's uptime, in
   * milliseconds.
   */
  silentMs(node: number): number {
    const { clock, nodeId, peers } = this.#deps;
    if (node === nodeId) return 0;
    return clock.nowMs() - Math.max(this.#startedMs, peers.lastContactMs(node));
  }

  /**
   * Returns how long the node has been silent, or how long this node has been unable to connect to
   * it, whichever is longer, in milliseconds. In the second case it may still send messages, but
   * receives no records.
   */
  absentMs(node: number): number {
    const { clock, peers } = this.#deps;
    return Math.max(this.silentMs(node), clock.nowMs() - peers.disconnectedSinceMs(node));
  }

  /**
   * Whether the node has been absent for longer than `repairAfterMs`, so that its replicas are
   * replaced.
   */
  isLost(node: number): boolean {
    return this.absentMs(node) > this.#deps.config.repairAfterMs;
  }

  /**
   * Returns the time until the failover of a node that is still in contact, in milliseconds. It is
   * negative if the failover is overdue. `FailureDetector` handles unresponsive nodes. A node in
   * contact is failed over in three cases:
   *
   * - The Raft leader cannot connect to the node (a firewall, an expired certificate). The node
   *   receives nothing from Raft, so it has no lease and cannot append.
   * - The node cannot connect to the Raft leader. Its replies are lost, so it learns of no commits
   *   and cannot seal.
   * - The node's disk is stalled. It acknowledges no Raft entries, and may not learn which segments
   *   it leads.
   */
  usableMsLeft(node: number): number {
    const { clock, nodeId, peers, raft, timeouts: { unusableMs } } = this.#deps;
    if (node === nodeId) return Infinity;
    const unreachableAtMs = peers.disconnectedSinceMs(node) + unusableMs;
    const isolatedAtMs = Math.max(this.#startedMs, peers.lastInboundMs(node)) + unusableMs;
    const failoverAtMs = Math.min(unreachableAtMs, isolatedAtMs, this.#failoverAtMs(node));
    return Math.min(failoverAtMs - clock.nowMs(), unusableMs - raft.stalledMs(node));
  }

  /**
   * Whether a node has been unavailable by its own announcement, for example because its disk is
   * full, for longer than `repairAfterMs`. Its replicas of open segments are then replaced,
   * although the node still responds.
   */
  isLongUnavailable(node: number): boolean {
    const { clock, config } = this.#deps;
    return clock.nowMs() - this.#failoverAtMs(node) > config.repairAfterMs;
  }

  /**
   * Whether full disks prevent a write quorum: enough nodes are live for a majority of `replicas`,
   * but too few of them have free space. A node that is shutting down counts as full, because it
   * will be down soon.
   */
  isClusterDiskFull(replicas: number): boolean {
    const { clock, unavailableNodes, metadata, nodeId, own } = this.#deps;
    if (!own.isDiskFull && unavailableNodes.isEmpty) return false;
    const inContact = [...metadata().nodes.keys()].filter((id) => this.isLive(id));
    const withSpace = inContact.filter((id) =>
      id === nodeId ? !own.isDiskFull : this.#failoverAtMs(id) > clock.nowMs()
    );
    const needed = majorityOf(replicas);
    return inContact.length >= needed && withSpace.length < needed;
  }

  #unimpaired(nodes: readonly number[]): number[] {
    return nodes.filter((id) => this.rankOf(id) !== RANK.impaired);
  }

  #failoverAtMs(node: number): number {
    const { unavailableNodes, metadata } = this.#deps;
    return unavailableNodes.failoverAtMs(metadata().nodes.get(node));
  }
}
