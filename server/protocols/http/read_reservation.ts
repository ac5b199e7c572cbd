/**
 * Response memory for requests that alternate between reading and waiting: batch fetches and live streams.
 *
 * @module
 */

import { untilAborted } from "../../../world/mod.ts";
import type { AcceptedClient, BufferBudget } from "../mod.ts";

/** Size limit of a read without a reservation, in bytes. The connection limit bounds the total of such reads. */
export const UNRESERVED_READ_BYTES: number = 16 * 1024;

/**
 * Owns one request's part of the response budget. ⛔ Reserve before each read: thousands of waiting requests can wake up
 * simultaneously, and all would pass a check that reserves nothing. Shrink before each wait, so that idle requests don't
 * starve active ones.
 */
export class ReadReservation {
  readonly #budget: BufferBudget;
  readonly #closed: AbortSignal;
  #bytes = 0;

  /** @param closed Aborts when the response is sent or dropped. The reservation is then released. */
  constructor({ budgets, guard }: Pick<AcceptedClient, "budgets" | "guard">, closed: AbortSignal) {
    this.#budget = budgets.responses;
    this.#closed = closed;
    guard.detach(untilAborted([closed]).then(() => this.shrink(0)));
  }

  /** Grows the reservation to `bytes` without waiting. Returns the read's size limit, which is small if that fails. */
  reserve(bytes: number): number {
    if (bytes <= Math.max(this.#bytes, UNRESERVED_READ_BYTES)) return bytes;
    if (this.#closed.aborted || !this.#budget.take(bytes - this.#bytes)) {
      return UNRESERVED_READ_BYTES;
    }
    return this.#bytes = bytes;
  }

  /** Releases the part of the reservation that exceeds `bytes`. */
  shrink(bytes: number): void {
    if (bytes >= this.#bytes) return;
    this.#budget.give(this.#bytes - bytes);
    this.#bytes = bytes;
  }
}
