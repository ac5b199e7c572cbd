/**
 * The leader side of one queue in one partition: serves workers, expires leases, and writes dead
 * letters.
 *
 * Pending messages are tracked as runs, which are ranges of consecutive offsets in the same state
 * (`queue_state.ts`). An *archiving* run has failed permanently, and waits for its dead letters to
 * be written.
 *
 * @module
 */

import { Backoff, sleep, type Timer } from "../../../world/mod.ts";
import {
  type Expecting,
  OutcomeUnknownError,
  READ_BYTES_MAX,
  requireNoMoreSkipped,
  SegmentClosedError,
  SerialTasks,
  UnavailableError,
  wireMessage,
  withLimit,
} from "../../common/mod.ts";
import {
  logStartOffsetOf,
  type QueueInfo,
  requireFormat,
  retentionOf,
} from "../../metadata/mod.ts";
import { isNotLeading } from "../../controller/mod.ts";
import { copyDelayMs, sendDeadLetters } from "./dead_letters.ts";
import { deliverAfterOf } from "./control_headers.ts";
import { addTo, hasCapacity } from "./delivery.ts";
import { ExpiringJobs } from "./expiring_jobs.ts";
import { GapScanner } from "./gap_scanner.ts";
import { DelayListReader, type ListPartition } from "./delay_list_reader.ts";
import type { QueueDeps } from "./queue_deps.ts";
import {
  type AcquiredMessages,
  type AcquireRequest,
  BLOCKED_REASONS,
  type DeadLetterPosition,
  type JobLookup,
  type LeaderDecision,
  type LeaderStatuses,
  type PartitionQueueReport,
  type PartitionRedrive,
  type RedriveOutcome,
  type RedriveResult,
  type ResetOptions,
} from "./queue_messages.ts";
import {
  HELD_DATE_MS,
  messagesWith,
  readMessage,
  type ReadSpan,
  recordsWith,
} from "./queue_reads.ts";
import { mustKeepCancels } from "./queue_seek.ts";
import { type QueueSettings, requireRetained } from "./queue_settings.ts";
import {
  type Acknowledgement,
  isDue,
  LATE_OFFSETS_MAX,
  type QueueState,
  WAITING_MAX,
} from "./queue_state.ts";
import type { CurrentTime, JobRequest, Run } from "./queue_types.ts";
import { pendingCountOf, Redrive } from "./redrive.ts";
import { SpanAllowance } from "./span_memory.ts";
import { decideOnJob, type DecidingQueue, readAheadTo, type Takeover } from "./job_decisions.ts";
import { lookUpJobs } from "./job_states.ts";
import { DECISIONS_FORMAT } from "./queue_record.ts";

/** Maximum number of reads per take request, so that other requests aren't starved. */
const READS_MAX = 32;
/**
 * Minimum offsets to read after a read found nothing to deliver. Many delayed or aborted messages
 * may follow.
 */
const SKIPPED_OFFSETS = 1024;
/** Maximum timer interval while messages are delayed, in milliseconds. The wall clock may jump. */
const TIMER_MS_MAX = 10_000;
/** Backoff after a failure to write dead letters. */
const DEAD_LETTER_BACKOFF = new Backoff({ minMs: 50, maxMs: 5000 });
/** Maximum interval between quota checks while dead letters are throttled, in milliseconds. */
const QUOTA_CHECK_MS = 500;
/** Time for which reports show an invalid `walrus-deliver-after`, in milliseconds. */
const INVALID_REPORT_MS = 3_600_000;
/** Clock skew above which reports show a problem, in milliseconds. */
const CLOCK_SKEW_MS_MAX = 60_000;
/** Maximum time that a report waits for the gap scan, in milliseconds. */
const SCAN_WAIT_MS_MAX = 1000;
/**
 * Maximum number of late or duplicate acknowledgements per request, as in HTTP. Each one scans the
 * ended leases.
 */
const LATE_SPANS_MAX = 1000;
/** Maximum number of workers in a report. */
const WORKERS_MAX = 100;
/** Shared by all queues without archiving messages, because a node may lead 100,000 queues. */
const NO_RUNS: ReadonlySet<Run> = new Set();
const NO_QUOTA_OWNERS: ReadonlyMap<number, string> = new Map();

/** A take request with a deadline on the monotonic clock. No message is acquired after it. */
type TimedTakeRequest = AcquireRequest & { readonly deadlineMs: number };

/** The partition of a {@link LeaderQueue}. */
export interface QueueHost extends ListPartition<QueueDeps> {
  /** The difference between local time and cluster time, in milliseconds. */
  readonly skewMs: number;
  readonly takeover: Takeover;
  /** Like `commit()`, but writes nothing if all changes are committed. */
  flush(): Promise<void>;
}

