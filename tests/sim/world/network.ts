/**
 * Byte streams between named hosts, with the faults of real networks.
 *
 * It models TCP as a program observes it:
 * - Bytes arrive once and in order, or not at all.
 * - A cut link delays bytes, because TCP retransmits them, until the link heals or one side times
 *   out.
 * - The sender does not detect a cut, except that its window fills up.
 * - A crashed host does not respond. A crashed process resets its connections, and briefly also new
 *   ones.
 * - A firewall may refuse connections to a live process.
 * - The host of a paused process accepts connections, but their TLS handshake does not complete.
 *
 * @module
 */

import { assert } from "../../../world/assert.ts";
import type { Clock } from "../../../world/clock.ts";
import type { Timer } from "../../../world/event_loop.ts";
import {
  type Address,
  type Connection,
  type ConnectOptions,
  type DirectConnection,
  formatAddress,
  type Listener,
  type Network,
  NetworkError,
} from "../../../world/network.ts";
import type { Random } from "../../../world/random.ts";
import { type LinkLimits, Pipe } from "./pipe.ts";

/** Options of the simulated links. */
export interface SimNetworkOptions {
  /** One-way delay of each chunk, uniformly distributed. */
  latencyMsMin?: number;
  latencyMsMax?: number;
  /** Probability that a chunk is split at a random position, as TCP may do. */
  splitProbability?: number;
  /** `write` waits while more bytes than this are in flight or unread in one direction. */
  windowBytes?: number;
  /** A connection is reset if its bytes are undeliverable for this long, as in TCP. */
  giveUpMs?: number;
}

const DEFAULTS: Required<SimNetworkOptions> = {
  latencyMsMin: 0.05,
  latencyMsMax: 0.5,
  splitProbability: 0.1,
  windowBytes: 256 * 1024,
  giveUpMs: 60_000,
};

const FIRST_EPHEMERAL_PORT = 49152;
/**
 * Maximum number of one-way delays between the close of a killed process's connections and of its
 * listener.
 */
const DYING_LATENCIES = 5;

/** The network of a simulated cluster. `host(name)` returns one machine's {@link Network}. */
export class SimNetwork {
  readonly options: Required<SimNetworkOptions>;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #listeners = new Map<string, SimListener>();
  readonly #streams = new Set<SimStream>();
  /** Directed links `from>to` that are cut. */
  readonly #cuts = new Set<string>();
  /** Directed links `from>to` that are stalled, with the end time of the stall. */
  readonly #stalledUntilMs = new Map<string, number>();
  /** The limits of directed links `from>to`. */
  readonly #limits = new Map<string, LinkLimits>();
  readonly #hosts = new Set<string>();
  /** Hosts without power. They don't respond. */
  readonly #dark = new Set<string>();
  /**
   * Directed links `from>to` on which new connections are refused, with the number of firewalls.
   */
  readonly #refusals = new Map<string, number>();
  /** Directed links `from>to` on which the connections that `from` opens carry no traffic. */
  readonly #drops = new Set<string>();
  /** Hosts whose process is paused, with their pending TLS handshakes. */
  readonly #frozen = new Map<string, (() => void)[]>();
  /** The time until which the listener of a killed process still accepts connections, by host. */
  readonly #dyingUntilMs = new Map<string, number>();
  #nextPort = FIRST_EPHEMERAL_PORT;

  constructor(clock: Clock, random: Random, options: SimNetworkOptions = {}) {
    this.#clock = clock;
    this.#random = random;
    this.options = { ...DEFAULTS, ...options };
    assert(this.options.latencyMsMin <= this.options.latencyMsMax, "latency has min ≤ max");
  }

  /**
   * Returns the network of one host. With `hasTls`, its outgoing connections start with a
   * handshake.
   */
  host(name: string, { hasTls = false } = {}): Network {
    this.#hosts.add(name);
    return {
      listen: (address) => this.#listen(name, address),
      connect: (address, { isPlain, timeoutMs }) =>
        this.#connect(name, address, { timeoutMs, isPlain: isPlain || !hasTls }),
    };
  }

  /** Blocks all traffic from `from` to `to`. The other direction is not affected. */
  cut(from: string, to: string): void {
    this.#cuts.add(linkName(from, to));
  }

  /** Cuts both directions between every host of `left` and every host of `right`. */
  partition(left: readonly string[], right: readonly string[]): void {
    for (const a of left) {
      for (const b of right) {
        this.cut(a, b);
        this.cut(b, a);
      }
    }
  }

