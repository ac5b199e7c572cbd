/**
 * Waits for changes of a partition's metadata.
 *
 * @module
 */

import { type Clock, SharedTimers } from "../../world/mod.ts";

type Wake = () => void;

/** Waiters by partition. Each is woken by the partition's next change or by its timeout. */
export class PartitionWaiters {
  /** Shared, because requests for thousands of partitions may be waiting for one failed node. */
  readonly #timers: SharedTimers;
  readonly #byPartition: Map<string, Set<Wake>> = new Map();

  constructor(clock: Clock) {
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
      const timer = this.#timers.after(timeoutMs, wake);
      waiting.add(wake);
    });
  }

  wake(partition: string): void {
    const waiting = this.#byPartition.get(partition);
    if (waiting !== undefined) {
      for (const wake of [...waiting]) wake();
    }
  }

  wakeAll(): void {
    for (const partition of [...this.#byPartition.keys()]) this.wake(partition);
  }
}
