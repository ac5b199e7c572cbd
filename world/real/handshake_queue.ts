/**
 * Schedules TLS handshakes. Each one costs at least a millisecond of CPU time, even if the client never completes it.
 * Without this queue, a flood of handshakes would starve established connections.
 *
 * @module
 */

import { networkOf } from "../accept.ts";
import type { Connection } from "../network.ts";

/**
 * Maximum delay between handshakes, in milliseconds. The delay equals the duration of the last handshake, to leave time
 * for established connections. The cap matters if the process was paused during the handshake.
 */
const PAUSE_MS_MAX = 20;
/**
 * Time after which the next handshake may start even if the current one is incomplete, in milliseconds. The current
 * one is then waiting for its client, and uses no CPU.
 */
const EXCLUSIVE_MS_MAX = 50;

interface Waiter {
  connection: Connection;
  /** Resolves with `false` if the connection was closed while it waited. */
  resolve: (isNext: boolean) => void;
}

/** Runs the TLS handshakes of all of a process's listeners, one at a time. */
export class HandshakeQueue {
  /** Waiting connections by host, oldest first. */
  readonly #waiting: Map<string, Waiter[]> = new Map();
  #isBusy = false;

  /** Calls `perform` when the connection is selected. Returns false if the connection was closed before that. */
  async run(connection: Connection, perform: () => Promise<void>): Promise<boolean> {
    if (this.#isBusy && !await this.#waitForTurn(connection)) return false;
    this.#isBusy = true;
    const handshake = perform();
    this.#endTurnAfter(handshake);
    await handshake;
    return true;
  }

  async #endTurnAfter(handshake: Promise<void>): Promise<void> {
    const startMs = performance.now();
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, EXCLUSIVE_MS_MAX);
    await Promise.race([handshake, timeout]).catch(() => {});
    clearTimeout(timer);
    const tookMs = performance.now() - startMs;
    setTimeout(() => this.#startNext(), Math.min(tookMs, PAUSE_MS_MAX));
  }

  /** Removes a closed connection. Does nothing if it is not in the queue. */
  leave(connection: Connection): void {
    const host = networkOf(connection);
    const waiters = this.#waiting.get(host) ?? [];
    const index = waiters.findIndex((waiter) => waiter.connection === connection);
    if (index < 0) return;
    const [removed] = waiters.splice(index, 1);
    if (waiters.length === 0) this.#waiting.delete(host);
    removed!.resolve(false);
  }

  #waitForTurn(connection: Connection): Promise<boolean> {
    const host = networkOf(connection);
    return new Promise((resolve) => {
      const waiters = this.#waiting.get(host) ?? [];
      this.#waiting.set(host, waiters);
      waiters.push({ connection, resolve });
    });
  }

  /**
   * Starts the newest handshake of the host with the fewest waiting, so a flood from one host does not delay others.
   * The order is LIFO because, under overload, the oldest clients have probably timed out.
   */
  #startNext(): void {
    let shortest: [host: string, waiters: Waiter[]] | null = null;
    for (const entry of this.#waiting) {
      if (shortest === null || entry[1].length < shortest[1].length) shortest = entry;
    }
    this.#isBusy = shortest !== null;
    if (shortest === null) return;
    const [host, waiters] = shortest;
    const next = waiters.pop()!;
    if (waiters.length === 0) this.#waiting.delete(host);
    next.resolve(true);
  }
}
