/**
 * One queue in one partition. Pure: time and settings are passed in.
 *
 * The queue has looked at all offsets before `next`. Those that aren't finished are kept as runs of adjacent offsets
 * in the same state. All others before `next` are finished. So a job that takes hours is one run, and
 * holds nobody up (spec/DECISIONS.md, 59). Only where many are delayed, these are in `delay_lists.ts` instead.
 *
 * ```text
 *            take                accept
 * waiting ─────────► taken ──────────────────────────────────► finished
 *    ▲                 │ │  reject, or the last attempt ends      ▲
 *    └─────────────────┘ └─────────────► dying ───────────────────┘
 *  release, or the lease ends              its dead letter is committed
 * ```
 *
 * A job that no worker has begun is returned: it waits again with the same attempts. An acknowledgement after the end
 * of the lease counts while the job waits (spec/DECISIONS.md, 88).
 *
 * @module
 */

import { bisect } from "../../common/mod.ts";
import { DELIVERY_UNLIMITED, deliveryMaxOf, FREE_CLOSES_MAX } from "./delivery.ts";
import { EndedLeases, type LeaseHistory } from "./ended_leases.ts";
import type {
  CurrentTime,
  Lease,
  ListKey,
  QueuePolicy,
  Run,
  Span,
  StoredList,
} from "./queue_types.ts";
import type { SpanAllowance } from "./span_memory.ts";

/** Messages that may wait in runs, beside those that are taken. At this bound the queue looks at no new ones. */
export const WAITING_MAX = 4000;

/** Maximum number of offsets in the late or repeated acknowledgements of one request. Each is checked by itself. */
export const LATE_OFFSETS_MAX = 8000;

/** Topics whose dead letters a queue can send back: the last ones that its settings have named. */
const DEAD_LETTER_TOPICS_MAX = 8;

/** Due messages with at most so many offsets between them are read together. */
const NEAR_OFFSETS = 32;

/** Jobs whose lease has lapsed stay out of the lists, up to this number, if their backoff ends within this time. */
const OVERDUE_MAX = WAITING_MAX / 2;
const OVERDUE_DELAY_MS_MAX = 120_000;

/** The date after so long. ⛔ From the latest that it may be now: the next leader may know better, and would be early. */
export function dateAfter({ dateMs, clockUncertaintyMs }: CurrentTime, ms: number): number {
  return Math.ceil(dateMs + (clockUncertaintyMs?.() ?? 0) + ms);
}

/** Adjacent messages in the log, with the same `deliver-after`; 0: none. */
export interface FoundMessages extends Span {
  readonly dateMs: number;
}

/** Messages that a worker gets. `attempt` is 1 the first time. */
export interface AcquiredSpan extends Span {
  readonly attempt: number;
}

/** What a worker says about messages that it has. */
export interface Acknowledgement extends Span {
  readonly holder: string;
  /** `return`: a release of jobs that the worker has not begun. */
  readonly action: "accept" | "release" | "return" | "reject" | "extend";
  /** Release, return: the delay, in place of the queue's. Extend: how long from now on. */
  readonly ms?: number | undefined;
  /** For the dead letter. */
  readonly reason?: string | undefined;
}

/** Dead letters that weren't sent back. */
export interface Letters {
  readonly topic: string;
  /** None of them lies before this offset of the topic's first partition. */
  readonly from: number;
  readonly count: number;
  /** Offsets of letters behind `from` that were sent back one by one. They are not in `count`. */
  readonly redriven: readonly number[];
}

/** All that a record has of a queue. */
export interface StoredQueue {
  next: number;
  /** In the order of their offsets. */
  runs: Run[];
  lists: StoredList[];
  /** What is before this key has left the lists. */
  mark: ListKey;
  /** Totals since the queue began: attempts that failed and were repeated, and messages that died. */
  retried: number;
  dead: number;
  /** The same for messages that were deleted, or couldn't be read, before they were finished. */
  lost: number;
  /** One for each topic that they went to. */
  letters: Letters[];
}

/** How many messages before `next` are in each state. */
export interface QueueCounts {
  due: number;
  delayed: number;
  taken: number;
  dying: number;
}

const NO_RUN = { attempts: 0, dateMs: 0, lease: null, cause: null } as const;

/** See the top of this file. */
export class QueueState {
  readonly stored: StoredQueue;
  /** Maximum number of messages in runs, as far as the node's memory allows (`pending_message_memory.ts`). */
  heldMax: number = Infinity;
  /** Messages in all runs, and in those that are taken. */
  #listed = 0;
  #taken = 0;
  #isTurnOfNew = false;
  #isDeferred = false;
  readonly #ended: EndedLeases;

