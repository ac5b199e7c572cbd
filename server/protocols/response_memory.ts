/**
 * Sizes and reserves the responses that carry records, for all protocols.
 *
 * Such a response never waits for memory. If memory is short, it contains fewer records instead,
 * and the responses to slow clients shrink first (rule Y7 in docs/internals/memory.md).
 *
 * @module
 */

import type { Claimant, Holder, MemoryPool, Reservation } from "../common/mod.ts";
import type { ClientConnection } from "./client_connection.ts";
import type { AcceptedClient } from "./session.ts";
import { TransferWindow } from "./transfer_window.ts";

/**
 * Size limit of a read without a reservation, in bytes. The connection limit bounds the total of
 * such reads.
 */
export const UNRESERVED_READ_BYTES: number = 16 * 1024;
/**
 * Fraction of the pool that any client may fill. Y7: beyond it, a client gets at most its transfer
 * window.
 */
const UNCONDITIONAL_FRACTION = 1 / 3;
/** An owner with less than this fraction of the pool available is short of memory. */
const SHORTAGE_FRACTION = 1 / 8;

/**
 * Holds the memory reservation for the response that one connection is preparing. Reserve before
 * each read of records. Merely checking for free memory isn't enough: thousands of long polls can
 * wake up at once, and all would pass the check.
 */
export class ResponseMemory {
  readonly #pool: MemoryPool;
  readonly #connection: ClientConnection;
  readonly #window: TransferWindow;
  #holder: Holder | null = null;
  #reservation: Reservation | null = null;

  constructor(
    { budgets, clock, connection }: Pick<AcceptedClient, "budgets" | "clock" | "connection">,
  ) {
    this.#pool = budgets.responses;
    this.#connection = connection;
    this.#window = new TransferWindow(clock);
  }

  /** The reserved bytes. */
  get bytes(): number {
    return this.#reservation?.bytes ?? 0;
  }

  /** Returns how many of `wantedBytes` a read may return now. It reserves nothing. */
  limitOf(wantedBytes: number): number {
    const pool = this.#pool;
    const heldBytes = this.bytes;
    const spareBytes = UNCONDITIONAL_FRACTION * pool.capacityBytes - pool.usedBytes + heldBytes;
    const bytesMin = Math.max(UNRESERVED_READ_BYTES, heldBytes, Math.floor(spareBytes));
    if (wantedBytes <= bytesMin) return wantedBytes;
    const claimant = this.#claimant();
    const availableBytes = pool.availableBytes(claimant) + heldBytes;
    if (availableBytes < SHORTAGE_FRACTION * pool.capacityBytes) pool.onShortage(claimant);
    const fairBytes = Math.floor(availableBytes / 2);
    return Math.max(bytesMin, Math.min(wantedBytes, fairBytes, this.#window.bytes));
  }

  /** Grows the reservation toward `wantedBytes`, and returns the read's size limit. */
  reserve(wantedBytes: number): number {
    const bytes = this.limitOf(wantedBytes);
    if (bytes <= Math.max(this.bytes, UNRESERVED_READ_BYTES)) return bytes;
    if (this.#reservation === null) this.#reservation = this.#pool.charge(bytes, this.#claimant());
    else this.#reservation.resize(bytes);
    return bytes;
  }

  /** Releases the part of the reservation that exceeds `bytes`. */
  shrink(bytes: number): void {
    if (bytes <= UNRESERVED_READ_BYTES) this.detach()?.release();
    else if (bytes < this.bytes) this.#reservation!.resize(bytes);
  }

  /**
   * Sets the reservation to the size of the response's buffers, which may be up to twice the size
   * of its records.
   */
  settle(bufferBytes: number): void {
    this.shrink(bufferBytes);
    if (bufferBytes > this.bytes) this.#reservation?.resize(bufferBytes);
  }

  /** Records that a response is being sent. A client that soon asks for more has consumed it. */
  countSent(lengthBytes: number): void {
    this.#window.add(lengthBytes);
  }

  /** Transfers the reservation to the caller. */
  detach(): Reservation | null {
    const reservation = this.#reservation;
    this.#reservation = null;
    return reservation;
  }

  #claimant(): Claimant {
    if (this.#holder === null) {
      // Only a blocked write is a stall. A healthy stream holds its reservation for hours.
      const holder = this.#connection.holder();
      this.#holder = { ...holder, stalledMs: () => holder.stalledMs(0, true) };
    }
    return { owner: this.#connection.user, holder: this.#holder };
  }
}
