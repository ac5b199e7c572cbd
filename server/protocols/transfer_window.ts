/**
 * Estimates how many bytes a client transfers in about a second, which is called its *window*. When
 * memory is scarce, the node reserves at most one window for a client's request or response. A slow
 * client therefore can't hold much memory for a long time. Like TCP's slow start (RFC 5681), the
 * window at most doubles with each transfer.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";

/** The window of a new or slow client, in bytes. It fits into a socket's buffer. */
export const WINDOW_BYTES_MIN: number = 128 * 1024;
/** Time in which the weight of transferred bytes halves, in milliseconds. */
const HALF_LIFE_MS = 1000;

/** The window of one direction of one connection. */
export class TransferWindow {
  readonly #clock: Clock;
  /** The transferred bytes, exponentially decayed up to `#updatedMs`. */
  #recentBytes = 0;
  #updatedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get bytes(): number {
    this.#decay();
    return WINDOW_BYTES_MIN + Math.floor(this.#recentBytes);
  }

  /** Records a transfer. */
  add(bytes: number): void {
    const countedBytes = Math.min(bytes, this.bytes);
    this.#recentBytes += countedBytes;
  }

  #decay(): void {
    const nowMs = this.#clock.nowMs();
    if (this.#recentBytes > 0) this.#recentBytes /= 2 ** ((nowMs - this.#updatedMs) / HALF_LIFE_MS);
    this.#updatedMs = nowMs;
  }
}
