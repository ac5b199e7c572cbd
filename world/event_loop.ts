/**
 * Monotonic time and deferred tasks: the part of a clock that the scheduler is built on.
 *
 * @module
 */

/**
 * A scheduled call that can be cancelled.
 *
 * @experimental
 */
export interface Timer {
  /** Prevents the task from running. Does nothing if it already ran. */
  cancel(): void;
}

/** The time and the task queues of one event loop. */
export interface EventLoop {
  /** Milliseconds with fractions, from a monotonic clock. Only differences are meaningful. */
  nowMs(): number;
  /** Runs `task` once, `delayMs` from now. */
  after(delayMs: number, task: () => void): Timer;
  /** Runs `task` once, after the I/O events that are already pending. Cheaper than a timer. */
  soon(task: () => void): void;
  /**
   * Returns whether the event loop is otherwise idle: its current turn has had no I/O event, and no
   * task except the caller. Only a clock that polls the sockets itself (`ffi/reactor.ts`) knows
   * that, so other clocks lack this method.
   */
  isQuiet?(): boolean;
  /** The time at which the previous turn ended, before this turn's I/O handlers ran. */
  lastTurnEndMs?(): number;
}
