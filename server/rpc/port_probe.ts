/**
 * Asks the machine of a silent node whether its process still exists. The system accepts connections for a process that
 * stands still (SIGSTOP, swapping, a long garbage collection), and closes them when it ends.
 *
 * @module
 */

import type { Address, Clock, Connection, Network, Timer } from "../../world/mod.ts";

/** How long a machine may take to accept, milliseconds. */
export const ACCEPT_MS = 100;
/** If a timer is later than this, this process has stood still itself, and may not have seen the answer; milliseconds. */
const LATE_MS = 20;
/** Then it waits again, so many times. */
const WAITS_MAX = 5;

/** One connection, on which nothing is sent. */
export class PortProbe {
  /** `absent`: the connection was refused, has ended, or is not accepted in time. It may still become `open`. */
  state: "asked" | "open" | "absent" = "asked";
  readonly #clock: Clock;
  #timer: Timer | null = null;
  #connection: Connection | null = null;
  #isClosed = false;

  /** @param parts `lifeMs`: it closes itself after so long. */
  constructor(address: Address, parts: { clock: Clock; network: Network; lifeMs: number }) {
    const { clock, lifeMs, network } = parts;
    this.#clock = clock;
    this.#awaitAccept(WAITS_MAX);
    // ⛔ Without TLS: a process that stands still answers no handshake, and would count as gone.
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

  /** Resolves when the connection has ended. A node sends nothing before it is greeted. */
  async #hold(connection: Connection, lifeMs: number): Promise<void> {
    this.#connection = connection;
    if (this.#isClosed) return;
    this.state = "open";
    this.#timer?.cancel();
    this.#timer = this.#clock.after(lifeMs, () => this.close());
    await connection.read(new Uint8Array(1));
  }
}
