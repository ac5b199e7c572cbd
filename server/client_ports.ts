/**
 * Binds a node's client ports.
 *
 * @module
 */

import type { Address, Listener, Network } from "../world/mod.ts";
import type { NodeConfig } from "./common/mod.ts";

/** Binds all ports or none, and returns their advertised addresses. @throws {NetworkError} */
export async function bindClientPorts(
  { clients }: NodeConfig,
  network: Network,
): Promise<{ addresses: Address[]; listeners: Listener[] }> {
  const addresses: Address[] = [];
  const listeners: Listener[] = [];
  try {
    for (const { listen, advertised = listen } of clients) {
      const listener = await network.listen(listen);
      listeners.push(listener);
      const port = advertised.port || listener.address.port;
      addresses.push({ host: advertised.host, port });
    }
  } catch (error) {
    for (const listener of listeners) listener.close();
    throw error;
  }
  return { addresses, listeners };
}
