/**
 * Bounds the memory of unfinished jobs at a node: those that are taken, due, dying, or delayed outside lists.
 *
 * The bound counts jobs, not runs. A worker can split a run of jobs that it has into single ones, and an acknowledgement
 * is never refused for that. So a take reserves for the worst case.
 *
 * @module
 */

import { Shares } from "../quotas/mod.ts";

/** Memory of a job that is a run of its own, with its lease and its stored image, bytes. */
export const JOB_BYTES = 200;

/** One per node. Each user has a share for the queues that it owns. */
export class JobMemory {
  readonly #shares: Shares;

  constructor(bytesMax: number) {
    this.#shares = new Shares(Math.floor(bytesMax / JOB_BYTES));
  }

  get usedBytes(): number {
    return this.#shares.total * JOB_BYTES;
  }

  /** The owner's queues have this many more jobs in memory; fewer, if it is negative. */
  add(owner: string, jobs: number): void {
    if (jobs !== 0) this.#shares.add(owner, jobs);
  }

  /**
   * How many more jobs a queue may hold in a partition where it has `held`. ⛔ QS4. A partition without any always gets one, so
   * that other partitions and queues can't stop it.
   */
  roomFor(owner: string, held: number): number {
    return Math.max(this.#shares.roomFor(owner), held === 0 ? 1 : 0);
  }
}
