/**
 * Scans the log ahead of a queue, so that its counts are right without a worker. Only the log shows
 * which offsets are delayed messages, and which are gaps. A gap is a range of offsets with nothing
 * to deliver: transaction markers, aborted messages, messages removed by compaction, and messages
 * redriven for another queue.
 *
 * The scanner remembers both within a bounded *window*, which starts at the queue's read position.
 * It also moves that position past the delayed messages, as a take request would. They then enter
 * the queue's stored state, and the window moves on. So a million delayed messages are scanned
 * once, and not again after a restart. Only a backlog of available messages stops the window.
 *
 * A scan runs when statistics are requested, before a trim, and when an idle queue has unread
 * messages. Unscanned offsets count as available messages, and the report says how many those are.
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
import { HELD_DATE_MS, type QueueReads, type ReadSpan } from "./queue_reads.ts";
import type { QueueSettings } from "./queue_settings.ts";
import { type FoundMessages, type QueueState, WAITING_MAX } from "./queue_state.ts";
import type { CurrentTime, Span } from "./queue_types.ts";
import { type SpanAllowance, SPANS_MIN } from "./span_memory.ts";

/**
 * The scan window ends at this many message bytes or this many spans, or earlier if memory is low.
 */
const WINDOW_BYTES_MAX = 8 * READ_BYTES_MAX;
const SPANS_MAX = 8192;
/**
 * Maximum number of available messages in a queue's runs up to which the scanner adds more, to
 * reach a delayed message behind them. The rest of the capacity is for retries and redrives.
 */
const DUE_AHEAD_MAX = WAITING_MAX / 4;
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
      // Some reads ignore the limit, so the debt is capped at one burst.
      this.#limit.take(Math.min(bytes, this.#limit.balance(nowMs) + BURST_BYTES), nowMs);
      return true;
    });
    const settled = result.catch(() => {});
    this.#lastRead = previous.then(() => withLimit(this.#clock, READ_WAIT_MS_MAX, settled));
    return result;
  }
}

/** The partition that a {@link GapScanner} reads. */
export type ScannedPartition = LedPartition<{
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
  /** Limits the memory for the window's spans. */
  readonly allowance: SpanAllowance;
  /** Brings the state's read position and memory limit up to date, and returns the time. */
  readonly update: () => CurrentTime;
  /** Called after the scanner has added messages to the runs. */
  readonly onPassed: (invalid: ReadSpan["invalid"], at: CurrentTime) => void;
}

/** A gap if `dateMs` is `null`, and otherwise messages that are delayed until then. */
interface ScannedSpan extends Span {
  readonly dateMs: number | null;
  /** Why the `walrus-deliver-after` of the first message is invalid. */
  readonly problem?: string | undefined;
}

/** The messages that a queue hasn't read yet. */
export interface UnreadCounts {
  readonly due: number;
  readonly delayed: number;
  /** The offsets behind the window. Each may be a due message, a delayed one, or a gap. */
  readonly unscanned: number;
  /** The offsets of the first due and the first delayed message in the window, or `null`. */
  readonly firstDue: number | null;
  readonly firstDelayed: number | null;
  readonly scannedEnd: number;
}

