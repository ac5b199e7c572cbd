/**
 * Reserves memory for large requests. A request is copied several times for the disk and for
 * replication, and any number of clients may send one concurrently. So each part of a large request
 * is read only after its memory is reserved, and the request holds the reservation until it is
 * handled. Memory is reserved ahead only for what the client sends in about a second, so that slow
 * clients can't hold all of it (rule Y7 in docs/internals/memory.md).
 *
 * @module
 */

import type { Scheduler } from "../../world/mod.ts";
import type { MemoryPool, Reservation } from "../common/mod.ts";
import { type ClientConnection, WRITE_CHUNK_BYTES } from "./client_connection.ts";
import type { AcceptedClient } from "./session.ts";
import { TransferWindow } from "./transfer_window.ts";

/** Requests of at least this many bytes need a memory reservation. */
export const RESERVED_REQUEST_BYTES_MIN: number = 128 * 1024;
/**
 * Requests of at least this many bytes first wait for the user's quota, and then yield before each
 * read.
 */
export const LARGE_REQUEST_BYTES_MIN: number = 1024 * 1024;
/**
 * Estimated CPU time per read of a large request, in milliseconds. A read may copy megabytes into
 * new memory.
 */
const READ_MS = 0.5;
/**
 * Maximum duration of one wait for memory, in milliseconds. It is long, because the holders may be
 * slow uploads.
 */
const WAIT_MS_MAX = 300_000;
/**
 * Progress that keeps a sender from counting as stalled while it delays only its own user, in
 * bytes.
 */
const PROGRESS_BYTES = 32 * 1024;
/** A request is buffered twice: in the read buffer, and in the pending append. */
const COPIES = 2;

/** The progress of a request that is being received. `FrameReader` implements it. */
export interface PartialRequest {
  /** The request's total size, or its maximum size if that is unknown. */
  readonly pendingBytes: number;
  /** The bytes received so far. */
  readonly bufferedBytes: number;
  /** The memory that the request may occupy after the next read. */
  readonly nextBufferBytes: number;
}

/** Owns the reservation for the large request that one connection is receiving. */
export class LargeRequest {
  readonly #pool: MemoryPool;
  readonly #scheduler: Scheduler;
  readonly #connection: ClientConnection;
  readonly #window: TransferWindow;
  #reservation: Reservation | null = null;
  #receivedBytes = 0;

  constructor(
    { budgets, clock, connection }: Pick<AcceptedClient, "budgets" | "clock" | "connection">,
  ) {
    this.#pool = budgets.largeRequests;
    this.#scheduler = budgets.scheduler;
    this.#connection = connection;
    this.#window = new TransferWindow(clock);
  }

  /** The reserved bytes. */
  get bytes(): number {
    return this.#reservation?.bytes ?? 0;
  }

  /**
   * Call this before each read. Returns `undefined` if the read can start immediately.
   *
   * @throws {UnavailableError} if the reservation times out.
   */
  begin(request: PartialRequest): Promise<void> | undefined {
    const { pendingBytes: claimBytes } = request;
    if (claimBytes < RESERVED_REQUEST_BYTES_MIN) return undefined;
    const { bufferedBytes, nextBufferBytes } = request;
    this.#recordProgress(bufferedBytes);
    if (this.bytes < Math.min(claimBytes, nextBufferBytes)) {
      // Y7: reserve ahead only what arrives soon. A fast client thereby gets its entire request in
      // one step.
      const aheadBytes = Math.max(nextBufferBytes, bufferedBytes + this.#window.bytes);
      const reserving = this.#reserve(Math.min(claimBytes, aheadBytes), claimBytes);
      if (reserving !== undefined) return this.#awaitMemory(reserving);
    }
    const isLarge = claimBytes >= LARGE_REQUEST_BYTES_MIN;
    return isLarge ? this.#scheduler.admit("receive", READ_MS) : undefined;
  }

  #recordProgress(receivedBytes: number): void {
    if (this.#reservation === null || receivedBytes <= this.#receivedBytes) return;
    const hasPassed = (stepBytes: number) =>
      Math.floor(receivedBytes / stepBytes) > Math.floor(this.#receivedBytes / stepBytes);
    if (hasPassed(PROGRESS_BYTES)) this.#connection.recordProgress();
    if (hasPassed(WRITE_CHUNK_BYTES)) this.#connection.expectChunk(true);
    this.#window.add(receivedBytes - this.#receivedBytes);
    this.#receivedBytes = receivedBytes;
  }

  #reserve(bytes: number, claimBytes: number): Promise<void> | undefined {
    const connection = this.#connection;
    const wait = { signal: connection.closed, timeoutMs: WAIT_MS_MAX };
    if (this.#reservation !== null) return this.#reservation.grow(bytes, wait);
    const claimant = { ...connection.transferClaimant(claimBytes, COPIES), claimBytes };
    const isLarge = claimBytes >= LARGE_REQUEST_BYTES_MIN;
    const immediate = isLarge ? null : this.#pool.tryReserve(bytes, claimant);
    if (immediate !== null) {
      this.#onReserved(immediate);
      return;
    }
    // Throttle before reserving. The quota may delay the next read for minutes, and the reservation
    // would block others.
    return (isLarge ? connection.awaitQuota() : Promise.resolve())
      .then(() => this.#pool.reserve(bytes, { ...claimant, ...wait }))
      .then((reservation) => this.#onReserved(reservation));
  }

  #onReserved(reservation: Reservation): void {
    this.#reservation = reservation;
    this.#connection.expectChunk(true);
  }

  async #awaitMemory(reserving: Promise<void>): Promise<void> {
    const connection = this.#connection;
    connection.expectChunk(false);
    connection.isAwaitingMemory = true;
    try {
      await reserving;
      await this.#scheduler.admit("receive", READ_MS);
    } finally {
      connection.isAwaitingMemory = false;
    }
    connection.expectChunk(this.#reservation !== null);
  }

  /**
   * Stops the stall timer after the last byte. Needed only if {@link detachReservation} isn't
   * called immediately.
   */
  stopStallTimer(): void {
    if (this.#reservation !== null) this.#connection.expectChunk(false);
  }

  /**
   * Detaches the reservation. Returns a function to call once the request is handled, or `null` if
   * there is none.
   */
  detachReservation(): (() => void) | null {
    const reservation = this.#reservation;
    if (reservation === null) return null;
    this.#recordProgress(reservation.bytes);
    this.#reservation = null;
    this.#receivedBytes = 0;
    this.#connection.expectChunk(false);
    return reservation.release;
  }
}
