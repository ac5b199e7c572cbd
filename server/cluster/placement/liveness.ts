/**
 * Which nodes this one can count on, by what it hears from them and what they say of themselves.
 *
 * @module
 */

import { majorityOf, type RaftNode } from "../../../raft/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { MetadataState, NodeInfo } from "../../metadata/mod.ts";
import type { Peers } from "../../rpc/mod.ts";

/**
 * How long the Raft leader and a node that it hears can't both connect to each other, or the node confirms nothing to Raft,
 * until others take over from that node, milliseconds. Longer than a connection takes on a busy machine.
 */
export const UNREACHABLE_MS = 10_000;

/** What liveness is made from. */
export interface LivenessParts {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes" | "draining">;
  peers: Pick<
    Peers,
    | "disconnectedSinceMs"
    | "hadContact"
    | "isConnected"
    | "isConnectedTo"
    | "lastCalledMs"
    | "lastContactMs"
  >;
  raft: Pick<RaftNode, "stalledMs">;
  /** Nodes that have said that they take no new segments. */
  unavailableNodes: {
    readonly isEmpty: boolean;
    has(node: NodeInfo): boolean;
    failoverAtMs(node: NodeInfo | undefined): number;
  };
  /** What this node says of itself. */
  own: { readonly isLeaving: boolean; readonly isDiskFull: boolean };
  clock: Pick<Clock, "nowMs">;
  /** See `NodeConfig`. */
  config: { failoverMs: number; repairAfterMs: number };
}

/** One per node. */
export class Liveness {
  readonly #parts: LivenessParts;
  /** Silence counts from this time at the earliest. */
  readonly #startedMs: number;

  constructor(parts: LivenessParts) {
    this.#parts = parts;
    this.#startedMs = parts.clock.nowMs();
  }

  /**
   * The nodes that may get new segments: this one, and those that are connected and were heard recently, without those
   * that are drained or have said that they stop. If no other node is left, those are used, too.
   *
   * ⛔ A killed process still counts as heard for a while after its connection broke. It must not be given a segment.
   * Neither must the same node when it is started again, before its new node epoch is registered: metadata would assign
   * the segment to the old one, and only a recovery could free it. And if others would take over from a node at once, each
   * recovery would be followed by the next. A process that stands still keeps what it leads for a while, but gets no more.
   */
  availableNodes(): number[] {
    const { config, unavailableNodes, metadata, nodeId, own, peers } = this.#parts;
    const { draining, nodes } = metadata();
    const heard = [...nodes.values()].filter((node) =>
      !unavailableNodes.has(node) && (node.id === nodeId ||
        (peers.isConnectedTo(node.id, node.nodeEpoch) &&
          peers.hadContact(node.id, config.failoverMs) &&
          this.usableMsLeft(node.id) > 0))
    ).map(({ id }) => id);
    const staying = heard.filter((id) => !draining.has(id));
    const available = staying.length > 0 ? staying : heard;
    return own.isLeaving && available.length > 1
      ? available.filter((id) => id !== nodeId)
      : available;
  }

  /** Whether the node is connected and was heard recently. It may be draining or stopping. */
  isLive(node: number): boolean {
    const { nodeId, peers } = this.#parts;
    return node === nodeId || (peers.isConnected(node) && peers.hadContact(node));
  }

  /** How long the node has been silent, at most since this node started, milliseconds. */
  silentMs(node: number): number {
    const { clock, nodeId, peers } = this.#parts;
    if (node === nodeId) return 0;
    return clock.nowMs() - Math.max(this.#startedMs, peers.lastContactMs(node));
  }

  /**
   * How long the node has been silent, or this one could not connect to it, milliseconds. In the second case it gets no
   * records, though its messages arrive.
   */
  absentMs(node: number): number {
    const { clock, peers } = this.#parts;
    return Math.max(this.silentMs(node), clock.nowMs() - peers.disconnectedSinceMs(node));
  }

  /** Whether the node has been absent for so long that others replace it. */
  isLost(node: number): boolean {
    return this.absentMs(node) > this.#parts.config.repairAfterMs;
  }

  /**
   * How long until others take over from a node whose messages still arrive, milliseconds. Negative: they should have done so.
   * (`FailureDetector` decides about silent nodes.)
   *
   * They do if its messages arrive, but this node, the Raft leader, can't connect to it (a firewall, an expired
   * certificate). It gets nothing from Raft then, so it has no lease and may not append. The same if only this node can
   * connect: the other one's answers to Raft don't arrive. So it learns nothing that is decided, and can seal nothing. And the
   * same if its disk hangs: its messages arrive, but it confirms nothing to Raft, and may not learn what it leads.
   */
  usableMsLeft(node: number): number {
    const { clock, nodeId, peers, raft } = this.#parts;
    if (node === nodeId) return Infinity;
    const unreachableAtMs = peers.disconnectedSinceMs(node) + UNREACHABLE_MS;
    const isolatedAtMs = Math.max(this.#startedMs, peers.lastCalledMs(node)) + UNREACHABLE_MS;
    const failoverAtMs = Math.min(unreachableAtMs, isolatedAtMs, this.#failoverAtMs(node));
    return Math.min(failoverAtMs - clock.nowMs(), UNREACHABLE_MS - raft.stalledMs(node));
  }

  /** Whether the node has taken no new segments for so long that others replace it, though it still sends messages. */
  isLongUnavailable(node: number): boolean {
    const { clock, config } = this.#parts;
    return clock.nowMs() - this.#failoverAtMs(node) > config.repairAfterMs;
  }

  /**
   * Whether enough nodes for a majority of this many replicas are live, but too few of them have free disk space. (A
   * node that stops counts as full, since it is gone soon.)
   */
  isClusterDiskFull(replicas: number): boolean {
    const { clock, unavailableNodes, metadata, nodeId, own } = this.#parts;
    if (!own.isDiskFull && unavailableNodes.isEmpty) return false;
    const heard = [...metadata().nodes.keys()].filter((id) => this.isLive(id));
    const withRoom = heard.filter((id) =>
      id === nodeId ? !own.isDiskFull : this.#failoverAtMs(id) > clock.nowMs()
    );
    const needed = majorityOf(replicas);
    return heard.length >= needed && withRoom.length < needed;
  }

  #failoverAtMs(node: number): number {
    const { unavailableNodes, metadata } = this.#parts;
    return unavailableNodes.failoverAtMs(metadata().nodes.get(node));
  }
}
