/**
 * How nodes find each other again after several have moved: each node gives the addresses that it knows.
 *
 * A starting node connects to the last known addresses, and the nodes that it reaches learn its new one. This is not
 * enough if two nodes have moved: neither knows the other's address, and one may be the leader. If all have moved, for
 * instance because copies of all directories are started on other machines, only the addresses at `--join` are left.
 *
 * @module
 */

import { type Address, address, list, struct, u32 } from "../../../world/mod.ts";
import { binary, defineService, type Endpoints, type Peers, rpc, serve } from "../../rpc/mod.ts";

/** A node's own address, and those of the nodes that it is connected to. */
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
 * Asks all connected nodes, and those at `members`, for the addresses of the nodes that are not connected. Never fails.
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
      // A node without an address here is this node itself, or was removed.
      if (peers.addressOf(id) && !peers.isConnected(id)) peers.setAddress(id, address);
    }
  }
}
