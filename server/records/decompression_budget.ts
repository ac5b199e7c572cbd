/**
 * Shares the work of looking into batches between all that a node does. A few kilobytes may unpack to megabytes, and a
 * request may ask for thousands of such batches: nothing else would run meanwhile.
 *
 * This work counts in the scheduler's lane `decompress`. Whoever finds its share used up ends with what it has, or waits for `next()`.
 * So limits count the decompressed size of a batch, whichever protocol or node asks for it.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import { counter, defineMetrics, type Metrics } from "../metrics/mod.ts";

/** What a message takes besides its bytes, and each of its headers. Many small ones are as much work as a long one. */
export const ELEMENT_BYTES = 64;
/** Bytes that count as one millisecond of work. */
const BYTES_PER_MS = 1024 * 1024;
/** Work of at most this many bytes doesn't wait behind larger work. */
const SMALL_BYTES_MAX = 128 * 1024;
/** After a batch of this size, the next one waits while memory is short. Its readers copy it several times. */
const LARGE_BYTES_MIN = 8 * 1024 * 1024;

/** ⛔ Nobody waits for a turn while it holds more stored bytes than this. Any number of readers may wait. */
const HELD_BYTES_MAX = 2 * 1024 * 1024;
/** Records up to this size leave their read buffer before they wait for a turn, in bytes. */
const COPIED_BYTES_MAX = 128 * 1024;

/**
 * What may be looked at when it is produced, and needn't be: so many bytes in so many milliseconds. That is one hundredth of the
 * time.
 */
const CHECKED_BYTES = 1024 * 1024;
const CHECK_MS = 100;
/** So many batches pass before another look at the clock, which costs more than to let them pass. */
const BATCHES_PER_CHECK = 16;

/** Work that keeps more than this many decompressed bytes across turns needs {@link DecompressionBudget.hold}. */
export const UNHELD_BYTES_MAX: number = 256 * 1024;

/** Records that may lie in a reusable read buffer. Then `release` returns that buffer. */
interface ReadRecords {
  readonly bytes: Uint8Array;
  readonly release?: (() => void) | undefined;
}

/**
 * Copies short records, and releases their read buffer. That buffer has more than 1 MiB, and a reader may wait for
 * seconds until it may decompress a few hundred bytes.
 */
function maybeCopyShort<Found extends ReadRecords>(found: Found): Found {
  const { bytes, release } = found;
  if (release === undefined || bytes.length > COPIED_BYTES_MAX) return found;
  const copy = { ...found, bytes: bytes.slice(), headroomBefore: 0, release: undefined };
  release();
  return copy;
}

