/**
 * Checks whether the process of an unresponsive node still exists. The kernel accepts connections
 * for a paused process (SIGSTOP, swapping, a long GC pause), and closes them when the process
 * exits.
 *
 * @module
 */

import type { Address, Clock, Connection, Network, Timer } from "../../world/mod.ts";

/** Timeout for the host to accept the connection, in milliseconds. */
export const ACCEPT_MS = 100;
/**
 * If the timer is later than this (ms), the local process was paused and may have missed the
 * result.
 */
const LATE_MS = 20;
/** Maximum number of waits when the timer is late. */
const WAITS_MAX = 5;

/** Holds one idle TCP connection to the node. */
export class PortProbe {
  /**
   * `absent` if the connection was refused, closed or not accepted in time. In the last case it may
   * become `open`.
   */
  state: "pending" | "open" | "absent" = "pending";
  readonly #clock: Clock;
  #timer: Timer | null = null;
  #connection: Connection | null = null;
  #isClosed = false;

  /** @param options `lifeMs` is the time after which the probe closes itself. */
  constructor(address: Address, options: { clock: Clock; network: Network; lifeMs: number }) {
    const { clock, lifeMs, network } = options;
    this.#clock = clock;
    this.#awaitAccept(WAITS_MAX);
    // Do not use TLS. A paused process cannot complete a handshake, and would appear to be down.
    network.connect(address, { timeoutMs: lifeMs, isPlain: true })
      .then((connection) => this.#hold(connection, lifeMs))
      .catch(() => {})
      .finally(() => this.close());
  }

  close(): void {
    this.#isClosed = true;
    this.state = "absent";
    this.#timer?.cancel();
    this.#connection?.close();
  }

  #awaitAccept(waitsLeft: number): void {
    const dueMs = this.#clock.nowMs() + ACCEPT_MS;
    this.#timer = this.#clock.after(ACCEPT_MS, () => {
      if (waitsLeft > 1 && this.#clock.nowMs() - dueMs > LATE_MS) this.#awaitAccept(waitsLeft - 1);
      else this.state = "absent";
    });
  }

  /** Resolves when the connection closes. A node sends nothing before it receives a `hello`. */
  async #hold(connection: Connection, lifeMs: number): Promise<void> {
    this.#connection = connection;
    if (this.#isClosed) return;
    this.state = "open";
    this.#timer?.cancel();
    this.#timer = this.#clock.after(lifeMs, () => this.close());
    await connection.read(new Uint8Array(1));
  }
}
