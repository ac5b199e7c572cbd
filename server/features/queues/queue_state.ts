/**
 * The state machine of one queue in one partition. It is pure: the time and the settings are passed
 * in.
 *
 * The queue has read all offsets before `next`. Pending messages are stored as runs of consecutive
 * offsets in the same state, and all other offsets before `next` are complete. So a message that
 * takes hours is one run, and doesn't block later messages (docs/internals/queues.md). Large
 * numbers of delayed messages move to `delay_lists.ts`.
 *
 * ```text
 *           acquire                 accept
 * waiting ─────────► acquired ───────────────────────────────► complete
 *    ▲                 │ │  reject, or the last attempt fails     ▲
 *    └─────────────────┘ └───────────► archiving ─────────────────┘
 *  release, or lease expiry               its dead letter is committed
 * ```
 *
 * A worker can return a message that it hasn't started to process, which doesn't count as a
 * delivery attempt. An acknowledgement after lease expiry is valid as long as the message is still
 * waiting.
 *
 * The rule ids in this file, such as Q19, refer to docs/internals/queues.md.
 *
 * @module
 */

import { bisect } from "../../../world/mod.ts";
import { DELIVERY_UNLIMITED, deliveryMaxOf, FREE_CLOSES_MAX } from "./delivery.ts";
import { EndedLeases, type LeaseHistory } from "./ended_leases.ts";
import type {
  CurrentTime,
  DecisionAhead,
  JobAction,
  Lease,
  ListKey,
  QueuePolicy,
  Run,
  Span,
  StoredList,
} from "./queue_types.ts";
import type { SpanAllowance } from "./span_memory.ts";

/**
 * Maximum number of messages in runs, excluding acquired ones. At this limit the queue reads no new
 * messages.
 */
export const WAITING_MAX = 4000;

/**
 * Maximum number of offsets in the late or duplicate acknowledgements of one request. Each is
 * checked separately.
 */
export const LATE_OFFSETS_MAX = 8000;

/**
 * Maximum number of dead-letter topics that a queue can redrive from. It tracks the most recently
 * used ones.
 */
const DEAD_LETTER_TOPICS_MAX = 8;

/**
 * Maximum number of cancels before `next` that a queue remembers: those with the highest offsets.
 * Each state record with a new decision repeats them all.
 */
export const CANCELS_MAX = 512;

/** Due messages at most this many offsets apart are fetched in one read. */
const READ_GAP_OFFSETS_MAX = 32;

/**
 * Limits for {@link QueueState.overdueRuns}: the number of messages, and their remaining backoff in
 * milliseconds.
 */
const OVERDUE_MAX = WAITING_MAX / 2;
const OVERDUE_DELAY_MS_MAX = 120_000;

/**
 * Returns the wall-clock time after `ms`. It adds the clock uncertainty, so the next leader never
 * delivers early.
 */
export function wallTimeAfter({ dateMs, clockUncertaintyMs }: CurrentTime, ms: number): number {
  return Math.ceil(dateMs + (clockUncertaintyMs?.() ?? 0) + ms);
}

/**
 * Consecutive messages in the log with the same `walrus-deliver-after`. `dateMs` is 0 if they have
 * none.
 */
export interface FoundMessages extends Span {
  readonly dateMs: number;
}

/** Consecutive acquired messages. `attempt` is the delivery count, starting at 1. */
export interface AcquiredSpan extends Span {
  readonly attempt: number;
}

/** A worker's acknowledgement of a range of messages. */
export interface Acknowledgement extends Span {
  readonly holder: string;
  /**
   * `return` releases messages that the worker hasn't started to process, without counting an
   * attempt.
   */
  readonly action: "accept" | "release" | "return" | "reject" | "renew";
  /**
   * For `release` and `return`, a delay that overrides the backoff. For `renew`, the new lease
   * duration from now.
   */
  readonly ms?: number | undefined;
  /** The failure reason to put in the dead letter. */
  readonly reason?: string | undefined;
}

/** A queue's pending dead letters in one dead-letter topic. */
export interface DeadLetterRange {
  readonly topic: string;
  /** No pending dead letter is before this offset of the topic's first partition. */
  readonly from: number;
  readonly count: number;
  /** Offsets after `from` that were redriven individually. `count` excludes them. */
  readonly redriven: readonly number[];
}

