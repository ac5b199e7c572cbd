/**
 * Waits for an abort. Request code must use this instead of adding its own listener.
 *
 * An exception in an `AbortSignal` listener has no caller, so it crashes the process. The listener
 * of `untilAborted` only resolves a promise. The caller reacts after awaiting it, where an
 * exception is an ordinary rejection.
 *
 * @module
 */

/**
 * Resolves when one of the signals aborts or `work` settles. Removes its listeners, and never
 * rejects.
 *
 * @example
 * ```ts
 * const client = new AbortController();
 * const aborted = untilAborted([client.signal]);
 * client.abort();
 * await aborted;
 * ```
 */
export function untilAborted(
  signals: readonly AbortSignal[],
  work?: Promise<unknown>,
): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      for (const signal of signals) signal.removeEventListener("abort", end);
      resolve();
    };
    work?.then(end, end);
    if (signals.some(({ aborted }) => aborted)) return resolve();
    for (const signal of signals) signal.addEventListener("abort", end);
  });
}