/**
 * Owns the state, timers, delay lists and gap scanner of one queue in one partition. `LeaderQueues`
 * calls it. A call that throws `NotLeaderError` or `SegmentClosedError` had no effect.
 */
export class LeaderQueue {
  /**
   * The user whose quota is charged for the queue's writes: the last caller, or initially the
   * queue's owner.
   */
  quotaOwner: string;
  readonly lists: DelayListReader;
  readonly gaps: GapScanner;

  readonly #partition: QueueHost;
  readonly #info: QueueInfo;
  readonly #state: QueueState;
  readonly #gapAllowance: SpanAllowance;
  readonly #leaseAllowance: SpanAllowance;
  /** Serializes take requests. Concurrent ones would read the same messages. */
  readonly #takeTasks = new SerialTasks();
  #timer: { timer: Timer; atMs: number } | null = null;
  /** No lease expires before this time. */
  #expiresMs = 0;
  #isDeadLettering = false;
  /**
   * Archiving runs whose state is committed. Retrying their dead letters needs no new state record.
   */
  #committedArchiving: ReadonlySet<Run> = NO_RUNS;
  /**
   * The user to charge for each archiving run, keyed by failure time: the {@link quotaOwner} when
   * the run failed.
   */
  #deadLetterQuotaOwners: ReadonlyMap<number, string> = NO_QUOTA_OWNERS;
  /** The error that currently prevents writing dead letters, or `null`. */
  #problem: string | null = null;
  #oldest = { offset: -1, timestampMs: -1, dueMs: 0 };
  /** The time and the error message of the last invalid `walrus-deliver-after`. */
  #invalid = { atMs: -Infinity, problem: "" };
  /** Number of messages that are currently charged to `PendingMessageMemory`. */
  #countedMessages = 0;
  #isClosed = false;
  #recounting: Promise<void> | null = null;
  /** The dead-letter topic whose recount must continue. */
  #uncounted: string | null = null;

  constructor(partition: QueueHost, { info, state }: { info: QueueInfo; state: QueueState }) {
    this.#partition = partition;
    this.#info = info;
    this.quotaOwner = info.owner;
    this.#state = state;
    state.onRedelivery = (count) => partition.deps.onRedelivery(info.id, count);
    this.lists = new DelayListReader(partition, {
      queue: info.name,
      state,
      onChange: () => this.#tick(),
    });
    const settings = () => this.#settings;
    const { endedLeases, gaps } = partition.deps.pendingMessageMemory;
    const allowance = new SpanAllowance(gaps, info.owner);
    this.#gapAllowance = allowance;
    this.gaps = new GapScanner(partition, {
      name: info.name,
      state,
      settings,
      allowance,
      update: () => this.#update().at,
      onPassed: (invalid, at) => this.#handleInvalid(invalid, at),
    });
    this.#leaseAllowance = new SpanAllowance(endedLeases, info.owner);
    state.limitEndedLeases(this.#leaseAllowance);
    this.gaps.schedule();
    this.#tick();
  }

  end(): void {
    this.#isClosed = true;
    this.#updateMemoryUsage();
    this.#timer?.timer.cancel();
    this.lists.end();
    this.gaps.end();
    this.#gapAllowance.close();
    this.#leaseAllowance.close();
  }

  get #settings(): QueueSettings {
    return this.#partition.deps.settingsOf(this.#info);
  }

  /** Whether a take request may find a message now. */
  hasWork(): boolean {
    const { end } = this.#partition.readableRange(this.#settings);
    const at = this.#partition.now();
    return this.#state.hasWork(end, at, this.#settings) || this.lists.isBusy(at);
  }

  /** See {@link QueueState.isDeferred}. */
  get isDeferred(): boolean {
    return this.#state.isDeferred;
  }

  /** Acquires messages for a worker, without writing to the log. */
  take(request: TimedTakeRequest): Promise<AcquiredMessages[]> {
    return this.#takeTasks.run(() => this.#take(request));
  }

