/**
 * What the workers of a queue were told, and what must hold for it. Times are the simulation's own.
 *
 * @module
 */

/** Clocks of nodes run a little faster or slower than the true one: by this part, and so many milliseconds. */
const DRIFT = 0.05;
const DRIFT_MS = 50;
/** A leader may go on for so long after the cluster has replaced it, milliseconds. */
const OLD_LEADER_MS = 3000;

/** One time that a worker has got a message. */
export interface Delivery {
  readonly partition: number;
  readonly offset: number;
  readonly attempt: number;
  /** When the worker asked, and when it got the answer. */
  readonly askedMs: number;
  readonly gotMs: number;
  /** Until then nobody else may get it. */
  heldUntilMs: number;
}

interface Job {
  /** Its producer was told that it is stored. */
  isStored: boolean;
  /** Workers that ask after `sinceMs` may not get it before `dueMs`. */
  readonly promises: { sinceMs: number; dueMs: number; why: string }[];
  mayBeAccepted: boolean;
  readonly deliveries: Delivery[];
}

/** The end of a time that a node measures, at the earliest. */
export function earliestEnd(startMs: number, lengthMs: number): number {
  return startMs + (1 - DRIFT) * lengthMs - DRIFT_MS;
}

/** One per simulation. */
export class QueueHistory {
  accepted = 0;
  readonly #jobs: Map<string, Job> = new Map();
  /** When a partition got another leader, or was recovered. */
  readonly #changes: { partition: number; atMs: number }[] = [];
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

  leaderChanged(partition: number, atMs: number): void {
    this.#changes.push({ partition, atMs });
  }

  /** `dueMs`: what its header says. */
  delivered(delivery: Delivery, dueMs: number): void {
    const { askedMs, attempt, gotMs, offset, partition } = delivery;
    const job = this.#job(delivery);
    job.deliveries.push(delivery);
    const header = { sinceMs: 0, dueMs, why: "its header says later" };
    const broken = [header, ...job.promises].find((promise) =>
      askedMs > promise.sinceMs && gotMs < promise.dueMs
    );
    if (broken === undefined) return;
    this.#onFailure(`job ${partition}:${offset} comes as attempt ${attempt}, but ${broken.why}`);
  }

  /** The worker is about to say so. */
  accepting(delivery: Delivery): void {
    this.#job(delivery).mayBeAccepted = true;
  }

  /** The worker was told that it is done. */
  wasAccepted(delivery: Delivery, sinceMs: number): void {
    this.accepted++;
    this.#job(delivery).promises.push({ sinceMs, dueMs: Infinity, why: "it was accepted" });
  }

  /** The same for a release that isn't the last. */
  wasReleased(delivery: Delivery, promise: { sinceMs: number; dueMs: number }): void {
    const why = `attempt ${delivery.attempt} was released until ${promise.dueMs.toFixed(0)} ms`;
    this.#job(delivery).promises.push({ ...promise, why });
  }

  /** Call it when the queue is empty, and all its dead letters were sent back. Returns the problems. */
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

  #hasChanged(first: Delivery, second: Delivery): boolean {
    const fromMs = Math.min(first.askedMs, second.askedMs) - OLD_LEADER_MS;
    return this.#changes.some(({ atMs, partition }) =>
      partition === first.partition && atMs >= fromMs && atMs <= second.gotMs
    );
  }
}
