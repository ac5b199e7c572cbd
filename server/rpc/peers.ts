/**
 * The other nodes as one node sees them: their addresses, a connection to each, and when each was last heard.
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
import type { FrameReader } from "./frame.ts";
import { outgoingBytesMax } from "./frame_queue.ts";
import {
  type HandshakeOptions,
  HandshakeRejectedError,
  type Hello,
  initiateHandshake,
  type Refusal,
} from "./handshake.ts";
import { PortProbe } from "./port_probe.ts";
import { type CallOptions, DEAD_AFTER_MS, RpcConnection } from "./rpc_connection.ts";

/** Time limit for connecting, and for the handshake, milliseconds each. */
const CONNECT_TIMEOUT_MS = 2000;
/** Between two attempts to connect. */
const CONNECT_BACKOFF = new Backoff({ minMs: 100, maxMs: 2000 });
/** Attempts without a pause after a connection has ended. A process that is being killed mostly accepts once more. */
const QUICK_ATTEMPTS = 5;
/** Only after a connection that has lasted so long, milliseconds: a peer may close each one at once. */
const STEADY_MS = 250;
/** After more failed attempts in a row, the peer's messages don't cause the next one at once. */
const FAILURES_MANY = 5;
/**
 * The backoff for a peer on this machine. An attempt costs next to nothing there, and a node with
 * an empty disk waits only a short time for a call before it creates a cluster of its own
 * (`BOOTSTRAP_WAIT_LOOPBACK_MS`).
 */
const LOOPBACK_BACKOFF = new Backoff({ minMs: 100, maxMs: 200 });
/**
 * After so long an unreachable peer is logged as a warning, milliseconds. Nodes that join or restart are reachable
 * before that.
 */
const WARN_AFTER_MS = 10_000;
/** Calls that may wait for a connection. For the bound of their bytes see `outgoingBytesMax`. */
const MAX_WAITING_CALLS = 1024;

/** What a node's {@link Peers} need. */
export interface PeersOptions extends Omit<HandshakeOptions, "timeoutMs"> {
  network: Network;
  logger: Logger;
  /** Called when a peer, or another program at its address, refuses this node. */
  onRefused?: (nodeId: number, refusal: Refusal) => void;
  /** Called when there is the sign for a peer ({@link Peers.portClosedOf}), perhaps several times. */
  onPeerPortClosed?: (nodeId: number) => void;
}

interface LinkOptions extends PeersOptions {
  /** Called when something has come from a peer. */
  onContact: (nodeId: number) => void;
  /** Called when nothing listens at a peer's port. */
  onPortClosed: (nodeId: number) => void;
  lastContactMs: (nodeId: number) => number;
  /** Called with a peer's wall clock, milliseconds since 1970. */
  onWallClock: (nodeId: number, wallMs: number) => void;
}

/**
 * Keeps one outgoing connection to each known node. The errors of calls (`common/call_errors.ts`) say whether the call
 * may have had an effect.
 */
export class Peers {
  readonly #options: LinkOptions;
  readonly #links = new Map<number, PeerLink>();
  readonly #lastContactMs = new Map<number, number>();
  /** The same, but only for the connections that other nodes have made to call this one. */
  readonly #lastCalledMs = new Map<number, number>();
  /**
   * For each node, what its wall clock showed when this node's monotonic clock was 0. So changes of this node's own
   * wall clock don't matter.
   */
  readonly #wallStartsMs = new Map<number, number>();
  /** Nodes whose connection to this one is open. */
  readonly #callers = new Set<number>();
  readonly #visits = new Set<{ close(): void }>();
  #isClosed = false;

