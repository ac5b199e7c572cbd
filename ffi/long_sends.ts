/**
 * Lets a few sockets hold more unsent bytes than the others (DECISIONS.md, 75).
 *
 * The system takes 256 KiB beyond what it can send at once. A longer response needs several calls, and the node waits between
 * them. If the system takes all of it, the node can read the next one meanwhile. ⛔ But a client that reads nothing leaves it
 * all in the system's memory, so the number of such sockets has a bound.
 *
 * @module
 */

import type { Clock } from "../world/mod.ts";

/** What any socket may hold (UNSENT_BYTES_MAX in sockets.c). */
export const UNSENT_BYTES_MAX: number = 256 * 1024;
/** What a few may hold. */
export const LONG_UNSENT_BYTES_MAX: number = 2 * 1024 * 1024;
/** Their number. */
export const LONG_SENDS_MAX = 16;
/** About so long the system keeps the bytes of a closed socket whose other side takes none, milliseconds. */
export const CLOSED_KEPT_MS = 300_000;

/** One per process. */
export class LongSends {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #unsentBytesOf: (fd: number) => number;
  /** Sockets that may still hold more than the others. */
  readonly #open: Set<number> = new Set();
  /** When others were closed that did, the oldest first. */
  readonly #closedMs: number[] = [];

  constructor(clock: Pick<Clock, "nowMs">, unsentBytesOf: (fd: number) => number) {
    this.#clock = clock;
    this.#unsentBytesOf = unsentBytesOf;
  }

  /** Whether the socket may be filled up to {@link LONG_UNSENT_BYTES_MAX} now. */
  allows(fd: number): boolean {
    if (this.#open.has(fd)) return true;
    if (this.#isFull) this.#forgetSent();
    if (this.#isFull) return false;
    this.#open.add(fd);
    return true;
  }

  /** Call it before a socket is closed. */
  recordClose(fd: number): void {
    if (this.#open.delete(fd) && this.#holdsMore(fd)) this.#closedMs.push(this.#clock.nowMs());
  }

  get #isFull(): boolean {
    return this.#open.size + this.#closedMs.length === LONG_SENDS_MAX;
  }

  #forgetSent(): void {
    for (const fd of this.#open) if (!this.#holdsMore(fd)) this.#open.delete(fd);
    const oldMs = this.#clock.nowMs() - CLOSED_KEPT_MS;
    while ((this.#closedMs[0] ?? Infinity) <= oldMs) this.#closedMs.shift();
  }

  #holdsMore(fd: number): boolean {
    return this.#unsentBytesOf(fd) > UNSENT_BYTES_MAX;
  }
}
