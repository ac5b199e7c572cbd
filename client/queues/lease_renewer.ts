/**
 * Renews the leases of running jobs in batches.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import { JobError } from "../common/errors.ts";
import { type AcquiredJob, describeJobs } from "./job.ts";
import { type QueueRequests, REQUEST_JOBS_MAX, RETRY_MS } from "./queue_requests.ts";

/**
 * A lease is renewed after this fraction of its duration. To save requests, all other leases that
 * have reached half of this fraction are renewed with it. With leases of 30 s, one is due after 10
 * s, and those that are at least 5 s old join it.
 */
const RENEWAL_RATIO = 1 / 3;
/**
 * Per-node renewal timeout, as a fraction of the lease duration. It leaves time to try another
 * node.
 */
const TIMEOUT_FRACTION = 1 / 4;
const TIMEOUT_MS_MIN = 500;

/** Dependencies of a {@link LeaseRenewer}. */
export interface LeaseRenewerDeps {
  readonly requests: QueueRequests;
  readonly clock: Clock;
  /** The client's request timeout. */
  readonly timeoutMs: number;
}

/** Owns the renewal timer for the running jobs of one `QueueWorker`. */
export class LeaseRenewer {
  readonly #deps: LeaseRenewerDeps;
  readonly #jobs: Set<AcquiredJob> = new Set();
  #timer: { timer: Timer; atMs: number } | null = null;
  #isRenewing = false;

  constructor(deps: LeaseRenewerDeps) {
    this.#deps = deps;
  }

  /** Renews the job's lease until {@link delete} is called. */
  add(taken: AcquiredJob): void {
    this.#jobs.add(taken);
    this.#arm(dueMsOf(taken, RENEWAL_RATIO));
  }

  delete(taken: AcquiredJob): void {
    this.#jobs.delete(taken);
  }

  /** Cancels the timer. Call it when no jobs remain. */
  stop(): void {
    this.#timer?.timer.cancel();
  }

  #arm(atMs: number): void {
    if (this.#isRenewing || (this.#timer !== null && this.#timer.atMs <= atMs)) return;
    const { clock } = this.#deps;
    this.#timer?.timer.cancel();
    const timer = clock.after(Math.max(0, atMs - clock.nowMs()), () => this.#renewDue());
    this.#timer = { timer, atMs };
  }

  async #renewDue(): Promise<void> {
    const { clock } = this.#deps;
    const nowMs = clock.nowMs();
    const due = [...this.#jobs].filter((taken) => dueMsOf(taken, RENEWAL_RATIO / 2) <= nowMs);
    const requests: Promise<void>[] = [];
    while (due.length > 0) requests.push(this.#renew(due.splice(0, REQUEST_JOBS_MAX)));
    this.#timer = null;
    this.#isRenewing = true;
    await Promise.all(requests);
    this.#isRenewing = false;
    for (const taken of this.#jobs) {
      const retryMs = clock.nowMs() + Math.min(RETRY_MS, RENEWAL_RATIO * taken.delivery.leaseMs);
      this.#arm(Math.max(dueMsOf(taken, RENEWAL_RATIO), retryMs));
    }
  }

  async #renew(jobs: readonly AcquiredJob[]): Promise<void> {
    const { clock, requests } = this.#deps;
    const sentMs = clock.nowMs();
    const leaseMs = Math.max(...jobs.map(({ delivery }) => delivery.leaseMs));
    const timeoutMs = Math.min(
      this.#deps.timeoutMs,
      Math.max(TIMEOUT_FRACTION * leaseMs, TIMEOUT_MS_MIN),
    );
    // Notify handlers of lease expiry even while this request is still trying other nodes.
    const checkExpiry = () => {
      for (const taken of jobs) {
        if (clock.nowMs() >= taken.leaseEndMs) this.#notifyExpired(taken, undefined);
      }
      timer = clock.after(RETRY_MS, checkExpiry);
    };
    let timer = clock.after(TIMEOUT_MS_MIN, checkExpiry);
    // Ignore errors here. A persistent error is reported with the job's result.
    const results = await requests.update(jobs, {
      action: "renew",
      fields: { leaseMs },
      timeoutMs,
    })
      .catch(() => []);
    timer.cancel();
    for (const [at, taken] of jobs.entries()) {
      const code = results[at]?.code;
      if (code === "done") taken.leasedMs = sentMs;
      else if (code === "leaseLost" || clock.nowMs() >= taken.leaseEndMs) {
        this.#notifyExpired(taken, code);
      }
    }
  }

  /**
   * Notifies the handler that its lease has expired. Renewals continue unless the node returned
   * `leaseLost`, because a late renewal succeeds if no other worker has acquired the job.
   */
  #notifyExpired(taken: AcquiredJob, code: string | undefined): void {
    if (!this.#jobs.has(taken)) return;
    if (code === "leaseLost") this.#jobs.delete(taken);
    if (taken.lost.signal.aborted) return;
    const jobs = [taken.job];
    const message = `The lease of ${describeJobs(jobs)} has expired.`;
    taken.lost.abort(new JobError(message, { jobs, outcome: "lost" }));
  }
}

function dueMsOf({ delivery, leasedMs }: AcquiredJob, fraction: number): number {
  return leasedMs + fraction * delivery.leaseMs;
}
