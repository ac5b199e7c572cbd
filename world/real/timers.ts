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
import * as timers from "node:timers";

/** The real functions of `node:timers`. */
export const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers;

/** The real `performance.now()`, in milliseconds. */
export const monotonicMs: () => number = performance.now.bind(performance);
