/**
 * Finds the gaps ahead of a queue, so that `available` and `lostTotal` count messages instead of
 * offsets. A gap is a range of offsets with nothing to deliver: transaction markers, aborted
 * messages, messages removed by compaction, and messages redriven for another queue.
 *
 * Gaps can only be found in the log, so the scanner reads ahead. It runs when statistics are
 * requested. It also runs when a queue with a backlog is idle, so that the loss is counted exactly
 * if retention deletes that backlog. Unscanned offsets count as messages, so counts are never too
 * low.
 *
 * ⛔ Unreadable messages are never treated as a gap, or the queue would skip them without counting
 * them as lost (rule Q22 in docs/internals/queues.md).
 *
 * @module
 */

import type { Clock, Timer } from "../../../world/mod.ts";
import { type BackgroundJob, RateLimit, READ_BYTES_MAX, withLimit } from "../../common/mod.ts";
import { isNotLeading, type Routes } from "../../controller/mod.ts";
import type { LedPartition } from "./led_partition.ts";
import type { QueueReads, ReadSpan } from "./queue_reads.ts";
import type { QueueSettings } from "./queue_settings.ts";
import type { QueueState } from "./queue_state.ts";
import type { Span } from "./queue_types.ts";
import { type SpanAllowance, SPANS_MIN } from "./span_memory.ts";

/**
 * The scan window ends at this many message bytes or this many gaps, or earlier if memory is low.
 */
const WINDOW_BYTES_MAX = 8 * READ_BYTES_MAX;
const GAPS_MAX = 8192;
/**
 * Combined read rate of a node's scanners, in bytes per millisecond, and their burst size, in
 * bytes.
 */
const BYTES_PER_MS = 4096;
const BURST_BYTES = 4 * WINDOW_BYTES_MAX;
/** Minimum charge for a read, in bytes. */
const READ_COST_BYTES_MIN = 8192;
/**
 * A report may read this many trailing offsets despite the rate limit, to determine whether the
 * queue is empty.
 */
const TAIL_OFFSETS_MAX = 64;
/** Maximum time that a slow read blocks the next one, in milliseconds. */
const READ_WAIT_MS_MAX = 200;
/** Idle time before a background scan, and backoff after an incomplete scan, in milliseconds. */
const IDLE_MS = 500;
const RETRY_MS = 5000;

/** Serializes and rate-limits the reads of all scanners on a node. */
export class ScanLimiter {
  readonly #clock: Clock;
  #lastRead: Promise<unknown> = Promise.resolve();
  readonly #limit: RateLimit;

  constructor(clock: Clock) {
    this.#clock = clock;
    const burstMs = BURST_BYTES / BYTES_PER_MS;
    this.#limit = new RateLimit(1000 * BYTES_PER_MS, clock.nowMs(), { burstMs });
  }

  /**
   * Runs `read`, which returns its size in bytes. Skips it and returns false unless more than
   * `reserveBytes` of the burst remain.
   */
  run(read: () => Promise<number>, reserveBytes: number): Promise<boolean> {
    const previous = this.#lastRead;
    const result = previous.then(async () => {
      if (this.#limit.balance(this.#clock.nowMs()) <= reserveBytes) return false;
      const bytes = Math.max(await read(), READ_COST_BYTES_MIN);
      const nowMs = this.#clock.nowMs();
      // Reads of a queue's tail ignore the limit, so the debt is capped at one burst.
      this.#limit.take(Math.min(bytes, this.#limit.balance(nowMs) + BURST_BYTES), nowMs);
      return true;
    });
    const settled = result.catch(() => {});
    this.#lastRead = previous.then(() => withLimit(this.#clock, READ_WAIT_MS_MAX, settled));
    return result;
  }
}

type ScannedPartition = LedPartition<{
  readonly clock: Clock;
  readonly reads: QueueReads;
  readonly routes: Routes;
  readonly scanJob: BackgroundJob;
  readonly scans: ScanLimiter;
}>;

/** The queue that a {@link GapScanner} scans. */
export interface ScannedQueue {
  readonly name: string;
  readonly state: QueueState;
  readonly settings: () => QueueSettings;
  /** Limits the memory for the queue's gaps. */
  readonly allowance: SpanAllowance;
}

/** Owns the known gaps of one queue and partition. `LeaderQueue` calls it for message counts. */
export class GapScanner {
  readonly #partition: ScannedPartition;
  readonly #queue: ScannedQueue;
  /** All gaps from `#first` to the end of the last read, in order. */
  #gaps: Span[] = [];
  #first = 0;
  #reads: { end: number; sizeBytes: number }[] = [];
  /** The inputs that the gaps depend on. The scan restarts if one of them changes. */
  #scanInputs: { compaction?: object | undefined; isUncommitted?: boolean } = {};
  #scanning: Promise<boolean> | null = null;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(partition: ScannedPartition, queue: ScannedQueue) {
    this.#partition = partition;
    this.#queue = queue;
  }

  end(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /**
   * Counts the messages in a range of offsets that the queue hasn't read yet, by subtracting the
   * offsets that are known to have no message. If the range extends beyond what was scanned, the
   * result is an upper bound.
   */
  messagesIn({ end, first }: Span): number {
    let count = Math.max(0, end - first);
    if (count === 0) return 0;
    for (const gap of this.#gaps) {
      count -= Math.max(0, Math.min(end, gap.end) - Math.max(first, gap.first));
    }
    return count;
  }

  /**
   * Schedules a scan for when the queue is idle. Call it when the partition has new data or the
   * queue has advanced.
   */
  schedule(afterMs: number = IDLE_MS): void {
    if (this.#timer !== null || this.#isClosed) return;
    const { stored } = this.#queue.state;
    const { next } = stored;
    this.#timer = this.#partition.deps.clock.after(afterMs, async () => {
      this.#timer = null;
      if (stored.next !== next) this.schedule();
      else if (!await this.scan({ isForReport: false })) this.schedule(RETRY_MS);
    });
  }

