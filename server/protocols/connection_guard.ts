/**
 * Confines an exception to the client connection that caused it.
 *
 * An exception in a timer, an event listener or an unawaited promise terminates the process.
 * Sessions must therefore wrap these callbacks and promises with their guard. A lint rule enforces
 * this (`tests/lint_rules/request_rules.ts`).
 *
 * @module
 */

import type { Clock, Scheduler, Timer } from "../../world/mod.ts";
import { isBug } from "../common/mod.ts";

/** Dependencies of {@link ConnectionGuard}. */
export interface ConnectionGuardDeps {
  readonly clock: Clock;
  /** Logs an error. Unexpected errors are also reported as bugs. */
  readonly report: (error: unknown) => void;
  /** Closes the connection. */
  readonly close: () => void;
}

/**
 * Catches the asynchronous errors of one connection. It implements `Clock`, so that it also wraps
 * timer callbacks.
 */
export class ConnectionGuard implements Clock {
  readonly #deps: ConnectionGuardDeps;

  constructor(deps: ConnectionGuardDeps) {
    this.#deps = deps;
  }

  /** Logs the error, and closes the connection. */
  readonly fail = (error: unknown): void => {
    this.#deps.report(error);
    this.#deps.close();
  };

  /**
   * Logs the error if it or one of its causes is a bug. Use it for errors that are returned to the
   * client.
   */
  reportIfBug(error: unknown): void {
    if (isBug(error)) this.#deps.report(error);
    else if ((error as Error).cause !== undefined) this.reportIfBug((error as Error).cause);
  }

  /** Runs a promise in the background. A rejection closes the connection. */
  detach(work: Promise<unknown>): void {
    work.then(undefined, this.fail);
  }

  /** Wraps an event listener so that an exception closes the connection. */
  wrap<Args extends unknown[]>(listener: (...args: Args) => unknown): (...args: Args) => void {
    return (...args) => {
      try {
        const result = listener(...args);
        if (result instanceof Promise) this.detach(result);
      } catch (error) {
        this.fail(error);
      }
    };
  }

  nowMs(): number {
    return this.#deps.clock.nowMs();
  }

  wallMs(): number {
    return this.#deps.clock.wallMs();
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#deps.clock.after(delayMs, this.wrap(task));
  }

  get scheduler(): Scheduler {
    return this.#deps.clock.scheduler;
  }

  soon(task: () => void): void {
    this.#deps.clock.soon(this.wrap(task));
  }
}
