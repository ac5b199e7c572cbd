/**
 * Keeps the peers' addresses up to date, in the RPC layer and in `node.json` for use after a
 * restart.
 *
 * @module
 */

import type { RaftStatus } from "../../../raft/mod.ts";
import { type IdentityFile, peersOf } from "./identity.ts";
import type { IdentitySaver } from "./identity_saver.ts";
import type { Change, MetadataState } from "../../metadata/mod.ts";
import type { Peers } from "../../rpc/mod.ts";

/** Dependencies of {@link PeerAddresses}. */
export interface PeerAddressesDeps {
  identityFile: IdentityFile;
  peers: Pick<Peers, "remove" | "setAddress">;
  identitySaver: Pick<IdentitySaver, "save">;
  /** The node epoch of this process. */
  nodeEpoch: string;
}

/**
 * Applies membership changes in metadata to the peer connections and to the `peers` key of the
 * identity.
 */
export class PeerAddresses {
  readonly #deps: PeerAddressesDeps;
  /**
   * Nodes that were removed from metadata, but are still in Raft's configuration. They stay
   * connected until they have left it, so that they learn of their removal.
   */
  readonly #pendingRemoval: Set<number> = new Set();

  constructor(deps: PeerAddressesDeps) {
    this.#deps = deps;
    for (const { id, host, port } of deps.identityFile.identity.peers) {
      deps.peers.setAddress(id, { host, port });
    }
  }

  /** Handles a change to the nodes in metadata. `change` is `null` after a snapshot. */
  nodesChanged(nodes: MetadataState["nodes"], change: Change | null): void {
    const { identityFile, identitySaver, peers } = this.#deps;
    const { identity } = identityFile;
    // A new node may reuse the id of a removed one.
    for (const id of nodes.keys()) this.#pendingRemoval.delete(id);
    const removed = this.#removedNodesOf(nodes, change);
    for (const id of removed) this.#pendingRemoval.add(id);
    // Keep the nodes that are not in the local metadata yet, because this node may still be
    // catching up.
    const merged = [...identity.peers, ...peersOf([...nodes.values()], identity.nodeId)];
    const byId = new Map(merged.map((peer) => [peer.id, peer]));
    const addresses = [...byId.values()].filter(({ id }) => !removed.includes(id));
    for (const { id, host, port } of addresses) peers.setAddress(id, { host, port });
    if (JSON.stringify(addresses) === JSON.stringify(identity.peers)) return;
    identity.peers = addresses;
    identitySaver.save();
  }

  /** Disconnects removed nodes once they have left Raft's configuration. */
  disconnectRemoved({ voters, votersOutgoing, learners }: RaftStatus["config"]): void {
    const members = new Set([...voters, ...votersOutgoing, ...learners]);
    for (const id of this.#pendingRemoval.difference(members)) {
      this.#pendingRemoval.delete(id);
      this.#deps.peers.remove(id);
    }
  }

  /** Returns the known nodes that were removed. */
  #removedNodesOf(nodes: MetadataState["nodes"], change: Change | null): number[] {
    const { identityFile: { identity }, nodeEpoch } = this.#deps;
    // A known peer that metadata lacks was either removed, or joined after the point that local
    // metadata has reached. The second case is ruled out once metadata has this process's own
    // registration. Until then, trust only a change that names the node. A Raft snapshot names
    // none.
    const candidates = nodes.get(identity.nodeId)?.nodeEpoch === nodeEpoch
      ? identity.peers.map(({ id }) => id)
      : change?.kind === "node"
      ? [change.id]
      : [];
    return candidates.filter((id) => !nodes.has(id));
  }
}
