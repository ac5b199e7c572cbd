/**
 * Saves changes of `node.json` that no caller waits for: the metadata version, the peers and
 * `hadUsers`.
 *
 * @module
 */

import type { Clock, Timer } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import type { IdentityFile } from "./identity.ts";

/** Interval between attempts after a failure, in milliseconds. */
const RETRY_MS = 1000;

/**
 * Retries a failed save. Its callers don't, because the identity in memory already has their
 * change.
 */
export class IdentitySaver {
  readonly #file: IdentityFile;
  readonly #clock: Clock;
  readonly #job: BackgroundJob;
  #retry: Timer | null = null;
  #isStopped = false;

  constructor(file: IdentityFile, { clock, jobs }: { clock: Clock; jobs: BackgroundJobs }) {
    this.#file = file;
    this.#clock = clock;
    this.#job = jobs.register({
      name: "identity-save",
      impact: "the node would restart with outdated peer addresses or an outdated metadata version",
      advice: "Check the health and free space of the node's disk",
    });
  }

  save(): void {
    this.#job.track(this.#file.save()).catch(() => {
      this.#retry?.cancel();
      if (!this.#isStopped) this.#retry = this.#clock.after(RETRY_MS, () => this.save());
    });
  }

  /** Ends the retries. Resolves when no write is in flight. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#retry?.cancel();
    return this.#file.settled();
  }
}
