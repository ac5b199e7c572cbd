/**
 * The client's default network, for Deno and Node.
 *
 * @module
 */

import type { Address, Connection, Network } from "../world/network.ts";
import { connectSocket } from "../world/real/socket_connection.ts";

/** Maximum number of received bytes to buffer before applying backpressure. */
const UNREAD_BYTES_MAX = 256 * 1024;

/** TLS options of a client. */
export interface ClientTls {
  /** PEM certificate of the CA that signed the nodes' certificates. Default: the runtime's trusted CAs. */
  authority?: string;
}

/**
 * Opens connections through `node:net`, with or without TLS.
 *
 * @experimental
 */
export class NodeNetwork implements Pick<Network, "connect"> {
  readonly #authorities: readonly string[] | null;

  /** @param tls TLS options, or `null` for plaintext TCP. */
  constructor(tls: ClientTls | null = null) {
    this.#authorities = tls && (tls.authority === undefined ? [] : [tls.authority]);
  }

  connect(address: Address, { timeoutMs }: { timeoutMs: number }): Promise<Connection> {
    return connectSocket(address, {
      timeoutMs,
      unreadBytesMax: UNREAD_BYTES_MAX,
      authorities: this.#authorities,
    });
  }
}
