/**
 * Schedules TLS handshakes. Each one costs at least a millisecond of CPU time, even if the client
 * never completes it. Without this queue, a flood of handshakes would starve established
 * connections.
 *
 * @module
 */

import { networkOf } from "../accept.ts";
import type { Clock } from "../clock.ts";
import type { Connection } from "../network.ts";
import { RealClock } from "./clock.ts";

/**
 * Maximum pause after a group of TLS handshakes, in milliseconds. The queue pauses for as long as
 * the last handshake took, to leave time for established connections. The cap matters if that
 * handshake seemed long only because the process was suspended.
 */
const PAUSE_MS_MAX = 20;
/**
 * Time after which the next handshake may start even if the current one is incomplete, in
 * milliseconds. The current one is then waiting for its client, and uses no CPU.
 */
const EXCLUSIVE_MS_MAX = 50;
/**
 * TLS handshakes start in groups (*rounds*), on a timer. A round has one handshake, plus one for
 * each `LATE_MS_PER_HANDSHAKE` by which the timer fired late, up to `ROUND_SIZE_MAX`. Timers are
 * late on a busy node. With one handshake per round, it would be too slow for the many clients that
 * reconnect after another node has stopped.
 */
const LATE_MS_PER_HANDSHAKE = 2;
/** Maximum number of handshakes in a round. */
const ROUND_SIZE_MAX = 8;

interface Waiter {
  connection: Connection;
  /** Resolves with `false` if the connection was closed while it waited. */
  resolve: (isNext: boolean) => void;
}

/**
 * Runs the TLS handshakes of all of a process's listeners, in rounds. An idle node runs one at a
 * time.
 */
export class HandshakeQueue {
  /** Waiting connections by host, oldest first. */
  readonly #waiting: Map<string, Waiter[]> = new Map();
  #isBusy = false;
  /** The number of handshakes that the current round waits for. */
  #runningCount = 0;
  readonly #clock: Pick<Clock, "after" | "nowMs">;

  constructor(clock: Pick<Clock, "after" | "nowMs"> = new RealClock()) {
    this.#clock = clock;
  }

  /**
   * Calls `perform` when the connection is selected. Returns false if the connection was closed
   * before that.
   */
  async run(connection: Connection, perform: () => Promise<void>): Promise<boolean> {
    if (this.#isBusy && !await this.#waitForTurn(connection)) return false;
    this.#isBusy = true;
    const handshake = perform();
    this.#endTurnAfter(handshake);
    await handshake;
    return true;
  }

  async #endTurnAfter(handshake: Promise<void>): Promise<void> {
    const startMs = this.#clock.nowMs();
    this.#runningCount++;
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = this.#clock.after(EXCLUSIVE_MS_MAX, resolve);
    await Promise.race([handshake, timeout]).catch(() => {});
    timer.cancel();
    if (--this.#runningCount > 0) return;
    const endMs = this.#clock.nowMs();
    const pauseMs = Math.min(endMs - startMs, PAUSE_MS_MAX);
    this.#clock.after(pauseMs, () => this.#startRound(this.#clock.nowMs() - endMs - pauseMs));
  }

  #startRound(lateMs: number): void {
    const size = 1 + Math.floor(Math.max(0, lateMs) / LATE_MS_PER_HANDSHAKE);
    this.#isBusy = this.#waiting.size > 0;
    for (let left = Math.min(size, ROUND_SIZE_MAX); left > 0; left--) this.#startNext();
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
   * Starts the newest handshake of the host with the fewest waiting, so a flood from one host does
   * not delay others. The order is LIFO because, under overload, the oldest clients have probably
   * timed out.
   */
  #startNext(): void {
    let shortest: [host: string, waiters: Waiter[]] | null = null;
    for (const entry of this.#waiting) {
      if (shortest === null || entry[1].length < shortest[1].length) shortest = entry;
    }
    if (shortest === null) return;
    const [host, waiters] = shortest;
    const next = waiters.pop()!;
    if (waiters.length === 0) this.#waiting.delete(host);
    next.resolve(true);
  }
}
