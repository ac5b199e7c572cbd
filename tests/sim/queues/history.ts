/**
 * Records the deliveries to a queue's workers, and checks the queue's invariants. Times are
 * simulated milliseconds.
 *
 * @module
 */

import type { JobStatus, QueueNumbers } from "../../../server/features/queues/mod.ts";

/**
 * Maximum clock drift of a node: a fraction of the elapsed time, plus a constant in milliseconds.
 */
const DRIFT = 0.05;
const DRIFT_MS = 50;
/** Maximum time that a deposed leader may continue to serve, in milliseconds. */
const OLD_LEADER_MS = 3000;
const ACCEPTED = "it was accepted";
const CANCELLED = "it was cancelled";

/** One delivery of a message to a worker. */
export interface Delivery {
  readonly partition: number;
  readonly offset: number;
  readonly attempt: number;
  /** The times of the request and of the response. */
  readonly askedMs: number;
  readonly gotMs: number;
  /** No other worker may acquire the message before this time. */
  heldUntilMs: number;
}

/** The times of a request and of its response. */
type Interval = Pick<Delivery, "askedMs" | "gotMs">;

interface Job {
  readonly partition: number;
  /** When the producer received its acknowledgement, and the time in the header. */
  produced?: { atMs: number; dueMs: number };
  /** A request that is sent after `sinceMs` must not acquire the message before `dueMs`. */
  readonly promises: { sinceMs: number; dueMs: number; why: string }[];
  /** Also true if it may be cancelled. */
  mayBeAccepted: boolean;
  /** Whether an operator may have ended a delay. */
  mayRunEarly?: boolean;
  readonly deliveries: Delivery[];
}

/** Returns the earliest time at which an interval can end on a node with a drifting clock. */
export function earliestEnd(startMs: number, lengthMs: number): number {
  return startMs + (1 - DRIFT) * lengthMs - DRIFT_MS;
}

/** The queue history of one simulation. `QueueLoad` writes to it. */
export class QueueHistory {
  accepted = 0;
  /** Number of jobs that the producer has tried to append. */
  sent = 0;
  readonly #jobs: Map<string, Job> = new Map();
  /** The times of each partition's leader changes and recoveries. */
  readonly #changes: { partition: number; atMs: number; isFailover: boolean }[] = [];
  readonly #onFailure: (message: string) => void;

  constructor(onFailure: (message: string) => void) {
    this.#onFailure = onFailure;
  }

