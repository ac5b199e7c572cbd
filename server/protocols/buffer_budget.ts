/**
 * Optional uses of the `connections` pool, such as read buffers that are retained for the next
 * large frame. Nothing waits for this pool.
 *
 * @module
 */

import type { Claimant, MemoryPool, Reservation } from "../common/mod.ts";

/** Fraction of the pool that reservations leave free, because session buffers grow without one. */
const HEADROOM_FRACTION = 1 / 4;
/**
 * Maximum size of the read buffer that one connection keeps between requests: a fraction of the
 * budget for all connections, clamped to these bounds. The upper bound fits a full request of a
 * default Kafka producer, which is slightly larger than 1 MiB.
 */
const RETAINED = { fraction: 1 / 16, bytesMin: 512 * 1024, bytesMax: 2 * 1024 * 1024 } as const;

/**
 * Reserves memory in the `connections` pool that the session buffers don't need. Returns `null` if
 * there is none.
 */
export function tryReserveSpare(
  pool: MemoryPool,
  bytes: number,
  claimant: Claimant,
): Reservation | null {
  const spareBytes = pool.availableBytes(claimant) - HEADROOM_FRACTION * pool.capacityBytes;
  if (bytes <= spareBytes) return pool.charge(bytes, claimant);
  pool.onShortage(claimant);
  return null;
}

/** A non-blocking byte budget. */
export class BufferBudget {
  /** Maximum size of one buffer. */
  readonly bufferBytesMax: number;
  #leftBytes: number;

  constructor(totalBytes: number) {
    this.#leftBytes = totalBytes;
    const { bytesMax, bytesMin, fraction } = RETAINED;
    this.bufferBytesMax = Math.min(bytesMax, Math.max(bytesMin, fraction * totalBytes));
  }

  take(bytes: number): boolean {
    if (bytes > this.#leftBytes) return false;
    this.#leftBytes -= bytes;
    return true;
  }

  give(bytes: number): void {
    this.#leftBytes += bytes;
  }
}

/** Tracks how much of a budget one connection's buffer uses. */
export class RetainedBuffer {
  readonly #budget: BufferBudget;
  #bytes = 0;

  constructor(budget: BufferBudget) {
    this.#budget = budget;
  }

  /**
   * Reserves budget for an empty buffer of this size. Returns false if the buffer must be dropped.
   */
  mayRetain(bytes: number): boolean {
    if (bytes <= this.#bytes) return true;
    if (bytes <= this.#budget.bufferBytesMax && this.#budget.take(bytes - this.#bytes)) {
      this.#bytes = bytes;
      return true;
    }
    this.release();
    return false;
  }

  release(): void {
    this.#budget.give(this.#bytes);
    this.#bytes = 0;
  }
}
