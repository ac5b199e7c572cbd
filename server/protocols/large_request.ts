/**
 * Reserves memory for large requests. A request is copied several times for the disk and for replication, and any
 * number of clients may send one concurrently. So a large request is read only after its memory is reserved, and it
 * holds the reservation until it is handled.
 *
 * @module
 */

import type { Scheduler } from "../../world/mod.ts";
import type { MemoryPool, Reservation } from "../common/mod.ts";
import { ADMISSION_TIMEOUT_MS } from "./admission.ts";
import { type ClientConnection, WRITE_CHUNK_BYTES } from "./client_connection.ts";
import type { AcceptedClient } from "./session.ts";

/** Requests of at least this many bytes need a memory reservation. */
export const RESERVED_REQUEST_BYTES_MIN: number = 128 * 1024;
/** Requests of at least this many bytes first wait for the user's quota, and then yield before each read. */
export const LARGE_REQUEST_BYTES_MIN: number = 1024 * 1024;
/** Estimated CPU time per read of a large request, in milliseconds. A read may copy megabytes into new memory. */
const READ_MS = 0.5;

/** Owns the reservation for the large request that one connection is receiving. */
export class LargeRequest {
  readonly #pool: MemoryPool;
  readonly #scheduler: Scheduler;
  readonly #connection: ClientConnection;
  #reservation: Reservation | null = null;
  /** Number of complete chunks received. */
  #chunks = 0;

  constructor({ budgets, connection }: Pick<AcceptedClient, "budgets" | "connection">) {
    this.#pool = budgets.largeRequests;
    this.#scheduler = budgets.scheduler;
    this.#connection = connection;
  }

  /**
   * Call this before each read, with the current request's total size and the number of bytes received so far. Returns
   * `undefined` if the read can start immediately.
   *
   * @throws {UnavailableError} if the reservation times out.
   */
  begin(lengthBytes: number, receivedBytes: number): Promise<void> | undefined {
    if (lengthBytes < RESERVED_REQUEST_BYTES_MIN) return undefined;
    const connection = this.#connection, isLarge = lengthBytes >= LARGE_REQUEST_BYTES_MIN;
    if (this.#reservation === null) {
      if (isLarge) return this.#reserve(lengthBytes);
      this.#reservation = this.#pool.tryReserve(lengthBytes, connection.user, connection.holder());
      if (this.#reservation === null) return this.#reserve(lengthBytes);
      connection.expectChunk(true);
    }
    const chunks = Math.floor(receivedBytes / WRITE_CHUNK_BYTES);
    if (chunks > this.#chunks) connection.expectChunk(true);
    this.#chunks = chunks;
    return isLarge ? this.#scheduler.admit("receive", READ_MS) : undefined;
  }

  async #reserve(bytes: number): Promise<void> {
    // ⛔ Throttle before reserving. The quota may delay the next read for minutes, and the reservation would block others.
    if (bytes >= LARGE_REQUEST_BYTES_MIN) await this.#connection.awaitQuota();
    this.#reservation = await this.#connection.reserve(this.#pool, bytes, ADMISSION_TIMEOUT_MS);
    this.#connection.expectChunk(true);
    await this.#scheduler.admit("receive", READ_MS);
  }

  /** Stops the stall timer after the last byte. Needed only if {@link detachReservation} isn't called immediately. */
  stopStallTimer(): void {
    if (this.#reservation !== null) this.#connection.expectChunk(false);
  }

  /** Detaches the reservation. Returns a function to call once the request is handled, or `null` if there is none. */
  detachReservation(): (() => void) | null {
    const reservation = this.#reservation;
    if (reservation === null) return null;
    this.#reservation = null;
    this.#chunks = 0;
    this.#connection.expectChunk(false);
    return reservation.release;
  }
}
