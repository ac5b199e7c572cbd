/**
 * Assertions. Use them to detect bugs, never to validate input.
 *
 * | function | checks | effect of a failure |
 * | -------- | ------ | --------- |
 * | `assert` | an invariant of storage, Raft, metadata or replication | stops the node and each log store of the thread, even if the error is caught |
 * | `assertLocal`, `unreachable` | the values of one call, or the state of one connection | fails the caller |
 *
 * They are always enabled, except for those behind {@link hasSlowAssertions}.
 *
 * @module
 */

/** Called with a failed {@link assert}, before it is thrown. It must not throw. */
export type InvariantListener = (error: BrokenInvariantError) => void;

/** The nodes of a thread share it, because an assertion doesn't know its node. */
const LISTENERS: Readonly<Set<InvariantListener>> = new Set();

/** Counts the running simulations. It is global because a simulation can mix two builds. */
const SIMULATIONS =
  (globalThis as Record<symbol, { count: number }>)[Symbol.for("walrus:simulations")] ??= {
    count: 0,
  };

/** A failed assertion, which indicates a bug. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/** A failed {@link assert}. Unlike after {@link assertLocal}, shared state may be corrupt. */
export class BrokenInvariantError extends AssertionError {}

/**
 * Throws {@link BrokenInvariantError} unless `condition` holds. `message` states the invariant.
 *
 * ⛔ It first calls the listeners of {@link onBrokenInvariant}. Request handlers, retry loops and
 * background jobs catch errors, and that must not let the node continue with a corrupt log.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw brokenInvariant(message);
}

function brokenInvariant(message: string): AssertionError {
  const error = new BrokenInvariantError(`Invariant broken: ${message}`);
  for (const listener of LISTENERS) listener(error);
  return error;
}

/**
 * Calls `listener` whenever an {@link assert} fails in this thread, before the error is thrown.
 * `walrus serve` uses it to exit, a log store to stop writing, and a simulation to fail its run.
 *
 * @returns a function that removes the listener.
 */
export function onBrokenInvariant(listener: InvariantListener): () => void {
  LISTENERS.add(listener);
  return () => LISTENERS.delete(listener);
}

/**
 * Whether to run the assertions that only simulations enable. Code behind this condition must not
 * change any state.
 */
export function hasSlowAssertions(): boolean {
  return SIMULATIONS.count > 0;
}

/**
 * Like {@link onBrokenInvariant}, and enables the slow assertions until the returned function is
 * called.
 */
export function enableSlowAssertions(listener: InvariantListener): () => void {
  const stopListening = onBrokenInvariant(listener);
  SIMULATIONS.count++;
  return () => {
    SIMULATIONS.count--;
    stopListening();
  };
}

/**
 * Throws {@link AssertionError} unless `condition` holds, without stopping the node. Use it where a
 * failure cannot corrupt shared state, as in codecs and sessions. Within a request, it fails that
 * request and is logged as a bug.
 */
export function assertLocal(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(`Invariant broken: ${message}`);
}

/** For the end of an exhaustive `switch`. It is a compile error if a case is missing. */
export function unreachable(value: never): never {
  throw new AssertionError(`Invariant broken: no case for ${JSON.stringify(value)}`);
}
