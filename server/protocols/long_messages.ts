/**
 * Admits messages that are longer than the limit of their read. Such a message is always read whole, and its size is
 * known only afterwards. So a read that finds no memory drops its result, waits, and reads again.
 *
 * @module
 */

import {
  type MemoryPool,
  READ_BYTES_MAX,
  REQUEST_TIMEOUT_MS,
  type Reservation,
} from "../common/mod.ts";
import type { Entries } from "../replication/mod.ts";
import type { ClientConnection } from "./client_connection.ts";

/** A read whose result may be long. */
export interface LongRead<Result> {
  /** @param isRetry Memory is reserved for the result, so the read must not wait for new messages. */
  readonly read: (isRetry: boolean) => Promise<Result>;
  /** The memory to reserve for a result, in bytes. 0: it is short. */
  readonly bytesOf: (result: Result) => number;
  /** Undoes a read whose result is dropped. */
  readonly discard: (result: Result) => void;
  /** Maximum time to wait for memory, in milliseconds. */
  readonly timeoutMs: number;
}

/** The long messages of one connection. It reads one at a time. */
export class LongMessages {
  readonly #pool: MemoryPool;
  readonly #connection: ClientConnection;
  /** Size of the last result if it was long, else 0. The next one is probably as long. */
  #lastBytes = 0;

  constructor(pool: MemoryPool, connection: ClientConnection) {
    this.#pool = pool;
    this.#connection = connection;
  }

  /**
   * Returns stored records. Their `release` also frees the memory.
   *
   * @throws {UnavailableError} if there is no memory in time.
   */
  read<Found extends Entries>(read: () => Promise<Found>): Promise<Found> {
    const retry = async () => {
      const bytes = this.#lastBytes;
      this.#lastBytes = 0; // after a timeout, the next call measures its own result
      const long = { read, bytesOf: longBytesOf, discard, timeoutMs: REQUEST_TIMEOUT_MS };
      const { reservation, result } = await this.retry(long, bytes);
      this.#lastBytes = reservation?.bytes ?? 0;
      return withReservation(result, reservation);
    };
    if (this.#lastBytes > 0) return retry();
    return read().then((found) => {
      if (longBytesOf(found) === 0) return found;
      this.#lastBytes = longBytesOf(found);
      return this.fitting(found) ?? retry();
    });
  }

  /** For a caller that must not wait. Releases the records and returns `null` if there is no memory. */
  fitting<Found extends Entries>(found: Found): Found | null {
    if (longBytesOf(found) === 0) return found;
    const reservation = this.tryReserve(longBytesOf(found));
    if (reservation !== null) return withReservation(found, reservation);
    discard(found);
    return null;
  }

  /** Returns `null` if the caller would have to wait. */
  tryReserve(bytes: number): Reservation | null {
    return this.#pool.tryReserve(bytes, this.#connection.user, this.#connection.holder());
  }

  /**
   * Waits for `bytes` of memory, and reads again. The reservation is `null` if the result is short this time.
   *
   * @throws {UnavailableError} if there is no memory in time.
   */
  async retry<Result>(
    long: LongRead<Result>,
    bytes: number,
  ): Promise<{ result: Result; reservation: Reservation | null }> {
    for (let neededBytes = bytes;;) {
      const held = await this.#connection.reserve(this.#pool, neededBytes, long.timeoutMs);
      // In a function of its own: a dropped result must not stay referenced during the next wait.
      const outcome = await this.#readWith(long, held);
      if (typeof outcome !== "number") return outcome;
      neededBytes = outcome;
    }
  }

  /** Returns the size of the result if it doesn't fit. */
  async #readWith<Result>(long: LongRead<Result>, held: Reservation) {
    const result = await long.read(true).catch((error) => {
      held.release();
      throw error;
    });
    const bytes = long.bytesOf(result);
    if (bytes > 0 && bytes <= held.bytes) {
      held.resize(bytes);
      return { result, reservation: held };
    }
    held.release();
    if (bytes === 0) return { result, reservation: null };
    const reservation = this.tryReserve(bytes);
    if (reservation !== null) return { result, reservation };
    long.discard(result);
    return bytes;
  }
}

function longBytesOf({ bytes }: Entries): number {
  return bytes.length > READ_BYTES_MAX ? bytes.length : 0;
}

function discard(found: Entries): void {
  found.release?.();
}

function withReservation<Found extends Entries>(found: Found, held: Reservation | null): Found {
  if (held === null) return found;
  const release = () => {
    found.release?.();
    held.release();
  };
  return { ...found, release };
}
