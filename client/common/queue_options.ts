/**
 * Options and outcome counters of queue workers.
 *
 * @module
 */

/** How a queue retries failed jobs. All queues with the same name share these settings. */
export interface RetrySettings {
  /** Number of deliveries, including the first, before a job becomes a dead letter. Default: 5. */
  readonly attempts?: number;
  /**
   * Delay after the first failure, in milliseconds. It doubles with each further one. Default:
   * 2,000.
   */
  readonly backoffMs?: number;
  /**
   * Upper bound of that delay, in milliseconds. Default: 60,000, or `backoffMs` if that is more.
   */
  readonly maxBackoffMs?: number;
}

/** Options of a queue worker. */
export interface QueueOptions {
  /**
   * The queue's retry settings, which all its workers share. At its start, a worker stores each
   * setting that has no stored value yet. That needs the ACL `alterConfigs` on the queue's group.
   * If a stored value differs, it stays in effect, and the worker reports the difference to
   * `onError`. Use `Queue.alterRetry` to replace it.
   */
  readonly retry?: RetrySettings;
  /**
   * Stops the worker gracefully, as `client.close()` does. The worker stops acquiring jobs, returns
   * unstarted jobs, and waits for its handlers and for the confirmation of their results.
   */
  readonly signal?: AbortSignal;
  /**
   * Required to iterate over the queue. If `true`, a job is accepted when the loop asks for the
   * next one. If `false`, the worker renews the job's lease until you call `job.accept()`,
   * `release()` or `reject()`. Use `false` if you collect jobs in a buffer or a stream.
   *
   * `each()` accepts a job when its handler returns, unless this is `false`.
   */
  readonly autoAccept?: boolean;
  /**
   * If `false`, the worker stops when no job has been available for two seconds. Delayed jobs and
   * those in their backoff stay in the queue. The worker also fails after the request timeout,
   * instead of waiting for an outage to end. Default: `true`.
   */
  readonly follow?: boolean;
  /**
   * Time until a crashed worker's jobs are redelivered. Default: the queue's
   * `share.record.lock.duration.ms`.
   */
  readonly leaseMs?: number;
  /** Name of this worker in queue reports. Default: its address. */
  readonly worker?: string;
  /**
   * Maximum number of jobs to prefetch, from 0 to 1,000. Default: 250. Slow handlers prefetch
   * fewer.
   */
  readonly maxPrefetch?: number;
  /**
   * Time limit of a handler, in milliseconds. Then the attempt fails, and `job.lost` aborts. The
   * handler counts toward `concurrency` until it returns. Default: no limit, and an unusually long
   * job is only reported to `onError`.
   */
  readonly maxProcessingMs?: number;
  /**
   * Maximum time that `client.close()` waits for this worker, in milliseconds. Default: 30,000. A
   * handler that runs longer keeps its lease, and its result is still sent. With `autoAccept:
   * false`, the jobs that have no result by then return to the queue.
   */
  readonly drainMs?: number;
  /**
   * Receives non-fatal errors: a `JobError` for failed jobs and for results that were not recorded,
   * and each outage. If it throws, the worker stops with that error. Default: logs a warning to the
   * console.
   */
  readonly onError?: (error: Error) => void;
}

/** Options of `Queue.batches`. */
export interface JobBatchOptions {
  /** Maximum number of jobs in a batch, from 1 to 1,000. Default: 500. */
  readonly maxMessages?: number;
  /** Maximum time that a job waits for its batch to fill, in milliseconds. Default: 0. */
  readonly maxWaitMs?: number;
}

/** Outcome counts of acquired jobs. After the worker stops, each job is in exactly one counter. */
export interface WorkerReport {
  /** Processed successfully. */
  accepted: number;
  /** Failed, and counted as a delivery attempt. */
  released: number;
  /** Dead-lettered. */
  rejected: number;
  /** Returned unstarted, without counting a delivery attempt. */
  returned: number;
  /** The lease was lost, so the result was discarded. Another worker may process the job again. */
  lost: number;
  /** No node confirmed the result in time. It may or may not have been recorded. */
  unconfirmed: number;
}

/** Returns a report with all counters at zero. */
export function emptyReport(): WorkerReport {
  return { accepted: 0, released: 0, rejected: 0, returned: 0, lost: 0, unconfirmed: 0 };
}