  async #take(request: TimedTakeRequest): Promise<AcquiredMessages[]> {
    const all: AcquiredMessages[] = [];
    const delivery = { ...request };
    try {
      for (let reads = 0; reads < READS_MAX && hasCapacity(delivery); reads++) {
        const { count } = delivery;
        const offsets = reads > 0 && all.length === 0 ? Math.max(count, SKIPPED_OFFSETS) : count;
        const acquired = await this.#takeOneRead(delivery, offsets);
        if (acquired === null) break;
        if (acquired.spans.length > 0) {
          all.push(acquired);
          addTo(delivery, acquired);
        }
        if (this.isDeferred) break;
      }
    } catch (error) {
      if (all.length === 0) throw error;
    }
    return all;
  }

  /**
   * Acquires the messages of one read. Returns `null` if there is nothing to read, or the next
   * batch doesn't fit.
   */
  async #takeOneRead(request: TimedTakeRequest, offsets: number): Promise<AcquiredMessages | null> {
    const partition = this.#partition;
    const state = this.#state;
    const policy = this.#settings;
    const { at: before, end } = this.#update();
    const next = state.nextToRead(end, before, policy);
    if (next === null) return null;
    const leftMs = request.deadlineMs - before.nowMs;
    const reading = leftMs > 0 && partition.deps.reads.read(this, partition.name, {
      aheadEnd: next.end,
      hasBatch: request.delivered > 0,
      // A message beyond `end` was first delivered under a different isolation level.
      isUncommitted: policy.isUncommitted || next.first >= end,
      first: next.first,
      end: Math.min(next.end, next.first + offsets),
      // A message beyond `end` may need another isolation level.
      dueEnd: Math.min(end, state.dueEndFrom(next.first, request.count, before)),
      bytesMax: Math.min(request.bytesMax, READ_BYTES_MAX),
      dateMs: before.dateMs,
      queue: this.#info.name,
    });
    // The requesting node stops waiting at the deadline. Messages acquired later would be stuck
    // until lease expiry.
    if (!reading || !await withLimit(partition.deps.clock, leftMs, reading)) {
      throw new UnavailableError(`timed out reading ${partition.name}`);
    }
    const read = await reading;
    try {
      if (request.delivered > 0 && read.end <= read.first) return null;
      partition.requireLeader();
      const at = partition.now();
      const { holder, isPortable, session, takeId, worker } = request;
      const untilMs = at.nowMs + (request.leaseMs ?? policy.leaseMs);
      const lease = { holder, session, takeId, worker, untilMs, isPortable, isPersistent: false };
      const { next: from } = state.stored;
      this.#updateMemoryUsage(); // other queues may have used memory during the read
      for (const span of read.unreadable) partition.deps.onLost(state.loseWaiting(span));
      const { count, delivered, isBusy } = request;
      const spans = state.take(read, { count, delivered, isBusy, lease }, { at, policy });
      this.#updateMemoryUsage();
      const deliveryMax = state.deliveryMaxFor(spans, policy);
      for (const { end, first } of read.unreadable) {
        const count = Math.max(0, Math.min(end, state.stored.next) - Math.max(first, from));
        state.stored.lost += count;
        partition.deps.onLost(count);
      }
      // Persist the loss. Otherwise the next leader would count it again.
      if (read.unreadable.length > 0) partition.changed();
      if (read.invalid.length > 0) this.#handleInvalid(read.invalid, at);
      if (state.stored.next > from) this.gaps.schedule();
      if (spans.length > 0) this.#expiresMs = Math.min(this.#expiresMs, untilMs);
      let ms = Math.min(this.#expiresMs - at.nowMs, this.lists.advance(at));
      for (const { dateMs } of read.messages) if (dateMs > 0) ms = Math.min(ms, dateMs - at.dateMs);
      this.#scheduleTick(at, ms);
      const span = { first: spans[0]?.first ?? 0, end: spans.at(-1)?.end ?? 0 };
      const lent = request.onBorrowed && read.lend(span, request.onBorrowed);
      const exact = isPortable ? messagesWith(read, spans, partition.deps.crc32c) : null;
      const records = exact ?? recordsWith(read, { ...span, first: lent?.end ?? span.first });
      const copiedBytes = records.bytes.length + (lent?.bytes.length ?? 0);
      const sizeBytes = exact === null ? Math.max(copiedBytes, read.sizeBytes) : copiedBytes;
      return {
        partition: partition.index,
        leaderEpoch: read.leaderEpoch,
        bytes: records.bytes,
        firstOffset: records.firstOffset,
        lent,
        spans,
        sizeBytes,
        deliveryMax,
        isAfterExpiry: deliveryMax === 1 && state.isAfterExpiry(span.first),
      };
    } finally {
      read.release();
    }
  }

  /**
   * Dead-letters the messages that have an invalid `walrus-deliver-after` header. ⛔ They are never
   * delivered automatically (rule O1 in docs/internals/queues.md). If the queue has no
   * dead-letter topic, dead-lettering would drop them, so they are held until an operator releases
   * or rejects them.
   */
  #handleInvalid(invalid: ReadSpan["invalid"], at: CurrentTime): void {
    const state = this.#state;
    const policy = this.#settings;
    for (const { offset, problem } of invalid) {
      // Skip a message that is not in the runs yet, or that an operator has released or redriven.
      if (state.runAt(offset)?.dateMs !== HELD_DATE_MS) continue;
      const outcome = policy.hasDeadLetters ? "was dead-lettered" : "is on hold";
      const message = `message ${this.#partition.index}/${offset}`;
      this.#invalid = { atMs: at.nowMs, problem: `${message} ${outcome} because its ${problem}` };
      if (policy.hasDeadLetters) state.decide(offset, "reject", { at, policy, cause: problem });
    }
    this.#onRunsChanged(at);
  }

  /**
   * Applies acknowledgements, and returns whether each one was valid. Resolves only when they are
   * committed. A duplicate also waits, because the original may not be committed yet.
   *
   * @param options `isAllOrNothing` rejects all acknowledgements if one is invalid, as Kafka
   * clients expect.
   */
  async acknowledge(
    acks: readonly Acknowledgement[],
    { isAllOrNothing }: { isAllOrNothing: boolean },
  ): Promise<boolean[]> {
    const state = this.#state;
    const settings = this.#settings;
    const { at } = this.#update();
    for (const { action, ms } of acks) {
      if (ms !== undefined && action !== "renew") {
        requireRetained(this.#partition.topic, { name: "delayMs", ms });
      }
    }
    let lateSpans = 0;
    let lateOffsets = 0;
    const isValid = (each: Acknowledgement) => {
      if (state.holds(each)) return true;
      lateOffsets += each.end - each.first;
      return ++lateSpans <= LATE_SPANS_MAX && lateOffsets <= LATE_OFFSETS_MAX &&
        state.isValid(each, settings);
    };
    if (isAllOrNothing && !acks.every(isValid)) return acks.map(() => false);
    const done = acks.map((each) => {
      const ms = each.ms ?? (each.action === "renew" ? settings.leaseMs : undefined);
      return state.acknowledge({ ...each, ms }, at, settings);
    });
    if (acks.every(({ action }) => action === "accept")) this.#wakeWorkers();
    else this.#onRunsChanged(at);
    if (done.includes(true)) await this.#partition.commit();
    return done;
  }

  /** Releases all leases of a holder or session that has disconnected. */
  async releaseAll(holder: string, { isGraceful }: { isGraceful: boolean }): Promise<void> {
    const { at } = this.#update();
    const policy = this.#settings;
    const isChanged = isGraceful
      ? this.#state.closeSession(holder, { at, policy })
      : this.#state.expire(at, policy, holder);
    if (!isChanged) return;
    this.#onRunsChanged(at);
    await this.#partition.commit();
  }

  /**
   * Makes messages available again that a worker's request has acquired, if the response was lost.
   * Unlike other changes, this doesn't first check that the segment is open, because it often
   * arrives during a segment roll: an unresponsive node causes both lost responses and rolls.
   */
  async cancelTake(takeId: string): Promise<void> {
    if (!this.#state.cancelTake(takeId)) return;
    this.#onRunsChanged(this.#partition.now());
    await this.#partition.commit();
  }

  /** Returns the states of jobs. Resolves when no failover can undo their acknowledgements. */
  async jobStates(lookup: JobLookup): Promise<LeaderStatuses> {
    const statuses = await lookUpJobs(this.#forOperator(), lookup);
    await this.#partition.flush();
    return statuses;
  }

  #forOperator(): DecidingQueue {
    return {
      info: this.#info,
      takeover: this.#partition.takeover,
      partition: this.#partition,
      state: this.#state,
      lists: this.lists,
      policy: this.#settings,
      update: () => this.#update().at,
    };
  }

  /** Applies an operator's decision. Resolves when it is committed. */
  async decide(offset: number, action: JobRequest, options?: Expecting): Promise<LeaderDecision> {
    if (action === "reject" && offset >= this.#state.stored.next) {
      this.#update();
      await readAheadTo(this.#forOperator(), offset);
      this.#onRunsChanged(this.#partition.now());
    }
    const expected = options?.expected;
    const decision = await decideOnJob(this.#forOperator(), { expected, offset, action });
    this.#onRunsChanged(this.#partition.now());
    // ⛔ Also if nothing has changed. This may be the retry of a decision that isn't committed yet.
    await this.#partition.commit();
    return decision;
  }

  /**
   * Discards all pending messages and continues at `offset`. Returns that offset, clamped to the
   * partition's range. A previewed skip that the workers have overtaken replays nothing.
   */
  async reset(offset: number, options: ResetOptions = {}): Promise<number> {
    const { from, replays = true, skipsSome } = options;
    const { end, first } = this.#partition.readableRange(this.#settings);
    const next = Math.max(first, Math.min(offset, end));
    const { start } = this.#state;
    requireNoMoreSkipped({ from, offset }, { position: start, what: "the queue's position" });
    if (!replays || ((from ?? Infinity) <= offset && offset < start)) {
      await this.#dropBefore(next, { endsLeases: true });
      return next;
    }
    const { forgottenEnd } = this.#state;
    const position = { partition: this.#partition.name, first, forgottenEnd, skipsSome, start };
    this.#state.reset(next, { keepsCancels: mustKeepCancels(next, position) });
    this.#invalid.atMs = -Infinity;
    this.#wakeWorkers();
    await this.#partition.commit();
    return next;
  }

  /**
   * Drops the available and delayed messages, or those before an offset. Resolves with their number
   * when that is committed.
   */
  purge(before: number | null = null, from: number | null = null): Promise<number> {
    const end = Math.max(this.#update().end, this.#state.stored.next);
    const position = this.#state.start;
    requireNoMoreSkipped(
      { from, offset: before ?? end },
      { position, what: "the queue's position" },
    );
    return this.#dropBefore(Math.min(before ?? end, end), { endsLeases: false });
  }

  async #dropBefore(end: number, options: { endsLeases: boolean }): Promise<number> {
    const state = this.#state;
    let count = this.gaps.messagesIn({ first: state.stored.next, end }) -
      state.cancelledBefore(end);
    // Messages move between the runs and the lists during a rewrite.
    for (;;) {
      count += state.purge(end, options) + this.lists.dropBefore(end);
      if (!this.lists.hasBefore(end)) break;
      count += await this.lists.rewriteWithout(end).catch((error) => {
        // A list can't be read while the segment rotates. The commit waits for the next segment.
        if (error instanceof SegmentClosedError) return this.#partition.commit().then(() => 0);
        throw new OutcomeUnknownError(`some jobs may be dropped: ${wireMessage(error)}`);
      });
    }
    this.#invalid.atMs = -Infinity;
    this.#wakeWorkers();
    await this.#partition.commit();
    return count;
  }

  /** Accepts the losses so far, so that `check` no longer reports them. Returns their number. */
  async acceptLoss(): Promise<number> {
    const { metadata } = this.#partition.deps;
    requireFormat(metadata.state, { name: "accepting a loss", format: DECISIONS_FORMAT });
    const { stored } = this.#state;
    const count = stored.lost - stored.acceptedLost;
    stored.acceptedLost = stored.lost;
    await this.#partition.commit();
    return count;
  }

  /** Prepares to dead-letter the delayed messages that a trim to the offset `end` would delete. */
  expiringBefore(end: number): ExpiringJobs {
    return new ExpiringJobs({
      state: this.#state,
      lists: this.lists,
      gaps: this.gaps,
      policy: () => this.#settings,
      update: () => this.#update().at,
      onRejected: (at) => this.#onRunsChanged(at),
      loseBefore: (offset) => this.#loseBefore(offset, this.#partition.now()),
    }, end);
  }

  /** Expires leases, and skips messages below the log start offset. */
  #update(): { at: CurrentTime; end: number } {
    const { end, first } = this.#partition.readableRange(this.#settings);
    const at = this.#partition.now();
    this.#updateMemoryUsage();
    if (this.#state.stored.lists.length > 0) this.#scheduleTick(at, this.lists.advance(at));
    this.#loseBefore(first, at);
    if (at.nowMs >= this.#expiresMs) {
      if (this.#state.expire(at, this.#settings)) this.#partition.changed();
      this.#onRunsChanged(at);
    }
    return { at, end };
  }

  #loseBefore(first: number, at: CurrentTime): void {
    const { next } = this.#state.stored;
    const lost = this.#state.skipTo(first, this.gaps.messagesIn({ first: next, end: first }));
    if (lost > 0 && this.#state.stored.lost - lost === this.#state.stored.acceptedLost) {
      const fields = { queue: this.#info.name, partition: this.#partition.name, count: lost };
      this.#partition.deps.logger.log("warn", "jobs were deleted before they were done", fields);
    }
    if (lost > 0 || next < first) {
      this.#partition.deps.onLost(lost);
      this.#partition.changed();
      this.#scheduleTick(at, 0); // there may be capacity to pull from the delay lists now
    }
  }

  /** Reports the queue's number of in-memory messages to the node, and updates its limit. */
  #updateMemoryUsage(): void {
    const { pendingMessageMemory } = this.#partition.deps;
    const { owner } = this.#info;
    const pendingCount = this.#isClosed ? 0 : this.#state.pendingCount;
    pendingMessageMemory.add(owner, pendingCount - this.#countedMessages);
    this.#countedMessages = pendingCount;
    this.#state.pendingMax = pendingCount + pendingMessageMemory.capacityFor(owner, pendingCount);
  }

  /**
   * Updates memory accounting, timers and dead-lettering after the runs have changed, and wakes
   * workers.
   */
  #onRunsChanged(at: CurrentTime): void {
    this.#updateMemoryUsage();
    const { runs } = this.#state.stored;
    this.#expiresMs = runs.reduce((ms, { lease }) => Math.min(ms, lease?.untilMs ?? ms), Infinity);
    this.#scheduleTick(at, Math.min(this.lists.advance(at), this.#state.msUntilChange(at)));
    if (runs.some(({ cause }) => cause !== null)) this.#markArchiving();
    this.#wakeWorkers();
  }

  #wakeWorkers(): void {
    this.#updateMemoryUsage();
    try {
      // Without this check, every acknowledgement would wake all waiting workers.
      if (!this.hasWork()) return;
    } catch {
      // A segment roll is in progress. Wake the workers, so that they retry.
    }
    this.#partition.deps.onWork(this.#info.id, this.#partition.name);
  }

  /** Sets the timer to fire after at most `ms`. */
  #scheduleTick({ nowMs }: CurrentTime, ms: number): void {
    const delayMs = Math.min(Math.max(Math.ceil(ms), 1), TIMER_MS_MAX);
    const atMs = nowMs + delayMs;
    if (ms === Infinity || this.#isClosed || (this.#timer?.atMs ?? Infinity) <= atMs) return;
    this.#timer?.timer.cancel();
    this.#timer = { atMs, timer: this.#partition.deps.clock.after(delayMs, () => this.#tick()) };
  }

  #tick(): void {
    if (this.#isClosed) return;
    this.#timer?.timer.cancel();
    this.#timer = null;
    this.#expiresMs = 0;
    try {
      this.#update();
    } catch (error) {
      if (!isNotLeading(error)) throw error;
      this.#scheduleTick(this.#partition.now(), DEAD_LETTER_BACKOFF.minMs);
    }
  }

  #markArchiving(): void {
    const quotaOwners = new Map<number, string>();
    for (const { cause, dateMs } of this.#state.stored.runs) {
      if (cause !== null) {
        quotaOwners.set(dateMs, this.#deadLetterQuotaOwners.get(dateMs) ?? this.quotaOwner);
      }
    }
    this.#deadLetterQuotaOwners = quotaOwners;
    if (!this.#isDeadLettering) this.#deadLetterAll();
  }

  /**
   * Writes all dead letters, retrying indefinitely. A message stays in its run until its dead
   * letter is committed.
   */
  async #deadLetterAll(): Promise<void> {
    const { clock, deadLetterJob, random } = this.#partition.deps;
    const subject = `${this.#partition.name}, queue ${this.#info.name}`;
    this.#isDeadLettering = true;
    for (let failures = 0; !this.#isClosed;) {
      try {
        const delayMs = await deadLetterJob.track(this.#deadLetterStep(), subject);
        if (delayMs === null) break;
        failures = 0;
        // Cap the sleep, because the quota may be raised or another user may reject a message.
        if (delayMs > 0) await sleep(clock, Math.min(delayMs, QUOTA_CHECK_MS));
      } catch (error) {
        if (DEAD_LETTER_BACKOFF.ceilingMs(++failures) === DEAD_LETTER_BACKOFF.maxMs) {
          this.#problem = `failed to write dead letters: ${wireMessage(error)}`;
        }
        await sleep(clock, DEAD_LETTER_BACKOFF.delayMs(failures, random));
      }
    }
    deadLetterJob.forget(subject);
    this.#isDeadLettering = false;
    this.#problem = null;
  }

  /**
   * Writes one step of dead letters. Returns the throttle time in milliseconds, or `null` if none
   * are left.
   */
  async #deadLetterStep(): Promise<number | null> {
    const partition = this.#partition;
    const state = this.#state;
    const archiving = state.stored.runs.filter(({ cause }) => cause !== null);
    if (archiving.length === 0) return null;
    const quotaOwners = Map.groupBy(
      archiving,
      ({ dateMs }) => this.#deadLetterQuotaOwners.get(dateMs) ?? this.quotaOwner,
    );
    // Commit the failure time first. It is part of the dead letter's id, with which the next leader
    // deduplicates.
    if (!archiving.every((run) => this.#committedArchiving.has(run))) await partition.commit();
    this.#committedArchiving = new Set(archiving);
    const settings = this.#settings;
    if (settings.hasDeadLetters) {
      const delays = [...quotaOwners.keys()].map((quotaOwner) => ({
        quotaOwner,
        ms: copyDelayMs(partition.deps, quotaOwner),
      }));
      const { ms, quotaOwner } = delays.reduce((first, each) => each.ms < first.ms ? each : first);
      if (ms > DEAD_LETTER_BACKOFF.maxMs) {
        this.#problem =
          `dead letters are throttled by the quota of user ${quotaOwner}: raise it with walrus cli users quota`;
      }
      if (ms > 0) return ms;
      const source = { queue: this.#info, index: partition.index, quotaOwner, settings };
      const { deadLetters, topic } = await sendDeadLetters(
        partition.deps,
        source,
        quotaOwners.get(quotaOwner)!,
      );
      if (deadLetters.length === 0) return 0;
      this.#problem = null;
      for (const { deadLetterOffset, offset, run } of deadLetters) {
        state.archive(offset, run, { topic, offset: deadLetterOffset });
      }
    } else {
      for (const run of archiving) {
        for (let at = run.first; at < run.end; at++) state.archive(at, run, null);
      }
    }
    partition.changed();
    this.#onRunsChanged(partition.now()); // the delay lists may be waiting for capacity
    return 0;
  }

  /**
   * Redrives as many dead letters as possible within a short time limit. Resolves when that is
   * committed.
   */
  redriveMessages(options: PartitionRedrive): Promise<RedriveResult> {
    return this.#redrive(options.mayAppend, (redrive) => redrive.all(options));
  }

  /**
   * Redrives the dead letter at one offset of the dead-letter topic. Resolves when that is
   * committed.
   */
  redriveSingle(
    { offset, topic }: { topic: string; offset: number },
    { mayAppend }: { mayAppend: boolean },
  ): Promise<RedriveOutcome> {
    return this.#redrive(mayAppend, (redrive) => redrive.one(topic, offset));
  }

  /** See {@link Redrive.discard}. Resolves when that is committed. */
  discard(only: DeadLetterPosition | null): Promise<number> {
    return this.#redrive(false, (redrive) => redrive.discard(only));
  }

  /** See {@link Redrive.discardBefore}. Resolves when that is committed. */
  discardBefore(before: DeadLetterPosition): Promise<number> {
    return this.#redrive(false, (redrive) => redrive.discardBefore(before));
  }

  /**
   * Stops counting the dead letters that a trim, retention or a deletion has removed. The next
   * report retries.
   */
  #maybeRecount(): Promise<void> | null {
    const stale = this.#state.stored.deadLetterRanges.find(({ from, topic }) => {
      const partition = this.#partition.deps.routes.partitionNow(topic);
      return partition === undefined || topic === this.#uncounted ||
        from < logStartOffsetOf(partition);
    });
    if (stale === undefined) return null;
    const recount = async (redrive: Redrive) => {
      this.#uncounted = await redrive.recount(stale) ? null : stale.topic;
    };
    return this.#recounting ??= this.#redrive(false, recount).catch(() => {}).finally(() =>
      this.#recounting = null
    );
  }

  async #redrive<T>(mayAppend: boolean, run: (redrive: Redrive) => Promise<T>): Promise<T> {
    const source = { queue: this.#info, index: this.#partition.index, quotaOwner: this.quotaOwner };
    const result = await run(
      new Redrive(this.#partition, { source, state: this.#state, mayAppend }),
    );
    this.#wakeWorkers();
    await this.#partition.commit();
    return result;
  }

  /**
   * @param options `mayRead` allows log reads, which give an exact count and the oldest message's
   * timestamp.
   */
  async report({ mayRead }: { mayRead: boolean }): Promise<PartitionQueueReport> {
    const partition = this.#partition;
    const state = this.#state;
    const recounting = mayRead && this.#maybeRecount();
    if (recounting) await withLimit(partition.deps.clock, SCAN_WAIT_MS_MAX, recounting);
    if (mayRead && state.stored.next < this.#update().end) {
      const scan = this.gaps.scan({ isForReport: true });
      await withLimit(partition.deps.clock, SCAN_WAIT_MS_MAX, scan);
    }
    const { at, end } = this.#update();
    const { acceptedLost, dead, deadLetterRanges, lost, next, retried, runs } = state.stored;
    const { acquired, archiving, delayed, due } = state.counts(at);
    const inLists = this.lists.counts(at);
    const workers = new Map<string, number>();
    for (const { end, first, lease } of runs) {
      if (lease === null || (workers.size >= WORKERS_MAX && !workers.has(lease.worker))) continue;
      workers.set(lease.worker, (workers.get(lease.worker) ?? 0) + end - first);
    }
    const unread = this.gaps.countsBefore(end, at);
    const knownOldest = runs.find((run) => isDue(run, at))?.first ?? unread.firstDue;
    const oldest = knownOldest ?? unread.scannedEnd;
    const availableMin = due + inLists.due + unread.due;
    const pending = due + delayed + acquired + archiving + inLists.due + inLists.delayed;
    return {
      id: this.#info.id,
      partition: partition.index,
      start: state.start,
      completed: {
        count: Math.max(0, next - state.start - pending) + state.cancelledBefore(end),
        end: Math.max(next, (state.ahead.at(-1)?.offset ?? -1) + 1),
      },
      forgottenEnd: state.forgottenEnd,
      end,
      available: availableMin + unread.unscanned,
      availableMin,
      availableMax: availableMin + unread.unscanned + inLists.maybeDue,
      delayed: delayed + inLists.delayed + unread.delayed,
      acquired,
      deadLettersPending: archiving,
      finished: Math.max(0, next - pending - pendingCountOf(deadLetterRanges) - lost),
      retriedTotal: retried,
      deadTotal: dead,
      lostTotal: lost,
      unacceptedLost: lost - acceptedLost,
      behindTransaction: partition.readableRange({ isUncommitted: true }).end - end,
      deadLetters: pendingCountOf(deadLetterRanges),
      deadLetterRanges,
      ...this.#faults(at, end),
      workers: [...workers].map(([worker, acquired]) => ({ worker, acquired })),
      oldestMs: oldest < end && (mayRead || this.#oldest.offset === oldest)
        ? await this.#timestampOf(oldest, { at, isDue: knownOldest !== null })
        : null,
    };
  }

  #faults(
    at: CurrentTime,
    end: number,
  ): Pick<PartitionQueueReport, "blockedBy" | "isFull" | "problem"> {
    const isFull = this.#state.unacquired >= WAITING_MAX && !this.lists.needsList(at);
    const memory = this.#memoryProblem(end);
    const timing = this.#timingProblem(at);
    const faults = {
      full: isFull,
      memory,
      dead_letters: this.#problem,
      delayed_messages: this.lists.problem ?? timing,
    };
    return {
      isFull,
      problem: this.#problem ?? this.lists.problem ?? memory ?? timing,
      blockedBy: BLOCKED_REASONS.filter((reason) => faults[reason]),
    };
  }

  #memoryProblem(end: number): string | null {
    const { pendingCount, pendingMax, stored } = this.#state;
    if (pendingCount < pendingMax || stored.next >= end) return null;
    return `the queue's owner has reached its memory limit for pending messages on the leader, ` +
      `so delivery is throttled: acknowledge pending messages, or increase --memory`;
  }

  #timingProblem({ dateMs, nowMs }: CurrentTime): string | null {
    if (nowMs - this.#invalid.atMs <= INVALID_REPORT_MS) return this.#invalid.problem;
    const { lists, runs } = this.#state.stored;
    const { ms } = retentionOf(this.#partition.topic);
    const latestMs = Math.max(
      ...lists.map(({ lastMs }) => lastMs),
      ...runs.map((run) => run.dateMs),
    );
    if (latestMs >= HELD_DATE_MS) {
      return "messages with an invalid walrus-deliver-after header are on hold: release, reject or purge them";
    }
    if (ms !== null && latestMs > dateMs + ms) {
      return `messages are delayed until ${new Date(latestMs).toISOString()}, ` +
        `but retention.ms=${ms} may delete them earlier: raise it, or they will be ` +
        (this.#settings.hasDeadLetters ? "dead-lettered" : "lost");
    }
    const { skewMs } = this.#partition;
    if (latestMs <= dateMs || skewMs <= CLOCK_SKEW_MS_MAX) return null;
    return `the leader has a clock skew of ${Math.round(skewMs / 1000)} s, ` +
      `so delayed messages may be late: synchronize the nodes' clocks`;
  }

  /** Returns a due message's timestamp. Unless `isDue` is set, its header must show that it is. */
  async #timestampOf(
    offset: number,
    { at, isDue }: { at: CurrentTime; isDue: boolean },
  ): Promise<number | null> {
    if (this.#oldest.offset !== offset) {
      const { name, deps: { routes } } = this.#partition;
      const isUncommitted = isDue || this.#settings.isUncommitted;
      const message = await readMessage(routes, name, offset, { isUncommitted }).catch(() => null);
      if (message === null) return null;
      const time = deliverAfterOf(message?.headers ?? [], at);
      const dueMs = typeof time === "string" ? HELD_DATE_MS : time;
      this.#oldest = { offset, timestampMs: message?.timestampMs ?? -1, dueMs };
    }
    const { dueMs, timestampMs } = this.#oldest;
    if (!isDue && (dueMs > at.dateMs || this.#state.isCancelled(offset))) return null;
    return timestampMs < 0 ? null : timestampMs;
  }
}
