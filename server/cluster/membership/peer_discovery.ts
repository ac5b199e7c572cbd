/**
 * Peer discovery: nodes exchange the addresses that they have, to reconnect after several addresses
 * have changed.
 *
 * A starting node connects to the last known addresses, and the peers that it reaches learn its new
 * address. This is not enough if two nodes have moved, because neither has the other's address, and
 * one may be the leader. If all nodes have moved, for example to new hosts with copied data
 * directories, only the addresses in `--join` are usable.
 *
 * @module
 */

import { type Address, address, list, struct, u32 } from "../../../world/mod.ts";
import { binary, defineService, type Endpoints, type Peers, rpc, serve } from "../../rpc/mod.ts";

/** Returns the callee's own address and the addresses of its connected peers. */
export const DISCOVERY_RPC = defineService("discovery", {
  knownAddresses: rpc<void, { nodeId: number; address: Address }[]>({
    response: binary(list(struct({ nodeId: u32, address }))),
    timeoutMs: 1000,
    allowedNonMembers: "all",
  }),
});

/** Serves {@link DISCOVERY_RPC}. */
export function serveDiscovery(peers: Pick<Peers, "knownAddresses">): Endpoints {
  return serve(DISCOVERY_RPC, { knownAddresses: () => peers.knownAddresses() });
}

/**
 * Queries all connected peers, and the nodes at `members`, for the addresses of disconnected peers.
 * Never rejects.
 */
export async function findPeers(
  peers: Pick<
    Peers,
    "addressOf" | "call" | "callAddress" | "isConnected" | "nodeIds" | "setAddress"
  >,
  members: readonly Address[],
): Promise<void> {
  const { knownAddresses } = DISCOVERY_RPC;
  const connected = peers.nodeIds().filter((id) => peers.isConnected(id));
  const found = await Promise.allSettled([
    ...connected.map((id) => knownAddresses.call(peers, id, undefined)),
    ...members.map((member) => knownAddresses.callAddress(peers, member, undefined)),
  ]);
  for (const nodes of found) {
    for (const { nodeId: id, address } of nodes.status === "fulfilled" ? nodes.value : []) {
      // An id without a local address is this node or a removed node.
      if (peers.addressOf(id) && !peers.isConnected(id)) peers.setAddress(id, address);
    }
  }
}
