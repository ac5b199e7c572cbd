/**
 * A node's view of its peers: their addresses, an outgoing connection to each, and the time of the
 * last contact.
 *
 * @module
 */

import {
  type Address,
  Backoff,
  type Connection,
  errorMessage,
  formatAddress,
  isLoopback,
  type Logger,
  type Network,
  NetworkError,
  sleep,
} from "../../world/mod.ts";
import { OverloadedError, PeerUnavailableError } from "../common/call_errors.ts";
import { MAX_BODY_BYTES } from "../common/config.ts";
import { withLimit } from "../common/time_limit.ts";
import { ControlLink } from "./control_link.ts";
import type { FrameReader } from "./frame.ts";
import { outgoingBytesMax } from "./frame_queue.ts";
import {
  type ConnectionPurpose,
  type HandshakeOptions,
  HandshakeRejectedError,
  type HandshakeResult,
  type Hello,
  initiateHandshake,
  type Rejection,
} from "./handshake.ts";
import { PortProbe } from "./port_probe.ts";
import { type CallOptions, RpcConnection } from "./rpc_connection.ts";

/** Backoff between connection attempts. */
const CONNECT_BACKOFF = new Backoff({ minMs: 100, maxMs: 2000 });
/**
 * Number of attempts without backoff after a disconnect. A dying process often still accepts one
 * more connection.
 */
const FAST_RETRIES = 5;
/**
 * Minimum connection lifetime (ms) before those attempts apply. A peer may close every connection
 * immediately.
 */
const STABLE_MS_MIN = 250;
/**
 * After more consecutive failures than this, a message from the peer no longer triggers an
 * immediate attempt.
 */
const WAKE_FAILURES_MAX = 5;
/**
 * Reconnect backoff for a peer on the same host. It is short, because attempts are cheap there. The
 * peer may also be a node with an empty disk, which bootstraps a new cluster unless an existing one
 * connects to it within `BOOTSTRAP_WAIT_LOOPBACK_MS`.
 */
const LOOPBACK_BACKOFF = new Backoff({ minMs: 100, maxMs: 200 });
/**
 * Time after which an unreachable peer is logged as a warning, in milliseconds. A join or a restart
 * takes less.
 */
const WARN_AFTER_MS = 10_000;
/**
 * The same after an orderly shutdown. By default, the cluster then starts to replace the node's
 * replicas.
 */
export const WARN_AFTER_SHUTDOWN_MS = 60_000;
/** Maximum number of calls that wait for a connection. `outgoingBytesMax` limits their size. */
const MAX_WAITING_CALLS = 1024;

/** Options of {@link Peers.send}. */
export interface SendOptions {
  /**
   * Whether to send the message over the peer's control connection (a second connection, for Raft
   * messages), if that is open. The message may then be reordered or lost even if the main
   * connection stays open. Default: false.
   */
  readonly isControl?: boolean;
}

/** Options of {@link Peers}. */
export interface PeersOptions extends Omit<HandshakeOptions, "timeoutMs"> {
  network: Network;
  logger: Logger;
  /** Timeout for connecting, for the handshake, and for any input on an open connection. */
  connectionTimeoutMs: number;
  /** Called when a peer, or another process at its address, rejects this node. */
  onRejected?: (nodeId: number, rejection: Rejection) => void;
  /**
   * Called, possibly repeatedly, when a peer's port is found closed. See
   * {@link Peers.epochIfPortClosed}.
   */
  onPeerPortClosed?: (nodeId: number) => void;
}

interface LinkOptions extends PeersOptions {
  /** Called when any data arrives from a peer. */
  onContact: (nodeId: number) => void;
  /** Called when a connection to a peer is refused. */
  onPortClosed: (nodeId: number) => void;
  lastContactMs: (nodeId: number) => number;
  /** Called with a peer's wall clock, as Unix time in milliseconds. */
  onWallClock: (nodeId: number, wallMs: number) => void;
}

/** Options of {@link Peers.callAddress}. */
export interface VisitOptions {
  readonly timeoutMs: number;
  /** Called after the handshake. */
  readonly onPeer?: (hello: Hello) => void;
}

/**
 * Maintains the outgoing connections to each known node, and sends all RPCs. The class of an error
 * (`common/call_errors.ts`) specifies whether the RPC may have taken effect.
 */
