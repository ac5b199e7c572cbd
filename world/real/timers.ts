/**
 * The runtime's timers and monotonic clock, as they were when this module was loaded.
 *
 * The library and the client run inside an application's tests, whose framework may install fake
 * timers. A fake timer fires only when the test advances it, and never once the test has restored
 * the real ones. An append that waited for one would hang, and so would all later appends.
 *
 * Jest and Vitest replace only the globals. `node:test` and Sinon also replace the exports of
 * `node:timers`, so these constants are copies, and not re-exports.
 *
 * @module
 */

import { performance } from "node:perf_hooks";
import timers from "node:timers";

/** The real `clearInterval()`. */
export const clearInterval: typeof timers.clearInterval = realOf("clearInterval");
/** The real `clearTimeout()`. */
export const clearTimeout: typeof timers.clearTimeout = realOf("clearTimeout");
/** The real `setImmediate()`. */
export const setImmediate: typeof timers.setImmediate = realOf("setImmediate");
/** The real `setInterval()`. */
export const setInterval: typeof timers.setInterval = realOf("setInterval");
/** The real `setTimeout()`. */
export const setTimeout: typeof timers.setTimeout = realOf("setTimeout");

/** The real `performance.now()`, in milliseconds. */
export const monotonicMs: () => number = performance.now.bind(performance);

/**
 * If the function is fake already, the real one is out of reach. The result then looks it up at
 * each call, so that it works once the test has restored it. Sinon's fakes have a `clock`, and
 * those of `node:test` have another name.
 */
function realOf<Name extends Exclude<keyof typeof timers, "promises">>(
  name: Name,
): typeof timers[Name] {
  const current = timers[name];
  if (current.name === name && !("clock" in current)) return current;
  return new Proxy(current, {
    apply: (_fake, _this, args) => Reflect.apply(timers[name], null, args),
  });
}
