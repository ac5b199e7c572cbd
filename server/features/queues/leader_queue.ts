/**
 * One queue in a partition that this node leads: reads for workers, ends leases on time, and sees to dead letters.
 *
 * @module
 */

import { Backoff, sleep, type Timer } from "../../../world/mod.ts";
import {
  READ_BYTES_MAX,
  SerialTasks,
  UnavailableError,
  wireMessage,
  withLimit,
} from "../../common/mod.ts";
import { type QueueInfo, retentionOf } from "../../metadata/mod.ts";
import { isNotLeading } from "../../partitions/mod.ts";
import { copyDelayMs, sendDeadLetters } from "./dead_letters.ts";
import { addTo, hasCapacity } from "./delivery.ts";
import { GapScanner } from "./gap_scanner.ts";
import { DelayListReader } from "./delay_list_reader.ts";
import type { PartitionQueues } from "./partition_queues.ts";
import { pendingMessages } from "./pending_messages.ts";
import type {
  AcquiredMessages,
  PartitionQueueReport,
  PendingMessage,
  RedriveOutcome,
  RedriveResult,
  Wanted,
} from "./queue_messages.ts";
import {
  HELD_DATE_MS,
  messagesWith,
  readMessages,
  type ReadSpan,
  recordsWith,
} from "./queue_reads.ts";
import type { QueueSettings } from "./queue_settings.ts";
import {
  type Acknowledgement,
  isDue,
  LATE_OFFSETS_MAX,
  type QueueState,
  WAITING_MAX,
} from "./queue_state.ts";
import type { CurrentTime, Run } from "./queue_types.ts";
import { pendingCountOf, Redrive } from "./redrive.ts";
import type { OpenAllowance } from "./span_memory.ts";

/** Reads for one worker. Then others have their turn. */
const READS_MAX = 32;
/** Offsets in a read after one that had nothing for the worker: many delayed or aborted messages may follow. */
const SKIPPED_OFFSETS = 1024;
/** The date may jump, so it is looked at this often while messages are delayed, milliseconds. */
const TIMER_MS_MAX = 10_000;
/** After dead letters couldn't be written. */
const DEAD_LETTER_BACKOFF = new Backoff({ minMs: 50, maxMs: 5000 });
/** Maximum time between two checks of the quota that dead letters wait for, in milliseconds. */
const QUOTA_CHECK_MS = 500;
/** How long reports show an invalid `deliver-after`, milliseconds. */
const INVALID_SHOWN_MS = 3_600_000;
/** Reports show that the nodes' dates differ by more than this, milliseconds. */
const CLOCK_SKEW_MS_MAX = 60_000;
/** Maximum time that a report waits for the scan for gaps, in milliseconds. */
const SCAN_WAIT_MS_MAX = 1000;
/** Maximum number of late or repeated acknowledgements in one request, as over HTTP. Each scans the ended leases. */
const LATE_SPANS_MAX = 1000;
/** Workers in a report. */
const WORKERS_MAX = 100;
/** Shared by all queues without dying jobs: a node may lead 100,000. */
const NO_RUNS: ReadonlySet<Run> = new Set();
const NO_QUOTA_OWNERS: ReadonlyMap<number, string> = new Map();

/** `deadlineMs`: nothing is taken after this time, by the steady clock. */
type TimedTakeRequest = Wanted & { readonly deadlineMs: number };

