/**
 * Waits for changes of a partition's metadata.
 *
 * @module
 */

import { type Clock, SharedTimers } from "../../world/mod.ts";

type Wake = () => void;

/** A shorter wait ends on time, a longer one soon after that. */
const SHORT_MS = 100;

/** Waiters by partition. Each one wakes up at the partition's next change, or after its time limit. */
export class PartitionWaiters {
  readonly #clock: Clock;
  /** Requests for thousands of partitions may wait for one dead node. */
  readonly #timers: SharedTimers;
  readonly #byPartition: Map<string, Set<Wake>> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#timers = new SharedTimers(clock);
  }

  wait(partition: string, timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const waiting = this.#byPartition.get(partition) ?? new Set();
      this.#byPartition.set(partition, waiting);
      const wake = () => {
        timer.cancel();
        waiting.delete(wake);
        if (waiting.size === 0 && this.#byPartition.get(partition) === waiting) {
          this.#byPartition.delete(partition);
        }
        resolve();
      };
      const timer = (timeoutMs < SHORT_MS ? this.#clock : this.#timers).after(timeoutMs, wake);
      waiting.add(wake);
    });
  }

  wake(partition: string): void {
    const waiting = this.#byPartition.get(partition);
    if (waiting !== undefined) { for (const wake of [...waiting]) wake(); }
  }

  wakeAll(): void {
    for (const partition of [...this.#byPartition.keys()]) this.wake(partition);
  }
}
