/**
 * Tracks failures of the temporary files. Each one costs a reload of the offsets topic.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../../common/mod.ts";

const BACKOFF = { stepMs: 1000, doublingsMax: 4 };
/**
 * Time without a failure that counts as a recovery, in milliseconds. A reload alone may never read
 * the files.
 */
const RECOVERY_MS = 120_000;

/**
 * Reports repeated failures to `walrus cli check`, and paces the reloads. The groups feature owns
 * it.
 */
export class SpillHealth {
  readonly #clock: Clock;
  readonly #job: BackgroundJob;

  constructor({ clock, jobs }: { clock: Clock; jobs: BackgroundJobs }) {
    this.#clock = clock;
    this.#job = jobs.register({
      name: "idle-state",
      impact: "this node can't serve groups, committed offsets and transactions",
      advice:
        "Check the data disk and its free space, or stop the node so that another one takes over",
      severity: "error",
    });
  }

  onFailure(error: Error): void {
    this.#job.failed(error);
  }

  /** Called periodically while the files are intact. */
  onIntact(): void {
    const failedMs = this.#job.failureOf()?.lastMs ?? -Infinity;
    if (this.#clock.nowMs() - failedMs > RECOVERY_MS) this.#job.succeeded();
  }

  /** Throws the last failure during the backoff. The first reload isn't delayed. */
  mustAllowReload(): void {
    if (this.#job.isBackingOff("", BACKOFF)) throw this.#job.failureOf()!.error;
  }
}
