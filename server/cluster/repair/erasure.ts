/**
 * The job that erases deleted messages from a node's data files. spec/ERASURE.md has the deadlines that follow from it.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { BackgroundJobs } from "../../common/mod.ts";

/**
 * The pause between two passes, in intervals of the background checks: by default a minute. A busy node reuses most freed
 * space within it, and so erases less.
 */
const CHECKS_PER_PASS = 6;
/** The delay of the first pass, milliseconds. It is short, so that frequent restarts can't prevent erasure. */
const FIRST_DELAY_MS = 1000;

/** What erasure needs. */
export interface ErasureParts {
  readonly store: Pick<LogStore, "erase">;
  readonly jobs: BackgroundJobs;
  readonly clock: Clock;
  /** See `NodeConfig.monitorCheckMs`. */
  readonly checkIntervalMs: number;
}

/** Starts the job, and returns the function that stops it. It needs no other node, so it also runs without a majority. */
export function startErasure(parts: ErasureParts): () => void {
  const { clock, jobs, store } = parts, intervalMs = CHECKS_PER_PASS * parts.checkIntervalMs;
  const job = jobs.register({
    name: "erasure",
    impact: "deleted messages stay in the data files",
    advice: "Make room on the disk, or replace it if it is failing",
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
