/**
 * Bounds the memory of unfinished jobs at a node: those that are taken, due, dying, or delayed outside lists.
 *
 * The bound counts jobs, not runs. A worker can split a run of jobs that it has into single ones, and an acknowledgement
 * is never refused for that. So a take reserves for the worst case.
 *
 * @module
 */

import { Shares } from "../../quotas/mod.ts";
import { SpanMemory } from "./span_memory.ts";

/** Memory of a job that is a run of its own, with its lease and its stored image, bytes. */
export const PENDING_MESSAGE_BYTES = 200;

/** Part of the memory for gaps, and the same for ended leases. */
const SPANS_FRACTION = 1 / 14;

/** Counts the jobs of a node's queues, and owns the memory for their spans. Each user has a share for its queues. */
export class PendingMessageMemory {
  readonly gaps: SpanMemory;
  readonly endedLeases: SpanMemory;
  readonly #shares: Shares;

  constructor(bytesMax: number) {
    this.gaps = new SpanMemory(SPANS_FRACTION * bytesMax);
    this.endedLeases = new SpanMemory(SPANS_FRACTION * bytesMax);
    this.#shares = new Shares(
      Math.floor((1 - 2 * SPANS_FRACTION) * bytesMax / PENDING_MESSAGE_BYTES),
    );
  }

  get usedBytes(): number {
    return this.#shares.total * PENDING_MESSAGE_BYTES + this.gaps.usedBytes +
      this.endedLeases.usedBytes;
  }

  /** The owner's queues have this many more jobs in memory; fewer, if it is negative. */
  add(owner: string, jobs: number): void {
    if (jobs !== 0) this.#shares.add(owner, jobs);
  }

  /**
   * How many more jobs a queue may hold in a partition where it has `held`. ⛔ QS4. A partition without any always gets one, so
   * that other partitions and queues can't stop it.
   */
  capacityFor(owner: string, held: number): number {
    return Math.max(this.#shares.capacityFor(owner), held === 0 ? 1 : 0);
  }
}
