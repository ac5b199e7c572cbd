/**
 * Handlers for nodes that join, and for nodes that stop.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import {
  AWAIT_DRAINED_TIMEOUT_MS,
  RefusedError,
  REQUEST_TIMEOUT_MS,
  UnavailableError,
} from "../common/mod.ts";
import { decodeField } from "../../world/mod.ts";
import type { Metadata } from "../metadata/mod.ts";
import { answering, METHOD, type MethodHandlers, type Peers } from "../rpc/mod.ts";
import { tooOldText } from "./admission.ts";
import type { UnavailableNodes } from "./unavailable_nodes.ts";
import { admitNewNode, type JoinedCluster } from "./join.ts";
import { AWAIT_DRAINED, JOIN, SET_AVAILABILITY } from "./messages.ts";
import { writeKnownAddresses } from "./peer_discovery.ts";

/** Time limit to refresh metadata while a node waits to stop, milliseconds. That node waits longer. */
const DRAINED_REFRESH_TIMEOUT_MS = AWAIT_DRAINED_TIMEOUT_MS / 2;

/** What the handlers need. */
export interface MembershipHandlerParts {
  raft: RaftNode;
  metadata: Metadata;
  peers: Peers;
  cluster: JoinedCluster;
  unavailableNodes: UnavailableNodes;
  /** Resolves when no call to the node is open for this node's clients. */
  answered: (node: number) => Promise<void>;
}

/**
 * ⛔ The handshake has let a stranger in since this node knows of no users. It may have missed the first one, and whoever
 * joins gets the cluster's secret.
 */
async function mustBeOpen(metadata: Metadata): Promise<void> {
  await metadata.refresh({ timeoutMs: REQUEST_TIMEOUT_MS });
  if (metadata.state.users.byName.size === 0) return;
  throw new UnavailableError("the cluster has got its first user just now: try again");
}

/** Handlers of the methods in messages.ts and peer_discovery.ts. */
export function membershipHandlers(
  parts: MembershipHandlerParts,
): MethodHandlers<"join" | "setAvailability" | "awaitDrained" | "knownAddresses"> {
  const { answered, unavailableNodes, metadata, peers, raft } = parts;
  return {
    join: async (body, caller) => {
      // Check it here: the leader may get the call from this node, whose program may have another version.
      const tooOld = tooOldText(caller, metadata.state.format);
      if (tooOld !== null) throw new RefusedError(tooOld);
      const ownBody = body.slice();
      if (!caller.isProved) await mustBeOpen(metadata);
      // ⛔ A connection with the old secret stays open for a moment after a rotation. It must not get the new one.
      if (caller.session && caller.session.generation < parts.cluster.secret.generation) {
        throw new UnavailableError("the nodes' secret was replaced just now: try again");
      }
      const { role, leader } = raft.status;
      if (role === "leader") return await admitNewNode(parts, decodeField(JOIN.request, ownBody));
      if (leader === null) {
        throw new UnavailableError("the cluster has no leader now: try again later");
      }
      return await peers.call(leader, METHOD.join, ownBody, { timeoutMs: REQUEST_TIMEOUT_MS });
    },
    /**
     * A node should get nothing new. Proposals that are on their way to the Raft leader may still give it a segment,
     * and would be repeated after the node has gone. So the node gets its reply when there are none left.
     */
    setAvailability: answering(SET_AVAILABILITY, async (nodeEpoch, nodeId) => {
      unavailableNodes.note(nodeId, nodeEpoch);
      await metadata.settled();
      return {};
    }),
    /**
     * A node that stops has handed over what it led. Nodes that know this call it no more, and earlier calls have their
     * replies when it gets this one. Only then may it close its connections. Otherwise clients would get "outcome
     * unknown" for their requests.
     */
    awaitDrained: answering(AWAIT_DRAINED, async (nodeEpoch, nodeId) => {
      unavailableNodes.note(nodeId, nodeEpoch);
      // Without a Raft leader this node may still call it later. But the open calls are replied to in any case.
      await metadata.refresh({ timeoutMs: DRAINED_REFRESH_TIMEOUT_MS }).catch(() => {});
      await answered(nodeId);
      return {};
    }),
    knownAddresses: () => Promise.resolve(writeKnownAddresses(peers)),
  };
}
