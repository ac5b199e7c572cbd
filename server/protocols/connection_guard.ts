/**
 * Confines exceptions to the client connection that they belong to.
 *
 * An exception in a timer, an event listener or a promise that nobody awaits has no caller, so it ends the process. ⛔
 * Sessions run all such code through their guard. A house rule checks that (`tests/house_rules/request_rules.ts`).
 *
 * @module
 */

import type { Clock, Scheduler, Timer } from "../../world/mod.ts";
import { isBug } from "../common/mod.ts";

/** What a guard does with errors. */
export interface ConnectionGuardParts {
  readonly clock: Clock;
  /** Logs an error, as a bug if it is one. */
  readonly report: (error: unknown) => void;
  /** Closes the connection. */
  readonly close: () => void;
}

/** One per client connection. It is also the connection's clock, so timers are guarded without a further call. */
export class ConnectionGuard implements Clock {
  readonly #parts: ConnectionGuardParts;

  constructor(parts: ConnectionGuardParts) {
    this.#parts = parts;
  }

  /** Logs the error, and closes the connection. */
  readonly fail = (error: unknown): void => {
    this.#parts.report(error);
    this.#parts.close();
  };

  /** Logs the error if it is a bug, or was caused by one. For errors that the client gets as a response. */
  reportIfBug(error: unknown): void {
    if (isBug(error)) this.#parts.report(error);
    else if ((error as Error).cause !== undefined) this.reportIfBug((error as Error).cause);
  }

  /** Lets a promise run without a caller. A rejection ends the connection. */
  detach(work: Promise<unknown>): void {
    work.then(undefined, this.fail);
  }

  /** Wraps an event listener. An exception in it ends the connection. */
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
    return this.#parts.clock.nowMs();
  }

  wallMs(): number {
    return this.#parts.clock.wallMs();
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#parts.clock.after(delayMs, this.wrap(task));
  }

  get turns(): Scheduler {
    return this.#parts.clock.turns;
  }

  soon(task: () => void): void {
    this.#parts.clock.soon(this.wrap(task));
  }
}