export class Peers {
  readonly #options: LinkOptions;
  readonly #links = new Map<number, PeerLink>();
  readonly #lastContactMs = new Map<number, number>();
  /** Time of the last contact on each peer's incoming connection only. */
  readonly #lastInboundMs = new Map<number, number>();
  /**
   * Offset of each peer's wall clock from the local monotonic clock. Changes of the local wall
   * clock do not affect it.
   */
  readonly #wallOffsetsMs = new Map<number, number>();
  /** Peers that have an open incoming connection to this node. */
  readonly #callers = new Set<number>();
  readonly #oneShotConnections = new Set<{ close(): void }>();
  #isClosed = false;

  constructor(options: PeersOptions) {
    this.#options = {
      ...options,
      onContact: (nodeId) => this.#recordContact(nodeId),
      onPortClosed: (nodeId) => this.#maybeReportPortClosed(nodeId),
      lastContactMs: (nodeId) => this.lastContactMs(nodeId),
      onWallClock: (nodeId, wallMs) =>
        this.#wallOffsetsMs.set(nodeId, wallMs - options.clock.nowMs()),
    };
  }

  /** Sets a node's address. Connects immediately, or reconnects if the address has changed. */
  setAddress(nodeId: number, address: Address): void {
    if (this.#isClosed) return;
    const existing = this.#links.get(nodeId);
    if (existing && formatAddress(existing.address) === formatAddress(address)) return;
    existing?.close(`The address of node ${nodeId} changed to ${formatAddress(address)}.`);
    this.#links.set(nodeId, new PeerLink({ nodeId, address }, this.#options));
  }

  /** Closes the connection to a removed node and drops its state. */
  remove(nodeId: number): void {
    this.#links.get(nodeId)?.close(`Node ${nodeId} was removed.`);
    this.#links.delete(nodeId);
    this.#lastContactMs.delete(nodeId);
    this.#lastInboundMs.delete(nodeId);
    this.#wallOffsetsMs.delete(nodeId);
  }

  /** Ids of the known nodes. */
  nodeIds(): number[] {
    return [...this.#links.keys()];
  }

  addressOf(nodeId: number): Address | undefined {
    return this.#links.get(nodeId)?.address;
  }

  /** Returns the addresses of this node and of its connected peers. */
  knownAddresses(): { nodeId: number; address: Address }[] {
    const { nodeId, raftAddress } = this.#options.self();
    const connected = [...this.#links.values()].filter((link) => link.isConnected);
    return [{ nodeId, address: raftAddress }, ...connected];
  }

  /** The node's `hello` from the last connection to it. */
  helloOf(nodeId: number): Hello | undefined {
    return this.#links.get(nodeId)?.hello;
  }

  /**
   * Records that the node's process is about to stop in an orderly way. That only lowers the level
   * of log lines.
   */
  onShutdown(nodeId: number, nodeEpoch: string): void {
    const link = this.#links.get(nodeId);
    if (link !== undefined) link.shutdownEpoch = nodeEpoch;
  }

  /** Whether the node's last connected process has announced its shutdown. */
  isShutDown(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isShutDown ?? false;
  }

  isConnected(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isConnected ?? false;
  }

  /**
   * Resolves when the node is connected, changes its address or is removed. Resolves immediately
   * for an unknown node.
   */
  connected(nodeId: number): Promise<void> {
    return this.#links.get(nodeId)?.connected ?? Promise.resolve();
  }

  /** Whether there is a connection to the node in the given node epoch. */
  isConnectedTo(nodeId: number, nodeEpoch: string): boolean {
    return this.isConnected(nodeId) && this.helloOf(nodeId)?.nodeEpoch === nodeEpoch;
  }

  /**
   * Calls a node and resolves with the response body, which the caller owns. `body` is copied
   * before this returns. Calls to one node are sent in order. If there is no connection, a call
   * waits for an attempt that is in progress, up to its timeout. During a backoff, it fails
   * immediately.
   *
   * @throws {PeerUnavailableError | OverloadedError | CallTooLargeError} the request was not sent
   * @throws {CallTimeoutError | ConnectionLostError} the outcome is unknown
   * @throws {RemoteError} the remote node rejected the request. All errors are promise rejections.
   */
  call(
    nodeId: number,
    method: number,
    body: Uint8Array,
    options: CallOptions,
  ): Promise<Uint8Array> {
    const link = this.#links.get(nodeId);
    if (link) return link.call(method, body, options);
    return Promise.reject(new PeerUnavailableError(`The address of node ${nodeId} is unknown.`));
  }

  /**
   * Sends a one-way message. Returns false if it was dropped because there is no connection or the
   * queue is full.
   */
  send(nodeId: number, method: number, body: Uint8Array, options?: SendOptions): boolean {
    return this.#links.get(nodeId)?.send(method, body, options) ?? false;
  }

  /**
   * Calls the node at an address over a one-shot connection. Used for joining, before node ids are
   * known. Fails like `call`, or with {HandshakeRejectedError} if either side rejects the other.
   */
  async callAddress(
    address: Address,
    method: number,
    body: Uint8Array,
    options: VisitOptions,
  ): Promise<Uint8Array> {
    const { clock, connectionTimeoutMs, network } = this.#options;
    const deadlineMs = clock.nowMs() + options.timeoutMs;
    const ownBody = body.slice();
    const timeLeft = () => Math.max(1, deadlineMs - clock.nowMs());
    const connection = await network.connect(address, {
      timeoutMs: Math.min(timeLeft(), connectionTimeoutMs),
    }).catch((error) => {
      throw new PeerUnavailableError(error.message, { cause: error });
    });
    this.#oneShotConnections.add(connection);
    try {
      const session = await initiateHandshake(connection, {
        ...this.#options,
        timeoutMs: Math.min(timeLeft(), connectionTimeoutMs),
        purpose: "visit",
        forNode: 0,
      });
      const rpc = new RpcConnection(session.connection, session.reader, {
        clock,
        connectionTimeoutMs,
        onContact: () => {},
        onClosed: () => {},
      });
      rpc.start();
      try {
        options.onPeer?.(session.hello);
        return await rpc.call(method, ownBody, { timeoutMs: timeLeft() });
      } finally {
        rpc.close("The one-shot RPC has completed.");
      }
    } finally {
      this.#oneShotConnections.delete(connection);
      connection.close();
    }
  }

  /**
   * Records that data has arrived from a node. If there is no outgoing connection to the node, it
   * reconnects now, to `address` if that is given.
   *
   * `address` comes from the handshake of the node's incoming connection. It takes precedence over
   * the address in metadata, which may be stale. Otherwise, after several nodes changed their
   * addresses, they might never reach each other to register the new ones.
   */
  onContact(nodeId: number, address?: Address): void {
    this.#recordContact(nodeId);
    if (address !== undefined) {
      this.#lastInboundMs.set(nodeId, this.#options.clock.nowMs());
      this.#callers.add(nodeId);
    }
    const link = this.#links.get(nodeId);
    if (link === undefined || link.isConnected) return;
    if (address !== undefined) this.setAddress(nodeId, address);
    this.#links.get(nodeId)!.wake();
  }

  /** Records that a node's incoming connection has closed. */
  onCallerDisconnected(nodeId: number): void {
    this.#callers.delete(nodeId);
    this.#maybeReportPortClosed(nodeId);
  }

  /**
   * If a node's port is closed, returns the node epoch (the id of the run) that was last connected.
   * Otherwise returns `null`. The port is closed if the host has closed the node's connections and
   * refuses new ones. This suggests that the process has exited, but does not prove it.
   *
   * A load balancer may refuse new connections to a healthy node. A refused connection therefore
   * counts only if all of these hold:
   *
   * - This process was previously connected to the node.
   * - The attempt started after the last contact with the node.
   * - The connection that the node opened to this one has closed too.
   */
  epochIfPortClosed(nodeId: number): string | null {
    const link = this.#links.get(nodeId);
    if (link?.hello === undefined || this.#callers.has(nodeId)) return null;
    return link.refusedMs > this.lastContactMs(nodeId) ? link.hello.nodeEpoch : null;
  }

  /**
   * Starts a probe that checks whether the node's process exists. Returns `null` if its address is
   * unknown.
   */
  probe(nodeId: number, lifeMs: number): PortProbe | null {
    const address = this.addressOf(nodeId);
    return address === undefined ? null : new PortProbe(address, { ...this.#options, lifeMs });
  }

  /**
   * Returns the local time of the last contact with the node on either connection, or −Infinity.
   * Idle connections send a ping every 250 ms, so the last contact with a healthy node is at most
   * that old.
   */
  lastContactMs(nodeId: number): number {
    return this.#lastContactMs.get(nodeId) ?? -Infinity;
  }

  /**
   * Returns the local time since which there has been no outgoing connection to the node. Returns
   * Infinity if there is one, or if the address is unknown. The node may still have an incoming
   * connection to this one.
   */
  disconnectedSinceMs(nodeId: number): number {
    return this.#links.get(nodeId)?.disconnectedSinceMs ?? Infinity;
  }

  /**
   * Returns the local time of the last contact on the node's incoming connection, or −Infinity.
   * There may have been later contact on the outgoing connection.
   */
  lastInboundMs(nodeId: number): number {
    return this.#lastInboundMs.get(nodeId) ?? -Infinity;
  }

  /** Whether there was contact with the node within the last `withinMs`. */
  hadContact(nodeId: number, withinMs: number): boolean {
    return this.#options.clock.nowMs() - this.lastContactMs(nodeId) < withinMs;
  }

  /** Returns the estimated current wall-clock times of the peers, as Unix time in milliseconds. */
  wallClocksMs(): number[] {
    const nowMs = this.#options.clock.nowMs();
    return [...this.#wallOffsetsMs.values()].map((startMs) => startMs + nowMs);
  }

  /** Closes the connections whose `hello` matches. They reconnect automatically. */
  disconnect(matches: (hello: Hello) => boolean, reason: string): void {
    for (const link of this.#links.values()) link.disconnect(matches, reason);
  }

  /** Closes all connections, and rejects pending calls. */
  close(): void {
    this.#isClosed = true;
    for (const link of this.#links.values()) link.close("This node is stopping.");
    for (const visit of this.#oneShotConnections) visit.close();
    this.#links.clear();
  }

  #maybeReportPortClosed(nodeId: number): void {
    if (this.epochIfPortClosed(nodeId) !== null) this.#options.onPeerPortClosed?.(nodeId);
  }

  #recordContact(nodeId: number): void {
    this.#lastContactMs.set(nodeId, this.#options.clock.nowMs());
  }
}

/**
 * The outgoing connection to one peer. It connects immediately, and reconnects with exponential
 * backoff until it is closed. After a stable connection is lost, the first few attempts have no
 * backoff, because a refusal quickly shows that the peer's process has exited. Calls wait in order
 * during a connection attempt, and fail immediately during a backoff.
 */
class PeerLink {
  readonly nodeId: number;
  readonly address: Address;
  /** The peer's `hello` from the last handshake. */
  hello: Hello | undefined;
  /** The last node epoch that has announced its shutdown. */
  shutdownEpoch: string | null = null;
  /** Start time of the last attempt that failed with "connection refused". */
  refusedMs = -Infinity;
  readonly #options: LinkOptions;
  readonly #logger: Logger;
  readonly #stop = new AbortController();
  #connection: RpcConnection | null = null;
  /** The control connection's owner. `null` while there is no main connection. */
  #control: ControlLink | null = null;
  /** Resolves once there is a connection. */
  #connected = Promise.withResolvers<void>();
  /** Resolves when the current connection attempt ends. `null` if there is none. */
  #attempt: PromiseWithResolvers<void> | null = null;
  #failures = 0;
  /** Cancels the current backoff. `null` if there is none. */
  #cancelBackoff: AbortController | null = null;
  #lastError = "no connection attempt yet";
  /**
   * The error for calls that fail because the peer is disconnected. One instance is reused until
   * the next connection attempt, because thousands of calls may fail, and capturing a stack trace
   * for each would dominate their cost.
   */
  #rejection: PeerUnavailableError | null = null;
  /** The time at which the connection was lost. */
  #disconnectedMs: number;
  /** The last logged failure, used to suppress duplicates. */
  #lastLogged = "";
  #waitingCalls = 0;
  #waitingBytes = 0;

  constructor(peer: { nodeId: number; address: Address }, options: LinkOptions) {
    this.nodeId = peer.nodeId;
    this.address = peer.address;
    this.#options = options;
    this.#disconnectedMs = options.clock.nowMs();
    this.#logger = options.logger.child({
      peer: peer.nodeId,
      peerAddress: formatAddress(peer.address),
    });
    this.#keepConnected();
  }

  get isShutDown(): boolean {
    return this.shutdownEpoch === this.hello?.nodeEpoch;
  }

  get isConnected(): boolean {
    return this.#connection !== null;
  }

  /** The time at which the connection was lost, or Infinity while connected. */
  get disconnectedSinceMs(): number {
    return this.#connection === null ? this.#disconnectedMs : Infinity;
  }

  /** Resolves when there is a connection, or the link is closed. */
  get connected(): Promise<void> {
    return this.#connected.promise;
  }

  /** See `RpcConnection.call`. */
  call(method: number, body: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    // Preserve the order: calls that have waited for the connection go first.
    if (this.#waitingCalls > 0 || this.#attempt) {
      return this.#callLater(method, body.slice(), options);
    }
    if (this.#connection) return this.#connection.call(method, body, options);
    return Promise.reject(this.#rejection ??= this.#unavailableError());
  }

  /** Like `RpcConnection.send`, but also returns false while there is no connection. */
  send(method: number, body: Uint8Array, options?: SendOptions): boolean {
    const control = options?.isControl ? this.#control?.maybeConnect() : null;
    return (control ?? this.#connection)?.send(method, body) ?? false;
  }

  /** Cancels the backoff. The peer has contacted this node, so an attempt may now succeed. */
  wake(): void {
    this.#cancelBackoff?.abort();
  }

  disconnect(matches: (hello: Hello) => boolean, reason: string): void {
    this.#control?.disconnect(matches, reason);
    if (this.hello && matches(this.hello)) this.#connection?.close(reason);
  }

  close(reason: string): void {
    this.#stop.abort(new Error(reason));
    this.#lastError = reason;
    this.#connection?.close(reason);
    this.#connected.resolve();
    this.#rejection = null;
    this.#endAttempt();
  }

  async #keepConnected(): Promise<void> {
    const { clock } = this.#options;
    for (let fastRetries = 0; !this.#isStopped;) {
      this.#attempt = Promise.withResolvers();
      this.#rejection = null;
      const attemptMs = clock.nowMs();
      try {
        await this.#connect();
        if (clock.nowMs() - attemptMs >= STABLE_MS_MIN) fastRetries = 1 + FAST_RETRIES;
      } catch (error) {
        this.#onFailed(error);
        if (this.#isConclusive(error, attemptMs)) fastRetries = 0;
      }
      if (fastRetries > 0) fastRetries--;
      else if (!this.#isStopped) await this.#backOff();
    }
  }

  /**
   * Whether a failed attempt is conclusive, so that the next one can back off. Also reports a
   * closed port.
   */
  #isConclusive(error: unknown, attemptMs: number): boolean {
    const code = error instanceof NetworkError ? error.code : null;
    if (code !== "Refused") return code === "Timeout" || error instanceof HandshakeRejectedError;
    this.refusedMs = attemptMs;
    if (!this.#isStopped) this.#options.onPortClosed(this.nodeId);
    // The last bytes from an exited process may be read after the attempt started.
    return this.#options.lastContactMs(this.nodeId) < attemptMs;
  }

  get #isStopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /** Connects, and resolves when the connection has closed. */
  async #connect(): Promise<void> {
    const { connection, hello, reader } = await this.#openSession("stream");
    if (this.#isStopped) return connection.close();
    this.hello = hello;
    await this.#adopt(connection, reader);
  }

  async #openSession(purpose: ConnectionPurpose): Promise<HandshakeResult> {
    const timeoutMs = this.#options.connectionTimeoutMs;
    const connection = await this.#options.network.connect(this.address, { timeoutMs });
    return await initiateHandshake(connection, {
      ...this.#options,
      timeoutMs,
      purpose,
      forNode: this.nodeId,
    });
  }

  #endAttempt(): void {
    this.#attempt?.resolve();
    this.#attempt = null;
  }

  #adopt(connection: Connection, reader: FrameReader): Promise<void> {
    const { clock, connectionTimeoutMs, onContact, onWallClock } = this.#options;
    return new Promise((resolve) => {
      const rpc = new RpcConnection(connection, reader, {
        clock,
        connectionTimeoutMs,
        onContact: () => onContact(this.nodeId),
        onWallClock: (wallMs) => onWallClock(this.nodeId, wallMs),
        onClosed: (reason) => {
          this.#connection = null;
          this.#control?.close(reason);
          this.#control = null;
          this.#connected = Promise.withResolvers();
          this.#disconnectedMs = clock.nowMs();
          this.#lastError = reason;
          const level = this.isShutDown ? "info" : "warn";
          if (!this.#isStopped) this.#logger.log(level, "connection to peer lost", { reason });
          resolve();
        },
      });
      this.#connection = rpc;
      this.#control = new ControlLink({
        clock,
        connectionTimeoutMs,
        logger: this.#logger,
        connect: () => this.#openSession("control"),
        onContact: () => onContact(this.nodeId),
      });
      this.#connected.resolve();
      this.#failures = 0;
      this.#lastLogged = "";
      this.#logger.log("info", "connected to peer");
      onContact(this.nodeId);
      rpc.start();
      this.#endAttempt();
    });
  }

  #onFailed(error: unknown): void {
    this.#failures++;
    this.#lastError = errorMessage(error);
    this.#endAttempt();
    if (this.#isStopped) return;
    const rejection = error instanceof HandshakeRejectedError ? error.peerRejection : null;
    if (rejection !== null) this.#options.onRejected?.(this.nodeId, rejection);
    if (this.#isStopped) return;
    const downMs = this.#options.clock.nowMs() - this.#disconnectedMs;
    const warnAfterMs = this.isShutDown ? WARN_AFTER_SHUTDOWN_MS : WARN_AFTER_MS;
    const level = downMs < warnAfterMs ? "info" : "warn";
    const line = `${level} ${this.#lastError}`;
    if (line === this.#lastLogged) return;
    this.#lastLogged = line;
    this.#logger.log(level, "failed to connect to peer; retrying", { reason: this.#lastError });
  }

  async #backOff(): Promise<void> {
    const { clock, random } = this.#options;
    const backoff = isLoopback(this.address.host) ? LOOPBACK_BACKOFF : CONNECT_BACKOFF;
    // A closed connection does not count as a failure, and is followed by half of the initial
    // backoff.
    const backoffMs = backoff.delayMs(this.#failures, random);
    this.#cancelBackoff = new AbortController();
    const signal = AbortSignal.any([this.#cancelBackoff.signal, this.#stop.signal]);
    // Every message from the peer cancels the backoff. After repeated failures, its first part
    // cannot be cancelled.
    const firstMs = this.#failures > WAKE_FAILURES_MAX ? Math.min(backoffMs, backoff.minMs / 2) : 0;
    if (firstMs > 0) await sleep(clock, firstMs, this.#stop.signal).catch(() => {});
    await sleep(clock, backoffMs - firstMs, signal).catch(() => {});
    this.#cancelBackoff = null;
  }

  async #callLater(
    method: number,
    body: Uint8Array,
    { memory, timeoutMs }: CallOptions,
  ): Promise<Uint8Array> {
    const { clock, maxBodyBytes = MAX_BODY_BYTES } = this.#options;
    // Limit the calls that wait for a connection, but only while the attempt is in progress. Just
    // after it has succeeded, the earlier calls still count as waiting, although they are about to
    // be sent. Thousands of replication streams start at that moment, and their calls must not be
    // rejected.
    const isFull = this.#waitingCalls >= MAX_WAITING_CALLS ||
      this.#waitingBytes + body.length > outgoingBytesMax(maxBodyBytes);
    if (isFull && this.#attempt !== null) {
      throw new OverloadedError(
        `Too many calls (${this.#waitingCalls}) are waiting for a connection to node ${this.nodeId}: ` +
          `retry later.`,
      );
    }
    const deadlineMs = clock.nowMs() + timeoutMs;
    this.#waitingCalls++;
    this.#waitingBytes += body.length;
    const attempted = this.#attempt?.promise ?? Promise.resolve();
    const isInTime = await withLimit(clock, timeoutMs, attempted);
    this.#waitingCalls--;
    this.#waitingBytes -= body.length;
    if (!isInTime) throw this.#unavailableError(`no connection within ${timeoutMs} ms`);
    if (this.#connection === null) throw this.#rejection ??= this.#unavailableError();
    return await this.#connection.call(method, body, {
      memory,
      timeoutMs: deadlineMs - clock.nowMs(),
    });
  }

  #unavailableError(reason = this.#lastError): PeerUnavailableError {
    return new PeerUnavailableError(
      `Node ${this.nodeId} at ${formatAddress(this.address)} is unreachable: ${reason}`,
    );
  }
}