/** One per node. */
export class DecompressionBudget {
  /** Messages that their readers didn't get, since their batch can't be unpacked. It counts each time it is read. */
  unreadable = 0;
  readonly #clock: Pick<Clock, "nowMs" | "turns">;
  /** Who waits for the right to hold a long batch; `null`: nobody holds one. */
  #holdQueue: (() => void)[] | null = null;
  #checkedBytes = 0;
  #checkedSinceMs = -Infinity;
  #unchecked = 0;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_unreadable_records_total: counter(
        "Records skipped in reads because their batch is corrupt or too large to decompress.",
        () => this.unreadable,
      ),
    }),
  ];

  constructor(clock: Pick<Clock, "nowMs" | "turns">) {
    this.#clock = clock;
  }

  /** Whether this turn's share is used up: open no more batches now. */
  get isSpent(): boolean {
    return this.#clock.turns.isSpent("decompress");
  }

  /** Whether work of `bytes` may be done now although the share is used up. Small work has a reserve in each turn. */
  mayPass(bytes: number): boolean {
    const { turns } = this.#clock;
    if (bytes > SMALL_BYTES_MAX || turns.isSpent("short")) return false;
    turns.spend("short", SMALL_BYTES_MAX / BYTES_PER_MS);
    return true;
  }

  /** Call this for each batch, with its unpacked bytes and the number of its messages and headers. */
  spend(bytes: number, elements: number): void {
    this.#clock.turns.spend("decompress", (bytes + ELEMENT_BYTES * elements) / BYTES_PER_MS);
  }

  /** Whether there is time for a check that can be left out, of so many bytes and messages. */
  mayCheck(bytes: number, messages: number): boolean {
    const cost = bytes + ELEMENT_BYTES * messages;
    if (this.#checkedBytes + cost > CHECKED_BYTES) {
      if (this.#unchecked++ % BATCHES_PER_CHECK > 0) return false;
      const nowMs = this.nowMs();
      if (nowMs - this.#checkedSinceMs < CHECK_MS || cost > CHECKED_BYTES) return false;
      this.#checkedSinceMs = nowMs;
      this.#checkedBytes = 0;
    }
    this.#checkedBytes += cost;
    return true;
  }

  nowMs(): number {
    return this.#clock.nowMs();
  }

  /** Like {@link spend}, but counts the time since `startMs` if that is more. Some codecs are slow, and some batches fail. */
  spendSince(startMs: number, workBytes: number = 0): void {
    const bytes = Math.max(workBytes, (this.nowMs() - startMs) * BYTES_PER_MS);
    // ⛔ A batch may lie about its size, and pass as small work.
    if (this.isSpent) this.#clock.turns.spend("short", bytes / BYTES_PER_MS);
    if (workBytes >= LARGE_BYTES_MIN) this.#clock.turns.reportLargeStep("decompress");
    this.spend(bytes, 0);
  }

  /**
   * Call it between two copies of a message, or of a batch. Each copy of 16 MiB takes about 15 ms.
   *
   * @returns `undefined` if the next copy may follow at once. Otherwise it may begin when the promise resolves.
   */
  maybeYieldAfterCopy(lengthBytes: number): Promise<void> | undefined {
    if (lengthBytes < LARGE_BYTES_MIN) return undefined;
    const { turns } = this.#clock;
    turns.spend("copy", lengthBytes / BYTES_PER_MS);
    return turns.next("copy");
  }

  /**
   * Takes the right to keep a long decompressed batch across turns. ⛔ One scan has it at a time. Otherwise each of a
   * thousand searches would keep 32 MiB while it waits for its turn.
   *
   * @returns `undefined` if the caller has it now. Otherwise the caller drops its batch, waits, and opens it again.
   */
  hold(): Promise<void> | undefined {
    const queue = this.#holdQueue;
    if (queue !== null) {
      return new Promise<void>((resolve) => queue.push(resolve)).then(() => this.next());
    }
    this.#holdQueue = [];
    return undefined;
  }

  /** Passes the right of {@link hold} on. */
  endHold(): void {
    const next = this.#holdQueue!.shift();
    if (next === undefined) this.#holdQueue = null;
    else next();
  }

  /** Whether the holder of a batch of this stored size must wait for {@link next} before it opens it. */
  mustWait(storedBytes: number): boolean {
    return storedBytes <= HELD_BYTES_MAX && this.isSpent;
  }

  /**
   * Reads records that will be opened. If they are above {@link HELD_BYTES_MAX} and this turn's share is used up, it
   * drops them, waits, and reads again. Short records are copied then: see {@link maybeCopyShort}.
   */
  readInTurn<Found extends ReadRecords>(
    read: () => Promise<Found>,
  ): Promise<Found> {
    const readLater = (lengthBytes: number) =>
      this.next().then(() => {
        this.spend(lengthBytes, 0);
        return read();
      });
    return read().then((found) => {
      if (!this.isSpent) return found;
      if (found.bytes.length <= HELD_BYTES_MAX) return maybeCopyShort(found);
      found.release?.();
      return readLater(found.bytes.length);
    });
  }

  /** Resolves when there is a share for the caller. It must use it at once. They wait in the order of their calls. */
  next(): Promise<void> {
    return this.#clock.turns.next("decompress");
  }
}
