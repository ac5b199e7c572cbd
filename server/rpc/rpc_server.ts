/**
 * Accepts connections from other nodes, and passes their requests to the handler.
 *
 * @module
 */

import {
  acceptAll,
  type Address,
  type Connection,
  type Listener,
  type Logger,
  LogLimiter,
  type Network,
  PendingConnections,
} from "../../world/mod.ts";
import {
  acceptHandshake,
  type HandshakeOptions,
  HandshakeRejectedError,
  type HandshakeResult,
  type Hello,
  NO_CLUSTER,
} from "./handshake.ts";
import { type DispatchResult, RpcConnection } from "./rpc_connection.ts";

/**
 * Maximum number of incoming inter-node connections. A main connection and its control connection
 * count as one.
 */
const MAX_NODE_CONNECTIONS = 256;
/**
 * Maximum number of those connections that are still in the handshake or are one-shot connections.
 */
export const MAX_PENDING_CONNECTIONS = 64;
/** Timeout for a handshake, in milliseconds. */
export const HANDSHAKE_TIMEOUT_MS = 5000;
/** Maximum number of distinct handshake failures that are tracked to log each only once. */
export const FAILURES_LOGGED_MAX = 64;
/** Minimum interval between resets of a full set of tracked failures, in milliseconds. */
const FAILURES_RESET_MS = 60_000;
/**
 * Minimum interval between warnings about the connection limit (ms). A flood would otherwise repeat
 * the warning.
 */
const FULL_LOG_MS = 60_000;

/** The sender of a message. */
export interface Caller extends Hello {
  /** The connection's remote address, for logs. */
  remote: string;
}

/**
 * Handles a request or one-way message, in order of arrival on its connection. ⚠ `body` is valid
 * until the handler returns or first awaits. Copy anything needed later. To reject a request, throw
 * `RpcRejection`.
 */
export type RpcHandler = (from: Caller, method: number, body: Uint8Array) => DispatchResult;

/** Throttles brute-force attempts (server/common/login_throttle.ts). */
export interface LoginThrottleGuard {
  /** The server awaits this before it reads from the connection. */
  delay(connection: Connection): Promise<unknown>;
  /** Called after a failed login. */
  recordFailure(connection: Connection): void;
}

/** Options of {@link RpcServer}. */
export interface RpcServerOptions extends Omit<HandshakeOptions, "timeoutMs"> {
  network: Network;
  logger: Logger;
  /** The listen address. Port 0 selects an ephemeral port. */
  address: Address;
  handler: RpcHandler;
  /** See `RpcConnectionOptions`. */
  connectionTimeoutMs: number;
  /** See `RpcConnectionOptions`. */
  waitingBytesMax?: number;
  loginThrottle: LoginThrottleGuard;
  /** Called when data arrives from a node, with its advertised address. See `Peers.onContact`. */
  onContact: (nodeId: number, address?: Address) => void;
  /** Called when a node's persistent connection closes and no newer one has replaced it. */
  onCallerDisconnected?: (nodeId: number) => void;
  /**
   * Called when a handler throws anything other than an `RpcRejection`. The node decides whether to
   * continue.
   */
  onHandlerFailed?: (error: unknown, method: number) => void;
}

/** Owns the inter-node listener and all incoming connections. */
export class RpcServer {
  readonly address: Address;
  readonly #options: RpcServerOptions;
  readonly #listener: Listener;
  /**
   * Connections that may be closed to make room for a new one: those still in the handshake, and
   * those for a single RPC (one-shot). Any host may open a one-shot connection to request to join.
   * If those couldn't be closed, such a host could fill all slots and lock out the real nodes.
   */
  readonly #pending = new PendingConnections(MAX_PENDING_CONNECTIONS);
  readonly #open = new Map<RpcConnection, Hello>();
  /**
   * The persistent connection of each node. A newer one replaces it, so that messages stay in
   * order.
   */
  readonly #streams = new Map<number, { nodeEpoch: string; rpc: RpcConnection }>();
  /**
   * The control connection of each node. It ends with the main connection, so that only one process
   * of a node can send Raft messages.
   */
  readonly #controls = new Map<number, RpcConnection>();
  /**
   * Handshake failures since the last successful persistent connection. Each reason is logged once.
   */
  readonly #failuresLogged = new Set<string>();
  /** The earliest time at which a full `#failuresLogged` may be cleared again. */
  #nextResetMs = 0;
  #isClosed = false;
  readonly #fullLog = new LogLimiter({ intervalMs: FULL_LOG_MS });