  constructor(stored: StoredQueue) {
    this.stored = stored;
    const hasDead = stored.letters.length > 0 || stored.runs.some(({ cause }) => cause !== null);
    this.#ended = new EndedLeases(hasDead ? stored.next : 0);
    for (const run of stored.runs) this.#count(run, 1);
  }

  /** Bounds the memory of the ended leases from now on. */
  limitEndedLeases(allowance: SpanAllowance): void {
    this.#ended.allowance = allowance;
  }

  /** A queue whose first message is at this offset. */
  static at(next: number): QueueState {
    return new QueueState({
      next,
      runs: [],
      lists: [],
      mark: { dateMs: 0, first: 0 },
      retried: 0,
      dead: 0,
      lost: 0,
      letters: [],
    });
  }

  /** All messages before this offset are finished. */
  get start(): number {
    const { lists, next, runs } = this.stored;
    return Math.min(runs[0]?.first ?? next, ...lists.map(({ lowestOffset }) => lowestOffset));
  }

  /** Messages in runs. */
  get held(): number {
    return this.#listed;
  }

  /** Messages in runs that no worker has. */
  get untaken(): number {
    return this.#listed - this.#taken;
  }

  /** How many more messages may enter the runs. */
  get room(): number {
    return Math.max(0, Math.min(WAITING_MAX - this.untaken, this.heldMax - this.#listed));
  }

  /** Whether the last {@link take} stopped at a job that needs a smaller delivery. That job comes first in the next. */
  get isDeferred(): boolean {
    return this.#isDeferred;
  }

  counts({ dateMs }: CurrentTime): QueueCounts {
    const counts = { due: 0, delayed: 0, taken: this.#taken, dying: 0 };
    for (const run of this.stored.runs) {
      if (run.lease !== null) continue;
      const state = run.cause !== null ? "dying" : run.dateMs > dateMs ? "delayed" : "due";
      counts[state] += run.end - run.first;
    }
    return counts;
  }

  /**
   * What to read for a worker; `null`: there is nothing for it. Messages that are due and new ones come in turns, so
   * neither starve. `end`: where the partition ends.
   */
  nextToRead(end: number, at: CurrentTime, policy: QueuePolicy): Span | null {
    if (this.#taken >= policy.acquiredMax) return null;
    const { next, runs } = this.stored;
    const hasNew = next < end && this.room > 0;
    this.#isTurnOfNew = !this.#isTurnOfNew && !this.#isDeferred;
    let index = hasNew && this.#isTurnOfNew ? -1 : runs.findIndex((run) => isDue(run, at));
    if (index < 0) return hasNew ? { first: next, end } : null;
    const due = { first: runs[index]!.first, end: runs[index]!.end };
    while (++index < runs.length && runs[index]!.first <= due.end + NEAR_OFFSETS) {
      if (isDue(runs[index]!, at)) due.end = runs[index]!.end;
    }
    return due;
  }

  /** Whether {@link nextToRead} has something. */
  hasWork(end: number, at: CurrentTime, policy: QueuePolicy): boolean {
    const { next, runs } = this.stored;
    return this.#taken < policy.acquiredMax &&
      ((next < end && this.room > 0) || runs.some((run) => isDue(run, at)));
  }

  /**
   * Gives out up to `count` of the messages that were read.
   *
   * @param read All messages in a span of the log, in order. Offsets of the span without a message are finished.
   * @param wanted `delivered`: number of jobs that the delivery has already. `isBusy`: the worker holds jobs of other
   * deliveries.
   */
  take(
    read: Span & { readonly messages: readonly FoundMessages[] },
    wanted: { count: number; lease: Lease; delivered?: number; isBusy?: boolean | undefined },
    { at, policy }: { at: CurrentTime; policy: QueuePolicy },
  ): AcquiredSpan[] {
    let left = Math.min(wanted.count, policy.acquiredMax - this.#taken);
    const taken: AcquiredSpan[] = [];
    let { delivered = 0 } = wanted;
    this.#isDeferred = false;
    const give = (run: Run): Run[] => {
      if (left <= 0 || !isDue(run, at)) return [run];
      left = Math.min(left, deliveryMaxOf(run, policy) - delivered);
      if (wanted.isBusy && deliveryMaxOf(run, policy) === 1) left = 0;
      this.#isDeferred = left <= 0;
      if (this.#isDeferred) return [run];
      const end = Math.min(run.end, run.first + left);
      left -= end - run.first;
      delivered += end - run.first;
      taken.push({ first: run.first, end, attempt: run.attempts + 1 });
      const given = { ...run, end, dateMs: 0, lease: wanted.lease };
      return end === run.end ? [given] : [given, { ...run, first: end }];
    };
    const { stored } = this;
    let after = read.first;
    for (const { end, first } of [...read.messages, { first: read.end, end: read.end }]) {
      if (after >= stored.next) break;
      this.#change({ first: after, end: first }, (run) => isWaiting(run) ? [] : [run]);
      this.#change({ first, end }, give);
      after = end;
    }
    // ⛔ `next` passes a message only as that enters the runs. And it passes only what was read.
    if (stored.next < read.first) return taken;
    for (const found of read.messages) {
      if (found.end <= stored.next) continue;
      const first = stored.next = Math.max(stored.next, found.first);
      const isLater = found.dateMs > at.dateMs;
      const end = Math.min(
        found.end,
        first + (isLater ? this.room : Math.max(Math.min(left, this.heldMax - this.#listed), 0)),
      );
      if (end > first) {
        const run = { ...NO_RUN, first, end, dateMs: isLater ? found.dateMs : 0 };
        this.#insert(stored.runs.length, isLater ? run : give(run)[0]!);
        stored.next = end;
      }
      if (end < found.end) return taken;
    }
    stored.next = Math.max(stored.next, read.end);
    return taken;
  }

  /** The limit that these jobs set for their delivery. Call it right after {@link take}. */
  deliveryMaxFor(taken: readonly AcquiredSpan[], policy: QueuePolicy): number {
    let max = DELIVERY_UNLIMITED;
    for (const { first } of taken) max = Math.min(max, deliveryMaxOf(this.runAt(first)!, policy));
    return max;
  }

  /** Whether the holder has all these messages. Call {@link expire} first. */
  holds({ end, first, holder }: Acknowledgement): boolean {
    const { runs } = this.stored;
    for (let index = this.#indexOf(first), offset = first; offset < end; index++) {
      const run = runs[index];
      if (run === undefined || run.first > offset || run.lease?.holder !== holder) return false;
      offset = run.end;
    }
    return first < end;
  }

  /** Whether an acknowledgement counts: in time, late or repeated. A late one takes time for each of its offsets. */
  isValid(said: Acknowledgement, policy: QueuePolicy): boolean {
    if (this.holds(said)) return true;
    if (said.first >= said.end || said.end - said.first > LATE_OFFSETS_MAX) return false;
    const history = this.#ended.historyOf(said, said.holder);
    let taken = this.#taken;
    for (let offset = said.first; offset < said.end; offset++) {
      const run = this.runAt(offset);
      if (run?.lease?.holder === said.holder) continue;
      if (!this.#isValidLate(said, { history, offset, run })) return false;
      if (said.action === "extend" && ++taken > policy.acquiredMax) return false;
    }
    return true;
  }

  #isValidLate(
    { action, holder }: Acknowledgement,
    { history, offset, run }: { history: LeaseHistory; offset: number; run: Run | undefined },
  ): boolean {
    // ⛔ Q20: only while the job waits. Another worker relies on its lease, and a dead letter may be written already.
    const isFree = run !== undefined && isWaiting(run);
    if (isFree && run.lapsed?.holder === holder) return true;
    const ending = history.endingOf(offset);
    if (action !== "accept") return ending === action;
    if (run !== undefined) return isFree && ending === "lapse";
    if (ending !== undefined) return ending === "accept";
    // ⛔ Q21: a job that is in no run may be new, in a list, or a dead letter. Then it may be delivered again.
    const { lists, next } = this.stored;
    const mayBeListed = lists.some(({ lowestOffset }) => lowestOffset <= offset);
    return offset < next && !mayBeListed && !history.mayBeDead(offset);
  }

  /** Does what a worker says. Returns false, and does nothing, unless it {@link isValid}. */
  acknowledge(said: Acknowledgement, at: CurrentTime, policy: QueuePolicy): boolean {
    if (!this.isValid(said, policy)) return false;
    const { action, holder, ms, reason } = said;
    this.#change(said, (run) => {
      const isLate = run.lease?.holder !== holder;
      if (!isLate && action === "accept") {
        // A job without an entry may be in a list, so its accept could not be repeated.
        if (this.stored.lists.length > 0) this.#ended.add(run, { holder, ending: "accept" });
        else this.#ended.accepted(run, holder);
        return [];
      }
      const mayBeLate = isWaiting(run) && (action === "accept" || run.lapsed?.holder === holder);
      if (isLate && !mayBeLate) return [run]; // it is repeated
      if (action !== "extend") this.#ended.add(run, { holder, ending: action });
      if (action === "accept") return [];
      // The end of the lease has counted this attempt already.
      const held = isLate
        ? { ...run, attempts: run.attempts - 1, dateMs: 0, lease: run.lapsed!, lapsed: undefined }
        : run;
      const lease = held.lease!;
      if (action === "extend") {
        return [{
          ...held,
          lease: { ...lease, untilMs: at.nowMs + ms!, isKept: lease.isPortable },
        }];
      }
      // ⛔ Q19: no attempt was made, so none counts.
      if (action === "return") {
        return [{ ...held, lease: null, dateMs: ms ? dateAfter(at, ms) : 0 }];
      }
      if (isLate && action === "release") {
        return [{ ...run, lapsed: undefined, dateMs: ms ? dateAfter(at, ms) : ms ?? run.dateMs }];
      }
      const cause = reason ?? (action === "reject" ? "it was rejected" : "it was released");
      return this.#failed(held, { at, policy, cause, ms, isLast: action === "reject" });
    });
    return true;
  }

  /** Does what an operator says, who needs no lease. Returns false if the message is in no run, or is dying. */
  decide(
    offset: number,
    action: "release" | "reject",
    now: { at: CurrentTime; policy: QueuePolicy; cause?: string },
  ): boolean {
    if (this.runAt(offset)?.cause !== null) return false;
    const isLast = action === "reject";
    const cause = now.cause ??
      (isLast ? "an operator has put it aside" : "an operator has released it");
    this.#change({ first: offset, end: offset + 1 }, (run) => {
      if (run.lease === null && !isLast) return [{ ...run, dateMs: 0 }];
      if (run.lease !== null) this.#ended.add(run, { holder: run.lease.holder, ending: "revoke" });
      // No attempt ends unless a worker has it.
      const attempts = run.attempts - Number(run.lease === null);
      return this.#failed({ ...run, attempts }, { ...now, cause, isLast, ms: 0 });
    });
    return true;
  }

  /** Lets the new messages that were read wait as runs, if there is room for all of them. */
  pass(read: Span & { readonly messages: readonly FoundMessages[] }): void {
    const { stored } = this;
    const count = read.messages.reduce((sum, { end, first }) => sum + end - first, 0);
    if (read.first !== stored.next || count > this.room) return;
    for (const found of read.messages) this.admit({ ...NO_RUN, ...found });
    stored.next = read.end;
  }

  /** Ends the leases whose time is over, or all of a holder or session that has left. Returns whether there were any. */
  expire(at: CurrentTime, policy: QueuePolicy, holder?: string): boolean {
    if (this.#taken === 0) return false;
    const isOver = ({ lease }: Run) =>
      lease !== null && (lease.untilMs <= at.nowMs || (lease.session ?? lease.holder) === holder);
    if (!this.stored.runs.some(isOver)) return false;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (!isOver(run)) return [run];
      const cause = run.lease!.untilMs > at.nowMs ? "its worker has left" : "its lease has ended";
      return this.#lapse(run, { at, policy, cause });
    });
    return true;
  }

  /**
   * Returns the jobs of a share session that has closed in order. Returns whether there were any.
   *
   * ⛔ Q19: the protocol doesn't say which of them were begun. So only a job's first closes are free.
   */
  closeSession(session: string, now: { at: CurrentTime; policy: QueuePolicy }): boolean {
    const acquiredBefore = this.#taken;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (run.lease?.session !== session) return [run];
      const closes = (run.closes ?? 0) + 1;
      if (closes <= FREE_CLOSES_MAX) return [{ ...run, lease: null, closes }];
      return this.#lapse(run, { ...now, cause: "its consumers keep closing without finishing it" });
    });
    return this.#taken < acquiredBefore;
  }

  /** Returns the jobs of a take whose reply has reached no worker. Returns whether there were any. */
  cancelTake(takeId: string): boolean {
    const acquiredBefore = this.#taken;
    this.#change(
      { first: 0, end: Infinity },
      (run) => [run.lease?.takeId === takeId ? { ...run, lease: null } : run],
    );
    return this.#taken < acquiredBefore;
  }

  #lapse(run: Run, how: { at: CurrentTime; policy: QueuePolicy; cause: string }): Run[] {
    const lapsed = run.lease!;
    this.#ended.add(run, { holder: lapsed.holder, ending: "lapse" });
    return this.#failed(run, { ...how, isLast: false }).map((failed) => ({ ...failed, lapsed }));
  }

