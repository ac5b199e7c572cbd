/**
 * Reusable buffers for reads, and how much of one a response may hold until its client has read it.
 *
 * @module
 */

import type { Clock, Scheduler } from "../../../world/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import type { RangeCache } from "./range_cache.ts";

/** Large enough for a read of {@link READ_BYTES_MAX}, with the rest of its frames. */
export const BUFFER_BYTES: number = 1024 * 1024 + 384 * 1024;
/** Results up to this size are copied before they are sent, so the buffer is free again at once. */
const COPIED_BYTES_MAX = 32 * 1024;
/** Other reads below this size would block a large buffer until they are sent: they allocate their own. */
const READ_BYTES_MIN = 128 * 1024;
/** What is left free before a copy, for the header of a response. */
const HEADROOM_BYTES = 64;
/** Buffers that are kept while there are no reads. */
const IDLE_BUFFERS_MAX = 16;
/** Buffers that no read has needed for this long are dropped at the end of the next read, in milliseconds. */
const UNUSED_MS_MAX = 1000;
/** Concurrent reads. Each one loads whole frames, however little it returns. Further ones wait. */
const READS_MAX = 32;
/** Estimates for a large and for a small read, in milliseconds. */
const READ_MS = { read: 1, short: 0.25 } as const;
/** A read of at most this many messages counts as small. */
const SMALL_READ_MESSAGES_MAX = 16;

/** The memory that a node's reads share. */
export interface ReadMemory {
  readonly cache: RangeCache;
  readonly buffers: ReadBuffers;
}

/** Owns a node's idle read buffers, and limits its concurrent disk reads. The sources of the cache call it. */
export class ReadBuffers {
  readonly #turns: Scheduler;
  readonly #clock: Pick<Clock, "nowMs">;
  /** The one that was used last is at the end. */
  readonly #idle: { buffer: Uint8Array; sinceMs: number }[] = [];
  #reads = 0;
  readonly #queue: (() => void)[] = [];

  constructor(clock: Pick<Clock, "nowMs" | "turns">) {
    this.#clock = clock;
    this.#turns = clock.turns;
  }

  /**
   * Call before a read of `count` messages. Returns `undefined` if it may start now, otherwise a promise for its turn.
   * ⛔ Without turns, a thousand clients that ask at once for a megabyte each keep all others waiting for seconds.
   */
  begin(count: number): Promise<void> | undefined {
    const lane = laneOf(count);
    return this.#turns.admit(lane, READ_MS[lane])?.then(this.#takeSlot) ?? this.#takeSlot();
  }

  /** Call after each read, with the same count: the next one may start. */
  end(count: number): void {
    const waiting = this.#queue.shift(), lane = laneOf(count);
    if (waiting === undefined) this.#reads--;
    else waiting();
    this.#turns.finish(lane, READ_MS[lane]);
  }

  readonly #takeSlot = (): Promise<void> | undefined => {
    if (this.#reads === READS_MAX) return new Promise((resolve) => this.#queue.push(resolve));
    this.#reads++;
    return undefined;
  };

  /** Returns a buffer for a read of so many bytes, or `undefined` if the read should allocate its own. */
  take(maxBytes: number): Uint8Array | undefined {
    const isInBetween = maxBytes > COPIED_BYTES_MAX && maxBytes < READ_BYTES_MIN;
    if (isInBetween || maxBytes > READ_BYTES_MAX) return undefined;
    return this.#idle.pop()?.buffer ?? new Uint8Array(BUFFER_BYTES);
  }

  /** Returns memory for so many bytes, which may be longer. `give` it back. */
  takeFor(bytes: number): Uint8Array {
    if (bytes < READ_BYTES_MIN || bytes > BUFFER_BYTES) return new Uint8Array(bytes);
    return this.#idle.pop()?.buffer ?? new Uint8Array(BUFFER_BYTES);
  }

  /** Copies shared records to memory that the reader may change, and may keep until it releases it. */
  copyOf(shared: Uint8Array): { bytes: Uint8Array; headroomBefore: number; release: () => void } {
    const memory = this.takeFor(HEADROOM_BYTES + shared.length);
    memory.set(shared, HEADROOM_BYTES);
    const bytes = memory.subarray(HEADROOM_BYTES, HEADROOM_BYTES + shared.length);
    return { bytes, headroomBefore: HEADROOM_BYTES, release: () => this.give(memory) };
  }

  /** Returns memory that is no longer used. */
  give(buffer: Uint8Array): void {
    if (buffer.length !== BUFFER_BYTES) return;
    const idle = this.#idle, nowMs = this.#clock.nowMs();
    // After a burst, a few reads at a time would keep 22 MiB.
    while (idle.length > 0 && nowMs - idle[0]!.sinceMs >= UNUSED_MS_MAX) idle.shift();
    if (idle.length < IDLE_BUFFERS_MAX) idle.push({ buffer, sinceMs: nowMs });
  }
}

function laneOf(count: number): keyof typeof READ_MS {
  return count <= SMALL_READ_MESSAGES_MAX ? "short" : "read";
}

/**
 * Whether a response may keep the buffer that its bytes were read into. Reads load whole frames, so a few messages can lie
 * in a buffer for many. ⛔ Otherwise thousands of clients that read nothing
 * would hold a whole buffer each, for a few messages.
 *
 * @param reservedBytes What the response has taken from a budget and not used yet.
 */
export function mayKeepBuffer(
  { buffer, length }: Pick<Uint8Array, "buffer" | "length">,
  reservedBytes: number,
): boolean {
  return buffer.byteLength <= reservedBytes || 2 * length >= buffer.byteLength;
}
