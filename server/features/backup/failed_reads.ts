/**
 * Reports reads of offloaded segments that fail. A consumer may give up after one failure, so this module repeats the read
 * itself. That shows whether the failure persists, and when it is over.
 *
 * @module
 */

import { type BackgroundJob, type BackgroundJobs, segmentSubject } from "../../common/mod.ts";

/** Pause between two rounds of retries, milliseconds. */
const RETRY_MS = 2000;
/** Maximum number of segments that are retried. If more fail, the cause is the bucket, and these show it. */
const SEGMENTS_MAX = 16;
/** Time that the failures of a read must span before `check` fails, milliseconds. The store has its own retries. */
const GRACE_MS = 5000;

/** A read that has failed. */
export interface FailedRead {
  readonly partition: string;
  readonly segment: number;
  /** Whether metadata still names the object that was read. */
  readonly isCurrent: () => boolean;
  /** Repeats the read. ⛔ The same read: another block of a damaged object may be intact. */
  readonly retry: () => Promise<unknown>;
}

/** Tracks failed reads of offloaded segments. `bucket_reads.ts` tells it the outcome of each read. */
export class FailedReads {
  readonly #job: BackgroundJob;
  readonly #reads: Map<string, FailedRead> = new Map();
  #isStarted = false;

  constructor(jobs: BackgroundJobs) {
    this.#job = jobs.register({
      name: "offloaded-read",
      impact: "segments can't be read from the bucket, and their consumers wait",
      advice: 'Restore the object, or the access to the bucket. See "Old data" in OPERATIONS.md',
      graceMs: GRACE_MS,
    });
  }

  succeeded(): void {
    this.#job.succeeded();
  }

  failed(read: FailedRead, error: Error): void {
    const subject = segmentSubject(read);
    if (!this.#reads.has(subject)) {
      if (this.#reads.size === SEGMENTS_MAX) return;
      this.#reads.set(subject, read);
    }
    this.#job.failed(error, subject);
    if (!this.#isStarted) this.#job.every(RETRY_MS, () => this.#retryAll());
    this.#isStarted = true;
  }

  async #retryAll(): Promise<void> {
    await Promise.all([...this.#reads].map(async ([subject, { isCurrent, retry }]) => {
      // The first retries are quick. A damaged object may stay for days, and each retry reads megabytes.
      if (isCurrent() && this.#job.isBackingOff(subject, { stepMs: 500, doublingsMax: 6 })) return;
      if (!isCurrent() || await this.#job.run(retry, subject)) this.#reads.delete(subject);
    }));
    this.#job.retain((subject) => this.#reads.has(subject));
  }
}
