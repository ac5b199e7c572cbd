/**
 * Handling of bugs that a request triggers. A bug fails the request or closes its connection, and
 * the node continues.
 *
 * @module
 */

import {
  AssertionError,
  type Clock,
  type LogFields,
  type Logger,
  LogLimiter,
} from "../../world/mod.ts";
import { counter, defineMetrics, type Metrics } from "../metrics/mod.ts";

/** The log message for such a bug. The simulation fails any run that logs it. */
export const REQUEST_BUG_MESSAGE = "bug: a request failed with an unexpected exception";

/** Minimum interval between log lines for the same source location, in milliseconds. */
const BUG_LOG_INTERVAL_MS = 60_000;
/** Maximum number of log lines in that interval. */
const BUG_LOG_LINES_MAX = 20;

/** The built-in error classes. Expected errors always have a dedicated class. */
const RUNTIME_ERRORS: readonly unknown[] = [
  Error,
  RangeError,
  ReferenceError,
  SyntaxError,
  TypeError,
  URIError,
];

/**
 * Whether an error indicates a bug, as opposed to a rejection or a network, disk or node failure.
 */
export function isBug(error: unknown): boolean {
  if (!(error instanceof Error) || error instanceof AssertionError) return true;
  // `node:http` reports a broken connection as an `Error` with a code.
  if (error.constructor === Error && "code" in error) return false;
  return RUNTIME_ERRORS.includes(error.constructor);
}

/**
 * Rethrows the error if it is a bug, which closes the connection. For error-mapping code that has
 * no logger.
 */
export function rethrowBug(error: unknown): void {
  if (isBug(error)) throw error;
}

/** Counts and logs the node's bugs. Client connections and RPC handlers report to it. */
export class RequestBugs {
  /** Number of bugs since startup, including those that were not logged. */
  count = 0;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #logger: Logger;
  /** Keyed by the source location that threw. */
  readonly #limiter = new LogLimiter({
    intervalMs: BUG_LOG_INTERVAL_MS,
    keysMax: BUG_LOG_LINES_MAX,
  });
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_request_internal_errors_total: counter(
        "Number of requests that failed because of a bug. See the log for stack traces.",
        () => this.count,
      ),
    }),
  ];

  constructor({ clock, logger }: { clock: Pick<Clock, "nowMs">; logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Counts a bug, and logs it with its stack trace unless the rate limit is reached. `fields`
   * identify the request.
   */
  report(error: unknown, fields: LogFields): void {
    this.count++;
    const stack = error instanceof Error ? error.stack ?? error.message : String(error);
    // Identify a bug by its stack, because the message may contain client data. Use the top two
    // frames, because the first may be inside `assert`, which many bugs have in common.
    const source = stack.match(/^ +at .*$/gm)?.slice(0, 2).join() ?? "";
    if (!this.#limiter.admit(this.#clock.nowMs(), source)) return;
    this.#logger.log("error", REQUEST_BUG_MESSAGE, { ...fields, total: this.count, error: stack });
  }
}