/** Owns the scan window of one queue and partition. `LeaderQueue` calls it for message counts. */
export class GapScanner {
  readonly #partition: ScannedPartition;
  readonly #queue: ScannedQueue;
  /** All gaps and delayed messages from `#first` to the end of the last read, in order. */
  #spans: ScannedSpan[] = [];
  #first = 0;
  #reads: { end: number; sizeBytes: number }[] = [];
  /** The inputs that the spans depend on. The scan restarts if one of them changes. */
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
    for (const gap of this.#spans) {
      if (gap.dateMs !== null) continue;
      count -= Math.max(0, Math.min(end, gap.end) - Math.max(first, gap.first));
    }
    return count;
  }

  /** Counts the messages from the queue's read position to `end`. */
  countsBefore(end: number, at: CurrentTime): UnreadCounts {
    const { state } = this.#queue;
    const { next } = state.stored;
    const isValid = this.#isValidFor(this.#queue.settings().isUncommitted);
    const scannedEnd = Math.max(next, isValid ? Math.min(end, this.#scannedEnd) : 0);
    const counts = { due: 0, delayed: 0 };
    let firstDue: number | null = null;
    let firstDelayed: number | null = null;
    for (const found of this.#messagesBefore(scannedEnd, at)) {
      counts[found.dateMs === 0 ? "due" : "delayed"] += found.end - found.first;
      if (found.dateMs === 0) firstDue ??= found.first;
      else firstDelayed ??= found.first;
    }
    const cancelled = state.cancelledBefore(end) - state.cancelledBefore(scannedEnd);
    const unscanned = Math.max(0, end - scannedEnd - cancelled);
    return { ...counts, unscanned, firstDue, firstDelayed, scannedEnd };
  }

  /** Returns the unread messages before an offset of the window. Due ones have the time 0. */
  #messagesBefore(end: number, at: CurrentTime): readonly FoundMessages[] {
    const { state } = this.#queue;
    const messages: FoundMessages[] = [];
    let first = state.stored.next;
    const addUpTo = (offset: number, dateMs: number | null) => {
      const span = { first, end: Math.min(offset, end) };
      if (span.end <= first) return;
      if (dateMs !== null) messages.push({ ...span, dateMs: dateMs > at.dateMs ? dateMs : 0 });
      first = span.end;
    };
    for (const span of this.#spans) {
      addUpTo(span.first, 0);
      addUpTo(span.end, span.dateMs);
    }
    addUpTo(end, 0);
    return state.withDecisions(messages);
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
   * Scans the window and advances the queue past gaps and delayed messages. Returns whether it
   * completed. Never rejects.
   *
   * @param options The rate limit doesn't apply before `trimEnd`. A trim waits for these reads, so
   * producers that are faster than the limit would fill the disk.
   */
  scan({ isForReport, trimEnd = 0 }: { isForReport: boolean; trimEnd?: number }): Promise<boolean> {
    const { name, deps: { scanJob } } = this.#partition;
    return this.#scanning ??= this.#scan(isForReport, trimEnd).catch((error) => {
      if (!isNotLeading(error)) scanJob.failed(error, name);
      return false;
    }).then((isComplete) => {
      this.#scanning = null;
      if (isComplete || this.#isClosed) scanJob.forget(name);
      return isComplete;
    });
  }

  async #scan(isForReport: boolean, trimEnd: number): Promise<boolean> {
    const partition = this.#partition;
    const { isUncommitted } = this.#queue.settings();
    const { end } = partition.readableRange({ isUncommitted });
    while (true) {
      // The state record moves the delayed messages to a delay list, which makes room for more.
      if (this.#passDelayed(isUncommitted)) {
        await partition.commit();
        continue;
      }
      const first = this.#advance(isUncommitted);
      if (first >= end || this.#isWindowFull) break;
      const isUnlimited = first < trimEnd || end - first <= TAIL_OFFSETS_MAX;
      // Half of the burst is reserved for reports.
      const reserveBytes = !isForReport ? BURST_BYTES / 2 : isUnlimited ? -Infinity : 0;
      const span = { first, end };
      const read = () => this.#read(span, isUncommitted);
      if (!await partition.deps.scans.run(read, reserveBytes)) return false;
      if (this.#scannedEnd <= first || this.#isClosed) return false;
    }
    return true;
  }

  /** Adds messages to the runs, up to the last delayed one that fits. Returns false if none. */
  #passDelayed(isUncommitted: boolean): boolean {
    const { onPassed, state, update } = this.#queue;
    if (!this.#spans.some(({ dateMs }) => dateMs !== null)) return false;
    const at = update();
    if (!this.#isValidFor(isUncommitted)) return false;
    let { capacity } = state;
    // Idle queues must leave the owner's memory to those that have workers.
    const spareMemory = state.pendingMax - state.pendingCount - WAITING_MAX;
    let dueCapacity = Math.min(DUE_AHEAD_MAX - state.counts(at).due, spareMemory);
    const fitting: FoundMessages[] = [];
    for (const found of this.#messagesBefore(this.#scannedEnd, at)) {
      const count = Math.min(found.end - found.first, capacity);
      if (count === 0 || (found.dateMs === 0 && count > dueCapacity)) break;
      fitting.push({ ...found, end: found.first + count });
      capacity -= count;
      if (found.dateMs === 0) dueCapacity -= count;
    }
    const messages = fitting.slice(0, fitting.findLastIndex(({ dateMs }) => dateMs > 0) + 1);
    if (messages.length === 0) return false;
    const span = { first: state.stored.next, end: messages.at(-1)!.end };
    state.pass({ ...span, messages });
    const invalid = this.#spans.flatMap(({ first: offset, problem }) =>
      problem !== undefined && offset >= span.first && offset < span.end ? { offset, problem } : []
    );
    onPassed(invalid, at);
    return true;
  }

  /** Whether the window still describes the log from the queue's read position on. */
  #isValidFor(isUncommitted: boolean): boolean {
    const { name, deps: { routes } } = this.#partition;
    return routes.partitionNow(name)!.compaction === this.#scanInputs.compaction &&
      isUncommitted === this.#scanInputs.isUncommitted &&
      this.#queue.state.stored.next >= this.#first;
  }

  get #scannedEnd(): number {
    return this.#reads.at(-1)?.end ?? this.#first;
  }

  get #isWindowFull(): boolean {
    const bytes = this.#reads.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    return bytes >= WINDOW_BYTES_MAX || this.#spans.length >= this.#updateSpanLimit();
  }

  /**
   * Reports the number of spans to the memory allowance. Returns how many it may track.
   */
  #updateSpanLimit(): number {
    const { length } = this.#spans;
    return Math.min(SPANS_MAX, Math.max(SPANS_MIN, length + this.#queue.allowance.hold(length)));
  }

  /** Moves the window to the queue's position. Returns the first unscanned offset. */
  #advance(isUncommitted: boolean): number {
    const partition = this.#partition;
    const { state } = this.#queue;
    const { stored } = state;
    const { first } = partition.readableRange();
    const { compaction } = partition.deps.routes.partitionNow(partition.name)!;
    if (!this.#isValidFor(isUncommitted)) [this.#spans, this.#reads] = [[], []];
    this.#scanInputs = { compaction, isUncommitted };
    this.#spans = this.#spans.filter(({ end }) => end > stored.next);
    this.#updateSpanLimit();
    const [gap] = this.#spans;
    if (gap?.dateMs === null && gap.first <= stored.next) {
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

  #add({ end, first, invalid, messages, sizeBytes, unreadable }: ReadSpan): void {
    // Q22: unreadable messages are not gaps. A take request counts them as lost; a gap would hide
    // the loss.
    const found: (Span & { dateMs?: number })[] = [...messages, ...unreadable]
      .sort((a, b) => a.first - b.first).filter((span) => span.first < end);
    found.push({ first: end, end });
    const problems = new Map(invalid.map(({ offset, problem }) => [offset, problem]));
    const spansMax = this.#updateSpanLimit();
    let after = first;
    for (const { dateMs = 0, ...span } of found) {
      if (this.#spans.length >= spansMax) break;
      if (span.first > after) this.#addSpan({ first: after, end: span.first, dateMs: null });
      after = Math.max(after, span.first);
      if (dateMs === 0) after = Math.max(after, span.end);
      // Each message with an invalid header has its own problem, and so its own span.
      while (after < span.end && this.#spans.length < spansMax) {
        const problem = problems.get(after);
        const spanEnd = dateMs === HELD_DATE_MS ? after + 1 : span.end;
        this.#addSpan({ first: after, end: spanEnd, dateMs, problem });
        after = spanEnd;
      }
    }
    const scannedEnd = Math.min(after, end);
    this.#updateSpanLimit();
    // Merge small reads to bound the length of the list.
    const last = this.#reads.at(-1);
    if (last === undefined || last.sizeBytes >= READ_BYTES_MAX) {
      this.#reads.push({ end: scannedEnd, sizeBytes });
    } else Object.assign(last, { end: scannedEnd, sizeBytes: last.sizeBytes + sizeBytes });
  }

  #addSpan(span: ScannedSpan): void {
    const last = this.#spans.at(-1);
    const isContinued = last?.end === span.first && last.dateMs === span.dateMs && !span.problem;
    this.#spans.push(isContinued ? { ...this.#spans.pop()!, end: span.end } : span);
  }
}
