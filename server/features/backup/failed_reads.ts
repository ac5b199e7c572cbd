/**
 * Reports failed reads of offloaded segments. A consumer may stop after one failure, so this module
 * retries the read itself to determine whether the failure persists.
 *
 * @module
 */

import { type BackgroundJob, type BackgroundJobs, segmentSubject } from "../../common/mod.ts";
import type { SegmentTarget } from "../../replication/mod.ts";

/** Interval between retry passes, in milliseconds. */
const RETRY_MS = 2000;
/**
 * Maximum number of segments whose failed reads are retried. If more segments fail, the whole
 * bucket is affected, and retrying some of them is enough to see when it recovers.
 */
const SEGMENTS_MAX = 16;
/**
 * Time for which a read must keep failing before `check` fails, in milliseconds. The object store
 * also retries.
 */
const GRACE_MS = 5000;

/** A read that has failed. */
export interface FailedRead extends SegmentTarget {
  /** Whether metadata still references the object that was read. */
  readonly isCurrent: () => boolean;
  /**
   * Retries the read. It must read the same range, because other blocks of a corrupt object may be
   * intact.
   */
  readonly retry: () => Promise<unknown>;
}

/**
 * Tracks failed reads of offloaded segments. `bucket_reads.ts` reports the outcome of each read to
 * it.
 */
export class FailedReads {
  /** Called after each failed read of a client. */
  onFailure: ((target: SegmentTarget) => void) | null = null;
  readonly #job: BackgroundJob;
  readonly #reads: Map<string, FailedRead> = new Map();
  #isStarted = false;

  constructor(jobs: BackgroundJobs) {
    this.#job = jobs.register({
      name: "offloaded-read",
      impact: "segments cannot be read from the bucket, so their consumers are blocked",
      advice:
        "Restore the object or access to the bucket. See docs/operating/backup.md#tiered-storage",
      graceMs: GRACE_MS,
    });
  }

  /** The segments whose reads keep failing. */
  get targets(): SegmentTarget[] {
    return [...this.#reads.values()];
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
    this.onFailure?.(read);
    if (!this.#isStarted) this.#job.every(RETRY_MS, () => this.#retryAll());
    this.#isStarted = true;
  }

  async #retryAll(): Promise<void> {
    await Promise.all([...this.#reads].map(async ([subject, { isCurrent, retry }]) => {
      // Back off exponentially, because an object may stay corrupt for days and each retry reads
      // megabytes.
      if (isCurrent() && this.#job.isBackingOff(subject, { stepMs: 500, doublingsMax: 6 })) return;
      if (!isCurrent() || await this.#job.run(retry, subject)) this.#reads.delete(subject);
    }));
    this.#job.retain((subject) => this.#reads.has(subject));
  }
}
