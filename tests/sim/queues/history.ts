/**
 * Records the deliveries to a queue's workers, and checks the queue's invariants. Times are
 * simulated milliseconds.
 *
 * @module
 */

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

interface Job {
  /** Whether the producer received an acknowledgement. */
  isStored: boolean;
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
      { isStored: false, promises: [], mayBeAccepted: false, deliveries: [] };
    this.#jobs.set(key, job);
    return job;
  }

  stored(place: { partition: number; offset: number }): void {
    this.#job(place).isStored = true;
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

  /** Returns the violations of rule Q24. */
  checkCancels(): string[] {
    return [...this.#jobs].filter(([, { promises }]) =>
      [ACCEPTED, CANCELLED].every((reason) => promises.some(({ why }) => why === reason))
    ).map(([key]) => `both the cancel and an accept of job ${key} have succeeded`);
  }

  /** Returns the violations. Call it when the queue is empty and all dead letters are redriven. */
  check(): string[] {
    const problems: string[] = [];
    for (const [key, { deliveries, isStored, mayBeAccepted }] of this.#jobs) {
      if (isStored && !mayBeAccepted) problems.push(`job ${key} is lost: nobody has accepted it`);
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
  #mayBeUnknown({ askedMs, partition }: Delivery, sinceMs: number): boolean {
    return this.#changes.some((change) =>
      change.isFailover && change.partition === partition && change.atMs <= sinceMs &&
      askedMs <= change.atMs + OLD_LEADER_MS
    );
  }

  #hasChanged(first: Delivery, second: Delivery): boolean {
    const fromMs = Math.min(first.askedMs, second.askedMs) - OLD_LEADER_MS;
    return this.#changes.some(({ atMs, partition }) =>
      partition === first.partition && atMs >= fromMs && atMs <= second.gotMs
    );
  }
}
