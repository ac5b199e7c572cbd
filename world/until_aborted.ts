/**
 * The one way for request code to wait for an abort.
 *
 * An exception in a listener of an `AbortSignal` has no caller, so it ends the process. Here the listener only resolves a
 * promise. The code that reacts runs in the caller's promise chain, and its exceptions fail the caller.
 *
 * @module
 */

/**
 * Resolves when one of the signals aborts, or when `work` settles. It leaves no listener behind, and never rejects.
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
