/**
 * A node-wide CPU budget for decompressing and parsing batches. A few kilobytes may decompress to
 * megabytes, and one request may cover thousands of such batches, which would block the event loop.
 *
 * The work is charged to the scheduler lane `decompress`. When the budget of the current event loop
 * turn is spent, a caller returns a partial result or waits for `next()`. The cost of a batch is
 * based on its decompressed size.
 *
 * @module
 */

import { type Clock, runSync, type Steps } from "../../world/mod.ts";
import { counter, defineMetrics, type Metrics } from "../metrics/mod.ts";
import { DECOMPRESSED_BYTES_MAX } from "./decompressed_size.ts";

/**
 * Fixed cost of each message and header, in bytes. Many small messages cost as much as a large one.
 */
export const ELEMENT_BYTES = 64;
/** Number of bytes that count as one millisecond of work. */
const BYTES_PER_MS = 1024 * 1024;
/** Work of at most this many bytes isn't queued behind larger work. */
const SMALL_BYTES_MAX = 128 * 1024;
/**
 * After a batch of this size, the next batch waits while memory is low, because readers copy a
 * batch several times.
 */
const LARGE_BYTES_MIN = 8 * 1024 * 1024;

/**
 * Maximum stored bytes that a reader may hold while it waits for a turn. The number of waiters is
 * unbounded.
 */
const HELD_BYTES_MAX = 2 * 1024 * 1024;
/**
 * Records of up to this many bytes are copied out of their read buffer before the reader waits for
 * the scheduler.
 */
const COPIED_BYTES_MAX = 128 * 1024;

/**
 * The budget for optional validation of produced batches: `CHECKED_BYTES` per `CHECK_MS`. That is
 * about 1% of the CPU time. Large batches, which each cost more than `CHECKED_BYTES`, have a second
 * budget of the same rate.
 */
const CHECKED_BYTES = 1024 * 1024;
const CHECK_MS = 100;
/**
 * Number of unvalidated batches between two clock reads. Reading the clock costs more than skipping
 * a batch.
 */
const BATCHES_PER_CHECK = 16;

/**
 * Work that retains more than this many decompressed bytes across turns must call
 * {@link DecompressionBudget.hold}.
 */
export const UNHELD_BYTES_MAX: number = 256 * 1024;

/** Records that may be in a pooled read buffer. If so, `release` returns the buffer to its pool. */
interface ReadRecords {
  readonly bytes: Uint8Array;
  readonly release?: (() => void) | undefined;
}

/**
 * If a read has returned only a few bytes, copies them and releases the pooled read buffer. Larger
 * results are returned unchanged. A reader may wait seconds for its turn to decompress, and would
 * otherwise hold a buffer of more than 1 MiB all that time.
 */
function maybeCopySmall<Result extends ReadRecords>(result: Result): Result {
  const { bytes, release } = result;
  if (release === undefined || bytes.length > COPIED_BYTES_MAX) return result;
  const copy = { ...result, bytes: bytes.slice(), headroomBefore: 0, release: undefined };
  release();
  return copy;
}

/**
 * Owns the node's decompression budget. Every component that parses batches charges its work to it.
 */