  /** @throws {NetworkError} if the address cannot be bound. */
  static async listen(options: RpcServerOptions): Promise<RpcServer> {
    return new RpcServer(options, await options.network.listen(options.address));
  }

  private constructor(options: RpcServerOptions, listener: Listener) {
    this.#options = options;
    this.#listener = listener;
    this.address = listener.address;
    const { clock, logger } = options;
    acceptAll(listener, { clock, logger, who: "nodes" }, (connection) => {
      if (!this.#isClosed && this.#hasCapacity(connection)) this.#serve(connection);
      else connection.close();
    });
  }

  /** Number of connections that have completed the handshake. */
  get connections(): number {
    return this.#open.size;
  }

  /** Whether the node has a persistent incoming connection in the given node epoch. */
  hasStreamOf(nodeId: number, nodeEpoch: string): boolean {
    return this.#streams.get(nodeId)?.nodeEpoch === nodeEpoch;
  }

  /** Stops listening and closes all connections. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.close();
    this.#pending.closeAll();
    for (const rpc of [...this.#open.keys()]) rpc.close("This node is stopping.");
  }

  /** Closes the connections whose `hello` matches. */
  disconnect(matches: (hello: Hello) => boolean, reason: string): void {
    for (const [rpc, hello] of [...this.#open]) if (matches(hello)) rpc.close(reason);
  }

  /**
   * Returns whether a new connection can be accepted. At the limit, it makes room by closing a
   * connection that is still in its handshake or serves a single RPC. If a real node had opened
   * that connection, the node reconnects.
   */
  #hasCapacity(connection: Connection): boolean {
    const isFull = this.#pending.isFull ||
      this.#pending.count + this.#streams.size >= MAX_NODE_CONNECTIONS;
    const { clock, logger } = this.#options;
    if (isFull && this.#fullLog.admit(clock.nowMs())) {
      logger.log("warn", "too many inter-node connections; closing pending ones", {
        remote: connection.remote,
        open: this.#open.size,
        pending: this.#pending.count,
      });
    }
    return !isFull || this.#pending.closeOne();
  }

  async #serve(connection: Connection): Promise<void> {
    const { admit, loginThrottle } = this.#options;
    this.#pending.add(connection);
    try {
      await loginThrottle.delay(connection);
      const session = await acceptHandshake(connection, {
        ...this.#options,
        admit: (hello, side) => {
          const acceptance = admit(hello, side);
          if ("reject" in acceptance && acceptance.isFailedLogin) {
            loginThrottle.recordFailure(connection);
          }
          return acceptance;
        },
        timeoutMs: HANDSHAKE_TIMEOUT_MS,
      });
      if (this.#isClosed) return connection.close();
      const { nodeEpoch, nodeId, purpose } = session.hello;
      if (purpose !== "visit") this.#pending.delete(connection);
      if (purpose === "control" && !this.hasStreamOf(nodeId, nodeEpoch)) return connection.close();
      this.#adopt(connection, session);
    } catch (error) {
      this.#pending.delete(connection);
      if (!this.#isClosed) this.#logFailure(connection.remote, error as Error);
    }
  }

  #logFailure(remote: string, error: Error): void {
    // Remove the remote address, because each attempt uses a different port.
    const reason = error.message.replaceAll(remote, "");
    if (this.#failuresLogged.has(reason)) return;
    if (this.#failuresLogged.size >= FAILURES_LOGGED_MAX) {
      // An attacker can produce any number of distinct failures, and would fill the disk with log
      // lines.
      const nowMs = this.#options.clock.nowMs();
      if (nowMs < this.#nextResetMs) return;
      this.#nextResetMs = nowMs + FAILURES_RESET_MS;
      this.#failuresLogged.clear();
    }
    this.#failuresLogged.add(reason);
    // A removed node keeps connecting while it stops, and may learn of its removal that way.
    const isRefused = error instanceof HandshakeRejectedError && !error.isExpected;
    // During a join, members learn of the new node before it does and connect too early. That is
    // expected.
    const isTooEarly = isRefused && this.#options.self().clusterId === NO_CLUSTER;
    const level = isTooEarly ? "debug" : isRefused ? "warn" : "info";
    this.#options.logger.log(level, "inter-node handshake failed", {
      remote,
      reason: error.message,
    });
  }

  #adopt(connection: Connection, { hello, reader, ...session }: HandshakeResult): void {
    const { clock, handler, logger } = this.#options;
    const caller: Caller = { ...hello, remote: connection.remote };
    const isStream = hello.purpose === "stream";
    const onContact = () => {
      // Don't count a node that belongs to no cluster as a sign of life. It may be a member that
      // was restarted with an empty disk, and so still has that member's id. The member would
      // appear alive, and its replicas would never be replaced.
      if (hello.clusterId === NO_CLUSTER) return;
      this.#options.onContact(
        hello.nodeId,
        hello.purpose === "visit" ? undefined : hello.raftAddress,
      );
    };
    const rpc = new RpcConnection(session.connection, reader, {
      clock,
      connectionTimeoutMs: this.#options.connectionTimeoutMs,
      dispatch: (method, body) => handler(caller, method, body),
      waitingBytesMax: this.#options.waitingBytesMax,
      onContact,
      onClosed: (reason) => {
        this.#open.delete(rpc);
        this.#pending.delete(connection);
        if (isStream) this.#controls.get(hello.nodeId)?.close(reason);
        if (this.#controls.get(hello.nodeId) === rpc) this.#controls.delete(hello.nodeId);
        if (this.#streams.get(hello.nodeId)?.rpc === rpc) {
          this.#streams.delete(hello.nodeId);
          if (!this.#isClosed) this.#options.onCallerDisconnected?.(hello.nodeId);
        }
        logger.log("debug", "incoming peer connection closed", {
          peer: hello.nodeId,
          remote: caller.remote,
          reason,
        });
      },
      onHandlerFailed: (error, method) => this.#onHandlerFailed(error, { caller, method }),
    });
    if (isStream) {
      const older = this.#streams.get(hello.nodeId);
      this.#streams.set(hello.nodeId, { nodeEpoch: hello.nodeEpoch, rpc });
      older?.rpc.close(`Node ${hello.nodeId} opened a newer connection.`);
      // Let failures that were already logged be logged again. Only a node's main connection resets
      // this set. If single-RPC connections did too, any host could alternate them with failures in
      // a cluster without authentication, and fill the disk with log lines.
      this.#failuresLogged.clear();
    } else if (hello.purpose === "control") {
      this.#controls.get(hello.nodeId)?.close(`Node ${hello.nodeId} opened a newer connection.`);
      this.#controls.set(hello.nodeId, rpc);
    }
    this.#open.set(rpc, hello);
    logger.log("debug", "accepted peer connection", { peer: hello.nodeId, remote: caller.remote });
    onContact();
    rpc.start();
  }

  #onHandlerFailed(error: unknown, call: { caller: Caller; method: number }): void {
    this.#options.logger.log("error", "RPC handler failed", {
      peer: call.caller.nodeId,
      method: call.method,
      error: error instanceof Error ? error.stack ?? error.message : String(error),
    });
    this.#options.onHandlerFailed?.(error, call.method);
  }
}