  /** ⛔ A begun attempt counts however it ends. Otherwise a message that kills its workers would be delivered without end. */
  #failed(
    run: Run,
    { at, cause, isLast, ms, policy }: {
      at: CurrentTime;
      policy: QueuePolicy;
      cause: string;
      isLast: boolean;
      ms?: number | undefined;
    },
  ): Run[] {
    const attempts = run.attempts + 1;
    const failed = { ...run, attempts, lease: null, lapsed: undefined };
    if (!isLast && attempts < policy.attemptsMax) {
      this.stored.retried += run.end - run.first;
      const delayMs = ms ?? policy.delayMs(attempts);
      return [{ ...failed, dateMs: delayMs > 0 ? dateAfter(at, delayMs) : 0 }];
    }
    this.stored.dead += run.end - run.first;
    this.#ended.died(run);
    return policy.hasDeadLetters ? [{ ...failed, dateMs: Math.ceil(at.dateMs), cause }] : [];
  }

  /** Another leader follows: it gets the leases that their holders can use there. Returns whether there are any. */
  keepLeases(): boolean {
    let isChanged = false;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (!run.lease?.isPortable || run.lease.isKept) return [run];
      isChanged = true;
      return [{ ...run, lease: { ...run.lease, isKept: true } }];
    });
    return isChanged;
  }

  /** How long until a lease ends or a message is due, milliseconds. Infinity: never. */
  msUntilChange({ dateMs, nowMs }: CurrentTime): number {
    let ms = Infinity;
    for (const run of this.stored.runs) {
      if (run.lease !== null) ms = Math.min(ms, run.lease.untilMs - nowMs);
      else if (run.cause === null && run.dateMs > dateMs) ms = Math.min(ms, run.dateMs - dateMs);
    }
    return ms;
  }

  /**
   * The partition has no messages before this offset any more. Returns how many unfinished ones are lost.
   *
   * @param newMessageCount Number of jobs from `next` to there. Default: each offset is one.
   */
  skipTo(
    firstOffset: number,
    newMessageCount: number = Math.max(0, firstOffset - this.stored.next),
  ): number {
    const { stored } = this;
    if (firstOffset <= (stored.runs[0]?.first ?? stored.next)) return 0;
    const before = stored.lost;
    this.loseWaiting({ first: 0, end: firstOffset });
    stored.lost += newMessageCount;
    stored.next = Math.max(stored.next, firstOffset);
    return stored.lost - before;
  }

  /** These messages are gone. Counts those that wait in runs as lost, and returns their number. */
  loseWaiting(span: Span): number {
    const { stored } = this, before = stored.lost;
    this.#change(span, (run) => {
      if (!isWaiting(run)) return [run];
      stored.lost += run.end - run.first;
      return [];
    });
    return stored.lost - before;
  }

  /** The run with this message; `undefined`: it is finished, or new. */
  runAt(offset: number): Run | undefined {
    const run = this.stored.runs[this.#indexOf(offset)];
    return run !== undefined && run.first <= offset ? run : undefined;
  }

  /** The delayed runs that stay out of the lists: in a list, a late acknowledgement can't find its job. */
  overdueRuns({ dateMs }: CurrentTime): Run[] {
    let count = 0;
    return this.stored.runs.filter((run) =>
      run.lapsed !== undefined && isWaiting(run) && run.dateMs > dateMs &&
      run.dateMs <= dateMs + OVERDUE_DELAY_MS_MAX && (count += run.end - run.first) <= OVERDUE_MAX
    );
  }

  /** Removes the delayed runs, and returns them. ⛔ No others: a list would bring back what a worker accepts meanwhile. */
  removeDelayed(at: CurrentTime): Run[] {
    const delayed: Run[] = [], lapsed = new Set(this.overdueRuns(at));
    const { dateMs } = at;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (lapsed.has(run)) return [run];
      if (!isWaiting(run) || run.dateMs <= dateMs) return [run];
      delayed.push(run);
      return [];
    });
    return delayed;
  }

  /** Adds a run that has left a list. Some of it may be here already, if a dead letter was sent back twice. */
  admit(run: Run): void {
    for (let { first } = run; first < run.end;) {
      const index = this.#indexOf(first), other = this.stored.runs[index];
      const end = Math.min(run.end, other?.first ?? Infinity);
      if (first < end) this.#insert(index, { ...run, first, end });
      first = other?.end ?? run.end;
    }
  }

  /** Drops all waiting and delayed jobs before `end`, where the partition ends. ⛔ O8: taken and dying ones stay. */
  purge(end: number): void {
    this.#change({ first: 0, end: Infinity }, (run) => isWaiting(run) ? [] : [run]);
    const next = Math.max(this.stored.next, end);
    Object.assign(this.stored, { next, lists: [], mark: { dateMs: 0, first: 0 } });
  }

  /** Forgets all runs and lists, and goes on at this offset. Dying jobs before it still get their dead letters. */
  reset(next: number): void {
    this.#ended.clear(); // ⛔ Q20: a late accept must not finish a job that is replayed
    this.#change({ first: 0, end: next }, (run) => run.cause === null ? [] : [run]);
    this.#change({ first: next, end: Infinity }, () => []);
    Object.assign(this.stored, { next, lists: [], mark: { dateMs: 0, first: 0 } });
  }

  /**
   * Finishes a message of a dying run. ⛔ Call it when the dead letter is committed, and not before.
   *
   * @param letter Where that is; `null`: none is wanted.
   */
  bury(offset: number, dying: Run, letter: { topic: string; offset: number } | null): void {
    const run = this.runAt(offset);
    if (run === undefined || run.cause === null || run.dateMs !== dying.dateMs) return;
    this.#change({ first: offset, end: offset + 1 }, () => []);
    if (letter === null) return;
    const known = this.stored.letters.find(({ topic }) => topic === letter.topic);
    const others = this.stored.letters.filter((each) => each !== known).slice(
      1 - DEAD_LETTER_TOPICS_MAX,
    );
    this.stored.letters = [...others, {
      topic: letter.topic,
      from: Math.min(letter.offset, known?.from ?? Infinity),
      count: (known?.count ?? 0) + 1,
      // The topic may have been deleted and created again, and then its offsets repeat.
      redriven: known?.redriven.filter((offset) => offset !== letter.offset) ?? [],
    }];
  }

  /**
   * Lets a finished message wait again, with all its attempts. "later": there is no room, or the message is still dying.
   * ⛔ Then it would be finished right after this, and the job would be lost.
   */
  revive(offset: number): "done" | "needless" | "later" {
    const run = this.runAt(offset);
    if (run !== undefined && run.cause !== null) return "later";
    if (run !== undefined || offset >= this.stored.next) return "needless";
    if (this.room === 0) return "later";
    this.#insert(this.#indexOf(offset), { ...NO_RUN, first: offset, end: offset + 1 });
    return "done";
  }

  /** The index of the first run that ends behind the offset. */
  #indexOf(offset: number): number {
    const { runs } = this.stored;
    return bisect(runs.length, (at) => runs[at]!.end <= offset);
  }

  #insert(index: number, run: Run): void {
    this.stored.runs.splice(index, 0, run);
    this.#count(run, 1);
  }

  /** Replaces what the runs have within the span by what `change` makes of it. */
  #change(span: Span, change: (run: Run) => Run[]): void {
    if (span.first >= span.end) return;
    const { runs } = this.stored;
    const from = this.#indexOf(span.first);
    const changed: Run[] = [];
    let to = from;
    for (; to < runs.length && runs[to]!.first < span.end; to++) {
      const run = runs[to]!;
      const first = Math.max(run.first, span.first), end = Math.min(run.end, span.end);
      const part = first === run.first && end === run.end ? run : { ...run, first, end };
      const made = change(part);
      if (made[0] === part) {
        changed.push(run);
        continue;
      }
      this.#count(part, -1);
      for (const each of made) this.#count(each, 1);
      if (run.first < first) changed.push({ ...run, end: first });
      changed.push(...made);
      if (end < run.end) changed.push({ ...run, first: end });
    }
    runs.splice(from, to - from, ...changed);
  }

  #count({ end, first, lease }: Run, sign: 1 | -1): void {
    this.#listed += sign * (end - first);
    if (lease !== null) this.#taken += sign * (end - first);
  }
}

function isWaiting({ cause, lease }: Run): boolean {
  return lease === null && cause === null;
}

/** Whether a worker can get the run now. */
export function isDue(run: Run, { dateMs }: CurrentTime): boolean {
  return isWaiting(run) && run.dateMs <= dateMs;
}