/** The persisted state of a queue in one partition. */
export interface StoredQueue {
  next: number;
  /** The pending messages, sorted by offset. */
  runs: Run[];
  lists: StoredList[];
  /** The watermark of the delay lists. Entries before this key have been moved into runs. */
  mark: ListKey;
  /**
   * Cumulative counts: `retried` for redeliveries, `dead` for messages that were rejected or ran
   * out of attempts.
   */
  retried: number;
  dead: number;
  /** Cumulative count of messages that were deleted or unreadable before they were acknowledged. */
  lost: number;
  /** The part of `lost` that an operator has accepted. */
  acceptedLost: number;
  /** Sorted by offset. Before `next`, only cancels matter. See {@link CANCELS_MAX}. */
  ahead: readonly DecisionAhead[];
  /** The pending dead letters, with one element per dead-letter topic. */
  deadLetterRanges: DeadLetterRange[];
}

const NO_RUN = { attempts: 0, dateMs: 0, lease: null, cause: null } as const;

/** Owns the runs and leases of one queue in one partition. `LeaderQueue` calls it. */
export class QueueState {
  /** Called with the number of messages that failed and will be delivered again. */
  onRedelivery: ((count: number) => void) | null = null;
  readonly stored: StoredQueue;
  /**
   * Maximum number of messages in runs that the node's memory allows (`pending_message_memory.ts`).
   */
  pendingMax: number = Infinity;
  /** Number of messages in all runs, and in acquired runs. */
  #pending = 0;
  #acquired = 0;
  #prefersNew = false;
  /**
   * The runs from this offset on may have new messages that {@link pass} has added. It is
   * `Infinity` if there are none. It isn't stored, so it starts at 0.
   */
  #passedFrom = 0;
  #isDeferred = false;
  readonly #ended: EndedLeases;

  /** An earlier leader may have delivered the messages before this offset. */
  readonly #inheritedEnd: number;

  constructor(stored: StoredQueue) {
    this.#inheritedEnd = stored.next;
    this.stored = stored;
    const hasDead = stored.deadLetterRanges.length > 0 ||
      stored.runs.some(({ cause }) => cause !== null);
    this.#ended = new EndedLeases(hasDead ? stored.next : 0);
    for (const run of stored.runs) this.#count(run, 1);
  }

  /**
   * J2: whether a message's previous lease expired, or may have done so under an earlier leader.
   */
  isAfterExpiry(offset: number): boolean {
    if (this.runAt(offset)?.expiredLease !== undefined) return true;
    const ending = this.#ended.lastFailureOf(offset);
    return ending === undefined ? offset < this.#inheritedEnd : ending === "lapse";
  }

  /** Sets the memory limit for the lease history. */
  limitEndedLeases(allowance: SpanAllowance): void {
    this.#ended.allowance = allowance;
  }

  /** Creates an empty queue that starts at offset `next`. */
  static at(next: number): QueueState {
    return new QueueState({
      next,
      runs: [],
      lists: [],
      mark: { dateMs: 0, first: 0 },
      retried: 0,
      dead: 0,
      lost: 0,
      acceptedLost: 0,
      ahead: [],
      deadLetterRanges: [],
    });
  }

  /** The queue's start offset. No message before it is pending. */
  get start(): number {
    const { lists, next, runs } = this.stored;
    return Math.min(runs[0]?.first ?? next, ...lists.map(({ lowestOffset }) => lowestOffset));
  }

  /** Number of messages in runs. */
  get pendingCount(): number {
    return this.#pending;
  }

  /** Number of messages in runs that are not acquired. */
  get unacquired(): number {
    return this.#pending - this.#acquired;
  }

