/**
 * A counting semaphore.
 *
 * @module
 */

/** Limits the number of concurrent tasks. Waiting tasks run in FIFO order. */
export class Semaphore {
  #permits: number;
  readonly #queue: (() => void)[] = [];

  constructor(count: number) {
    this.#permits = count;
  }

  /** Runs `work` once a permit is available. */
  async take<T>(work: () => Promise<T>): Promise<T> {
    if (this.#permits > 0) this.#permits--;
    else await new Promise<void>((resolve) => this.#queue.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#queue.shift();
      if (next === undefined) this.#permits++;
      else next();
    }
  }
}
