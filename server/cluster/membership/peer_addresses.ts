/**
 * Keeps the peers' addresses up to date, in the RPC layer and in `node.json` for use after a restart.
 *
 * @module
 */

import type { RaftStatus } from "../../../raft/mod.ts";
import type { Logger } from "../../../world/mod.ts";
import { type IdentityFile, peersNow, peersOf } from "./identity.ts";
import type { Change, MetadataState } from "../../metadata/mod.ts";
import type { Peers } from "../../rpc/mod.ts";

/** Dependencies of {@link PeerAddresses}. */
export interface PeerAddressesParts {
  identityFile: IdentityFile;
  peers: Pick<Peers, "remove" | "setAddress">;
  logger: Logger;
  /** The node epoch of this process. */
  nodeEpoch: string;
}

/** Applies membership changes in metadata to the peer connections and to the `peers` key of the identity. */
export class PeerAddresses {
  readonly #parts: PeerAddressesParts;
  readonly #removedMembers = new RemovedMembers();

  constructor(parts: PeerAddressesParts) {
    this.#parts = parts;
    for (const { id, host, port } of parts.identityFile.identity.peers) {
      parts.peers.setAddress(id, { host, port });
    }
  }

  /** Handles a change to the nodes in metadata. `change` is `null` after a snapshot. */
  nodesChanged(nodes: MetadataState["nodes"], change: Change | null): void {
    const { identityFile, logger, peers } = this.#parts;
    const { identity } = identityFile;
    this.#removedMembers.keep(nodes.keys());
    const gone = this.#removedNodesOf(nodes, change);
    for (const id of gone) this.#removedMembers.record(id);
    const known = peersNow(identity.peers, peersOf([...nodes.values()], identity.nodeId), gone);
    for (const { id, host, port } of known) peers.setAddress(id, { host, port });
    if (JSON.stringify(known) === JSON.stringify(identity.peers)) return;
    identity.peers = known;
    identityFile.save().catch((error) => {
      logger.log("warn", "failed to save the peer addresses", { reason: error.message });
    });
  }

  /** Disconnects removed nodes once they have left Raft's configuration. */
  disconnectRemoved({ voters, votersOutgoing, learners }: RaftStatus["config"]): void {
    const members = [...voters, ...votersOutgoing, ...learners];
    for (const id of this.#removedMembers.takeRemoved(members)) this.#parts.peers.remove(id);
  }

  /** Returns the known nodes that were removed. */
  #removedNodesOf(nodes: MetadataState["nodes"], change: Change | null): number[] {
    const { identityFile: { identity }, nodeEpoch } = this.#parts;
    // A snapshot does not list removed nodes. Once metadata contains this process's node epoch, it is recent enough
    // that any known node missing from it must have been removed.
    const known = nodes.get(identity.nodeId)?.nodeEpoch === nodeEpoch
      ? identity.peers.map(({ id }) => id)
      : change?.kind === "node"
      ? [change.id]
      : [];
    return known.filter((id) => !nodes.has(id));
  }
}

/**
 * Nodes that were removed from metadata, but are still in Raft's configuration. They stay connected until they have
 * left it, so that they learn of their removal.
 */
export class RemovedMembers {
  readonly #ids: Set<number> = new Set();

  /** Records that the node was removed from metadata. */
  record(id: number): void {
    this.#ids.add(id);
  }

  /** Stops tracking the ids that are in metadata, because a new node may reuse the id of a removed one. */
  keep(nodes: Iterable<number>): void {
    if (this.#ids.size > 0) { for (const id of nodes) this.#ids.delete(id); }
  }

  /** Removes and returns the nodes that have left Raft's configuration. */
  takeRemoved(members: readonly number[]): number[] {
    const gone = [...this.#ids].filter((id) => !members.includes(id));
    for (const id of gone) this.#ids.delete(id);
    return gone;
  }
}
