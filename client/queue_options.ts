/**
 * Options and report of a queue's workers.
 *
 * @module
 */

/** How a worker takes jobs. */
export interface QueueOptions {
  /**
   * Stops the worker gracefully, as `client.close()` does. It takes no more jobs, gives back those that it has not
   * begun, and waits for its handlers and for the confirmation of their results.
   */
  readonly signal?: AbortSignal;
  /** If the worker dies, others get its jobs after this time, milliseconds. Default: the queue's `share.record.lock.duration.ms`. */
  readonly leaseMs?: number;
  /** What reports call this worker. Default: its address. */
  readonly worker?: string;
  /** Maximum number of jobs that are taken ahead of the handlers, 0 to 1,000. Default: 250. Slow handlers get fewer. */
  readonly prefetchMax?: number;
  /**
   * Maximum time that `client.close()` waits for this worker, milliseconds. Default: 30,000. A handler that takes
   * longer keeps its lease, and its result is still sent.
   */
  readonly drainMs?: number;
  /**
   * Gets the errors that don't end the worker: a `JobError` for jobs that failed or whose results may not count, and
   * the first error of each period in which no node serves the queue. If it throws, the worker stops with that error.
   * Default: a warning on the console.
   */
  readonly onError?: (error: Error) => void;
}

/** What became of the jobs that were taken. After a stop, each of them is in exactly one of these numbers. */
export interface WorkerReport {
  /** Finished. */
  accepted: number;
  /** Failed. The attempt counts. */
  released: number;
  /** Sent to the dead letters. */
  rejected: number;
  /** Given back before they were begun. No attempt counts. */
  returned: number;
  /** The lease was lost, so the result doesn't count. Another worker may do the job again. */
  lost: number;
  /** No node confirmed the result in time. It may count or not. */
  unconfirmed: number;
}

/** Returns a report without jobs. */
export function emptyReport(): WorkerReport {
  return { accepted: 0, released: 0, rejected: 0, returned: 0, lost: 0, unconfirmed: 0 };
}
