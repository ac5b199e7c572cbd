/**
 * Tracks which nodes are still catching up after a restart. This node polls each new node epoch of a peer until the
 * peer has caught up. A peer counts as lagging until it responds, because its backlog may saturate its network link.
 *
 * @module
 */

import { type Clock, sleep } from "../../../world/mod.ts";
import { RejectedError } from "../../common/mod.ts";
import type { Change, Metadata } from "../../metadata/mod.ts";
import { defineService, type Endpoints, type Peers, rpc, serve } from "../../rpc/mod.ts";
import { CATCH_UP_BACKOFF, type LocalCatchUp } from "./local_catch_up.ts";

/** Maximum number of partition names in a response. A node with more counts as lagging in all partitions. */
const NAMES_MAX = 10_000;

/** The response is `null` if the node has not determined its lagging partitions yet. */
const CATCH_UP_RPC = defineService("catchUp", {
  laggingPartitions: rpc<void, { count: number; names: string[] } | null>({ timeoutMs: 2000 }),
});

/** A live node that has not caught up since it started. */
export interface LaggingNode {
  readonly id: number;
  /** Number of lagging partitions, or `null` if it is unknown. */
  readonly partitionCount: number | null;
}

/** Dependencies of {@link LaggingNodes}. */
export interface LaggingNodesDeps {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly metadata: Pick<Metadata, "state">;
  readonly peers: Pick<Peers, "call" | "isConnectedTo">;
  readonly local: Pick<LocalCatchUp, "partitions">;
  readonly isLive: (node: number) => boolean;
  /** Called once for each partition that a restarted peer reports. */
  readonly onLagging: (node: number, partition: string) => void;
}

/** A node's lagging partitions. `names` may be truncated. */
interface Lag {
  readonly count: number;
  readonly names: ReadonlySet<string>;
}

const NO_LAG: Lag = { count: 0, names: new Set() };

/** The last response of one node epoch. */
interface PeerState {
  readonly nodeEpoch: string;
  lag: Lag | null;
}

/** Owns this node's view of the catch-up of all nodes. The broker and the status report query it. */
export class LaggingNodes {
  readonly endpoints: Endpoints = serve(CATCH_UP_RPC, {
    laggingPartitions: () => {
      const all = this.#deps.local.partitions;
      return all && { count: all.size, names: [...all.values().take(NAMES_MAX)] };
    },
  });
  readonly #deps: LaggingNodesDeps;
  readonly #peers: Map<number, PeerState> = new Map();
  #isStopped = false;

  constructor(deps: LaggingNodesDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.metadataChanged(null);
  }

  stop(): void {
    this.#isStopped = true;
  }

  metadataChanged(change: Change | null): void {
    if (change !== null && change.kind !== "node") return;
    const { metadata: { state: { nodes } }, nodeId } = this.#deps;
    for (const id of this.#peers.keys()) if (!nodes.has(id)) this.#peers.delete(id);
    for (const { id, nodeEpoch } of nodes.values()) {
      if (id === nodeId || this.#peers.get(id)?.nodeEpoch === nodeEpoch) continue;
      const peer = { nodeEpoch, lag: null };
      this.#peers.set(id, peer);
      this.#poll(id, peer);
    }
  }

  /** Whether the node may lack messages of the partition that were committed before it started. */
  isLagging(node: number, partition: string): boolean {
    const lag = this.#lagOf(node);
    return lag === null || lag.count > lag.names.size || lag.names.has(partition);
  }

  /** The live nodes that have not caught up. */
  get report(): LaggingNode[] {
    const { isLive, metadata } = this.#deps;
    return [...metadata.state.nodes.keys()].filter(isLive)
      .map((id) => ({ id, partitionCount: this.#lagOf(id)?.count ?? null }))
      .filter(({ partitionCount }) => partitionCount !== 0);
  }

  /** Returns `null` if the lag is unknown. */
  #lagOf(node: number): Lag | null {
    const { isLive, local: { partitions: names }, nodeId, peers } = this.#deps;
    if (node === nodeId) return names && { count: names.size, names };
    const peer = this.#peers.get(node);
    // A node behind a firewall may be usable for clients, but can't be polled.
    if (!isLive(node)) return NO_LAG;
    // A restarted node connects before metadata has its new node epoch.
    return peer && peers.isConnectedTo(node, peer.nodeEpoch) ? peer.lag : null;
  }

  async #poll(node: number, peer: PeerState): Promise<void> {
    const { clock, onLagging, peers } = this.#deps;
    for (let attempt = 1; !this.#isStopped && this.#peers.get(node) === peer; attempt++) {
      const lag = peers.isConnectedTo(node, peer.nodeEpoch) ? await this.#fetchLag(node) : null;
      if (lag !== null) {
        for (const name of lag.names) if (!peer.lag?.names.has(name)) onLagging(node, name);
        peer.lag = lag;
        if (lag.count === 0) return;
      }
      await sleep(clock, CATCH_UP_BACKOFF.ceilingMs(attempt));
    }
  }

  async #fetchLag(node: number): Promise<Lag | null> {
    try {
      const response = await CATCH_UP_RPC.laggingPartitions.call(this.#deps.peers, node, undefined);
      return response ? { count: response.count, names: new Set(response.names) } : null;
    } catch (error) {
      // A node that runs 0.1.0 rejects the method.
      return error instanceof RejectedError ? NO_LAG : null;
    }
  }
}