  /**
   * Scans the window and advances the queue past a leading gap. Returns whether it completed. Never
   * rejects.
   */
  scan({ isForReport }: { isForReport: boolean }): Promise<boolean> {
    const { name, deps: { scanJob } } = this.#partition;
    return this.#scanning ??= this.#scan(isForReport).catch((error) => {
      if (!isNotLeading(error)) scanJob.failed(error, name);
      return false;
    }).then((isComplete) => {
      this.#scanning = null;
      if (isComplete || this.#isClosed) scanJob.forget(name);
      return isComplete;
    });
  }

  async #scan(isForReport: boolean): Promise<boolean> {
    const partition = this.#partition;
    const { isUncommitted } = this.#queue.settings();
    const { end } = partition.readableRange({ isUncommitted });
    while (true) {
      const first = this.#advance(isUncommitted);
      if (first >= end || this.#isWindowFull) break;
      const isTail = end - first <= TAIL_OFFSETS_MAX;
      // Half of the burst is reserved for reports.
      const reserveBytes = !isForReport ? BURST_BYTES / 2 : isTail ? -Infinity : 0;
      const span = { first, end };
      const read = () => this.#read(span, isUncommitted);
      if (!await partition.deps.scans.run(read, reserveBytes)) return false;
      if (this.#scannedEnd <= first || this.#isClosed) return false;
    }
    return true;
  }

  get #scannedEnd(): number {
    return this.#reads.at(-1)?.end ?? this.#first;
  }

  get #isWindowFull(): boolean {
    const bytes = this.#reads.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    return bytes >= WINDOW_BYTES_MAX || this.#gaps.length >= this.#updateGapLimit();
  }

  /**
   * Reports the number of gaps to the memory allowance. Returns the maximum number of gaps to
   * track.
   */
  #updateGapLimit(): number {
    const { length } = this.#gaps;
    return Math.min(GAPS_MAX, Math.max(SPANS_MIN, length + this.#queue.allowance.hold(length)));
  }

  /** Moves the window to the queue's position. Returns the first unscanned offset. */
  #advance(isUncommitted: boolean): number {
    const partition = this.#partition;
    const { state } = this.#queue;
    const { stored } = state;
    const { first } = partition.readableRange();
    const { compaction } = partition.deps.routes.partitionNow(partition.name)!;
    const isSame = compaction === this.#scanInputs.compaction &&
      isUncommitted === this.#scanInputs.isUncommitted;
    if (!isSame || stored.next < this.#first) [this.#gaps, this.#reads] = [[], []];
    this.#scanInputs = { compaction, isUncommitted };
    this.#gaps = this.#gaps.filter(({ end }) => end > stored.next);
    this.#updateGapLimit();
    const [gap] = this.#gaps;
    if (gap !== undefined && gap.first <= stored.next) {
      // Persist the skip, so that the next leader doesn't count these offsets as lost either.
      state.pass({ first: stored.next, end: gap.end, messages: [] });
      partition.changed();
    }
    this.#first = stored.next;
    this.#reads = this.#reads.filter(({ end }) => end > stored.next);
    // Deleted offsets are counted by the queue's next update.
    return this.#scannedEnd < first ? Infinity : this.#scannedEnd;
  }

  async #read(span: Span, isUncommitted: boolean): Promise<number> {
    const partition = this.#partition;
    const read = await partition.deps.reads.read(this, partition.name, {
      first: span.first,
      end: span.end,
      aheadEnd: span.end,
      bytesMax: READ_BYTES_MAX,
      hasBatch: false,
      dateMs: partition.now().dateMs,
      queue: this.#queue.name,
      isUncommitted,
    });
    read.release();
    if (read.end > span.first) this.#add(read);
    return Math.max(read.bytes.length, read.sizeBytes);
  }

  #add({ end, first, messages, sizeBytes, unreadable }: ReadSpan): void {
    // Q22: unreadable messages are not gaps. A take request counts them as lost; a gap would hide
    // the loss.
    const found = [...messages, ...unreadable].sort((a, b) => a.first - b.first);
    const gapsMax = this.#updateGapLimit();
    let after = first;
    let scannedEnd = end;
    for (const span of [...found, { first: end, end }]) {
      if (span.first > end) break;
      if (span.first > after) this.#addGap({ first: after, end: span.first });
      after = Math.max(after, span.end);
      if (this.#gaps.length < gapsMax) continue;
      scannedEnd = Math.min(after, end);
      break;
    }
    this.#updateGapLimit();
    // Merge small reads to bound the length of the list.
    const last = this.#reads.at(-1);
    if (last === undefined || last.sizeBytes >= READ_BYTES_MAX) {
      this.#reads.push({ end: scannedEnd, sizeBytes });
    } else Object.assign(last, { end: scannedEnd, sizeBytes: last.sizeBytes + sizeBytes });
  }

  #addGap(gap: Span): void {
    const isAdjacent = this.#gaps.at(-1)?.end === gap.first;
    this.#gaps.push(isAdjacent ? { first: this.#gaps.pop()!.first, end: gap.end } : gap);
  }
}
