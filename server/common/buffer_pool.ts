/**
 * Reusable buffers for reads and responses. V8 counts new buffers toward its next full collection,
 * so a node that allocates one per read collects its entire heap several times a second.
 *
 * @module
 */

import { bisect, type Clock } from "../../world/mod.ts";

/** Size of the smallest pooled lease, in bytes. */
const POOLED_BYTES_MIN = 88;
/** The buffer sizes, in bytes. Each is less than 1.5 times the previous one. */
const SIZE_CLASSES = Array.from({ length: 14 }, (_, shift) => [128 << shift, 176 << shift]).flat();
/**
 * Size of the largest pooled buffer, in bytes. It fits a read of 1 MiB plus the rest of its first
 * and last frames.
 */
export const POOLED_BYTES_MAX: number = SIZE_CLASSES.at(-1)!;
/**
 * Bounds of the limit on idle buffers, in bytes. Between them, the limit is the memory that no
 * request has reserved. `min` applies even if there is none, for the reads that borrow a buffer
 * only briefly.
 */
const IDLE_BYTES = { min: 8 * POOLED_BYTES_MAX, max: 32 * POOLED_BYTES_MAX } as const;
/**
 * Maximum number of idle buffers of one size. Each also uses heap, and eviction from a long array
 * takes seconds.
 */
const IDLE_PER_CLASS_MAX = 2048;
/** Idle time after which a buffer is dropped at the next release, in milliseconds. */
const IDLE_MS_MAX = 60_000;

/** Exclusive use of a buffer. */
export interface BufferLease {
  /** ⛔ Y8: it contains the bytes of earlier users. Send only what you have written. */
  readonly bytes: Uint8Array;
  /** Ends the lease. Further calls do nothing, so they cannot affect the buffer's next user. */
  readonly release: () => void;
}

/**
 * Owns a node's idle read and response buffers. A lease that is never released is left to the
 * garbage collector.
 */
export class BufferPool {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #spareBytes: () => number;
  /** The idle buffers of each size class, most recently used last. */
  readonly #idle = SIZE_CLASSES.map((): { bytes: Uint8Array; sinceMs: number }[] => []);
  #idleBytes = 0;
  /** No idle buffer was released before this time. */
  #oldestMs = -Infinity;

  /**
   * @param spareBytes Returns the unreserved part of the memory pool. Idle buffers may occupy it.
   */
  constructor(clock: Pick<Clock, "nowMs">, spareBytes: () => number) {
    this.#clock = clock;
    this.#spareBytes = spareBytes;
  }

  /**
   * Leases a buffer of exactly `lengthBytes`. The underlying memory is less than 1.5 times as
   * large.
   */
  lease(lengthBytes: number): BufferLease {
    if (lengthBytes < POOLED_BYTES_MIN || lengthBytes > POOLED_BYTES_MAX) {
      return { bytes: new Uint8Array(lengthBytes), release: doNothing };
    }
    const index = bisect(SIZE_CLASSES.length, (at) => SIZE_CLASSES[at]! < lengthBytes);
    const reused = this.#idle[index]!.pop()?.bytes;
    this.#idleBytes -= reused?.length ?? 0;
    let leased: Uint8Array | null = reused ?? new Uint8Array(SIZE_CLASSES[index]!);
    const release = () => {
      if (leased !== null) this.#addIdle(index, leased);
      leased = null;
    };
    return { bytes: leased.subarray(0, lengthBytes), release };
  }

  /** Leases a buffer that contains the concatenation of `parts`. */
  concat(parts: readonly Uint8Array[]): BufferLease {
    const lease = this.lease(parts.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const part of parts) {
      lease.bytes.set(part, at);
      at += part.length;
    }
    return lease;
  }

  #addIdle(index: number, bytes: Uint8Array): void {
    if (this.#idle[index]!.length >= IDLE_PER_CLASS_MAX) return;
    const nowMs = this.#clock.nowMs();
    this.#idle[index]!.push({ bytes, sinceMs: nowMs });
    this.#idleBytes += bytes.length;
    const bytesMax = Math.min(IDLE_BYTES.max, Math.max(IDLE_BYTES.min, this.#spareBytes()));
    const mustEvict = () => this.#idleBytes > bytesMax || nowMs - this.#oldestMs >= IDLE_MS_MAX;
    while (mustEvict()) {
      const oldest = this.#idle.reduce((a, b) =>
        (a[0]?.sinceMs ?? Infinity) <= (b[0]?.sinceMs ?? Infinity) ? a : b
      );
      this.#oldestMs = oldest[0]!.sinceMs;
      if (mustEvict()) this.#idleBytes -= oldest.shift()!.bytes.length;
    }
  }
}

function doNothing(): void {}
