/**
 * Combines abort signals. It replaces `AbortSignal.any`, which on Node.js 20 and 22 leaks memory
 * for as long as one of its signals lives. All requests share one listener per signal, because a
 * listener for each request would cause a `MaxListenersExceededWarning`.
 *
 * @module
 */

/** Owns one listener for each source signal of a client. */
export class AbortLinks {
  readonly #dependents: WeakMap<AbortSignal, Set<AbortController>> = new WeakMap();

  /** Aborts `controller` when a source aborts, until the returned function is called. */
  link(controller: AbortController, sources: readonly (AbortSignal | undefined)[]): () => void {
    const signals = sources.filter((signal) => signal !== undefined);
    for (const signal of signals) {
      if (signal.aborted) controller.abort(signal.reason);
      else this.#add(signal, controller);
    }
    return () => signals.forEach((signal) => this.#remove(signal, controller));
  }

  /** Calls `work` with a signal that aborts when a source does. */
  async run<T>(
    sources: readonly (AbortSignal | undefined)[],
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const controller = new AbortController();
    const unlink = this.link(controller, sources);
    try {
      return await work(controller.signal);
    } finally {
      unlink();
    }
  }

  #add(signal: AbortSignal, controller: AbortController): void {
    const dependents = this.#dependents.get(signal) ?? new Set();
    if (dependents.size === 0) signal.addEventListener("abort", this.#onAbort);
    this.#dependents.set(signal, dependents.add(controller));
  }

  #remove(signal: AbortSignal, controller: AbortController): void {
    const dependents = this.#dependents.get(signal);
    dependents?.delete(controller);
    if (dependents?.size === 0) signal.removeEventListener("abort", this.#onAbort);
  }

  readonly #onAbort = ({ target }: Event): void => {
    const signal = target as AbortSignal;
    for (const controller of this.#dependents.get(signal)!) controller.abort(signal.reason);
  };
}