  /** Number of messages that can still be added to the runs. */
  get capacity(): number {
    return Math.max(0, Math.min(WAITING_MAX - this.unacquired, this.pendingMax - this.#pending));
  }

  /**
   * Whether the last {@link take} stopped at a message that needs a smaller delivery. The next call
   * starts there.
   */
  get isDeferred(): boolean {
    return this.#isDeferred;
  }

  /** Counts the messages before `next` in each state. */
  counts({ dateMs }: CurrentTime): Record<"acquired" | "archiving" | "delayed" | "due", number> {
    const counts = { due: 0, delayed: 0, acquired: this.#acquired, archiving: 0 };
    for (const run of this.stored.runs) {
      if (run.lease !== null) continue;
      const state = run.cause !== null ? "archiving" : run.dateMs > dateMs ? "delayed" : "due";
      counts[state] += run.end - run.first;
    }
    return counts;
  }

  /**
   * Returns the next range of offsets to read for a worker, or `null` if nothing is available.
   * Calls alternate between new messages and pending ones that are due, such as retries, so that
   * neither kind is starved. `end` is the partition's readable end offset.
   */
  nextToRead(end: number, at: CurrentTime, policy: QueuePolicy): Span | null {
    if (this.#acquired >= policy.acquiredMax) return null;
    const { next, runs } = this.stored;
    const hasNew = next < end && this.capacity > 0;
    this.#prefersNew = !this.#prefersNew && !this.#isDeferred;
    let index = hasNew && this.#prefersNew
      ? this.#indexOfPassed()
      : runs.findIndex((run) => isDue(run, at));
    if (index < 0) return hasNew ? { first: next, end } : null;
    const due = { first: runs[index]!.first, end: runs[index]!.end };
    while (++index < runs.length && runs[index]!.first <= due.end + READ_GAP_OFFSETS_MAX) {
      if (isDue(runs[index]!, at)) due.end = runs[index]!.end;
    }
    return due;
  }

  /** Finds the first run of new messages, or returns -1. Later messages must not overtake it. */
  #indexOfPassed(): number {
    if (this.#passedFrom === Infinity) return -1;
    const index = this.stored.runs.findIndex((run) =>
      run.end > this.#passedFrom && run.attempts === 0 && run.dateMs === 0 && isWaiting(run)
    );
    if (index < 0) this.#passedFrom = Infinity;
    return index;
  }

  /**
   * Returns the offset after the next `count` due messages from `first` on, or after all of them.
   */
  dueEndFrom(first: number, count: number, at: CurrentTime): number {
    const { runs } = this.stored;
    let end = first;
    for (let index = this.#indexOf(first); index < runs.length && count > 0; index++) {
      const run = runs[index]!;
      if (!isDue(run, at)) continue;
      end = Math.min(run.end, run.first + count);
      count -= end - run.first;
    }
    return end;
  }

  /** Whether {@link nextToRead} would return a span. */
  hasWork(end: number, at: CurrentTime, policy: QueuePolicy): boolean {
    const { next, runs } = this.stored;
    return this.#acquired < policy.acquiredMax &&
      ((next < end && this.capacity > 0) || runs.some((run) => isDue(run, at)));
  }

  /**
   * Gives a worker a lease on up to `wanted.count` of the messages in `read`, and returns their
   * ranges.
   *
   * @param read All messages in a range of offsets, in order. An offset without a message needs no
   * delivery, and counts as finished.
   * @param wanted `delivered` is the number of messages already in the same response. `isBusy`
   * means that the worker still holds messages from other responses.
   */
  take(
    read: Span & { readonly messages: readonly FoundMessages[] },
    wanted: { count: number; lease: Lease; delivered?: number; isBusy?: boolean | undefined },
    { at, policy }: { at: CurrentTime; policy: QueuePolicy },
  ): AcquiredSpan[] {
    const messages = this.withDecisions(read.messages);
    let left = Math.min(wanted.count, policy.acquiredMax - this.#acquired);
    const acquired: AcquiredSpan[] = [];
    let { delivered = 0 } = wanted;
    this.#isDeferred = false;
    const acquireRun = (run: Run): Run[] => {
      if (left <= 0 || !isDue(run, at)) return [run];
      left = Math.min(left, deliveryMaxOf(run, policy) - delivered);
      if (wanted.isBusy && deliveryMaxOf(run, policy) === 1) left = 0;
      this.#isDeferred = left <= 0;
      if (this.#isDeferred) return [run];
      const end = Math.min(run.end, run.first + left);
      left -= end - run.first;
      delivered += end - run.first;
      acquired.push({ first: run.first, end, attempt: run.attempts + 1 });
      const leased = { ...run, end, dateMs: 0, lease: wanted.lease };
      return end === run.end ? [leased] : [leased, { ...run, first: end }];
    };
    const { stored } = this;
    let after = read.first;
    for (const { end, first } of [...messages, { first: read.end, end: read.end }]) {
      if (after >= stored.next) break;
      this.#change({ first: after, end: first }, (run) => isWaiting(run) ? [] : [run]);
      this.#change({ first, end }, acquireRun);
      after = end;
    }
    // ⛔ `next` advances past a message only when it is added to the runs, and never past offsets
    // that weren't read.
    if (stored.next < read.first) return acquired;
    for (const found of messages) {
      if (found.end <= stored.next) continue;
      const first = Math.max(stored.next, found.first);
      stored.next = first;
      const isLater = found.dateMs > at.dateMs;
      const end = Math.min(
        found.end,
        first +
          (isLater ? this.capacity : Math.max(Math.min(left, this.pendingMax - this.#pending), 0)),
      );
      if (end > first) {
        const run = { ...NO_RUN, first, end, dateMs: isLater ? found.dateMs : 0 };
        this.#insert(stored.runs.length, isLater ? run : acquireRun(run)[0]!);
        stored.next = end;
      }
      if (end < found.end) return acquired;
    }
    stored.next = Math.max(stored.next, read.end);
    return acquired;
  }

  /**
   * Returns the size limit that these messages impose on their delivery. Call it directly after
   * {@link take}.
   */
  deliveryMaxFor(acquired: readonly AcquiredSpan[], policy: QueuePolicy): number {
    let max = DELIVERY_UNLIMITED;
    for (const { first } of acquired) {
      max = Math.min(max, deliveryMaxOf(this.runAt(first)!, policy));
    }
    return max;
  }

  /** Whether the holder has a lease on all of these messages. Call {@link expire} first. */
  holds({ end, first, holder }: Acknowledgement): boolean {
    const { runs } = this.stored;
    for (let index = this.#indexOf(first), offset = first; offset < end; index++) {
      const run = runs[index];
      if (run === undefined || run.first > offset || run.lease?.holder !== holder) return false;
      offset = run.end;
    }
    return first < end;
  }

  /**
   * Whether an acknowledgement is valid: timely, late or duplicate. A late one costs time linear in
   * its offsets.
   */
  isValid(acks: Acknowledgement, policy: QueuePolicy): boolean {
    if (this.holds(acks)) return true;
    if (acks.first >= acks.end || acks.end - acks.first > LATE_OFFSETS_MAX) return false;
    const history = this.#ended.historyOf(acks, acks.holder);
    let acquired = this.#acquired;
    for (let offset = acks.first; offset < acks.end; offset++) {
      const run = this.runAt(offset);
      if (run?.lease?.holder === acks.holder) continue;
      if (!this.#isValidLate(acks, { history, offset, run })) return false;
      if (acks.action === "renew" && ++acquired > policy.acquiredMax) return false;
    }
    return true;
  }

  #isValidLate(
    { action, holder }: Acknowledgement,
    { history, offset, run }: { history: LeaseHistory; offset: number; run: Run | undefined },
  ): boolean {
    // The sender's lease has ended. Its acknowledgement can still take effect if the message is
    // waiting for redelivery (rule Q20). Otherwise another worker has acquired the message, or it
    // is finished, and only a duplicate of an earlier acknowledgement is valid.
    const isFree = run !== undefined && isWaiting(run);
    if (isFree && run.expiredLease?.holder === holder) return true;
    const ending = history.endingOf(offset);
    if (action !== "accept") return ending === action;
    if (run !== undefined) return isFree && ending === "lapse";
    if (ending !== undefined) return ending === "accept";
    // Confirm a duplicate accept only if the message can't be delivered again (rule Q21 in
    // docs/internals/queues.md). The message isn't pending in memory. But it could still be
    // delivered if it is unread, delayed on disk, or dead-lettered and later redriven.
    // Q24: it may also have been cancelled, after a failover had lost the sender's lease.
    if (this.isCancelled(offset) || offset < this.forgottenEnd) return false;
    const { lists, next } = this.stored;
    const maybeInList = lists.some(({ lowestOffset }) => lowestOffset <= offset);
    return offset < next && !maybeInList && !history.mayBeDeadLettered(offset);
  }

  /** Applies an acknowledgement. Returns false and changes nothing if it fails {@link isValid}. */
  acknowledge(acks: Acknowledgement, at: CurrentTime, policy: QueuePolicy): boolean {
    if (!this.isValid(acks, policy)) return false;
    const { action, holder, ms, reason } = acks;
    this.#change(acks, (run) => {
      const isLate = run.lease?.holder !== holder;
      if (!isLate && action === "accept") {
        // With delay lists, always record the accept. Without an entry, a duplicate would be
        // rejected (Q21).
        if (this.stored.lists.length > 0) this.#ended.add(run, { holder, ending: "accept" });
        else this.#ended.accepted(run, holder);
        return [];
      }
      const acceptsLate = isWaiting(run) &&
        (action === "accept" || run.expiredLease?.holder === holder);
      if (isLate && !acceptsLate) return [run]; // a duplicate
      if (action !== "renew") this.#ended.add(run, { holder, ending: action });
      if (action === "accept") return [];
      // The lease expiry has already counted this attempt.
      const leasedRun = isLate
        ? {
          ...run,
          attempts: run.attempts - 1,
          dateMs: 0,
          lease: run.expiredLease!,
          expiredLease: undefined,
        }
        : run;
      const lease = leasedRun.lease!;
      if (action === "renew") {
        return [{
          ...leasedRun,
          lease: { ...lease, untilMs: at.nowMs + ms!, isPersistent: lease.isPortable },
        }];
      }
      // Q19: the worker didn't process the message, so no attempt is counted.
      if (action === "return") {
        return [{ ...leasedRun, lease: null, dateMs: ms ? wallTimeAfter(at, ms) : 0 }];
      }
      if (isLate && action === "release") {
        return [{
          ...run,
          expiredLease: undefined,
          dateMs: ms ? wallTimeAfter(at, ms) : ms ?? run.dateMs,
        }];
      }
      const cause = reason ?? `${action === "reject" ? "rejected" : "released"} by the worker`;
      return this.#failAttempt(leasedRun, { at, policy, cause, ms, isLast: action === "reject" });
    });
    return true;
  }

  /** The decisions on messages that the queue hasn't read yet. */
  get ahead(): readonly DecisionAhead[] {
    const { ahead, next } = this.stored;
    return ahead.length === 0 ? ahead : ahead.slice(this.#decisionIndexOf(next));
  }

  /** Whether the queue remembers a cancel of the message. */
  isCancelled(offset: number): boolean {
    const decision = this.stored.ahead[this.#decisionIndexOf(offset)];
    return decision?.offset === offset && decision.isCancelled;
  }

  /** The queue may have forgotten cancels before this offset. See {@link CANCELS_MAX}. */
  get forgottenEnd(): number {
    const { ahead, next } = this.stored;
    return this.#decisionIndexOf(next) >= CANCELS_MAX ? ahead[0]!.offset : 0;
  }

  /** Returns the index of the first decision at or after the offset. */
  #decisionIndexOf(offset: number): number {
    const { ahead } = this.stored;
    return bisect(ahead.length, (at) => ahead[at]!.offset < offset);
  }

  /** Whether the message may have been dead-lettered. */
  mayBeDeadLettered(offset: number): boolean {
    return this.#ended.historyOf({ first: offset, end: offset + 1 }, "").mayBeDeadLettered(offset);
  }

  /** Counts the cancelled messages from `next` to `end`. */
  cancelledBefore(end: number): number {
    return this.ahead.filter(({ isCancelled, offset }) => isCancelled && offset < end).length;
  }

  /** Records a decision. If the message is unread, it takes effect when the queue reads it. */
  recordDecision(decision: DecisionAhead): void {
    const { ahead, next } = this.stored;
    const all = [...ahead.filter(({ offset }) => offset !== decision.offset), decision]
      .sort((a, b) => a.offset - b.offset);
    const read = all.filter(({ isCancelled, offset }) => isCancelled && offset < next);
    this.stored.ahead = [
      ...read.slice(-CANCELS_MAX),
      ...all.filter(({ offset }) => offset >= next),
    ];
  }

  /** Removes the cancelled messages, and the delay of the released ones. */
  withDecisions(messages: readonly FoundMessages[]): readonly FoundMessages[] {
    const { ahead } = this;
    if (ahead.length === 0) return messages;
    const result: FoundMessages[] = [];
    for (const { dateMs, end, first: start } of messages) {
      let first = start;
      let index = bisect(ahead.length, (at) => ahead[at]!.offset < start);
      for (; index < ahead.length && ahead[index]!.offset < end; index++) {
        const { isCancelled, offset } = ahead[index]!;
        if (first < offset) result.push({ first, end: offset, dateMs });
        if (!isCancelled) result.push({ first: offset, end: offset + 1, dateMs: 0 });
        first = offset + 1;
      }
      if (first < end) result.push({ first, end, dateMs });
    }
    return result;
  }

  /**
   * Applies an operator's decision, without a lease. Returns false if the message has no run or is
   * archiving.
   */
  decide(
    offset: number,
    action: JobAction,
    now: { at: CurrentTime; policy: QueuePolicy; cause?: string },
  ): boolean {
    if (this.runAt(offset)?.cause !== null) return false;
    if (action === "cancel") this.recordDecision({ offset, isCancelled: true });
    const isLast = action === "reject";
    const cause = now.cause ??
      (isLast ? "rejected by an operator" : "released by an operator");
    this.#change({ first: offset, end: offset + 1 }, (run) => {
      if (action === "cancel") return [];
      if (run.lease === null && !isLast) return [{ ...run, dateMs: 0 }];
      if (run.lease !== null) this.#ended.add(run, { holder: run.lease.holder, ending: "revoke" });
      // Count an attempt only if a worker holds the message.
      const begun = run.attempts - Number(run.lease === null);
      // ⛔ A release promises a redelivery, so it never uses up the last attempt.
      const attempts = isLast ? begun : Math.min(begun, now.policy.maxAttempts - 2);
      return this.#failAttempt({ ...run, attempts }, { ...now, cause, isLast, ms: 0 });
    });
    return true;
  }

  /** Rejects the delayed messages in the runs before `end`. Returns whether there were any. */
  rejectDelayed(
    end: number,
    now: { at: CurrentTime; policy: QueuePolicy; cause: string },
  ): boolean {
    const { dead } = this.stored;
    this.#change({ first: 0, end }, (run) => {
      if (!isWaiting(run) || isDue(run, now.at)) return [run];
      // No worker holds the message, so no attempt is counted.
      return this.#failAttempt({ ...run, attempts: run.attempts - 1 }, { ...now, isLast: true });
    });
    return this.stored.dead > dead;
  }

  /**
   * Adds newly read messages to the runs without acquiring them, if there is capacity for all of
   * them.
   */
  pass(read: Span & { readonly messages: readonly FoundMessages[] }): void {
    const { stored } = this;
    const count = read.messages.reduce((sum, { end, first }) => sum + end - first, 0);
    if (read.first !== stored.next || count > this.capacity) return;
    for (const found of this.withDecisions(read.messages)) this.admit({ ...NO_RUN, ...found });
    if (count > 0) this.#passedFrom = Math.min(this.#passedFrom, read.first);
    stored.next = read.end;
  }

  /**
   * Ends expired leases, and all leases of the given holder or session. Returns whether there were
   * any.
   */
  expire(at: CurrentTime, policy: QueuePolicy, holder?: string): boolean {
    if (this.#acquired === 0) return false;
    const isOver = ({ lease }: Run) =>
      lease !== null && (lease.untilMs <= at.nowMs || (lease.session ?? lease.holder) === holder);
    if (!this.stored.runs.some(isOver)) return false;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (!isOver(run)) return [run];
      const cause = run.lease!.untilMs > at.nowMs ? "worker disconnected" : "lease expired";
      return this.#expireLease(run, { at, policy, cause });
    });
    return true;
  }

  /**
   * Releases the messages of a gracefully closed share session. Returns whether there were any.
   *
   * The first {@link FREE_CLOSES_MAX} closes don't count as delivery attempts of a message (rule
   * Q19). Later ones do, because Kafka's protocol doesn't tell whether the consumer closed for a
   * deployment, or because this message made it throw.
   */
  closeSession(session: string, now: { at: CurrentTime; policy: QueuePolicy }): boolean {
    const acquiredBefore = this.#acquired;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (run.lease?.session !== session) return [run];
      const closes = (run.closes ?? 0) + 1;
      if (closes <= FREE_CLOSES_MAX) return [{ ...run, lease: null, closes }];
      const cause = "consumers repeatedly closed without acknowledging the message";
      return this.#expireLease(run, { ...now, cause });
    });
    return this.#acquired < acquiredBefore;
  }

  /**
   * Releases the messages of a take request whose response was lost. Returns whether there were
   * any.
   */
  cancelTake(takeId: string): boolean {
    const acquiredBefore = this.#acquired;
    this.#change(
      { first: 0, end: Infinity },
      (run) => [run.lease?.takeId === takeId ? { ...run, lease: null } : run],
    );
    return this.#acquired < acquiredBefore;
  }

