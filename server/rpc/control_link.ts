/**
 * The control connection to a peer, which carries Raft messages
 * (docs/internals/failover.md).
 *
 * On the main connection, a heartbeat waits behind the records in the socket buffers. A busy node
 * can need longer than an election timeout to read them. Priority in the send queue doesn't help,
 * because those bytes have already left it.
 *
 * @module
 */

import { type Clock, errorMessage, type Logger } from "../../world/mod.ts";
import type { HandshakeResult, Hello } from "./handshake.ts";
import { RpcConnection } from "./rpc_connection.ts";

/** Minimum interval between connection attempts, in milliseconds. */
export const CONTROL_RETRY_MS = 1000;

/** Dependencies of {@link ControlLink}. */
export interface ControlLinkDeps {
  clock: Clock;
  logger: Logger;
  connectionTimeoutMs: number;
  /** Connects to the peer, and performs the handshake. */
  connect: () => Promise<HandshakeResult>;
  /** Called when any data arrives from the peer. */
  onContact: () => void;
}

/**
 * Owns the control connection for the lifetime of one main connection. It connects on first use,
 * because two Raft followers rarely exchange messages.
 */
export class ControlLink {
  readonly #deps: ControlLinkDeps;
  #open: { rpc: RpcConnection; hello: Hello } | null = null;
  /** Earliest time of the next connection attempt. Infinity during an attempt. */
  #nextAttemptMs = -Infinity;
  #isClosed = false;

  constructor(deps: ControlLinkDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the connection. If there is none, returns `null` and starts an attempt when one is due.
   */
  maybeConnect(): RpcConnection | null {
    if (this.#open !== null) return this.#open.rpc;
    if (this.#deps.clock.nowMs() >= this.#nextAttemptMs) this.#connect();
    return null;
  }

  /**
   * Closes the connection if its `hello` matches. It may use an older cluster secret than the main
   * connection.
   */
  disconnect(matches: (hello: Hello) => boolean, reason: string): void {
    if (this.#open !== null && matches(this.#open.hello)) this.#open.rpc.close(reason);
  }

  close(reason: string): void {
    this.#isClosed = true;
    this.#open?.rpc.close(reason);
  }

  async #connect(): Promise<void> {
    const { clock, connect, connectionTimeoutMs, logger, onContact } = this.#deps;
    const onClosed = (reason: string) => {
      this.#open = null;
      if (!this.#isClosed) logger.log("debug", "no control connection to peer", { reason });
    };
    this.#nextAttemptMs = Infinity;
    try {
      const { connection, hello, reader } = await connect();
      if (this.#isClosed) return connection.close();
      const options = { clock, connectionTimeoutMs, onContact, onClosed };
      this.#open = { rpc: new RpcConnection(connection, reader, options), hello };
      this.#open.rpc.start();
    } catch (error) {
      onClosed(errorMessage(error));
    }
    this.#nextAttemptMs = clock.nowMs() + CONTROL_RETRY_MS;
  }
}
