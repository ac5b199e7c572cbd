/**
 * Extends the leases of running jobs, many in one request.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import type { Timer } from "../world/event_loop.ts";
import { JobError } from "./errors.ts";
import { describeJobs, type TakenJob } from "./job.ts";
import { type QueueRequests, REQUEST_JOBS_MAX, RETRY_MS } from "./queue_requests.ts";

/** A lease is extended after this share of its time. Those that are half as old join the request. */
const EXTEND_AFTER = 1 / 3;
/** An extension gives a node up after this share of the lease, so that time remains for the next node. */
const TIMEOUT_SHARE = 1 / 4;
const TIMEOUT_MS_MIN = 500;

/** What a {@link LeaseRenewer} needs from its worker. */
export interface LeaseRenewerParts {
  readonly requests: QueueRequests;
  readonly clock: Clock;
  /** The client's time limit of a request, milliseconds. */
  readonly timeoutMs: number;
}

/** One per worker. */
export class LeaseRenewer {
  readonly #parts: LeaseRenewerParts;
  readonly #jobs: Set<TakenJob> = new Set();
  #timer: { timer: Timer; atMs: number } | null = null;
  #isExtending = false;

  constructor(parts: LeaseRenewerParts) {
    this.#parts = parts;
  }

  /** Keeps the job's lease until {@link delete}. */
  add(taken: TakenJob): void {
    this.#jobs.add(taken);
    this.#arm(dueMsOf(taken, EXTEND_AFTER));
  }

  delete(taken: TakenJob): void {
    this.#jobs.delete(taken);
  }

  /** Call it when no job is left. */
  stop(): void {
    this.#timer?.timer.cancel();
  }

  #arm(atMs: number): void {
    if (this.#isExtending || (this.#timer !== null && this.#timer.atMs <= atMs)) return;
    const { clock } = this.#parts;
    this.#timer?.timer.cancel();
    const timer = clock.after(Math.max(0, atMs - clock.nowMs()), () => this.#extendDue());
    this.#timer = { timer, atMs };
  }

  async #extendDue(): Promise<void> {
    const { clock } = this.#parts, nowMs = clock.nowMs();
    const due = [...this.#jobs].filter((taken) => dueMsOf(taken, EXTEND_AFTER / 2) <= nowMs);
    const requests: Promise<void>[] = [];
    while (due.length > 0) requests.push(this.#extend(due.splice(0, REQUEST_JOBS_MAX)));
    this.#timer = null;
    this.#isExtending = true;
    await Promise.all(requests);
    this.#isExtending = false;
    for (const taken of this.#jobs) {
      const retryMs = clock.nowMs() + Math.min(RETRY_MS, EXTEND_AFTER * taken.delivery.leaseMs);
      this.#arm(Math.max(dueMsOf(taken, EXTEND_AFTER), retryMs));
    }
  }

  async #extend(jobs: readonly TakenJob[]): Promise<void> {
    const { clock, requests } = this.#parts, sentMs = clock.nowMs();
    const leaseMs = Math.max(...jobs.map(({ delivery }) => delivery.leaseMs));
    const timeoutMs = Math.min(
      this.#parts.timeoutMs,
      Math.max(TIMEOUT_SHARE * leaseMs, TIMEOUT_MS_MIN),
    );
    // A handler must hear of the end of its lease, also while this request tries one node after the other.
    const watch = () => {
      for (const taken of jobs) if (clock.nowMs() >= taken.leaseEndMs) this.#lose(taken, undefined);
      timer = clock.after(RETRY_MS, watch);
    };
    let timer = clock.after(TIMEOUT_MS_MIN, watch);
    // An error that lasts is reported with the job's result.
    const results = await requests.update(jobs, {
      action: "extend",
      fields: { leaseMs },
      timeoutMs,
    })
      .catch(() => []);
    timer.cancel();
    for (const [at, taken] of jobs.entries()) {
      const code = results[at]?.code;
      if (code === "done") taken.leasedMs = sentMs;
      else if (code === "leaseLost" || clock.nowMs() >= taken.leaseEndMs) this.#lose(taken, code);
    }
  }

  /** Only `leaseLost` is final: a late extension counts if nobody else has taken the job. */
  #lose(taken: TakenJob, code: string | undefined): void {
    if (!this.#jobs.has(taken)) return;
    if (code === "leaseLost") this.#jobs.delete(taken);
    if (taken.lost.signal.aborted) return;
    const jobs = [taken.job], message = `The lease of ${describeJobs(jobs)} has ended.`;
    taken.lost.abort(new JobError(message, { jobs, outcome: "lost" }));
  }
}

function dueMsOf({ delivery, leasedMs }: TakenJob, share: number): number {
  return leasedMs + share * delivery.leaseMs;
}
