/**
 * Provides the buffers of reads, and bounds their number with read slots.
 *
 * @module
 */

import type { Clock, Scheduler } from "../../../world/mod.ts";
import {
  type BufferLease,
  type BufferPool,
  POOLED_BYTES_MAX,
  READ_BYTES_MAX,
} from "../../common/mod.ts";
import type { RangeCache } from "./range_cache.ts";
import type { Log } from "../../../storage/mod.ts";
import type { RequestedMessages } from "./record_slices.ts";

/**
 * Results up to this size are copied, so that no cache or response holds a large buffer for them.
 */
export const COPIED_BYTES_MAX: number = 32 * 1024;
/**
 * Reads between {@link COPIED_BYTES_MAX} and this size get a buffer of twice this size, instead of
 * the largest one.
 */
const MID_SIZE_BYTES_MAX = 128 * 1024;
/** Space reserved in front of a copy, for the response header. */
const HEADROOM_BYTES = 64;
/**
 * Maximum number of concurrent disk reads. A read loads complete storage frames, however little it
 * returns.
 */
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

/** Sizes a node's read buffers, and limits concurrent disk reads. Called by the cache's sources. */
export class ReadBuffers {
  readonly #scheduler: Scheduler;
  readonly pool: BufferPool;
  /** The next read of each log that has a lagging consumer, oldest first. See `disk_source.ts`. */
  readonly plannedReads: Map<Pick<Log, "readFromOffset">, RequestedMessages> = new Map();
  #reads = 0;
  readonly #queue: (() => void)[] = [];

  constructor(clock: Pick<Clock, "scheduler">, pool: BufferPool) {
    this.pool = pool;
    this.#scheduler = clock.scheduler;
  }

  /** Whether even a read from memory should wait for {@link begin}. */
  get isBusy(): boolean {
    return this.#scheduler.isTurnOver;
  }

  /**
   * Asks to start a disk read of `count` messages. Returns `undefined` if it can start now, or else
   * a promise to await. At most `READS_MAX` reads run at once. Without a limit, 1,000 concurrent
   * fetches of 1 MB would block all other clients for seconds.
   */
  begin(count: number): Promise<void> | undefined {
    const lane = laneOf(count);
    return this.#scheduler.admit(lane, READ_MS[lane])?.then(this.#takeSlot) ?? this.#takeSlot();
  }

  /** Finishes a read and admits the next one. Pass the same `count` as to {@link begin}. */
  end(count: number): void {
    const waiting = this.#queue.shift();
    const lane = laneOf(count);
    if (waiting === undefined) this.#reads--;
    else waiting();
    this.#scheduler.finish(lane, READ_MS[lane]);
  }

  readonly #takeSlot = (): Promise<void> | undefined => {
    if (this.#reads === READS_MAX) return new Promise((resolve) => this.#queue.push(resolve));
    this.#reads++;
    return undefined;
  };

  /**
   * Returns a pooled buffer for a read of `maxBytes`, or `undefined` if the read should allocate
   * its own.
   */
  take(maxBytes: number): BufferLease | undefined {
    if (maxBytes > READ_BYTES_MAX) return undefined;
    const isMidSize = maxBytes > COPIED_BYTES_MAX && maxBytes < MID_SIZE_BYTES_MAX;
    return this.pool.lease(isMidSize ? 2 * MID_SIZE_BYTES_MAX : POOLED_BYTES_MAX);
  }

  /**
   * Copies shared records into a buffer that the caller owns and may modify until it calls
   * `release`.
   */
  copyOf(shared: Uint8Array): { bytes: Uint8Array; headroomBefore: number; release: () => void } {
    const { bytes, release } = this.pool.lease(HEADROOM_BYTES + shared.length);
    bytes.set(shared, HEADROOM_BYTES);
    return { bytes: bytes.subarray(HEADROOM_BYTES), headroomBefore: HEADROOM_BYTES, release };
  }
}

function laneOf(count: number): keyof typeof READ_MS {
  return count <= SMALL_READ_MESSAGES_MAX ? "short" : "read";
}
