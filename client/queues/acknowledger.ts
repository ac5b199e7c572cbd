/**
 * Sends job results in batches, and retries them until a node confirms them. Every result is
 * counted in the worker's report, and any result that is lost or unconfirmed is reported to the
 * application as an error.
 *
 * Results that arrive while a request is in flight are sent together in the next request, as in a
 * group commit.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import { JobError } from "../common/errors.ts";
import { isRetriedIn } from "../calls/loop_errors.ts";
import { type AcquiredJob, describeJobs, type JobResult } from "./job.ts";
import type { WorkerReport } from "../common/queue_options.ts";
import { type QueueRequests, REQUEST_JOBS_MAX, RETRY_MS } from "./queue_requests.ts";

/** Maximum time that a result waits for earlier requests to complete. */
const LINGER_MS = 50;
const REQUESTS_IN_FLIGHT_MAX = 16;
/**
 * Minimum retry period for a result, as a multiple of the request timeout. It leaves time for a
 * failover.
 */
const RETRY_TIMEOUT_FACTOR = 3;

/** Dependencies of an {@link Acknowledger}. */
export interface AcknowledgerDeps {
  readonly requests: QueueRequests;
  readonly clock: Clock;
  /** The client's request timeout. */
  readonly timeoutMs: number;
  readonly isStopping: () => boolean;
  /**
   * Called when jobs reach their final state. `error` is `null` if their results were confirmed.
   */
  readonly onSettled: (kind: keyof WorkerReport, count: number, error: JobError | null) => void;
  /** Called when a request fails with a non-retriable error. */
  readonly onRejected: (error: unknown) => void;
}

interface Entry {
  readonly taken: AcquiredJob;
  readonly finishedMs: number;
  readonly resolve: (isConfirmed: boolean) => void;
}

/** Owns the unconfirmed results of one worker. */
export class Acknowledger {
  readonly #deps: AcknowledgerDeps;
  /** Unsent results, grouped by action and fields, oldest first. */
  readonly #unsent: Map<string, { result: JobResult; entries: Entry[] }> = new Map();
  #unsettled = 0;
  #inFlight = 0;
  #isFlushQueued = false;
  #linger: Timer | null = null;

  constructor(deps: AcknowledgerDeps) {
    this.#deps = deps;
  }

  /** Number of results that have not reached a final state. */
  get unsettled(): number {
    return this.#unsettled;
  }

  /** Queues a result. Resolves to whether a node confirmed it. */
  add(taken: AcquiredJob, result: JobResult): Promise<boolean> {
    const { action, fields } = result;
    const key = action === "accept" ? action : `${action} ${JSON.stringify(fields)}`;
    const batch = this.#unsent.get(key) ?? { result, entries: [] };
    this.#unsent.set(key, batch);
    this.#unsettled++;
    this.#scheduleFlush();
    const finishedMs = this.#deps.clock.nowMs();
    return new Promise((resolve) => batch.entries.push({ taken, finishedMs, resolve }));
  }

  #scheduleFlush(): void {
    const { clock } = this.#deps;
    if (this.#inFlight > 0) this.#linger ??= clock.after(LINGER_MS, () => this.#flush());
    else if (!this.#isFlushQueued) {
      this.#isFlushQueued = true;
      clock.soon(() => this.#flush());
    }
  }

  #flush(): void {
    this.#isFlushQueued = false;
    this.#linger?.cancel();
    this.#linger = null;
    for (const [key, { entries, result }] of this.#unsent) {
      while (entries.length > 0) {
        if (this.#inFlight >= REQUESTS_IN_FLIGHT_MAX) return;
        this.#send(result, entries.splice(0, REQUEST_JOBS_MAX));
      }
      this.#unsent.delete(key);
    }
  }

  async #send(result: JobResult, entries: readonly Entry[]): Promise<void> {
    this.#inFlight++;
    while (true) {
      entries = await this.#sendOnce(result, entries);
      if (entries.length === 0) break;
      await sleep(this.#deps.clock, RETRY_MS);
    }
    this.#inFlight--;
    if (this.#unsent.size > 0) this.#flush();
  }

  /** Sends one request, and returns the entries to retry. */
  async #sendOnce(result: JobResult, entries: readonly Entry[]): Promise<readonly Entry[]> {
    const { onRejected, requests } = this.#deps;
    let pending = entries;
    let cause: unknown;
    try {
      const results = await requests.update(entries.map(({ taken }) => taken), result);
      const withCode = (code: string) => entries.filter((_, at) => results[at]!.code === code);
      const isPending = ({ code }: { code: string }) => code !== "done" && code !== "leaseLost";
      pending = entries.filter((_, at) => isPending(results[at]!));
      cause = results.find(isPending)?.detail;
      this.#confirm(withCode("done"), result);
      this.#fail(withCode("leaseLost"), { result, outcome: "lost" });
    } catch (error) {
      cause = error;
      if (!isRetriedIn("running", error)) {
        onRejected(error);
        this.#fail(pending, { result, outcome: "unconfirmed", cause });
        return [];
      }
    }
    const nowMs = this.#deps.clock.nowMs();
    const isOverdue = (entry: Entry) => nowMs >= this.#deadlineMsOf(entry);
    const toRetry = pending.filter((entry) => !isOverdue(entry));
    this.#fail(pending.filter(isOverdue), { result, outcome: "unconfirmed", cause });
    return toRetry;
  }

  /**
   * Returns the retry deadline. A stopping worker doesn't wait for lease expiry, which may be hours
   * away.
   */
  #deadlineMsOf({ finishedMs, taken }: Entry): number {
    const { isStopping, timeoutMs } = this.#deps;
    return Math.max(
      finishedMs + RETRY_TIMEOUT_FACTOR * timeoutMs,
      isStopping() ? 0 : taken.leaseEndMs,
    );
  }

  #confirm(entries: readonly Entry[], { kind }: JobResult): void {
    for (const { resolve } of entries) resolve(true);
    this.#unsettled -= entries.length;
    this.#deps.onSettled(kind, entries.length, null);
  }

  #fail(
    entries: readonly Entry[],
    { cause, outcome, result }: {
      result: JobResult;
      outcome: "lost" | "unconfirmed";
      cause?: unknown;
    },
  ): void {
    if (entries.length === 0) return;
    const jobs = entries.map(({ taken }) => taken.job);
    const what = `The result "${result.kind}" of ${describeJobs(jobs)}`;
    const message = outcome === "lost"
      ? `${what} was discarded because the lease was lost. Another worker may repeat the work.`
      : `${what} was not confirmed (${cause}). Another worker may repeat the work.`;
    const error = new JobError(message, { jobs, outcome, cause });
    for (const { resolve, taken } of entries) {
      taken.lost.abort(error);
      resolve(false);
    }
    this.#unsettled -= entries.length;
    this.#deps.onSettled(outcome, entries.length, error);
  }
}
