/**
 * What every listener of a process needs: to continue after a failed accept, and to bound unauthenticated connections.
 *
 * @module
 */

import { LogLimiter } from "./log_limiter.ts";
import type { Scheduler } from "./scheduler.ts";
import { type Clock, sleep } from "./clock.ts";
import type { Logger } from "./logger.ts";
import { type Connection, formatAddress, type Listener } from "./network.ts";

/**
 * Pause after a failed accept, milliseconds. If the process has no file descriptors left, a retry would fail at once.
 */
const ACCEPT_BACKOFF_MS = 100;
/**
 * Failures are logged at most this often, milliseconds. ⛔ Also if some connections are accepted between them, as old ones
 * end: ten lines a second could fill the disk.
 */
const FAILURE_LOG_MS = 60_000;
/** Estimate for accepting a connection, for its first request, or for its end, in milliseconds. */
export const CONNECTION_STEP_MS = 0.25;

/**
 * Admits the accept of a connection, its first request, or its end. See `Scheduler.admit()`.
 *
 * ⛔ Accepts wait in the same lane as first requests, so they can't run ahead. Connections that wait for their first
 * request have not logged in, and there is a limit for those.
 */
export function admitConnection(turns: Scheduler): Promise<void> | undefined {
  return turns.admit("connection", CONNECTION_STEP_MS);
}

/** What {@link acceptAll} needs. `who`: the kind of peers that connect here, for the log. */
export interface AcceptOptions {
  clock: Clock;
  logger: Logger;
  who: string;
}

/** Gives each connection to `serve` until the listener is closed. Retries after a failed accept. */
export async function acceptAll(
  listener: Listener,
  { clock, logger, who }: AcceptOptions,
  serve: (connection: Connection) => void,
): Promise<void> {
  const failureLog = new LogLimiter({ intervalMs: FAILURE_LOG_MS });
  for (;;) {
    try {
      const connection = await listener.accept();
      if (connection === null) return;
      serve(connection);
      // Let existing connections run, however many new ones arrive.
      await admitConnection(clock.turns);
    } catch (error) {
      if (failureLog.admit(clock.nowMs())) {
        const address = formatAddress(listener.address);
        const reason = (error as Error).message;
        logger.log("warn", `can't accept ${who}, will try again`, { address, reason });
      }
      await sleep(clock, ACCEPT_BACKOFF_MS);
    }
  }
}

/**
 * Connections that are not authenticated yet, or are still in their TLS handshake. When there are too many, the host
 * with the most of them loses its oldest one. So a flood from one host does not affect other hosts.
 */
export class PendingConnections {
  readonly #countMax: number;
  readonly #byHost: Map<string, Set<Connection>> = new Map();
  #count = 0;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  get count(): number {
    return this.#count;
  }

  get isFull(): boolean {
    return this.#count >= this.#countMax;
  }

  /** Adds a connection. If the set is full, this closes another one first. */
  add(connection: Connection): void {
    if (this.isFull) this.closeOne();
    const host = networkOf(connection);
    const ofHost = this.#byHost.get(host) ?? new Set();
    this.#byHost.set(host, ofHost.add(connection));
    this.#count++;
  }

  /** Call this when the connection is no longer pending, or is closed. Calling it again does nothing. */
  delete(connection: Connection): void {
    const host = networkOf(connection);
    const ofHost = this.#byHost.get(host);
    if (!ofHost?.delete(connection)) return;
    this.#count--;
    if (ofHost.size === 0) this.#byHost.delete(host);
  }

  /** Closes the oldest connection of the host that has the most. Returns false if there is none. */
  closeOne(): boolean {
    let most: Set<Connection> | null = null;
    for (const ofHost of this.#byHost.values()) {
      if (most === null || ofHost.size > most.size) most = ofHost;
    }
    if (most === null) return false;
    const [oldest] = most;
    this.delete(oldest!);
    oldest!.close();
    return true;
  }

  closeAll(): void {
    while (this.closeOne());
  }
}

/** The host of the connection's remote address, without the port. */
export function hostOf({ remote }: Pick<Connection, "remote">): string {
  return remote.slice(0, remote.lastIndexOf(":"));
}

/**
 * What a limit for each host counts as one: the host, or with IPv6 its network of 64 bits. ⛔ Whoever has one of those, and
 * each customer of a provider does, has as many addresses as he likes.
 */
export function networkOf(connection: Pick<Connection, "remote">): string {
  const host = hostOf(connection);
  // `[::ffff:10.0.0.7]` is IPv4.
  if (!host.startsWith("[") || host.includes(".")) return host;
  const [begin = "", end] = host.slice(1, -1).split("::");
  const groups = begin === "" ? [] : begin.split(":");
  const missing = 8 - groups.length - (end ? end.split(":").length : 0);
  if (end !== undefined) groups.push(...Array(missing).fill("0"), ...end ? end.split(":") : []);
  return `${groups.slice(0, 4).map((group) => group.replace(/^0+(?=.)/, "")).join(":")}::/64`;
}