export class DecompressionBudget {
  /**
   * Number of messages skipped because their batch couldn't be decoded. Each read counts them
   * again.
   */
  unreadable = 0;
  readonly #clock: Pick<Clock, "nowMs" | "scheduler">;
  /** The waiters for {@link hold}, or `null` if the lock is free. */
  #holdQueue: (() => void)[] | null = null;
  #checkedBytes = 0;
  #checkedSinceMs = -Infinity;
  #unchecked = 0;
  /** The time from which the next large batch may be validated. */
  #largeCheckDueMs = -Infinity;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_unreadable_records_total: counter(
        "Records skipped in reads because their batch is corrupt or too large to decompress.",
        () => this.unreadable,
      ),
    }),
  ];

  constructor(clock: Pick<Clock, "nowMs" | "scheduler">) {
    this.#clock = clock;
  }

  /** Whether this turn's budget is spent. If so, callers must not open further batches. */
  get isSpent(): boolean {
    return this.#clock.scheduler.isSpent("decompress");
  }

  /**
   * Whether work of this size may proceed although the budget is spent. Each turn has a reserve for
   * small work.
   */
  mayPass(bytes: number): boolean {
    const { scheduler } = this.#clock;
    if (bytes > SMALL_BYTES_MAX || scheduler.isSpent("short")) return false;
    scheduler.spend("short", SMALL_BYTES_MAX / BYTES_PER_MS);
    return true;
  }

  /** Charges one batch: its decompressed size, and its number of messages and headers. */
  spend(bytes: number, elements: number): void {
    this.#clock.scheduler.spend("decompress", (bytes + ELEMENT_BYTES * elements) / BYTES_PER_MS);
  }

  /**
   * Whether the budget allows an optional validation of this many bytes and messages. If so,
   * charges it.
   */
  tryChargeCheck(bytes: number, messages: number): boolean {
    const cost = bytes + ELEMENT_BYTES * messages;
    if (this.#checkedBytes + cost > CHECKED_BYTES) {
      if (this.#unchecked++ % BATCHES_PER_CHECK > 0) return false;
      const nowMs = this.nowMs();
      if (nowMs - this.#checkedSinceMs < CHECK_MS || cost > CHECKED_BYTES) return false;
      this.#checkedSinceMs = nowMs;
      this.#checkedBytes = 0;
      this.#unchecked = 0;
    }
    this.#checkedBytes += cost;
    return true;
  }

  /**
   * Like {@link tryChargeCheck}, for the large batches that it always refuses. The pause after a
   * check is proportional to its cost: 400 ms after one of 4 MiB.
   */
  tryChargeLargeCheck(bytes: number, messages: number): boolean {
    const cost = bytes + ELEMENT_BYTES * messages;
    if (cost <= CHECKED_BYTES || this.nowMs() < this.#largeCheckDueMs) return false;
    this.#largeCheckDueMs = this.nowMs() + CHECK_MS * cost / CHECKED_BYTES;
    return true;
  }

  nowMs(): number {
    return this.#clock.nowMs();
  }

  /**
   * Like {@link spend}, but charges the time since `startMs` if that is more. It covers slow codecs
   * and failures.
   */
  spendSince(startMs: number, workBytes: number = 0): void {
    const bytes = Math.max(workBytes, (this.nowMs() - startMs) * BYTES_PER_MS);
    // A batch may understate its size to qualify as small work, so charge the reserve too.
    if (this.isSpent) this.#clock.scheduler.spend("short", bytes / BYTES_PER_MS);
    if (workBytes >= LARGE_BYTES_MIN) this.#clock.scheduler.reportLargeStep("decompress");
    this.spend(bytes, 0);
  }

  /**
   * Lets other work run after a large message or batch was copied, because copying 16 MiB blocks
   * the event loop for about 15 ms. Call it between two such copies.
   *
   * @returns `undefined` if the next copy may start immediately, otherwise a promise to wait for.
   */
  maybeYieldAfterCopy(lengthBytes: number): Promise<void> | undefined {
    if (lengthBytes < LARGE_BYTES_MIN) return undefined;
    const { scheduler } = this.#clock;
    scheduler.spend("copy", lengthBytes / BYTES_PER_MS);
    return scheduler.next("copy");
  }

  /**
   * Acquires the node-wide lock that a scan needs to keep a large decompressed batch in memory
   * across event loop turns. Only one scan may hold it. Otherwise a thousand scans could each
   * retain 32 MiB while they wait for their turn.
   *
   * @returns `undefined` if the lock was free. Otherwise the caller must drop its batch, wait, and
   * reopen the batch.
   */
  hold(): Promise<void> | undefined {
    const queue = this.#holdQueue;
    if (queue !== null) {
      return new Promise<void>((resolve) => queue.push(resolve)).then(() => this.next());
    }
    this.#holdQueue = [];
    return undefined;
  }

  /** Releases the lock of {@link hold} to the next waiter. */
  endHold(): void {
    const next = this.#holdQueue!.shift();
    if (next === undefined) this.#holdQueue = null;
    else next();
  }

  /**
   * Runs the steps as bulk work, with the lock of {@link hold} if needed. `bytes` is the
   * decompressed size.
   */
  async runInSlices<T>(steps: Steps<T>, bytes: number): Promise<T> {
    const { scheduler } = this.#clock;
    if (bytes <= UNHELD_BYTES_MAX) {
      await this.next();
      this.spend(bytes, 0);
      return this.#timed(() => runSync(steps));
    }
    await (this.hold() ?? this.next());
    try {
      if (bytes >= LARGE_BYTES_MIN) scheduler.reportLargeStep("decompress");
      this.spend(Math.min(bytes, DECOMPRESSED_BYTES_MAX), 0);
      for (;;) {
        const step = this.#timed(() => steps.next());
        if (step.done) return step.value;
        if (scheduler.isTimeUp) await this.next();
      }
    } finally {
      this.endHold();
    }
  }

  /** Charges the actual time, because a batch may understate its size. */
  #timed<T>(work: () => T): T {
    const startMs = this.nowMs();
    try {
      return work();
    } finally {
      this.spendSince(startMs);
    }
  }

  /**
   * Whether a caller with a batch of this stored size must wait for {@link next} before it opens
   * the batch.
   */
  mustWait(storedBytes: number): boolean {
    return storedBytes <= HELD_BYTES_MAX && this.isSpent;
  }

  /**
   * Calls `read` for records that the caller will decompress. If this event loop turn's
   * decompression budget is spent, the caller must wait, and shouldn't hold much memory meanwhile.
   * Records above {@link HELD_BYTES_MAX} are therefore dropped, and read again when there is
   * budget. Small records are copied out of their large read buffer ({@link maybeCopySmall}).
   */
  readInTurn<Result extends ReadRecords>(
    read: () => Promise<Result>,
  ): Promise<Result> {
    const readLater = (lengthBytes: number) =>
      this.next().then(() => {
        this.spend(lengthBytes, 0);
        return read();
      });
    return read().then((result) => {
      if (!this.isSpent) return result;
      if (result.bytes.length <= HELD_BYTES_MAX) return maybeCopySmall(result);
      result.release?.();
      return readLater(result.bytes.length);
    });
  }

  /**
   * Resolves when the caller has budget, which it must use immediately. Callers are served in FIFO
   * order.
   */
  next(): Promise<void> {
    return this.#clock.scheduler.next("decompress");
  }
}
