/**
 * Raises the limit of unsent bytes for a bounded number of sockets.
 *
 * The kernel normally buffers 256 KiB of unsent data per socket. A larger response needs several
 * system calls, and the node waits between them. If the kernel accepts the entire response, the
 * node can already read the next one. The number of such sockets must be bounded, because a client
 * that stops reading pins the data in kernel memory.
 *
 * @module
 */

import type { Clock } from "../world/mod.ts";

/** Default limit of unsent bytes per socket (UNSENT_BYTES_MAX in sockets.c). */
export const UNSENT_BYTES_MAX: number = 256 * 1024;
/** Raised limit of unsent bytes per socket. */
export const LARGE_UNSENT_BYTES_MAX: number = 2 * 1024 * 1024;
/** Maximum number of sockets with the raised limit. */
export const LARGE_SENDS_MAX = 16;
/**
 * Approximate time for which the kernel retains a closed socket's data if the peer doesn't read, in
 * milliseconds.
 */
export const CLOSED_LINGER_MS = 300_000;

/** Tracks the sockets that have the raised limit. The reactor owns the process's only instance. */
export class LargeSends {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #unsentBytesOf: (fd: number) => number;
  /** Open sockets that may still exceed the default limit. */
  readonly #open: Set<number> = new Set();
  /** Close times of sockets that exceeded the default limit when they were closed, oldest first. */
  readonly #closedMs: number[] = [];

  constructor(clock: Pick<Clock, "nowMs">, unsentBytesOf: (fd: number) => number) {
    this.#clock = clock;
    this.#unsentBytesOf = unsentBytesOf;
  }

  /**
   * Returns whether the socket may buffer up to {@link LARGE_UNSENT_BYTES_MAX}, and reserves a slot
   * if so.
   */
  allows(fd: number): boolean {
    if (this.#open.has(fd)) return true;
    if (this.#isFull) this.#releaseDrained();
    if (this.#isFull) return false;
    this.#open.add(fd);
    return true;
  }

  /** Must be called before a socket is closed. */
  recordClose(fd: number): void {
    if (this.#open.delete(fd) && this.#exceedsDefault(fd)) this.#closedMs.push(this.#clock.nowMs());
  }

  get #isFull(): boolean {
    return this.#open.size + this.#closedMs.length === LARGE_SENDS_MAX;
  }

  #releaseDrained(): void {
    for (const fd of this.#open) if (!this.#exceedsDefault(fd)) this.#open.delete(fd);
    const cutoffMs = this.#clock.nowMs() - CLOSED_LINGER_MS;
    while ((this.#closedMs[0] ?? Infinity) <= cutoffMs) this.#closedMs.shift();
  }

  #exceedsDefault(fd: number): boolean {
    return this.#unsentBytesOf(fd) > UNSENT_BYTES_MAX;
  }
}
