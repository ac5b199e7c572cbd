/**
 * Admits the bytes of requests. Each request is held several times on its way to the disk and to other nodes, and clients
 * may begin any number at once. So a large one is read only after memory is reserved, and keeps that until it is handled.
 *
 * @module
 */

import type { Scheduler } from "../../world/mod.ts";
import type { MemoryPool, Reservation } from "../common/mod.ts";
import { ADMISSION_TIMEOUT_MS } from "./admission.ts";
import { type ClientConnection, PIECE_BYTES } from "./client_connection.ts";
import type { AcceptedClient, SessionBudgets } from "./session.ts";

/** Shorter requests need no reservation, in bytes. */
export const RESERVED_REQUEST_BYTES_MIN: number = 128 * 1024;
/** Requests of this length wait for their user's quota, and for a turn before each read, in bytes. */
export const LONG_REQUEST_BYTES_MIN: number = 1024 * 1024;
/** Estimate for a read of a long request, in milliseconds. It may copy megabytes into new memory. */
const READ_MS = 0.5;

/** The large request that one connection is sending. */
export class LongRequest {
  readonly #pool: MemoryPool;
  readonly #turns: Scheduler;
  readonly #awaitQuota: () => Promise<void>;
  readonly #connection: ClientConnection;
  #reservation: Reservation | null = null;
  /** Number of whole pieces that have arrived. */
  #pieces = 0;

  constructor(
    budgets: Pick<SessionBudgets, "turns" | "longRequests">,
    { awaitQuota, connection }: Pick<AcceptedClient, "awaitQuota" | "connection">,
  ) {
    this.#pool = budgets.longRequests;
    this.#turns = budgets.turns;
    this.#awaitQuota = awaitQuota;
    this.#connection = connection;
  }

  /**
   * Call this before each read, with the length of the request that has begun, and the part of it that has arrived.
   * `undefined`: read on.
   *
   * @throws {UnavailableError} if there is no memory in time.
   */
  begin(lengthBytes: number, receivedBytes: number): Promise<void> | undefined {
    if (lengthBytes < RESERVED_REQUEST_BYTES_MIN) return undefined;
    const connection = this.#connection, isLong = lengthBytes >= LONG_REQUEST_BYTES_MIN;
    if (this.#reservation === null) {
      if (isLong) return this.#reserve(lengthBytes);
      this.#reservation = this.#pool.tryReserve(lengthBytes, connection.user, connection.holder());
      if (this.#reservation === null) return this.#reserve(lengthBytes);
      connection.expectChunk(true);
    }
    const pieces = Math.floor(receivedBytes / PIECE_BYTES);
    if (pieces > this.#pieces) connection.expectChunk(true);
    this.#pieces = pieces;
    return isLong ? this.#turns.admit("receive", READ_MS) : undefined;
  }

  async #reserve(bytes: number): Promise<void> {
    // ⛔ Before the reservation: the quota may delay the next read for minutes, and others would wait as long.
    if (bytes >= LONG_REQUEST_BYTES_MIN) await this.#awaitQuota();
    this.#reservation = await this.#connection.reserve(this.#pool, bytes, ADMISSION_TIMEOUT_MS);
    this.#connection.expectChunk(true);
    await this.#turns.admit("receive", READ_MS);
  }

  /** The last byte has arrived. Only for a caller that calls {@link arrived} later than that. */
  received(): void {
    if (this.#reservation !== null) this.#connection.expectChunk(false);
  }

  /** The request has arrived. Returns the function to call when it is handled; `null`: it has no reservation. */
  arrived(): (() => void) | null {
    const reservation = this.#reservation;
    if (reservation === null) return null;
    this.#reservation = null;
    this.#pieces = 0;
    this.#connection.expectChunk(false);
    return reservation.release;
  }
}