  constructor(options: PeersOptions) {
    this.#options = {
      ...options,
      onContact: (nodeId) => this.#recordContact(nodeId),
      onPortClosed: (nodeId) => this.#maybeSign(nodeId),
      lastContactMs: (nodeId) => this.lastContactMs(nodeId),
      onWallClock: (nodeId, wallMs) =>
        this.#wallStartsMs.set(nodeId, wallMs - options.clock.nowMs()),
    };
  }

  /** Sets a node's address. Connects at once, and reconnects if the address has changed. */
  setAddress(nodeId: number, address: Address): void {
    if (this.#isClosed) return;
    const known = this.#links.get(nodeId);
    if (known && formatAddress(known.address) === formatAddress(address)) return;
    known?.close(`Node ${nodeId} has moved to ${formatAddress(address)}.`);
    this.#links.set(nodeId, new PeerLink({ nodeId, address }, this.#options));
  }

  /** Forgets a node that was removed. */
  remove(nodeId: number): void {
    this.#links.get(nodeId)?.close(`Node ${nodeId} was removed.`);
    this.#links.delete(nodeId);
    this.#lastContactMs.delete(nodeId);
    this.#lastCalledMs.delete(nodeId);
    this.#wallStartsMs.delete(nodeId);
  }

  /** Ids of the known nodes. */
  nodeIds(): number[] {
    return [...this.#links.keys()];
  }

  addressOf(nodeId: number): Address | undefined {
    return this.#links.get(nodeId)?.address;
  }

  /** The addresses of this node and of the nodes that it is connected to. */
  knownAddresses(): { nodeId: number; address: Address }[] {
    const { nodeId, raftAddress } = this.#options.self();
    const connected = [...this.#links.values()].filter((link) => link.isConnected);
    return [{ nodeId, address: raftAddress }, ...connected];
  }

  /** The node's `hello` from the last connection to it. */
  helloOf(nodeId: number): Hello | undefined {
    return this.#links.get(nodeId)?.hello;
  }

  isConnected(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isConnected ?? false;
  }

  /**
   * Resolves when the node is connected, or its address has changed, or it was removed. Resolves at once for an unknown
   * node.
   */
  connected(nodeId: number): Promise<void> {
    return this.#links.get(nodeId)?.connected ?? Promise.resolve();
  }

  /** Whether this node is connected to the node in this node epoch. */
  isConnectedTo(nodeId: number, nodeEpoch: string): boolean {
    return this.isConnected(nodeId) && this.helloOf(nodeId)?.nodeEpoch === nodeEpoch;
  }

  /**
   * Calls a node and resolves with the reply, which belongs to the caller. `body` is copied before this returns. Calls
   * to one node are sent in order. While a connection is being established, a call waits for it, within its time limit;
   * otherwise it fails at once.
   *
   * @throws as rejections: {PeerUnavailableError | OverloadedError | CallTooLongError} not sent; {CallTimeoutError |
   * ConnectionLostError} outcome unknown; {RemoteError} refused there.
   */
  call(
    nodeId: number,
    method: number,
    body: Uint8Array,
    options: CallOptions,
  ): Promise<Uint8Array> {
    const link = this.#links.get(nodeId);
    if (link) return link.call(method, body, options);
    return Promise.reject(new PeerUnavailableError(`The address of node ${nodeId} is not known.`));
  }

  /** Sends a one-way message; false if it was dropped, since there is no connection or too much is queued. */
  send(nodeId: number, method: number, body: Uint8Array): boolean {
    return this.#links.get(nodeId)?.send(method, body) ?? false;
  }

  /**
   * Calls the node at an address, over a separate connection: for joining, before ids are known. Fails like `call`, or
   * with {HandshakeRejectedError} if either side refuses the other.
   */
  async callAddress(
    address: Address,
    method: number,
    body: Uint8Array,
    options: { timeoutMs: number },
  ): Promise<Uint8Array> {
    const { clock, network } = this.#options;
    const deadlineMs = clock.nowMs() + options.timeoutMs;
    const ownBody = body.slice();
    const timeLeft = () => Math.max(1, deadlineMs - clock.nowMs());
    const connection = await network.connect(address, {
      timeoutMs: Math.min(timeLeft(), CONNECT_TIMEOUT_MS),
    }).catch((error) => {
      throw new PeerUnavailableError(error.message, { cause: error });
    });
    this.#visits.add(connection);
    try {
      const session = await initiateHandshake(connection, {
        ...this.#options,
        timeoutMs: Math.min(timeLeft(), CONNECT_TIMEOUT_MS),
        purpose: "visit",
        forNode: 0,
      });
      const rpc = new RpcConnection(session.connection, session.reader, {
        clock,
        onContact: () => {},
        onClosed: () => {},
      });
      rpc.start();
      try {
        return await rpc.call(method, ownBody, { timeoutMs: timeLeft() });
      } finally {
        rpc.close("The visit is over.");
      }
    } finally {
      this.#visits.delete(connection);
      connection.close();
    }
  }

  /**
   * Call when something came from a node on a connection that it has made. The address that the node gives counts more
   * than the one in metadata, which may be older. Otherwise, when several nodes have moved, each change of metadata
   * would restore old addresses of nodes that can't announce their new ones yet, and they never could.
   */
  onContact(nodeId: number, address?: Address): void {
    this.#recordContact(nodeId);
    if (address !== undefined) {
      this.#lastCalledMs.set(nodeId, this.#options.clock.nowMs());
      this.#callers.add(nodeId);
    }
    const link = this.#links.get(nodeId);
    if (link === undefined || link.isConnected) return;
    if (address !== undefined) this.setAddress(nodeId, address);
    this.#links.get(nodeId)!.wake();
  }

  /** Call when the connection that a node has made to this one has ended. */
  onCallerDisconnected(nodeId: number): void {
    this.#callers.delete(nodeId);
    this.#maybeSign(nodeId);
  }

  /**
   * The sign that a node's process has ended: its machine has closed its connections, and refuses a new one. Returns the
   * node epoch of that process; `null`: there is no sign. It proves nothing (spec/DECISIONS.md, 52).
   *
   * ⛔ A refusal counts only if this process was connected to the node, the attempt began after the last byte from there,
   * and the node's own connection has ended, too. A load balancer may refuse new connections to a node that works on.
   */
  portClosedOf(nodeId: number): string | null {
    const link = this.#links.get(nodeId);
    if (link?.hello === undefined || this.#callers.has(nodeId)) return null;
    return link.refusedMs > this.lastContactMs(nodeId) ? link.hello.nodeEpoch : null;
  }

  /** Asks the node's machine whether its process exists. `null`: its address isn't known. */
  probe(nodeId: number, lifeMs: number): PortProbe | null {
    const address = this.addressOf(nodeId);
    return address === undefined ? null : new PortProbe(address, { ...this.#options, lifeMs });
  }

  /**
   * When something last came from the node, on either side's connection, by this node's clock; −Infinity for never.
   * Idle connections ping every 250 ms, so a healthy node was heard within that time.
   */
  lastContactMs(nodeId: number): number {
    return this.#lastContactMs.get(nodeId) ?? -Infinity;
  }

  /**
   * Since when this node has no connection to the other one, by this node's clock. Infinity if it has one, or if the
   * address is not known. The other one may still be heard, if it can connect and this one can't.
   */
  disconnectedSinceMs(nodeId: number): number {
    return this.#links.get(nodeId)?.disconnectedSinceMs ?? Infinity;
  }

  /**
   * When something last came on the connection that the node makes to call this one, by this node's clock; −Infinity for
   * never. It may still be heard on this node's own connection.
   */
  lastCalledMs(nodeId: number): number {
    return this.#lastCalledMs.get(nodeId) ?? -Infinity;
  }

  /** Whether the node was heard within the last `withinMs`. */
  hadContact(nodeId: number, withinMs: number = DEAD_AFTER_MS): boolean {
    return this.#options.clock.nowMs() - this.lastContactMs(nodeId) < withinMs;
  }

  /** The present times of other nodes' wall clocks, as far as known, milliseconds since 1970. */
  wallsMs(): number[] {
    const nowMs = this.#options.clock.nowMs();
    return [...this.#wallStartsMs.values()].map((startMs) => startMs + nowMs);
  }

  /** Ends the connections whose `hello` matches. They are made again. */
  disconnect(matches: (hello: Hello) => boolean, reason: string): void {
    for (const link of this.#links.values()) {
      if (link.hello && matches(link.hello)) link.disconnect(reason);
    }
  }

  /** Closes all connections. Waiting calls are rejected. */
  close(): void {
    this.#isClosed = true;
    for (const link of this.#links.values()) link.close("This node is stopping.");
    for (const visit of this.#visits) visit.close();
    this.#links.clear();
  }

  #maybeSign(nodeId: number): void {
    if (this.portClosedOf(nodeId) !== null) this.#options.onPeerPortClosed?.(nodeId);
  }

  #recordContact(nodeId: number): void {
    this.#lastContactMs.set(nodeId, this.#options.clock.nowMs());
  }
}

/**
 * The connection to one other node. Connects at once, and again whenever there is no connection, with growing pauses,
 * until closed. When a connection ends, it finds out without a pause whether the peer still listens. During an attempt, calls wait for it, in order. During a pause they fail at once.
 */
class PeerLink {
  readonly nodeId: number;
  readonly address: Address;
  /** The peer's `hello` from the last handshake. */
  hello: Hello | undefined;
  /** When the last attempt began at which nothing listened. */
  refusedMs = -Infinity;
  readonly #options: LinkOptions;
  readonly #logger: Logger;
  readonly #stop = new AbortController();
  #connection: RpcConnection | null = null;
  /** Resolves with the present or next connection. */
  #connected = Promise.withResolvers<void>();
  /** Resolves when the present attempt has ended; `null` if there is none. */
  #attempt: PromiseWithResolvers<void> | null = null;
  #failures = 0;
  /** Ends the present pause; `null` if there is none. */
  #endPause: AbortController | null = null;
  #lastError = "no attempt has been made";
  /**
   * What calls get during a pause. One error for all of them until the next attempt: thousands of requests may wait for
   * this node, and the stack of each error costs more than all else.
   */
  #refusal: PeerUnavailableError | null = null;
  /** Since when there is no connection, by the clock. */
  #missingSinceMs: number;
  /** The last log line about it. The same line is not repeated. */
  #lastLogged = "";
  #waitingCalls = 0;
  #waitingBytes = 0;

  constructor(peer: { nodeId: number; address: Address }, options: LinkOptions) {
    this.nodeId = peer.nodeId;
    this.address = peer.address;
    this.#options = options;
    this.#missingSinceMs = options.clock.nowMs();
    this.#logger = options.logger.child({
      peer: peer.nodeId,
      peerAddress: formatAddress(peer.address),
    });
    this.#keepConnected();
  }

  get isConnected(): boolean {
    return this.#connection !== null;
  }

  /** Since when there is no connection, by the clock; Infinity if there is one. */
  get disconnectedSinceMs(): number {
    return this.#connection === null ? this.#missingSinceMs : Infinity;
  }

  /** Resolves when there is a connection, or the link is closed. */
  get connected(): Promise<void> {
    return this.#connected.promise;
  }

  /** See `RpcConnection.call`. */
  call(method: number, body: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    // Calls stay in order: those that have waited for the connection go first.
    if (this.#waitingCalls > 0 || this.#attempt) {
      return this.#callLater(method, body.slice(), options);
    }
    if (this.#connection) return this.#connection.call(method, body, options);
    return Promise.reject(this.#refusal ??= this.#unavailable());
  }

  /** See `RpcConnection.send`; false also while there is no connection. */
  send(method: number, body: Uint8Array): boolean {
    return this.#connection?.send(method, body) ?? false;
  }

  /** Ends a pause: the peer has connected to this node, so an attempt may succeed now. */
  wake(): void {
    this.#endPause?.abort();
  }

  disconnect(reason: string): void {
    this.#connection?.close(reason);
  }

  close(reason: string): void {
    this.#stop.abort(new Error(reason));
    this.#lastError = reason;
    this.#connection?.close(reason);
    this.#connected.resolve();
    this.#refusal = null;
    this.#endAttempt();
  }

  async #keepConnected(): Promise<void> {
    const { clock } = this.#options;
    for (let quickLeft = 0; !this.#isStopped;) {
      this.#attempt = Promise.withResolvers();
      this.#refusal = null;
      const beganMs = clock.nowMs();
      try {
        await this.#connect();
        if (clock.nowMs() - beganMs >= STEADY_MS) quickLeft = 1 + QUICK_ATTEMPTS;
      } catch (error) {
        this.#onFailed(error);
        if (this.#isAnswer(error, beganMs)) quickLeft = 0;
      }
      if (quickLeft > 0) quickLeft--;
      else if (!this.#isStopped) await this.#pause();
    }
  }

  /** Whether a failed attempt has shown how the peer is, so that the next one can wait. Reports a closed port. */
  #isAnswer(error: unknown, beganMs: number): boolean {
    const code = error instanceof NetworkError ? error.code : null;
    if (code !== "Refused") return code === "Timeout" || error instanceof HandshakeRejectedError;
    this.refusedMs = beganMs;
    if (!this.#isStopped) this.#options.onPortClosed(this.nodeId);
    // The last bytes of a process may be read after the attempt began.
    return this.#options.lastContactMs(this.nodeId) < beganMs;
  }

  get #isStopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /** Resolves when the connection has ended. */
  async #connect(): Promise<void> {
    const timeoutMs = CONNECT_TIMEOUT_MS;
    const connection = await this.#options.network.connect(this.address, { timeoutMs });
    const { hello, ...session } = await initiateHandshake(connection, {
      ...this.#options,
      timeoutMs,
      purpose: "stream",
      forNode: this.nodeId,
    });
    if (this.#isStopped) return connection.close();
    this.hello = hello;
    await this.#adopt(session.connection, session.reader);
  }

  #endAttempt(): void {
    this.#attempt?.resolve();
    this.#attempt = null;
  }

  #adopt(connection: Connection, reader: FrameReader): Promise<void> {
    const { clock, onContact, onWallClock } = this.#options;
    return new Promise((resolve) => {
      const rpc = new RpcConnection(connection, reader, {
        clock,
        onContact: () => onContact(this.nodeId),
        onWallClock: (wallMs) => onWallClock(this.nodeId, wallMs),
        onClosed: (reason) => {
          this.#connection = null;
          this.#connected = Promise.withResolvers();
          this.#missingSinceMs = clock.nowMs();
          this.#lastError = reason;
          if (!this.#isStopped) this.#logger.log("warn", "connection to peer lost", { reason });
          resolve();
        },
      });
      this.#connection = rpc;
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
    const refusal = error instanceof HandshakeRejectedError ? error.byOther : null;
    if (refusal !== null) this.#options.onRefused?.(this.nodeId, refusal);
    if (this.#isStopped) return;
    const missingMs = this.#options.clock.nowMs() - this.#missingSinceMs;
    const level = missingMs < WARN_AFTER_MS ? "info" : "warn";
    const line = `${level} ${this.#lastError}`;
    if (line === this.#lastLogged) return;
    this.#lastLogged = line;
    this.#logger.log(level, "can't reach peer, will try again", { reason: this.#lastError });
  }

  async #pause(): Promise<void> {
    const { clock, random } = this.#options;
    const backoff = isLoopback(this.address.host) ? LOOPBACK_BACKOFF : CONNECT_BACKOFF;
    // A connection that has ended is no failure, and gets half of the first delay.
    const pauseMs = backoff.delayMs(this.#failures, random);
    this.#endPause = new AbortController();
    const signal = AbortSignal.any([this.#endPause.signal, this.#stop.signal]);
    // `wake` is called for everything that the peer sends. After some failures it may not end this part.
    const firstMs = this.#failures > FAILURES_MANY ? Math.min(pauseMs, backoff.minMs / 2) : 0;
    if (firstMs > 0) await sleep(clock, firstMs, this.#stop.signal).catch(() => {});
    await sleep(clock, pauseMs - firstMs, signal).catch(() => {});
    this.#endPause = null;
  }

  async #callLater(
    method: number,
    body: Uint8Array,
    { memory, timeoutMs }: CallOptions,
  ): Promise<Uint8Array> {
    const { clock, maxBodyBytes = MAX_BODY_BYTES } = this.#options;
    // Once there is a connection, they are about to be sent. Thousands of streams begin in this moment.
    const isFull = this.#waitingCalls >= MAX_WAITING_CALLS ||
      this.#waitingBytes + body.length > outgoingBytesMax(maxBodyBytes);
    if (isFull && this.#attempt !== null) {
      throw new OverloadedError(
        `${this.#waitingCalls} calls wait for a connection to node ${this.nodeId} already: ` +
          `try again later.`,
      );
    }
    const deadlineMs = clock.nowMs() + timeoutMs;
    this.#waitingCalls++;
    this.#waitingBytes += body.length;
    const attempted = this.#attempt?.promise ?? Promise.resolve();
    const isInTime = await withLimit(clock, timeoutMs, attempted);
    this.#waitingCalls--;
    this.#waitingBytes -= body.length;
    if (!isInTime) throw this.#unavailable(`no connection within ${timeoutMs} ms`);
    if (this.#connection === null) throw this.#refusal ??= this.#unavailable();
    return await this.#connection.call(method, body, {
      memory,
      timeoutMs: deadlineMs - clock.nowMs(),
    });
  }

  #unavailable(reason = this.#lastError): PeerUnavailableError {
    return new PeerUnavailableError(
      `Node ${this.nodeId} at ${formatAddress(this.address)} can't be reached: ${reason}`,
    );
  }
}