/** See the top of this file. Calls throw `NotLeaderError` or `SegmentClosedError` if they have done nothing. */
export class LeaderQueue {
  /** The user whose quota counts what the queue stores: the last caller, or the queue's owner before the first call. */
  payer: string;
  readonly #partition: PartitionQueues;
  readonly #info: QueueInfo;
  readonly #state: QueueState;
  readonly #lists: DelayListReader;
  readonly #gaps: GapScanner;
  readonly #gapAllowance: OpenAllowance;
  readonly #leaseAllowance: OpenAllowance;
  /** The last take. Two at a time would read the same messages. */
  readonly #taking = new SerialTasks();
  #timer: { timer: Timer; atMs: number } | null = null;
  /** No lease ends before this time. */
  #expiresMs = 0;
  #isDeadLettering = false;
  /** Another attempt to write their letters needs no record. */
  #committedArchiving: ReadonlySet<Run> = NO_RUNS;
  /** Who pays for the letters of the dying runs, by the date of their death: the {@link payer} at that time. */
  #deadLetterQuotaOwners: ReadonlyMap<number, string> = NO_QUOTA_OWNERS;
  /** Why dead letters can't be written. */
  #problem: string | null = null;
  #oldest = { offset: -1, timestampMs: -1 };
  /** When a `deliver-after` was last found to be invalid, and why. */
  #invalid = { atMs: -Infinity, problem: "" };
  /** What `PendingMessageMemory` has counted for it. */
  #countedMessages = 0;
  #hasEnded = false;

