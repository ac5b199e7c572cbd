/**
 * The background job that erases deleted messages from a node's data files. Its interval determines
 * the erasure deadlines (docs/internals/storage.md).
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { BackgroundJobs } from "../../common/mod.ts";

/**
 * Number of periodic checks between erasure passes: one minute by default. A busy node reuses most
 * freed space within that time, which leaves less to erase.
 */
const CHECKS_PER_PASS = 6;
/**
 * Delay before the first pass, in milliseconds. It is short, so that frequent restarts cannot
 * prevent erasure.
 */
const FIRST_DELAY_MS = 1000;

/** Dependencies of {@link startErasure}. */
export interface ErasureDeps {
  readonly store: Pick<LogStore, "erase">;
  readonly jobs: BackgroundJobs;
  readonly clock: Clock;
  /** See `NodeConfig.monitorCheckMs`. */
  readonly checkIntervalMs: number;
}

/**
 * Starts the job, and returns a function that stops it. The job is local, so it also runs without a
 * quorum.
 */
export function startErasure(deps: ErasureDeps): () => void {
  const { clock, jobs, store } = deps;
  const intervalMs = CHECKS_PER_PASS * deps.checkIntervalMs;
  const job = jobs.register({
    name: "erasure",
    impact: "deleted messages remain in the data files",
    advice: "Free disk space, or replace the disk if it is failing",
  });
  const erase = () => store.erase(() => job.progressed());
  const first = clock.after(Math.min(FIRST_DELAY_MS, intervalMs), async () => {
    await job.run(erase);
    job.every(intervalMs, erase);
  });
  return () => {
    first.cancel();
    job.stop();
  };
}
