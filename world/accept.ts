/**
 * Helpers for all listeners: an accept loop that survives failures, and a limit on unauthenticated
 * connections.
 *
 * @module
 */

import { LogLimiter } from "./log_limiter.ts";
import type { Scheduler } from "./scheduler.ts";
import { type Clock, sleep } from "./clock.ts";
import type { Logger } from "./logger.ts";
import { type Connection, formatAddress, type Listener } from "./network.ts";

/**
 * Backoff after a failed accept, in milliseconds. Without free file descriptors, an immediate retry
 * would fail again.
 */
const ACCEPT_BACKOFF_MS = 100;
/**
 * Minimum interval between log lines about failed accepts, in milliseconds. Without free file
 * descriptors, accepts fail ten times per second, and logging each could fill the disk. A
 * successful accept doesn't reset the interval.
 */
const FAILURE_LOG_MS = 60_000;
/**
 * Estimated cost of accepting a connection, handling its first request, or closing it, in
 * milliseconds.
 */
export const CONNECTION_STEP_MS = 0.25;

/**
 * Waits until the scheduler has time for one step of a connection: accepting it, handling its first
 * request, or closing it. See `Scheduler.admit()`.
 *
 * These steps share one queue, so the node can't accept connections faster than it handles their
 * first requests. Otherwise a burst of clients would reach the limit on unauthenticated
 * connections, merely by waiting for the node.
 */
export function admitConnection(scheduler: Scheduler): Promise<void> | undefined {
  return scheduler.admit("connection", CONNECTION_STEP_MS);
}

/** Options of {@link acceptAll}. `who` names the kind of peer that connects, for the log. */
export interface AcceptOptions {
  clock: Clock;
  logger: Logger;
  who: string;
}

/**
 * Passes each connection to `serve` until the listener is closed. Retries after a failed accept.
 */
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
      // Yield, so that a flood of new connections cannot starve existing ones.
      await admitConnection(clock.scheduler);
    } catch (error) {
      if (failureLog.admit(clock.nowMs())) {
        const address = formatAddress(listener.address);
        const reason = (error as Error).message;
        logger.log("warn", `failed to accept connections from ${who}; retrying`, {
          address,
          reason,
        });
      }
      await sleep(clock, ACCEPT_BACKOFF_MS);
    }
  }
}

/**
 * A bounded set of connections that have not completed authentication or their TLS handshake. At
 * the limit, it evicts the oldest connection of the host that has the most, so a flood from one
 * host does not affect other hosts.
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
    const connections = this.#byHost.get(host) ?? new Set();
    this.#byHost.set(host, connections.add(connection));
    this.#count++;
  }

  /** Removes a connection that is closed or no longer pending. Idempotent. */
  delete(connection: Connection): void {
    const host = networkOf(connection);
    const connections = this.#byHost.get(host);
    if (!connections?.delete(connection)) return;
    this.#count--;
    if (connections.size === 0) this.#byHost.delete(host);
  }

  /** Closes the oldest connection of the host that has the most. Returns false if there is none. */
  closeOne(): boolean {
    let largestSet: Set<Connection> | null = null;
    for (const connections of this.#byHost.values()) {
      if (largestSet === null || connections.size > largestSet.size) largestSet = connections;
    }
    if (largestSet === null) return false;
    const [oldest] = largestSet;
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
 * Returns the key for per-host limits: the IPv4 address, or the /64 prefix of an IPv6 address.
 * Every ISP customer has a /64, and therefore a practically unlimited number of addresses.
 */
export function networkOf(connection: Pick<Connection, "remote">): string {
  const host = hostOf(connection);
  // `[::ffff:10.0.0.7]` is an IPv4-mapped address.
  if (!host.startsWith("[") || host.includes(".")) return host;
  const [begin = "", end] = host.slice(1, -1).split("::");
  const groups = begin === "" ? [] : begin.split(":");
  const missing = 8 - groups.length - (end ? end.split(":").length : 0);
  if (end !== undefined) groups.push(...Array(missing).fill("0"), ...end ? end.split(":") : []);
  return `${groups.slice(0, 4).map((group) => group.replace(/^0+(?=.)/, "")).join(":")}::/64`;
}