  constructor(partition: PartitionQueues, { info, state }: { info: QueueInfo; state: QueueState }) {
    this.#partition = partition;
    this.#info = info;
    this.payer = info.owner;
    this.#state = state;
    this.#lists = new DelayListReader(partition, {
      queue: info.name,
      state,
      onChange: () => this.#tick(),
    });
    const settings = () => this.#settings;
    const { endedLeases, gaps } = partition.parts.pendingMessageMemory;
    const allowance = this.#gapAllowance = gaps.open(info.owner);
    this.#gaps = new GapScanner(partition, { name: info.name, state, settings, allowance });
    state.limitEndedLeases(this.#leaseAllowance = endedLeases.open(info.owner));
    this.#gaps.schedule();
    this.#tick();
  }

  /** The partition has more messages. */
  grown(): void {
    this.#gaps.schedule();
  }

  end(): void {
    this.#hasEnded = true;
    this.#countMemory();
    this.#timer?.timer.cancel();
    this.#lists.end();
    this.#gaps.end();
    this.#gapAllowance.close();
    this.#leaseAllowance.close();
  }

  /** A record is about to be encoded. */
  beforeRecord(at: CurrentTime): void {
    this.#lists.beforeRecord(at);
  }

  /** See {@link DelayListReader.carry}. */
  carryLists(lastSegment: number): Promise<void> {
    return this.#lists.carry(lastSegment);
  }

  get #settings(): QueueSettings {
    return this.#partition.parts.settingsOf(this.#info);
  }

  /** Whether a worker may get something now. */
  hasWork(): boolean {
    const { end } = this.#partition.mustFindEndOffsets(this.#settings), at = this.#partition.now();
    return this.#state.hasWork(end, at, this.#settings) || this.#lists.isBusy(at);
  }

  /** See {@link QueueState.isDeferred}. */
  get isDeferred(): boolean {
    return this.#state.isDeferred;
  }

  /** Gives messages to a worker. It writes nothing. */
  take(wanted: TimedTakeRequest): Promise<AcquiredMessages[]> {
    return this.#taking.run(() => this.#take(wanted));
  }

  async #take(wanted: TimedTakeRequest): Promise<AcquiredMessages[]> {
    const all: AcquiredMessages[] = [];
    const delivery = { ...wanted };
    try {
      for (let reads = 0; reads < READS_MAX && hasCapacity(delivery); reads++) {
        const { count } = delivery;
        const offsets = reads > 0 && all.length === 0 ? Math.max(count, SKIPPED_OFFSETS) : count;
        const taken = await this.#takeSome(delivery, offsets);
        if (taken === null) break;
        if (taken.spans.length > 0) {
          all.push(taken);
          addTo(delivery, taken);
        }
        if (this.isDeferred) break;
      }
    } catch (error) {
      if (all.length === 0) throw error;
    }
    return all;
  }

  /** One read. `null`: there is nothing to read, or it doesn't fit. */
  async #takeSome(wanted: TimedTakeRequest, offsets: number): Promise<AcquiredMessages | null> {
    const partition = this.#partition, state = this.#state, policy = this.#settings;
    const { at: before, end } = this.#update();
    const next = state.nextToRead(end, before, policy);
    if (next === null) return null;
    const leftMs = wanted.deadlineMs - before.nowMs;
    const reading = leftMs > 0 && partition.parts.reads.read(this, partition.name, {
      aheadEnd: next.end,
      hasSome: wanted.delivered > 0,
      // A message behind the end was given out while the queue had another isolation.
      isUncommitted: policy.isUncommitted || next.first >= end,
      first: next.first,
      end: Math.min(next.end, next.first + offsets),
      bytesMax: Math.min(wanted.bytesMax, READ_BYTES_MAX),
      dateMs: before.dateMs,
      queue: this.#info.name,
    });
    // ⛔ After that the worker's node gives up. What is taken then would be with nobody until its lease ends.
    if (!reading || !await withLimit(partition.parts.clock, leftMs, reading)) {
      throw new UnavailableError(`${partition.name} can't be read in time`);
    }
    const read = await reading;
    try {
      if (wanted.delivered > 0 && read.end <= read.first) return null;
      partition.mustLead();
      const at = partition.now();
      const { holder, isPortable, session, takeId, worker } = wanted;
      const untilMs = at.nowMs + (wanted.leaseMs ?? policy.leaseMs);
      const lease = { holder, session, takeId, worker, untilMs, isPortable, isKept: false };
      const { next: from } = state.stored;
      this.#countMemory(); // other takes have run during the read
      for (const span of read.unreadable) partition.parts.onLost(state.loseWaiting(span));
      const { count, delivered, isBusy } = wanted;
      const spans = state.take(read, { count, delivered, isBusy, lease }, { at, policy });
      this.#countMemory();
      const deliveryMax = state.deliveryMaxFor(spans, policy);
      for (const { end, first } of read.unreadable) {
        const count = Math.max(0, Math.min(end, state.stored.next) - Math.max(first, from));
        state.stored.lost += count;
        partition.parts.onLost(count);
      }
      // Otherwise the next leader would count the loss again.
      if (read.unreadable.length > 0) partition.changed();
      if (read.invalid.length > 0) this.#handleInvalid(read, at);
      if (state.stored.next > from) this.#gaps.schedule();
      if (spans.length > 0) this.#expiresMs = Math.min(this.#expiresMs, untilMs);
      let ms = Math.min(this.#expiresMs - at.nowMs, this.#lists.tend(at));
      for (const { dateMs } of read.messages) if (dateMs > 0) ms = Math.min(ms, dateMs - at.dateMs);
      this.#arm(at, ms);
      const span = { first: spans[0]?.first ?? 0, end: spans.at(-1)?.end ?? 0 };
      const lent = wanted.onBorrowed && read.lend(span, wanted.onBorrowed);
      const records = isPortable
        ? messagesWith(read, span, partition.parts.crc32c)
        : recordsWith(read, { ...span, first: lent?.end ?? span.first });
      const sizeBytes = Math.max(records.bytes.length + (lent?.bytes.length ?? 0), read.sizeBytes);
      return {
        partition: partition.index,
        leaderEpoch: read.leaderEpoch,
        bytes: records.bytes,
        firstOffset: records.firstOffset,
        lent,
        spans,
        sizeBytes,
        deliveryMax,
        isAfterExpiry: deliveryMax === 1 && state.runAt(span.first)!.lapsed !== undefined,
      };
    } finally {
      read.release();
    }
  }

  /**
   * ⛔ O1: a message with an invalid `deliver-after` is never delivered by itself. It becomes a dead letter. A queue
   * without dead letters would drop it, so that one holds it until an operator decides.
   */
  #handleInvalid({ invalid }: ReadSpan, at: CurrentTime): void {
    const state = this.#state, policy = this.#settings;
    for (const { offset, problem } of invalid) {
      // It has not entered the runs yet, or an operator has released or redriven it.
      if (state.runAt(offset)?.dateMs !== HELD_DATE_MS) continue;
      const outcome = policy.hasDeadLetters ? "is a dead letter" : "is held";
      const job = `job ${this.#partition.index}/${offset}`;
      this.#invalid = { atMs: at.nowMs, problem: `${job} ${outcome}, because its ${problem}` };
      if (policy.hasDeadLetters) state.decide(offset, "reject", { at, policy, cause: problem });
    }
    this.#review(at);
  }

  /**
   * Does what workers say. ⛔ Resolves when that is committed, with whether each acknowledgement counts.
   * A repeated one waits, too: the first may not be committed yet.
   *
   * @param options `isAllOrNothing`: as Kafka's clients expect it.
   */
  async acknowledge(
    said: readonly Acknowledgement[],
    { isAllOrNothing }: { isAllOrNothing: boolean },
  ): Promise<boolean[]> {
    const state = this.#state, settings = this.#settings;
    const { at } = this.#update();
    let lateSpans = 0, lateOffsets = 0;
    const isValid = (each: Acknowledgement) => {
      if (state.holds(each)) return true;
      lateOffsets += each.end - each.first;
      return ++lateSpans <= LATE_SPANS_MAX && lateOffsets <= LATE_OFFSETS_MAX &&
        state.isValid(each, settings);
    };
    if (isAllOrNothing && !said.every(isValid)) return said.map(() => false);
    const done = said.map((each) => {
      const ms = each.ms ?? (each.action === "extend" ? settings.leaseMs : undefined);
      return state.acknowledge({ ...each, ms }, at, settings);
    });
    if (said.every(({ action }) => action === "accept")) this.#offerWork();
    else this.#review(at);
    if (done.includes(true)) await this.#partition.commit();
    return done;
  }

  /** Ends all leases of a holder or session that has left. */
  async releaseAll(holder: string, { isOrderly }: { isOrderly: boolean }): Promise<void> {
    const { at } = this.#update(), policy = this.#settings;
    const isChanged = isOrderly
      ? this.#state.closeSession(holder, { at, policy })
      : this.#state.expire(at, policy, holder);
    if (!isChanged) return;
    this.#review(at);
    await this.#partition.commit();
  }

  /** See {@link QueueState.cancelTake}. It works between two segments, too: a node that was silent gets a new one. */
  async cancelTake(takeId: string): Promise<void> {
    if (!this.#state.cancelTake(takeId)) return;
    this.#review(this.#partition.now());
    await this.#partition.commit();
  }

  /** See `pending_messages.ts`. */
  async unfinished(): Promise<PendingMessage[]> {
    this.#update();
    const jobs = await pendingMessages(this.#partition, {
      queue: this.#info.name,
      state: this.#state,
      isUncommitted: this.#settings.isUncommitted,
    });
    this.#review(this.#partition.now());
    return jobs;
  }

  /** Does what an operator says about one of these. Resolves when that is committed; with false, if it is none of them. */
  async decide(offset: number, action: "release" | "reject"): Promise<boolean> {
    // Another leader may have shown it.
    if (offset >= this.#state.stored.next) await this.unfinished();
    const { at } = this.#update();
    if (!this.#state.decide(offset, action, { at, policy: this.#settings })) return false;
    this.#review(at);
    await this.#partition.commit();
    return true;
  }

  /** Forgets all that isn't finished, and goes on at an offset. Returns that, within what the partition has. */
  async reset(offset: number): Promise<number> {
    const { end, first } = this.#partition.mustFindEndOffsets(this.#settings);
    const next = Math.max(first, Math.min(offset, end));
    this.#state.reset(next);
    this.#invalid.atMs = -Infinity;
    this.#offerWork();
    await this.#partition.commit();
    return next;
  }

  /** Drops all waiting and delayed jobs. Resolves when that is committed. */
  async purge(): Promise<void> {
    const { end } = this.#update();
    this.#state.purge(end);
    this.#countMemory();
    this.#invalid.atMs = -Infinity;
    await this.#partition.commit();
  }

  /** Ends leases that are over, and passes what was deleted. */
  #update(): { at: CurrentTime; end: number } {
    const { end, first } = this.#partition.mustFindEndOffsets(this.#settings);
    const at = this.#partition.now();
    this.#countMemory();
    if (this.#state.stored.lists.length > 0) this.#arm(at, this.#lists.tend(at));
    const { next } = this.#state.stored;
    const lost = this.#state.skipTo(first, this.#gaps.jobsIn({ first: next, end: first }));
    if (lost > 0 || next < first) {
      this.#partition.parts.onLost(lost);
      this.#partition.changed();
      this.#arm(at, 0); // more may leave the lists now
    }
    if (at.nowMs >= this.#expiresMs) {
      if (this.#state.expire(at, this.#settings)) this.#partition.changed();
      this.#review(at);
    }
    return { at, end };
  }

  /** Tells the node how many jobs the queue holds, and learns how many it may hold. */
  #countMemory(): void {
    const { pendingMessageMemory } = this.#partition.parts, { owner } = this.#info;
    const held = this.#hasEnded ? 0 : this.#state.held;
    pendingMessageMemory.add(owner, held - this.#countedMessages);
    this.#countedMessages = held;
    this.#state.heldMax = held + pendingMessageMemory.capacityFor(owner, held);
  }

  /** Sees to all that follows from a change of the runs. */
  #review(at: CurrentTime): void {
    this.#countMemory();
    const { runs } = this.#state.stored;
    this.#expiresMs = runs.reduce((ms, { lease }) => Math.min(ms, lease?.untilMs ?? ms), Infinity);
    this.#arm(at, Math.min(this.#lists.tend(at), this.#state.msUntilChange(at)));
    if (runs.some(({ cause }) => cause !== null)) this.#markArchiving();
    this.#offerWork();
  }

  #offerWork(): void {
    this.#countMemory();
    try {
      // Each acknowledgement would wake all workers that wait.
      if (!this.hasWork()) return;
    } catch {
      // The next segment is about to begin: they find out.
    }
    this.#partition.parts.onWork(this.#info.id, this.#partition.name);
  }

  /** The timer fires after `ms`, or earlier. */
  #arm({ nowMs }: CurrentTime, ms: number): void {
    const delayMs = Math.min(Math.max(Math.ceil(ms), 1), TIMER_MS_MAX);
    const atMs = nowMs + delayMs;
    if (ms === Infinity || this.#hasEnded || (this.#timer?.atMs ?? Infinity) <= atMs) return;
    this.#timer?.timer.cancel();
    this.#timer = { atMs, timer: this.#partition.parts.clock.after(delayMs, () => this.#tick()) };
  }

  #tick(): void {
    if (this.#hasEnded) return;
    this.#timer?.timer.cancel();
    this.#timer = null;
    this.#expiresMs = 0;
    try {
      this.#update();
    } catch (error) {
      if (!isNotLeading(error)) throw error;
      this.#arm(this.#partition.now(), DEAD_LETTER_BACKOFF.minMs);
    }
  }

  #markArchiving(): void {
    const payers = new Map<number, string>();
    for (const { cause, dateMs } of this.#state.stored.runs) {
      if (cause !== null) payers.set(dateMs, this.#deadLetterQuotaOwners.get(dateMs) ?? this.payer);
    }
    this.#deadLetterQuotaOwners = payers;
    if (!this.#isDeadLettering) this.#deadLetterAll();
  }

  /** Writes the dead letters. A message stays in its run until it has one, however long that takes. */
  async #deadLetterAll(): Promise<void> {
    const { clock, deadLetterJob, random } = this.#partition.parts;
    const subject = `${this.#partition.name}, queue ${this.#info.name}`;
    this.#isDeadLettering = true;
    for (let failures = 0; !this.#hasEnded;) {
      try {
        const delayMs = await deadLetterJob.track(this.#deadLetterSome(), subject);
        if (delayMs === null) break;
        failures = 0;
        // Meanwhile the quota may be raised, or another user may reject a job.
        if (delayMs > 0) await sleep(clock, Math.min(delayMs, QUOTA_CHECK_MS));
      } catch (error) {
        if (DEAD_LETTER_BACKOFF.ceilingMs(++failures) === DEAD_LETTER_BACKOFF.maxMs) {
          this.#problem = `dead letters can't be written: ${wireMessage(error)}`;
        }
        await sleep(clock, DEAD_LETTER_BACKOFF.delayMs(failures, random));
      }
    }
    deadLetterJob.forget(subject);
    this.#isDeadLettering = false;
    this.#problem = null;
  }

  /** Returns how long the next step must wait for a quota, in milliseconds; `null` if nothing is dying. */
  async #deadLetterSome(): Promise<number | null> {
    const partition = this.#partition, state = this.#state;
    const dying = state.stored.runs.filter(({ cause }) => cause !== null);
    if (dying.length === 0) return null;
    const payers = Map.groupBy(
      dying,
      ({ dateMs }) => this.#deadLetterQuotaOwners.get(dateMs) ?? this.payer,
    );
    // ⛔ The date of the death comes first. With another one, the next leader's letter wouldn't count as a repetition.
    if (!dying.every((run) => this.#committedArchiving.has(run))) await partition.commit();
    this.#committedArchiving = new Set(dying);
    const settings = this.#settings;
    if (settings.hasDeadLetters) {
      const delays = [...payers.keys()].map((payer) => ({
        payer,
        ms: copyDelayMs(partition.parts, payer),
      }));
      const { ms, payer } = delays.reduce((first, each) => each.ms < first.ms ? each : first);
      if (ms > DEAD_LETTER_BACKOFF.maxMs) {
        this.#problem =
          `dead letters wait for the quota of ${payer}: walrus cli users quota raises it`;
      }
      if (ms > 0) return ms;
      const source = { queue: this.#info, index: partition.index, payer, settings };
      const { letters, topic } = await sendDeadLetters(partition.parts, source, payers.get(payer)!);
      if (letters.length === 0) return 0;
      this.#problem = null;
      for (const { deadLetterOffset, offset, run } of letters) {
        state.bury(offset, run, { topic, offset: deadLetterOffset });
      }
    } else {
      for (const run of dying) {
        for (let at = run.first; at < run.end; at++) state.bury(at, run, null);
      }
    }
    partition.changed();
    this.#review(partition.now()); // lists may have waited for room
    return 0;
  }

  /** Redrives as many dead letters as it can in a moment. Resolves when that is committed. */
  redriveMessages({ mayAppend }: { mayAppend: boolean }): Promise<RedriveResult> {
    return this.#redrive(mayAppend, (redrive) => redrive.all());
  }

  /** The same for the letter at this offset of the dead-letter topic. */
  redriveSingle(
    { deadLetterOffset, mayAppend, topic }: {
      mayAppend: boolean;
      topic: string;
      deadLetterOffset: number;
    },
  ): Promise<RedriveOutcome> {
    return this.#redrive(mayAppend, (redrive) => redrive.one(topic, deadLetterOffset));
  }

  async #redrive<T>(mayAppend: boolean, run: (redrive: Redrive) => Promise<T>): Promise<T> {
    const options = { queue: this.#info, state: this.#state, payer: this.payer, mayAppend };
    const result = await run(new Redrive(this.#partition, options));
    this.#offerWork();
    await this.#partition.commit();
    return result;
  }

  /** @param options `mayRead`: whether it may read messages, for an exact count and for the time of the oldest one. */
  async report({ mayRead }: { mayRead: boolean }): Promise<PartitionQueueReport> {
    const partition = this.#partition, state = this.#state;
    if (mayRead && state.stored.next < this.#update().end) {
      const scan = this.#gaps.scan({ isForReport: true });
      await withLimit(partition.parts.clock, SCAN_WAIT_MS_MAX, scan);
    }
    const { at, end } = this.#update();
    const { dead, letters, lost, next, retried, runs } = state.stored;
    const { delayed, due, ...counts } = state.counts(at), inLists = this.#lists.counts(at);
    const workers = new Map<string, number>();
    for (const { end, first, lease } of runs) {
      if (lease === null || (workers.size >= WORKERS_MAX && !workers.has(lease.worker))) continue;
      workers.set(lease.worker, (workers.get(lease.worker) ?? 0) + end - first);
    }
    const oldest = runs.find((run) => isDue(run, at))?.first ?? next;
    return {
      id: this.#info.id,
      partition: partition.index,
      start: state.start,
      end,
      waiting: due + inLists.due + this.#gaps.jobsIn({ first: next, end }),
      delayed: delayed + inLists.delayed,
      ...counts,
      retried,
      dead,
      lost,
      deadLetters: pendingCountOf(letters),
      letters,
      isFull: state.untaken >= WAITING_MAX && !this.#lists.wantsList(at),
      problem: this.#problem ?? this.#lists.problem ?? this.#problemOfMemory(end) ??
        this.#problemOfDates(at),
      workers: [...workers].map(([worker, taken]) => ({ worker, taken })),
      oldestMs: oldest < end && (mayRead || this.#oldest.offset === oldest)
        ? await this.#timeOf(oldest)
        : null,
    };
  }

  #problemOfMemory(end: number): string | null {
    const { held, heldMax, stored } = this.#state;
    if (held < heldMax || stored.next >= end) return null;
    return `the leader's memory for unfinished jobs of the queue's owner is used up, so workers get ` +
      `fewer new jobs: finish jobs, or raise --memory`;
  }

  #problemOfDates({ dateMs, nowMs }: CurrentTime): string | null {
    if (nowMs - this.#invalid.atMs <= INVALID_SHOWN_MS) return this.#invalid.problem;
    const { lists, runs } = this.#state.stored;
    const { ms } = retentionOf(this.#partition.topic);
    const latestMs = Math.max(
      ...lists.map(({ lastMs }) => lastMs),
      ...runs.map((run) => run.dateMs),
    );
    if (latestMs >= HELD_DATE_MS) {
      return "jobs are held, because their deliver-after is invalid: release, reject or purge them";
    }
    if (ms !== null && latestMs > dateMs + ms) {
      return `messages are delayed until ${new Date(latestMs).toISOString()}, ` +
        `and retention.ms=${ms} lets them be deleted before that`;
    }
    const { skewMs } = this.#partition;
    if (latestMs <= dateMs || skewMs <= CLOCK_SKEW_MS_MAX) return null;
    return `the leader's date differs from the other nodes' by ${Math.round(skewMs / 1000)} s, ` +
      `so delayed jobs may be late: correct the clock that is wrong`;
  }

  async #timeOf(offset: number): Promise<number | null> {
    if (this.#oldest.offset !== offset) {
      const { name, parts: { routes } } = this.#partition;
      const read = await readMessages(routes, name, { offset, count: 1 }).catch(() => null);
      if (read === null) return null;
      this.#oldest = { offset, timestampMs: read.messages[0]?.timestampMs ?? -1 };
    }
    return this.#oldest.timestampMs < 0 ? null : this.#oldest.timestampMs;
  }
}
