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
const REST_MS_MAX = 20;
/**
 * Time after which the next handshake may start even if the current one is incomplete, in milliseconds. The current
 * one is then waiting for its client, and uses no CPU.
 */
const TURN_MS_MAX = 50;

interface Waiting {
  connection: Connection;
  /** Resolves with `false` if the connection was closed while it waited. */
  resolve: (isNext: boolean) => void;
}

/** Runs the TLS handshakes of all of a process's listeners, one at a time. */
export class HandshakeQueue {
  /** Waiting connections by host, oldest first. */
  readonly #waiting: Map<string, Waiting[]> = new Map();
  #isBusy = false;

  /** Calls `perform` when the connection is selected. Returns false if the connection was closed before that. */
  async run(connection: Connection, perform: () => Promise<void>): Promise<boolean> {
    if (this.#isBusy && !await this.#turn(connection)) return false;
    this.#isBusy = true;
    const handshake = perform();
    this.#endTurnAfter(handshake);
    await handshake;
    return true;
  }

  async #endTurnAfter(handshake: Promise<void>): Promise<void> {
    const startMs = performance.now();
    const { promise: late, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, TURN_MS_MAX);
    await Promise.race([handshake, late]).catch(() => {});
    clearTimeout(timer);
    const tookMs = performance.now() - startMs;
    setTimeout(() => this.#next(), Math.min(tookMs, REST_MS_MAX));
  }

  /** Removes a closed connection. Does nothing if it is not in the queue. */
  leave(connection: Connection): void {
    const host = networkOf(connection);
    const ofHost = this.#waiting.get(host) ?? [];
    const index = ofHost.findIndex((waiting) => waiting.connection === connection);
    if (index < 0) return;
    const [left] = ofHost.splice(index, 1);
    if (ofHost.length === 0) this.#waiting.delete(host);
    left!.resolve(false);
  }

  #turn(connection: Connection): Promise<boolean> {
    const host = networkOf(connection);
    return new Promise((resolve) => {
      const ofHost = this.#waiting.get(host) ?? [];
      this.#waiting.set(host, ofHost);
      ofHost.push({ connection, resolve });
    });
  }

  /**
   * Starts the newest handshake of the host with the fewest waiting, so a flood from one host does not delay others.
   * The order is LIFO because, under overload, the oldest clients have probably timed out.
   */
  #next(): void {
    let fewest: [host: string, ofHost: Waiting[]] | null = null;
    for (const entry of this.#waiting) {
      if (fewest === null || entry[1].length < fewest[1].length) fewest = entry;
    }
    this.#isBusy = fewest !== null;
    if (fewest === null) return;
    const [host, ofHost] = fewest;
    const next = ofHost.pop()!;
    if (ofHost.length === 0) this.#waiting.delete(host);
    next.resolve(true);
  }
}
