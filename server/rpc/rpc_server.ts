/**
 * Accepts connections of other nodes, and passes their calls to the handler.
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

/** Connections of nodes at the same time. */
const MAX_NODE_CONNECTIONS = 256;
/** Of these, connections that have not finished the handshake, and visits. */
export const MAX_PENDING_CONNECTIONS = 64;
/** Time limit for a handshake, milliseconds. */
export const HANDSHAKE_TIMEOUT_MS = 5000;
/** Different failures that are remembered, to log each one once. */
export const FAILURES_LOGGED_MAX = 64;
/** When there are more, they are forgotten at most this often, milliseconds. */
const FORGET_FAILURES_MS = 60_000;
/** That there are too many connections is logged at most this often, milliseconds: in a flood, one often ends. */
const FULL_LOG_MS = 60_000;

/** The sender of a message. */
export interface Caller extends Hello {
  /** The connection's remote address, for logs. */
  remote: string;
}

/**
 * Handles a call or one-way message, in the order of arrival on its connection. ⚠ `body` is valid until the handler
 * returns or first awaits: copy what is needed later. To refuse a call, throw `RpcRejection`.
 */
export type RpcHandler = (from: Caller, method: number, body: Uint8Array) => DispatchResult;

/** Slows down password guessing (server/common/login_throttle.ts). */
export interface LoginThrottleGuard {
  /** The server awaits this before it reads from the connection. */
  delay(connection: Connection): Promise<void>;
  /** Called after a wrong password. */
  note(connection: Connection): void;
}

/** What an {@link RpcServer} needs. */
export interface RpcServerOptions extends Omit<HandshakeOptions, "timeoutMs"> {
  network: Network;
  logger: Logger;
  /** Where to listen; port 0 lets the system choose. */
  address: Address;
  handler: RpcHandler;
  /** See `RpcConnectionOptions`. */
  waitingBytesMax?: number;
  wrongPasswords: LoginThrottleGuard;
  /** Called when something came from a node, with the address that it gives: see `Peers.onContact`. */
  onContact: (nodeId: number, address?: Address) => void;
  /** Called when a node's stream has ended, and no newer one replaces it. */
  onCallerDisconnected?: (nodeId: number) => void;
  /** Called when a handler throws anything but a refusal. The node decides whether it can continue. */
  onHandlerFailed?: (error: unknown, method: number) => void;
}

/** Listens, performs handshakes, and passes calls to the handler. */
export class RpcServer {
  readonly address: Address;
  readonly #options: RpcServerOptions;
  readonly #listener: Listener;
  /**
   * ⛔ Those that may be closed for another one. Visits are among them: whoever may ask to join, could otherwise keep all
   * nodes out.
   */
  readonly #pending = new PendingConnections(MAX_PENDING_CONNECTIONS);
  readonly #open = new Map<RpcConnection, Hello>();
  /** The stream of each node. A newer one replaces it, so that messages stay in order. */
  readonly #streams = new Map<number, { nodeEpoch: string; rpc: RpcConnection }>();
  /** Reasons of failed handshakes since the last one of a node's stream. Each is logged once. */
  readonly #failuresLogged = new Set<string>();
  /** They aren't forgotten again before this time. */
  #keepFailuresMs = 0;
  #isClosed = false;
  readonly #fullLog = new LogLimiter({ intervalMs: FULL_LOG_MS });

  /** @throws {NetworkError} when it can't listen. */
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

  /** Connections that have finished the handshake. */
  get connections(): number {
    return this.#open.size;
  }

  /** Whether the node has an open stream to this one, in this node epoch. */
  hasStreamOf(nodeId: number, nodeEpoch: string): boolean {
    return this.#streams.get(nodeId)?.nodeEpoch === nodeEpoch;
  }