  /** Heals one cut link, and sends the bytes that were queued for it. */
  heal(from: string, to: string): void {
    this.#cuts.delete(linkName(from, to));
    this.#wake();
  }

  /** Heals all cuts, stalls and firewalls. */
  healAll(): void {
    this.#refusals.clear();
    this.#drops.clear();
    this.#cuts.clear();
    this.#limits.clear();
    this.#stalledUntilMs.clear();
    this.#wake();
  }

  /** Limits the traffic from `from` to `to`, until {@link healAll}. */
  limit(from: string, to: string, limits: LinkLimits): void {
    this.#limits.set(linkName(from, to), limits);
  }

  /** Delays all traffic from `from` to `to` for `durationMs`. */
  stall(from: string, to: string, durationMs: number): void {
    this.#stalledUntilMs.set(linkName(from, to), this.#clock.nowMs() + durationMs);
    this.#clock.after(durationMs, () => this.#wake());
  }

  /** Resets all connections between two hosts, as a restarting firewall may do. */
  resetBetween(a: string, b: string): void {
    for (const stream of [...this.#streams]) {
      if (stream.joins(a, b)) stream.reset("reset by the network");
    }
  }

  /** Resets only the connections that `from` has opened to `to`. */
  resetFrom(from: string, to: string): void {
    for (const stream of [...this.#streams]) {
      if (stream.goes(from, to)) stream.reset("reset by the network");
    }
  }

  /**
   * Refuses new connections from `from` to `to`, as a load balancer may do. Returns a function that
   * undoes this.
   */
  refuse(from: string, to: string): () => void {
    const link = linkName(from, to);
    const add = (count: number) => {
      this.#refusals.set(link, Math.max(0, (this.#refusals.get(link) ?? 0) + count));
    };
    add(1);
    return () => add(-1);
  }

  /**
   * Drops all packets of the connections that `from` opens to `to`, old and new, until
   * {@link healAll}.
   */
  dropFrom(from: string, to: string): void {
    this.#drops.add(linkName(from, to));
  }

  /**
   * Resets and refuses all connections between `host` and the others. Returns a function that
   * undoes this.
   */
  firewall(host: string, others: readonly string[]): () => void {
    const ends = others.flatMap((other) => [this.refuse(host, other), this.refuse(other, host)]);
    for (const other of others) this.resetBetween(host, other);
    return () => ends.forEach((end) => end());
  }

  /** Marks the process on `host` as paused. */
  freeze(host: string): void {
    if (!this.#frozen.has(host)) this.#frozen.set(host, []);
  }

  /** Marks the process on `host` as resumed. */
  thaw(host: string): void {
    const handshakes = this.#frozen.get(host) ?? [];
    this.#frozen.delete(host);
    for (const respond of handshakes) respond();
  }

  /**
   * Kills the process on `host`. Its listeners close and its connections are reset. Peers notice
   * the reset after the latency, if the link is open.
   */
  killProcess(host: string): void {
    this.#closeListeners(host);
    this.#dyingUntilMs.set(host, this.#clock.nowMs() + DYING_LATENCIES * this.#drawLatencyMs());
    this.thaw(host);
    for (const stream of [...this.#streams]) stream.abandon(host, { tellPeer: true });
  }

  /**
   * Powers the host off. Unlike with {@link killProcess}, peers aren't notified, so connections
   * stay half-open.
   */
  powerOff(host: string): void {
    this.#dark.add(host);
    this.#closeListeners(host);
    for (const stream of [...this.#streams]) stream.abandon(host, { tellPeer: false });
  }

  /** Powers the host on. It responds to data on old connections with a reset. */
  powerOn(host: string): void {
    this.#dark.delete(host);
    this.#wake();
  }

  /** Number of connections that are open on at least one side. */
  get openStreams(): number {
    return this.#streams.size;
  }

  /** Whether a chunk can be sent from `from` to `to` now. */
  passes(from: string, to: string): boolean {
    if (this.#cuts.has(linkName(from, to))) return false;
    if (this.#dark.has(from) || this.#dark.has(to)) return false;
    return (this.#stalledUntilMs.get(linkName(from, to)) ?? 0) <= this.#clock.nowMs();
  }

  #closeListeners(host: string): void {
    for (const [key, listener] of [...this.#listeners]) {
      if (listener.host === host) {
        listener.end();
        this.#listeners.delete(key);
      }
    }
  }

  #wake(): void {
    for (const stream of [...this.#streams]) stream.wake();
  }

  #drawLatencyMs(): number {
    const { latencyMsMin, latencyMsMax } = this.options;
    return latencyMsMin + (latencyMsMax - latencyMsMin) * (this.#random.nextU32() / 2 ** 32);
  }

  /** `opener` is the link on which the connection was opened. */
  #makePipe(from: string, to: string, { opener }: { opener: string }): Pipe {
    return new Pipe({
      clock: this.#clock,
      random: this.#random,
      windowBytes: this.options.windowBytes,
      splitProbability: this.options.splitProbability,
      giveUpMs: this.options.giveUpMs,
      latencyMs: () => this.#drawLatencyMs(),
      passes: () => this.passes(from, to) && !this.#drops.has(opener),
      passesBack: () => this.passes(to, from) && !this.#drops.has(opener),
      limits: () => this.#limits.size === 0 ? undefined : this.#limits.get(linkName(from, to)),
    });
  }

  // deno-lint-ignore require-await -- the interface requires failures to be rejections
  async #listen(host: string, address: Address): Promise<Listener> {
    const port = address.port === 0 ? this.#nextPort++ : address.port;
    const key = `${host}:${port}`;
    if (this.#listeners.has(key)) {
      throw new NetworkError(
        "AddressInUse",
        `Can't listen on ${key}: the port is in use by another process. ` +
          `Stop that process or choose another port.`,
      );
    }
    const listener = new SimListener(host, port, () => {
      // After a kill, the port may already belong to the next process's listener.
      if (this.#listeners.get(key) === listener) this.#listeners.delete(key);
    });
    this.#listeners.set(key, listener);
    return listener;
  }

  #connect(
    from: string,
    address: Address,
    { isPlain, timeoutMs }: ConnectOptions,
  ): Promise<Connection> {
    const to = address.host;
    const action = `Can't connect to ${formatAddress(address)}`;
    if (!this.#hosts.has(to)) {
      return Promise.reject(
        new NetworkError("AddressNotAvailable", `${action}: unknown host.`),
      );
    }
    return new Promise((resolve, reject) => {
      let over = false;
      const deadline: Timer = this.#clock.after(timeoutMs, () => {
        over = true;
        reject(new NetworkError("Timeout", `${action}: timed out after ${timeoutMs} ms.`));
      });
      const respond = (act: () => void) => {
        // A cut drops the SYN or the SYN-ACK. The attempt then times out at the caller's deadline.
        if (!this.passes(to, from)) return;
        this.#clock.after(this.#drawLatencyMs(), () => {
          if (over || this.#dark.has(from)) return;
          deadline.cancel();
          act();
        });
      };
      const arrive = () => {
        if (over || this.#dark.has(to) || this.#drops.has(linkName(from, to))) return;
        const isRefused = !!this.#refusals.get(linkName(from, to));
        const listener = isRefused ? undefined : this.#listeners.get(`${to}:${address.port}`);
        if (listener === undefined) {
          const isDying = !isPlain && this.#clock.nowMs() < (this.#dyingUntilMs.get(to) ?? 0);
          const error = isDying
            ? new NetworkError("Other", `${action}: closed during the TLS handshake.`)
            : new NetworkError("Refused", `${action}: connection refused.`);
          return respond(() => reject(error));
        }
        if (!isPlain && this.#frozen.get(to)?.push(arrive)) return;
        const stream = this.#open(from, { to, port: address.port });
        listener.offer(stream.serverEnd);
        respond(() => resolve(stream.clientEnd));
      };
      if (this.passes(from, to)) this.#clock.after(this.#drawLatencyMs(), arrive);
    });
  }

  #open(from: string, target: { to: string; port: number }): SimStream {
    const opener = linkName(from, target.to);
    const stream = new SimStream({
      client: from,
      server: target.to,
      clientRemote: `${target.to}:${target.port}`,
      serverRemote: `${from}:${this.#nextPort++}`,
      toServer: this.#makePipe(from, target.to, { opener }),
      toClient: this.#makePipe(target.to, from, { opener }),
      isDirect: this.#nextPort % 2 === 1, // every other connection
      onNodeDown: () => this.#streams.delete(stream),
    });
    this.#streams.add(stream);
    return stream;
  }
}

function linkName(from: string, to: string): string {
  return `${from}>${to}`;
}

class SimListener implements Listener {
  readonly address: Address;
  readonly host: string;
  readonly #onClose: () => void;
  #backlog: Connection[] = [];
  #waiting: ((connection: Connection | null) => void)[] = [];
  #closed = false;

  constructor(host: string, port: number, onClose: () => void) {
    this.host = host;
    this.address = { host, port };
    this.#onClose = onClose;
  }

  offer(connection: Connection): void {
    const waiter = this.#waiting.shift();
    if (waiter) waiter(connection);
    else this.#backlog.push(connection);
  }

  accept(): Promise<Connection | null> {
    if (this.#closed) return Promise.resolve(null);
    const connection = this.#backlog.shift();
    if (connection) return Promise.resolve(connection);
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  close(): void {
    if (this.#closed) return;
    this.#onClose();
    this.end();
  }

  /** Like `close`, but without `onClose`: the network calls it and updates its own table. */
  end(): void {
    this.#closed = true;
    for (const connection of this.#backlog.splice(0)) connection.close();
    for (const waiter of this.#waiting.splice(0)) waiter(null);
  }
}

interface SimStreamDeps {
  client: string;
  server: string;
  clientRemote: string;
  serverRemote: string;
  toServer: Pipe;
  toClient: Pipe;
  /** Whether its endpoints support the promise-free API. */
  isDirect: boolean;
  onNodeDown: () => void;
}

/** One connection: two pipes, and one endpoint for each program. */
class SimStream {
  readonly #deps: SimStreamDeps;
  readonly clientEnd: SimConnection;
  readonly serverEnd: SimConnection;

  constructor(deps: SimStreamDeps) {
    this.#deps = deps;
    const { toServer, toClient, clientRemote, isDirect, serverRemote } = deps;
    const both = { isDirect, onClose: () => this.#maybeGone() };
    this.clientEnd = new SimConnection(clientRemote, { ...both, out: toServer, in: toClient });
    this.serverEnd = new SimConnection(serverRemote, { ...both, out: toClient, in: toServer });
    // A reset always affects both directions.
    toServer.onReset = (reason) => {
      toClient.reset(reason);
      deps.onNodeDown();
    };
    toClient.onReset = (reason) => toServer.reset(reason);
  }

  goes(from: string, to: string): boolean {
    return this.#deps.client === from && this.#deps.server === to;
  }

  joins(a: string, b: string): boolean {
    return this.goes(a, b) || this.goes(b, a);
  }

  reset(reason: string): void {
    this.#deps.toServer.reset(reason);
  }

  wake(): void {
    this.#deps.toServer.wake();
    this.#deps.toClient.wake();
  }

  /** The program on `host` has died without closing the connection. */
  abandon(host: string, options: { tellPeer: boolean }): void {
    const { client, server, toServer, toClient } = this.#deps;
    if (client !== host && server !== host) return;
    const outgoing = client === host ? toServer : toClient;
    const incoming = client === host ? toClient : toServer;
    incoming.abandonReader();
    outgoing.abandonWriter(options);
    (client === host ? this.clientEnd : this.serverEnd).closed = true;
    this.#maybeGone();
  }

  #maybeGone(): void {
    if (this.clientEnd.closed && this.serverEnd.closed) this.#deps.onNodeDown();
  }
}

interface SimConnectionDeps extends Pick<SimStreamDeps, "isDirect"> {
  out: Pipe;
  in: Pipe;
  onClose: () => void;
}

class SimConnection implements Connection, DirectConnection {
  readonly remote: string;
  readonly #pipes: SimConnectionDeps;
  closed = false;

  constructor(remote: string, pipes: SimConnectionDeps) {
    this.remote = remote;
    this.#pipes = pipes;
  }

  get direct(): DirectConnection | null {
    return this.#pipes.isDirect ? this : null;
  }

  receive(into: Uint8Array, onReceived: (count: number | null) => void): void {
    this.read(into).then(onReceived, () => onReceived(null));
  }

  send(bytes: Uint8Array): number {
    return this.closed ? 0 : this.#pipes.out.writeSome(bytes);
  }

  read(into: Uint8Array): Promise<number | null> {
    return this.closed ? Promise.resolve(null) : this.#pipes.in.read(into);
  }

  write(bytes: Uint8Array): Promise<void> {
    if (this.closed) {
      return Promise.reject(
        new NetworkError("Other", `Connection with ${this.remote} failed: it is closed.`),
      );
    }
    return this.#pipes.out.write(bytes);
  }

  closeWrite(): void {
    if (!this.closed) this.#pipes.out.end();
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.#pipes.in.abandonReader();
    this.#pipes.out.end();
    this.#pipes.onClose();
  }
}
