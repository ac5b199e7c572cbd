/**
 * Waits for changes of a partition's metadata.
 *
 * @module
 */

import { type Clock, SharedTimers } from "../../world/mod.ts";

type Wake = () => void;

/** Timeouts below this value use a precise timer. Longer ones share coarse timers, and may fire slightly late. */
const SHORT_MS = 100;

/** Waiters by partition. Each is woken by the partition's next change or by its timeout. */
export class PartitionWaiters {
  readonly #clock: Clock;
  /** Shared, because requests for thousands of partitions may be waiting for one failed node. */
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