  #job({ offset, partition }: { partition: number; offset: number }): Job {
    const key = `${partition}:${offset}`;
    const job = this.#jobs.get(key) ??
      { partition, promises: [], mayBeAccepted: false, deliveries: [] };
    this.#jobs.set(key, job);
    return job;
  }

  stored(place: { partition: number; offset: number }, produced: Required<Job>["produced"]): void {
    this.#job(place).produced = produced;
  }

  leaderChanged(partition: number, change: { atMs: number; isFailover: boolean }): void {
    this.#changes.push({ partition, ...change });
  }

  /** Records a delivery. `dueMs` is the due time from the message's header. */
  delivered(delivery: Delivery, dueMs: number): void {
    const { askedMs, attempt, gotMs, offset, partition } = delivery;
    const job = this.#job(delivery);
    job.deliveries.push(delivery);
    const header = { sinceMs: 0, dueMs, why: "its header says later" };
    const known = job.promises.filter(({ sinceMs }) => !this.#mayBeUnknown(delivery, sinceMs));
    const broken = [header, ...known].find((promise) =>
      askedMs > promise.sinceMs && gotMs < promise.dueMs &&
      (promise.dueMs === Infinity || !job.mayRunEarly)
    );
    if (broken === undefined) return;
    this.#onFailure(`job ${partition}:${offset} comes as attempt ${attempt}, but ${broken.why}`);
  }

  /**
   * Records a confirmed renewal, and returns the delivery that continues it.
   *
   * If the confirmation arrives after the lease's end, the worker didn't hold the message in
   * between. Another worker may have acquired and returned it, and the renewal is still valid (rule
   * Q20). So that renewal counts as a delivery of its own.
   */
  wasRenewed(delivery: Delivery, renewal: { gotMs: number; heldUntilMs: number }): Delivery {
    if (renewal.gotMs <= delivery.heldUntilMs) {
      delivery.heldUntilMs = renewal.heldUntilMs;
      return delivery;
    }
    const next = { ...delivery, ...renewal };
    this.#job(delivery).deliveries.push(next);
    return next;
  }

  /** Records that the worker is about to accept the message. */
  accepting(delivery: Delivery): void {
    this.#job(delivery).mayBeAccepted = true;
  }

  /** Records that the accept was confirmed. */
  wasAccepted(delivery: Delivery, sinceMs: number): void {
    this.accepted++;
    this.#job(delivery).promises.push({ sinceMs, dueMs: Infinity, why: ACCEPTED });
  }

  /** Records that an operator is about to cancel or run the job. */
  deciding(place: { partition: number; offset: number }, action: "cancel" | "run"): void {
    this.#job(place)[action === "cancel" ? "mayBeAccepted" : "mayRunEarly"] = true;
  }

  wasCancelled(place: { partition: number; offset: number }, sinceMs: number): void {
    this.#job(place).promises.push({ sinceMs, dueMs: Infinity, why: CANCELLED });
  }

  /** Records a confirmed release of a message that has attempts left. */
  wasReleased(delivery: Delivery, promise: { sinceMs: number; dueMs: number }): void {
    const why = `attempt ${delivery.attempt} was released until ${promise.dueMs.toFixed(0)} ms`;
    this.#job(delivery).promises.push({ ...promise, why });
  }

  /** Checks a listed state. Call it when the response arrives. */
  listed(status: JobStatus & { partition: number }, times: Interval): void {
    const { offset, partition, state } = status;
    const job = this.#job(status);
    const fail = (why: string) =>
      this.#onFailure(`job ${partition}:${offset} is listed as ${state}, but ${why}`);
    const { ending, isDelayed, isHeld } = this.#knownOf(job, times);
    if (ending === ACCEPTED && state !== "finished") fail(ending);
    if (ending === CANCELLED && state !== "cancelled") fail(ending);
    if (isDelayed && (state === "available" || state === "acquired")) fail("it is not due");
    if (isHeld && state !== "acquired") fail("a worker holds it");
    if ((state === "finished" || state === "cancelled") && !job.mayBeAccepted) {
      fail("nobody has accepted or cancelled it");
    }
  }

  /** Checks the counts of all partitions against their bounds. Call it when they arrive. */
  counted(counts: QueueNumbers, times: Interval): void {
    const {
      acquired,
      available,
      availableMax = 0,
      availableMin = 0,
      deadLetters,
      deadLettersPending,
      delayed,
    } = counts;
    const known = [...this.#jobs.values()].map((job) => this.#knownOf(job, times));
    const countOf = (test: (each: typeof known[number]) => boolean) => known.filter(test).length;
    const pendingMin = countOf(({ isPending }) => isPending);
    const pendingMax = this.sent - countOf(({ ending }) => ending !== undefined);
    const delayedMin = countOf(({ isDelayed, isPending }) => isPending && isDelayed);
    const others = acquired + delayed + deadLetters + deadLettersPending;
    const rules = {
      [`at least ${pendingMin} jobs are pending`]: available + others >= pendingMin,
      [`at most ${pendingMax} jobs are pending`]: availableMin + others <= pendingMax,
      [`at least ${delayedMin} jobs are delayed`]:
        delayed + availableMax - availableMin >= delayedMin,
      "more jobs are acquired": acquired >= countOf(({ isHeld }) => isHeld),
    };
    const text = JSON.stringify({
      availableMin,
      availableMax,
      acquired,
      delayed,
      deadLetters,
      deadLettersPending,
    });
    for (const [rule, holds] of Object.entries(rules)) {
      if (!holds) this.#onFailure(`the counts are ${text}, but ${rule}`);
    }
  }

  /** Returns what is certain about a job during the whole of a request that has just ended. */
  #knownOf(
    job: Job,
    times: Interval,
  ): { ending: string | undefined; isPending: boolean; isDelayed: boolean; isHeld: boolean } {
    const { askedMs, gotMs } = times;
    const { deliveries, mayBeAccepted, mayRunEarly, partition, produced } = job;
    const isKnown = (sinceMs: number) =>
      sinceMs < askedMs && !this.#mayBeUnknown({ askedMs, partition }, sinceMs);
    const promises = job.promises.filter(({ sinceMs }) => isKnown(sinceMs));
    const delays = [...promises.filter(({ dueMs }) => dueMs < Infinity), produced ?? { dueMs: 0 }];
    return {
      ending: promises.find(({ dueMs }) => dueMs === Infinity)?.why,
      isPending: produced !== undefined && isKnown(produced.atMs) && !mayBeAccepted,
      isDelayed: !mayRunEarly && delays.some(({ dueMs }) => gotMs < dueMs),
      isHeld: deliveries.some((each) =>
        each.gotMs < askedMs && gotMs < each.heldUntilMs && !this.#hasChanged(each, times)
      ),
    };
  }

  /** Returns the violations of rule Q24. */
  checkCancels(): string[] {
    return [...this.#jobs].filter(([, { promises }]) =>
      [ACCEPTED, CANCELLED].every((reason) => promises.some(({ why }) => why === reason))
    ).map(([key]) => `both the cancel and an accept of job ${key} have succeeded`);
  }

  /** Returns the violations. Call it when the queue is empty and all dead letters are redriven. */
  check(): string[] {
    const problems: string[] = [];
    for (const [key, { deliveries, mayBeAccepted, produced }] of this.#jobs) {
      if (produced && !mayBeAccepted) problems.push(`job ${key} is lost: nobody has accepted it`);
      for (const first of deliveries) {
        const second = deliveries.find((other) =>
          other !== first && other.gotMs >= first.gotMs &&
          other.gotMs < first.heldUntilMs && first.gotMs < other.heldUntilMs &&
          !this.#hasChanged(first, other)
        );
        if (second === undefined) continue;
        problems.push(
          `two workers have job ${key} at ${second.gotMs.toFixed(0)} ms, from one leader`,
        );
      }
    }
    return problems;
  }

  /**
   * Whether a deposed leader may have served the delivery, without knowing what its successor
   * confirmed at `sinceMs`. A take doesn't confirm leadership (docs/internals/queues.md).
   */
  #mayBeUnknown(
    { askedMs, partition }: Pick<Delivery, "askedMs" | "partition">,
    sinceMs: number,
  ): boolean {
    return this.#changes.some((change) =>
      change.isFailover && change.partition === partition && change.atMs <= sinceMs &&
      askedMs <= change.atMs + OLD_LEADER_MS
    );
  }

  #hasChanged(first: Delivery, second: Interval): boolean {
    const fromMs = Math.min(first.askedMs, second.askedMs) - OLD_LEADER_MS;
    return this.#changes.some(({ atMs, partition }) =>
      partition === first.partition && atMs >= fromMs && atMs <= second.gotMs
    );
  }
}
