/**
 * Assertions that are always on. They are for what can't happen unless the program is wrong, never for input.
 *
 * | function | checks | a failure |
 * | -------- | ------ | --------- |
 * | `assert` | an invariant of storage, Raft, metadata or replication | stops the node, whoever catches the error |
 * | `assertLocal`, `unreachable` | the values of one call, or the state of one connection | fails the caller |
 *
 * @module
 */

/** The type of the global event that a failed {@link assert} dispatches. */
const BROKEN_INVARIANT = "walrus:broken-invariant";

/** The program has a bug. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/**
 * Throws {@link AssertionError} unless `condition` holds. `message` says which invariant broke.
 *
 * ⛔ It calls the listeners of {@link onBrokenInvariant} first. Request handlers, retry loops and background jobs catch
 * errors, and the node must not continue with a broken log because one of them did.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw brokenInvariant(message);
}

function brokenInvariant(message: string): AssertionError {
  const error = new AssertionError(`Invariant broken: ${message}`);
  // Node.js, which runs the client library, has no global events.
  globalThis.dispatchEvent?.(new CustomEvent(BROKEN_INVARIANT, { detail: error }));
  return error;
}

/**
 * Calls `listener` whenever an {@link assert} fails in this thread, before the error is thrown. The owner of the process
 * uses it: `walrus serve` exits, and a simulation fails its run.
 *
 * @returns the function that removes the listener.
 */
export function onBrokenInvariant(listener: (error: AssertionError) => void): () => void {
  const onEvent = (event: Event) => listener((event as CustomEvent<AssertionError>).detail);
  globalThis.addEventListener(BROKEN_INVARIANT, onEvent);
  return () => globalThis.removeEventListener(BROKEN_INVARIANT, onEvent);
}

/**
 * Throws {@link AssertionError} unless `condition` holds, and does nothing else. Use it where a failure leaves no shared
 * state damaged, as in codecs and sessions. Inside a request, it ends that request and is logged as a bug.
 */
export function assertLocal(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(`Invariant broken: ${message}`);
}

/** For the end of an exhaustive `switch`. It is a compile error if a case is missing. */
export function unreachable(value: never): never {
  throw new AssertionError(`Invariant broken: no case for ${JSON.stringify(value)}`);
}
