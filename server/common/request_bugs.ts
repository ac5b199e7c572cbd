/**
 * Bugs that a request has hit. They end that request or its connection, and the node continues (spec/DECISIONS.md, 82).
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

/** The message of each such line in the log. The simulation fails a run that logs it. */
export const REQUEST_BUG_MESSAGE = "bug: a request failed with an unexpected exception";

/** Minimum time between two log lines for the same source line, milliseconds. */
const BUG_LOG_INTERVAL_MS = 60_000;
/** Maximum number of log lines in that interval. */
const BUG_LOG_LINES_MAX = 20;

/** The classes that the runtime throws. Expected errors have classes of their own. */
const RUNTIME_ERRORS: readonly unknown[] = [
  Error,
  RangeError,
  ReferenceError,
  SyntaxError,
  TypeError,
  URIError,
];

/** Whether an error shows a bug, in contrast to a refusal or a failure of the network, a disk or another node. */
export function isBug(error: unknown): boolean {
  if (!(error instanceof Error) || error instanceof AssertionError) return true;
  // `node:http` reports a broken connection as an `Error` with a code.
  if (error.constructor === Error && "code" in error) return false;
  return RUNTIME_ERRORS.includes(error.constructor);
}

/** Throws the error if it is a bug. For code that turns errors into responses, and has no log: its connection ends. */
export function rethrowBug(error: unknown): void {
  if (isBug(error)) throw error;
}

/** Counts and logs the node's bugs. Client connections and the handlers of other nodes' calls report to it. */
export class RequestBugs {
  /** Number of bugs since the start, including those that were not logged. */
  count = 0;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #logger: Logger;
  /** Its keys are the source lines that threw. */
  readonly #limiter = new LogLimiter({
    intervalMs: BUG_LOG_INTERVAL_MS,
    keysMax: BUG_LOG_LINES_MAX,
  });
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_request_internal_errors_total: counter(
        "Requests that failed because of a bug. The log has the stack trace.",
        () => this.count,
      ),
    }),
  ];

  constructor({ clock, logger }: { clock: Pick<Clock, "nowMs">; logger: Logger }) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Counts a bug, and logs it with its stack trace unless the rate limit is reached. `fields` identify the request. */
  report(error: unknown, fields: LogFields): void {
    this.count++;
    const stack = error instanceof Error ? error.stack ?? error.message : String(error);
    // Not by the message: it may contain a client's values. The first frame alone may be an assertion's.
    const source = stack.match(/^ +at .*$/gm)?.slice(0, 2).join() ?? "";
    if (!this.#limiter.admit(this.#clock.nowMs(), source)) return;
    this.#logger.log("error", REQUEST_BUG_MESSAGE, { ...fields, total: this.count, error: stack });
  }
}
