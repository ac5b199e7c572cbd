/**
 * Reserves memory for messages that exceed a read's size limit. Such a message is always read
 * completely, and its size is known only afterwards. If no memory is available, the reader discards
 * the result, waits, and reads again.
 *
 * @module
 */

import {
  type MemoryPool,
  READ_BYTES_MAX,
  REQUEST_TIMEOUT_MS,
  type Reservation,
  UnavailableError,
} from "../common/mod.ts";
import type { Entries } from "../replication/mod.ts";
import { tryReserveSpare } from "./buffer_budget.ts";
import type { ClientConnection } from "./client_connection.ts";
import type { AcceptedClient } from "./session.ts";
import { WINDOW_BYTES_MIN } from "./transfer_window.ts";

/** Records whose `release` also releases their reservation, if they have one. */
export type Admitted<Result> = Result & {
  /** The parts of `release`, for a caller that copies the records. */
  readonly held?: { readonly reservation: Reservation; readonly releaseBuffer: Entries["release"] };
};

/** A read that may return a large message. */
export interface LargeRead<Result> {
  /**
   * @param isRetry Whether memory is already reserved. If so, the read must not wait for new
   * messages.
   */
  readonly read: (isRetry: boolean) => Promise<Result>;
  /** Returns the memory to reserve for a result, in bytes, or 0 if the result is small. */
  readonly bytesOf: (result: Result) => number;
  /** Rolls back a read whose result is discarded. */
  readonly discard: (result: Result) => void;
  /** Maximum time to wait for memory, in milliseconds. */
  readonly timeoutMs: number;
}

/** Reserves memory for the large messages of one connection. The connection reads one at a time. */
export class LargeMessages {
  readonly #pool: MemoryPool;
  readonly #connectionPool: MemoryPool;
  readonly #connection: ClientConnection;
  readonly #onWait: () => void;
  /** Size of the last result if it was large, else 0. It is the estimate for the next result. */
  #lastBytes = 0;
  #waits: AbortController | null = null;

  /** @param onWait Called before each wait for memory. */
  constructor(
    { budgets, connection }: Pick<AcceptedClient, "budgets" | "connection">,
    onWait: () => void = () => {},
  ) {
    this.#onWait = onWait;
    this.#pool = budgets.largeMessages;
    this.#connectionPool = budgets.memory.pool("connections");
    this.#connection = connection;
  }

  /**
   * Reads stored records.
   *
   * @param coveredBytes The size that the caller's own reservation covers.
   * @throws {UnavailableError} if the reservation times out.
   */
  read<Result extends Entries>(
    read: () => Promise<Result>,
    coveredBytes: number = Infinity,
  ): Promise<Admitted<Result>> {
    const bytesOf = (found: Entries) => largeBytesOf(found, coveredBytes);
    const retry = async () => {
      const bytes = this.#lastBytes;
      this.#lastBytes = 0; // after a timeout, the next call measures its own result
      const large = { read, bytesOf, discard, timeoutMs: REQUEST_TIMEOUT_MS };
      const { reservation, result } = await this.retry(large, bytes);
      this.#lastBytes = reservation?.bytes ?? 0;
      return withReservation(result, reservation);
    };
    if (this.#lastBytes > Math.min(coveredBytes, READ_BYTES_MAX)) return retry();
    return read().then((found) => {
      this.#lastBytes = bytesOf(found);
      return this.tryAdmit(found, coveredBytes) ?? retry();
    });
  }

  /**
   * Reserves memory for `found` without waiting. If none is available, releases the records and
   * returns `null`.
   */
  tryAdmit<Result extends Entries>(
    found: Result,
    coveredBytes: number = Infinity,
  ): Admitted<Result> | null {
    const bytes = largeBytesOf(found, coveredBytes);
    if (bytes === 0) return found;
    const reservation = this.tryReserve(bytes);
    if (reservation !== null) return withReservation(found, reservation);
    discard(found);
    return null;
  }

  /** Returns `null` if the caller would have to wait. */
  tryReserve(bytes: number): Reservation | null {
    const claimant = this.#connection.transferClaimant(bytes);
    // An ordinary batch that exceeds a shrunk response competes with large messages only as a last
    // resort.
    const spare = bytes > READ_BYTES_MAX
      ? null
      : tryReserveSpare(this.#connectionPool, bytes, { ...claimant, trafficClass: 0 });
    return spare ?? this.#pool.tryReserve(bytes, claimant);
  }

  /**
   * Waits until `bytes` of memory are reserved, and repeats a read whose result was discarded for
   * lack of memory. Returns the new result and its reservation, which is `null` if the result is
   * too small to need one.
   *
   * @throws {UnavailableError} if the reservation times out.
   */
  async retry<Result>(
    large: LargeRead<Result>,
    bytes: number,
  ): Promise<{ result: Result; reservation: Reservation | null }> {
    for (let neededBytes = bytes;;) {
      const held = this.tryReserve(neededBytes) ?? await this.#wait(neededBytes, large.timeoutMs);
      // A separate function, so that a discarded result isn't retained during the next wait.
      const outcome = await this.#readWith(large, held);
      if (typeof outcome !== "number") return outcome;
      neededBytes = outcome;
    }
  }

  /**
   * Rejects the reads that wait for memory. Otherwise each request could leave one behind in the
   * pool's queue.
   */
  cancelWaits(): void {
    this.#waits?.abort(new UnavailableError("the request has ended"));
    this.#waits = null;
  }

  #wait(bytes: number, timeoutMs: number): Promise<Reservation> {
    this.#onWait();
    const claimant = this.#connection.transferClaimant(bytes);
    this.#waits ??= new AbortController();
    const signal = AbortSignal.any([this.#connection.closed, this.#waits.signal]);
    return this.#pool.reserve(bytes, { ...claimant, signal, timeoutMs });
  }

  /** Reads with a reservation. If the result doesn't fit, discards it and returns its size. */
  async #readWith<Result>(large: LargeRead<Result>, held: Reservation) {
    const result = await large.read(true).catch((error) => {
      held.release();
      throw error;
    });
    const bytes = large.bytesOf(result);
    if (bytes > 0 && bytes <= held.bytes) {
      held.resize(bytes);
      return { result, reservation: held };
    }
    held.release();
    if (bytes === 0) return { result, reservation: null };
    const reservation = this.tryReserve(bytes);
    if (reservation !== null) return { result, reservation };
    large.discard(result);
    return bytes;
  }
}

function largeBytesOf({ bytes }: Entries, coveredBytes: number): number {
  const bytesMax = Math.min(READ_BYTES_MAX, Math.max(WINDOW_BYTES_MIN, coveredBytes));
  return bytes.length > bytesMax ? bytes.length : 0;
}

function discard(found: Entries): void {
  found.release?.();
}

function withReservation<Result extends Entries>(
  found: Result,
  held: Reservation | null,
): Admitted<Result> {
  if (held === null) return found;
  const release = () => {
    found.release?.();
    held.release();
  };
  return { ...found, release, held: { reservation: held, releaseBuffer: found.release } };
}