  /** Stops listening and ends all connections. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.close();
    this.#pending.closeAll();
    for (const rpc of [...this.#open.keys()]) rpc.close("This node is stopping.");
  }

  /** Ends the connections whose `hello` matches. */
  disconnect(matches: (hello: Hello) => boolean, reason: string): void {
    for (const [rpc, hello] of [...this.#open]) if (matches(hello)) rpc.close(reason);
  }

  /**
   * Returns whether there is room for a connection. If there are too many, it closes one that isn't a node's stream: a node
   * would connect again.
   */
  #hasCapacity(connection: Connection): boolean {
    const isFull = this.#pending.isFull ||
      this.#pending.count + this.#streams.size >= MAX_NODE_CONNECTIONS;
    const { clock, logger } = this.#options;
    if (isFull && this.#fullLog.admit(clock.nowMs())) {
      logger.log("warn", "too many node connections: closing some", {
        remote: connection.remote,
        open: this.#open.size,
        pending: this.#pending.count,
      });
    }
    return !isFull || this.#pending.closeOne();
  }

  async #serve(connection: Connection): Promise<void> {
    const { admit, wrongPasswords } = this.#options;
    this.#pending.add(connection);
    try {
      await wrongPasswords.delay(connection);
      const session = await acceptHandshake(connection, {
        ...this.#options,
        admit: (hello, side) => {
          const admission = admit(hello, side);
          if ("refuse" in admission && admission.isWrongPassword) wrongPasswords.note(connection);
          return admission;
        },
        timeoutMs: HANDSHAKE_TIMEOUT_MS,
      });
      if (this.#isClosed) return connection.close();
      if (session.hello.purpose === "stream") this.#pending.delete(connection);
      this.#adopt(connection, session);
    } catch (error) {
      this.#pending.delete(connection);
      if (!this.#isClosed) this.#logFailure(connection.remote, error as Error);
    }
  }

  #logFailure(remote: string, error: Error): void {
    // Each attempt has another port.
    const reason = error.message.replaceAll(remote, "");
    if (this.#failuresLogged.has(reason)) return;
    if (this.#failuresLogged.size >= FAILURES_LOGGED_MAX) {
      // ⛔ A stranger can fail in as many ways as there are numbers, and would fill the disk with lines.
      const nowMs = this.#options.clock.nowMs();
      if (nowMs < this.#keepFailuresMs) return;
      this.#keepFailuresMs = nowMs + FORGET_FAILURES_MS;
      this.#failuresLogged.clear();
    }
    this.#failuresLogged.add(reason);
    const isRefused = error instanceof HandshakeRejectedError;
    // While a node joins, the cluster's nodes know that before it does, and connect too early. That is no failure to look at.
    const isTooEarly = isRefused && this.#options.self().clusterId === NO_CLUSTER;
    const level = isTooEarly ? "debug" : isRefused ? "warn" : "info";
    this.#options.logger.log(level, "a connection to the node port failed its handshake", {
      remote,
      reason: error.message,
    });
  }

  #adopt(connection: Connection, { hello, reader, ...session }: HandshakeResult): void {
    const { clock, handler, logger } = this.#options;
    const caller: Caller = { ...hello, remote: connection.remote };
    const isStream = hello.purpose === "stream";
    const onContact = () => {
      // ⛔ A visitor of no cluster may have a member's id, and an empty disk in place of the member's. If it counted as
      // the member, that one would seem alive, and nobody would replace it.
      if (hello.clusterId === NO_CLUSTER) return;
      this.#options.onContact(hello.nodeId, isStream ? hello.raftAddress : undefined);
    };
    const rpc = new RpcConnection(session.connection, reader, {
      clock,
      dispatch: (method, body) => handler(caller, method, body),
      waitingBytesMax: this.#options.waitingBytesMax,
      onContact,
      onClosed: (reason) => {
        this.#open.delete(rpc);
        this.#pending.delete(connection);
        if (this.#streams.get(hello.nodeId)?.rpc === rpc) {
          this.#streams.delete(hello.nodeId);
          if (!this.#isClosed) this.#options.onCallerDisconnected?.(hello.nodeId);
        }
        logger.log("debug", "A node's connection ended", {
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
      older?.rpc.close(`Node ${hello.nodeId} made a newer connection.`);
      // ⛔ Not for visits: a stranger, who may visit an open cluster, could fail in between, and fill the disk with lines.
      this.#failuresLogged.clear();
    }
    this.#open.set(rpc, hello);
    logger.log("debug", "A node connected", { peer: hello.nodeId, remote: caller.remote });
    onContact();
    rpc.start();
  }

  #onHandlerFailed(error: unknown, call: { caller: Caller; method: number }): void {
    this.#options.logger.log("error", "a handler failed", {
      peer: call.caller.nodeId,
      method: call.method,
      error: error instanceof Error ? error.stack ?? error.message : String(error),
    });
    this.#options.onHandlerFailed?.(error, call.method);
  }
}
