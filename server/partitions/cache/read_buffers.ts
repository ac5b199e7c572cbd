/**
 * A pool of read buffers, and the rule for when a pending response may hold on to one.
 *
 * @module
 */

import type { Clock, Scheduler } from "../../../world/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import type { RangeCache } from "./range_cache.ts";

/** Buffer size. It fits a read of {@link READ_BYTES_MAX} plus the remainder of its first and last frames. */
export const BUFFER_BYTES: number = 1024 * 1024 + 384 * 1024;
/** Results up to this size are copied before they are sent, which frees the buffer immediately. */
const COPIED_BYTES_MAX = 32 * 1024;
/** Reads between {@link COPIED_BYTES_MAX} and this size allocate their own buffer, instead of using a pooled one. */
const READ_BYTES_MIN = 128 * 1024;
/** Space reserved in front of a copy, for the response header. */
const HEADROOM_BYTES = 64;
/** Maximum number of idle buffers in the pool. */
const IDLE_BUFFERS_MAX = 16;
/** Idle time after which a buffer is dropped at the next release, in milliseconds. */
const UNUSED_MS_MAX = 1000;
/** Maximum number of concurrent disk reads. A read loads complete storage frames, however little it returns. */
const READS_MAX = 32;
/** Estimated cost of a large and a small read, in milliseconds. */
const READ_MS = { read: 1, short: 0.25 } as const;
/** Maximum number of messages in a small read. */
const SMALL_READ_MESSAGES_MAX = 16;

/** The cache and the buffer pool that a node's reads share. */
export interface ReadMemory {
  readonly cache: RangeCache;
  readonly buffers: ReadBuffers;
}

/** Owns a node's idle read buffers, and limits concurrent disk reads. Called by the cache's sources. */
export class ReadBuffers {
  readonly #scheduler: Scheduler;
  readonly #clock: Pick<Clock, "nowMs">;
  /** Idle buffers, most recently used last. */
  readonly #idle: { buffer: Uint8Array; sinceMs: number }[] = [];
  #reads = 0;
  readonly #queue: (() => void)[] = [];

  constructor(clock: Pick<Clock, "nowMs" | "scheduler">) {
    this.#clock = clock;
    this.#scheduler = clock.scheduler;
  }

  /**
   * Admits a read of `count` messages. Returns `undefined` if it can start now, or else a promise to await.
   * ⛔ Without admission control, 1,000 concurrent fetches of 1 MB would block all other clients for seconds.
   */
  begin(count: number): Promise<void> | undefined {
    const lane = laneOf(count);
    return this.#scheduler.admit(lane, READ_MS[lane])?.then(this.#takeSlot) ?? this.#takeSlot();
  }

  /** Finishes a read and admits the next one. Pass the same `count` as to {@link begin}. */
  end(count: number): void {
    const waiting = this.#queue.shift(), lane = laneOf(count);
    if (waiting === undefined) this.#reads--;
    else waiting();
    this.#scheduler.finish(lane, READ_MS[lane]);
  }

  readonly #takeSlot = (): Promise<void> | undefined => {
    if (this.#reads === READS_MAX) return new Promise((resolve) => this.#queue.push(resolve));
    this.#reads++;
    return undefined;
  };

  /** Returns a pooled buffer for a read of `maxBytes`, or `undefined` if the read should allocate its own. */
  take(maxBytes: number): Uint8Array | undefined {
    const isMidSize = maxBytes > COPIED_BYTES_MAX && maxBytes < READ_BYTES_MIN;
    if (isMidSize || maxBytes > READ_BYTES_MAX) return undefined;
    return this.#idle.pop()?.buffer ?? new Uint8Array(BUFFER_BYTES);
  }

  /** Returns a buffer of at least `bytes`. The caller must return it to the pool. */
  takeFor(bytes: number): Uint8Array {
    if (bytes < READ_BYTES_MIN || bytes > BUFFER_BYTES) return new Uint8Array(bytes);
    return this.#idle.pop()?.buffer ?? new Uint8Array(BUFFER_BYTES);
  }

  /** Copies shared records into a buffer that the caller owns and may modify until it calls `release`. */
  copyOf(shared: Uint8Array): { bytes: Uint8Array; headroomBefore: number; release: () => void } {
    const memory = this.takeFor(HEADROOM_BYTES + shared.length);
    memory.set(shared, HEADROOM_BYTES);
    const bytes = memory.subarray(HEADROOM_BYTES, HEADROOM_BYTES + shared.length);
    return { bytes, headroomBefore: HEADROOM_BYTES, release: () => this.release(memory) };
  }

  /** Returns a buffer to the pool. */
  release(buffer: Uint8Array): void {
    if (buffer.length !== BUFFER_BYTES) return;
    const idle = this.#idle, nowMs = this.#clock.nowMs();
    // Drop unused buffers. Otherwise the pool would retain 22 MiB after a burst.
    while (idle.length > 0 && nowMs - idle[0]!.sinceMs >= UNUSED_MS_MAX) idle.shift();
    if (idle.length < IDLE_BUFFERS_MAX) idle.push({ buffer, sinceMs: nowMs });
  }
}

function laneOf(count: number): keyof typeof READ_MS {
  return count <= SMALL_READ_MESSAGES_MAX ? "short" : "read";
}

/**
 * Whether a response may hold on to its read buffer instead of copying the bytes. Reads load complete frames, so a few
 * messages can occupy a large buffer. ⛔ Without this check, thousands of stalled clients could each pin a full buffer.
 *
 * @param reservedBytes The unused part of the response's memory reservation.
 */
export function mayKeepBuffer(
  { buffer, length }: Pick<Uint8Array, "buffer" | "length">,
  reservedBytes: number,
): boolean {
  return buffer.byteLength <= reservedBytes || 2 * length >= buffer.byteLength;
}