  #expireLease(run: Run, context: { at: CurrentTime; policy: QueuePolicy; cause: string }): Run[] {
    const expiredLease = run.lease!;
    this.#ended.add(run, { holder: expiredLease.holder, ending: "lapse" });
    return this.#failAttempt(run, { ...context, isLast: false }).map((failed) => ({
      ...failed,
      expiredLease,
    }));
  }

  /**
   * Records a failed attempt. Every started attempt counts. Otherwise a poison message is
   * redelivered forever.
   */
  #failAttempt(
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
    const failed = { ...run, attempts, lease: null, expiredLease: undefined };
    if (!isLast && attempts < policy.maxAttempts) {
      this.stored.retried += run.end - run.first;
      const delayMs = ms ?? policy.delayMs(attempts);
      this.onRedelivery?.(run.end - run.first);
      return [{ ...failed, dateMs: delayMs > 0 ? wallTimeAfter(at, delayMs) : 0 }];
    }
    this.stored.dead += run.end - run.first;
    this.#ended.recordDeadLetter(run);
    return policy.hasDeadLetters ? [{ ...failed, dateMs: Math.ceil(at.dateMs), cause }] : [];
  }

  /**
   * Marks all portable leases as persistent before a leader change. Returns whether any lease
   * changed.
   */
  persistLeases(): boolean {
    let isChanged = false;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (!run.lease?.isPortable || run.lease.isPersistent) return [run];
      isChanged = true;
      return [{ ...run, lease: { ...run.lease, isPersistent: true } }];
    });
    return isChanged;
  }

  /**
   * Returns the time until the next lease expires or message is due, in milliseconds, or Infinity.
   */
  msUntilChange({ dateMs, nowMs }: CurrentTime): number {
    let ms = Infinity;
    for (const run of this.stored.runs) {
      if (run.lease !== null) ms = Math.min(ms, run.lease.untilMs - nowMs);
      else if (run.cause === null && run.dateMs > dateMs) ms = Math.min(ms, run.dateMs - dateMs);
    }
    return ms;
  }

  /**
   * Advances to the partition's new log start offset. Returns the number of unacknowledged messages
   * that were lost.
   *
   * @param newMessageCount Number of messages between `next` and `firstOffset`. Default: one per
   * offset.
   */
  skipTo(
    firstOffset: number,
    newMessageCount: number = Math.max(0, firstOffset - this.stored.next),
  ): number {
    const { stored } = this;
    if (firstOffset <= (stored.runs[0]?.first ?? stored.next)) return 0;
    const before = stored.lost;
    this.loseWaiting({ first: 0, end: firstOffset });
    stored.lost += Math.max(0, newMessageCount - this.cancelledBefore(firstOffset));
    stored.next = Math.max(stored.next, firstOffset);
    return stored.lost - before;
  }

  /**
   * Removes the waiting messages in a span that no longer exists. Counts them as lost, and returns
   * their number.
   */
  loseWaiting(span: Span): number {
    const { stored } = this;
    const before = stored.lost;
    this.#change(span, (run) => {
      if (!isWaiting(run)) return [run];
      stored.lost += run.end - run.first;
      return [];
    });
    return stored.lost - before;
  }

  /**
   * Returns the run that contains the offset, or `undefined` if the message is complete, new or in
   * a delay list.
   */
  runAt(offset: number): Run | undefined {
    const run = this.stored.runs[this.#indexOf(offset)];
    return run !== undefined && run.first <= offset ? run : undefined;
  }

  /**
   * Returns the delayed messages that must stay in memory: those whose lease has expired, and whose
   * redelivery is due within two minutes, up to `OVERDUE_MAX` messages. Their worker may only be
   * slow, and still acknowledge them. If they had moved to disk, the late acknowledgement couldn't
   * find them.
   */
  overdueRuns({ dateMs }: CurrentTime): Run[] {
    let count = 0;
    return this.stored.runs.filter((run) => {
      const isDueSoon = run.expiredLease !== undefined && isWaiting(run) && run.dateMs > dateMs &&
        run.dateMs <= dateMs + OVERDUE_DELAY_MS_MAX;
      if (!isDueSoon) return false;
      count += run.end - run.first;
      return count <= OVERDUE_MAX;
    });
  }

  /**
   * Removes and returns the messages that wait for a future due time, so that the caller can write
   * them to an on-disk delay list. Messages that a worker may still accept stay in memory. A list
   * is immutable, so it would redeliver them even after the accept.
   */
  removeDelayed(at: CurrentTime): Run[] {
    const delayed: Run[] = [];
    const expiredLease = new Set(this.overdueRuns(at));
    const { dateMs } = at;
    this.#change({ first: 0, end: Infinity }, (run) => {
      if (expiredLease.has(run)) return [run];
      if (!isWaiting(run) || run.dateMs <= dateMs) return [run];
      delayed.push(run);
      return [];
    });
    return delayed;
  }

  /**
   * Adds a run from a delay list. Skips offsets that are already present, which a repeated redrive
   * can cause.
   */
  admit(run: Run): void {
    for (let { first } = run; first < run.end;) {
      const index = this.#indexOf(first);
      const other = this.stored.runs[index];
      const end = Math.min(run.end, other?.first ?? Infinity);
      if (first < end) this.#insert(index, { ...run, first, end });
      first = other?.end ?? run.end;
    }
  }

  /**
   * Drops the available and delayed messages before `end`, apart from those in delay lists. Returns
   * how many it has removed from the runs.
   *
   * @param options O8: acquired messages are affected only with `endsLeases`, and archiving ones
   * never.
   */
  purge(end: number, { endsLeases = false } = {}): number {
    const pending = this.#pending;
    this.#change({ first: 0, end }, (run) => {
      if (run.lease === null) return isWaiting(run) ? [] : [run];
      if (endsLeases) this.#ended.add(run, { holder: run.lease.holder, ending: "revoke" });
      return endsLeases ? [] : [run];
    });
    this.stored.next = Math.max(this.stored.next, end);
    return pending - this.#pending;
  }

  /**
   * Discards all runs and delay lists, and continues at `next`. Earlier archiving messages are
   * still dead-lettered.
   *
   * @param options Without `keepsCancels`, the cancelled messages from `next` on are replayed too.
   */
  reset(next: number, { keepsCancels = true } = {}): void {
    const ahead = this.stored.ahead
      .filter(({ isCancelled, offset }) => isCancelled && (keepsCancels || offset < next));
    this.#ended.clear(); // ⛔ Q20: a late accept must not complete a replayed message
    this.#change({ first: 0, end: next }, (run) => run.cause === null ? [] : [run]);
    this.#change({ first: next, end: Infinity }, () => []);
    Object.assign(this.stored, { next, ahead, lists: [], mark: { dateMs: 0, first: 0 } });
  }

  /**
   * Removes a permanently failed (*archiving*) message from the queue, and records where its dead
   * letter is. ⛔ Call it only after the dead letter is committed, or a crash loses the message.
   *
   * @param deadLetter The location of the dead letter, or `null` if dead-lettering is disabled.
   */
  archive(
    offset: number,
    archiving: Run,
    deadLetter: { topic: string; offset: number } | null,
  ): void {
    const run = this.runAt(offset);
    if (run === undefined || run.cause === null || run.dateMs !== archiving.dateMs) return;
    this.#change({ first: offset, end: offset + 1 }, () => []);
    if (deadLetter === null) return;
    const range = this.stored.deadLetterRanges.find(({ topic }) => topic === deadLetter.topic);
    const others = this.stored.deadLetterRanges.filter((each) => each !== range).slice(
      1 - DEAD_LETTER_TOPICS_MAX,
    );
    this.stored.deadLetterRanges = [...others, {
      topic: deadLetter.topic,
      from: Math.min(deadLetter.offset, range?.from ?? Infinity),
      count: (range?.count ?? 0) + 1,
      // Offsets are reused if the topic was deleted and re-created.
      redriven: range?.redriven.filter((offset) => offset !== deadLetter.offset) ?? [],
    }];
  }

  /**
   * Makes a dead-lettered message available again for a redrive, with its delivery count reset.
   * Returns "needless" if the message is pending or unread anyway, and "later" if the queue is
   * full.
   *
   * ⛔ It also returns "later" while the dead-lettering is still in progress. Its last step,
   * {@link archive}, removes the message from the queue, which would undo the redrive.
   */
  restore(offset: number): "done" | "needless" | "later" {
    const run = this.runAt(offset);
    if (run !== undefined && run.cause !== null) return "later";
    if (run !== undefined || offset >= this.stored.next) return "needless";
    if (this.capacity === 0) return "later";
    if (this.isCancelled(offset)) this.recordDecision({ offset, isCancelled: false });
    this.#insert(this.#indexOf(offset), { ...NO_RUN, first: offset, end: offset + 1 });
    return "done";
  }

  /** Returns the index of the first run that ends after the offset. */
  #indexOf(offset: number): number {
    const { runs } = this.stored;
    return bisect(runs.length, (at) => runs[at]!.end <= offset);
  }

  #insert(index: number, run: Run): void {
    this.stored.runs.splice(index, 0, run);
    this.#count(run, 1);
  }

  /** Replaces the part of each run that overlaps the span with the result of `change`. */
  #change(span: Span, change: (run: Run) => Run[]): void {
    if (span.first >= span.end) return;
    const { runs } = this.stored;
    const from = this.#indexOf(span.first);
    const changed: Run[] = [];
    let to = from;
    for (; to < runs.length && runs[to]!.first < span.end; to++) {
      const run = runs[to]!;
      const first = Math.max(run.first, span.first);
      const end = Math.min(run.end, span.end);
      const overlap = first === run.first && end === run.end ? run : { ...run, first, end };
      const replacements = change(overlap);
      if (replacements[0] === overlap) {
        changed.push(run);
        continue;
      }
      this.#count(overlap, -1);
      for (const each of replacements) this.#count(each, 1);
      if (run.first < first) changed.push({ ...run, end: first });
      changed.push(...replacements);
      if (end < run.end) changed.push({ ...run, first: end });
    }
    // `splice()` moves all later runs, even if the length stays the same.
    if (changed.length === to - from) changed.forEach((run, at) => runs[from + at] = run);
    else runs.splice(from, to - from, ...changed);
  }

  #count({ end, first, lease }: Run, sign: 1 | -1): void {
    this.#pending += sign * (end - first);
    if (lease !== null) this.#acquired += sign * (end - first);
  }
}

function isWaiting({ cause, lease }: Run): boolean {
  return lease === null && cause === null;
}

/** Whether the run is available for delivery. */
export function isDue(run: Run, { dateMs }: CurrentTime): boolean {
  return isWaiting(run) && run.dateMs <= dateMs;
}
