/**
 * Simulated time, which advances only when it is stepped.
 *
 * @module
 */

import type { Timer } from "../../../world/event_loop.ts";
import { Scheduler } from "../../../world/scheduler.ts";
import { setImmediate } from "node:timers";
import { assert } from "../../../world/assert.ts";
import type { Clock } from "../../../world/clock.ts";
import { popEvent, pushEvent } from "./event_heap.ts";
import { isCryptoPending } from "./crypto_calls.ts";

/** The wall clock at the start: 2026-01-01T00:00:00Z. */
const WALL_START_MS = 1767225600000;

/** Number of events per event loop turn. */
const EVENTS_PER_TURN = 32;

interface Event extends Timer {
  atMs: number;
  /** Tie-breaker for events at the same time. */
  order: number;
  task: (() => void) | null;
}

/**
 * A {@link Clock} with an event queue. One step runs one event and then all resulting microtasks,
 * so code with promises is as deterministic as code with callbacks.
 *
 * If a task throws, the step that ran it throws the same error.
 */
export class SimClock implements Clock {
  readonly scheduler: Scheduler = new Scheduler(this);
  #nowMs = 0;
  #wallOffsetMs = WALL_START_MS;
  #order = 0;
  #heap: Event[] = [];
  #cancelled = 0;
  #steps = 0;
  readonly #stepsMax: number;

  /** The clock throws after `stepsMax` events, so that an endless simulation fails. */
  constructor(options: { stepsMax?: number } = {}) {
    this.#stepsMax = options.stepsMax ?? Infinity;
  }

  /** Number of events that have run. */
  get steps(): number {
    return this.#steps;
  }

  nowMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#wallOffsetMs + Math.floor(this.#nowMs);
  }

  after(delayMs: number, task: () => void): Timer {
    assert(!Number.isNaN(delayMs), "a delay is a number");
    const event: Event = {
      atMs: this.#nowMs + Math.max(0, delayMs),
      order: this.#order++,
      task,
      cancel: () => {
        if (event.task !== null) this.#cancelled++;
        event.task = null;
      },
    };
    pushEvent(this.#heap, event);
    return event;
  }

  soon(task: () => void): void {
    this.after(0, task);
  }

  /**
   * Makes the wall clock jump, as an operator or NTP may do. The monotonic clock does not change.
   */
  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  /**
   * Advances both clocks at once, as if the host was suspended. Overdue events run next, in their
   * order.
   */
  skip(byMs: number): void {
    this.#nowMs += byMs;
    while (this.#heap.length > 0 && this.#heap[0]!.atMs < this.#nowMs) {
      pushEvent(
        this.#heap,
        Object.assign(popEvent(this.#heap)!, { atMs: this.#nowMs, order: this.#order++ }),
      );
    }
  }

  /** Number of scheduled events, excluding cancelled ones. */
  get pending(): number {
    return this.#heap.length - this.#cancelled;
  }

  /** When the next event is due, or `undefined` if there is none. */
  get nextAtMs(): number | undefined {
    this.#dropCancelled();
    return this.#heap[0]?.atMs;
  }

  /** Runs the next event and all resulting microtasks. Returns false if there was no event. */
  async step(): Promise<boolean> {
    await drainMicrotasks(); // the caller's own promises may schedule an earlier event
    const isRun = this.#runNext();
    await drainMicrotasks();
    return isRun;
  }

  /** Runs everything that is due within the next `durationMs`, and advances the time by that. */
  async runFor(durationMs: number): Promise<void> {
    const endMs = this.#nowMs + durationMs;
    await this.#runWhile(() => (this.nextAtMs ?? Infinity) <= endMs);
    this.#nowMs = endMs;
  }

  /**
   * Runs until `condition` holds.
   *
   * @throws {SimStalledError} if it does not hold within `maxMs`, or if no events are left.
   */
  async runUntil(condition: () => boolean, options: { maxMs: number }): Promise<void> {
    const endMs = this.#nowMs + options.maxMs;
    await this.#runWhile(() => {
      if (condition()) return false;
      const nextAtMs = this.nextAtMs;
      if (nextAtMs === undefined) throw new SimStalledError("No events are left");
      if (nextAtMs > endMs) throw new SimStalledError(`Not reached within ${options.maxMs} ms`);
      return true;
    });
  }

  /**
   * Runs until `promise` is settled, and returns its result. Throws like {@link SimClock.runUntil}.
   */
  async settle<T>(promise: Promise<T>, options: { maxMs: number } = { maxMs: 60_000 }): Promise<T> {
    let settled = false;
    const mark = () => {
      settled = true;
    };
    promise.then(mark, mark);
    await this.runUntil(() => settled, options);
    return await promise;
  }

  /**
   * Runs each event in its own immediate, so that all microtasks run and unhandled rejections are
   * reported between two events. Schedules many immediates at a time, because an event loop turn
   * costs more than most events.
   */
  #runWhile(shouldContinue: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let isOver = false;
      const next = () => {
        if (isOver || isCryptoPending()) return;
        try {
          if (shouldContinue()) {
            this.#runNext();
            return;
          }
          resolve();
        } catch (error) {
          reject(error);
        }
        isOver = true;
      };
      const turn = () => {
        if (isOver) return;
        for (let event = 0; event < EVENTS_PER_TURN; event++) setImmediate(next);
        setImmediate(turn);
      };
      turn(); // the caller's own promises may schedule an earlier event: they run before the first immediate
    });
  }

  #runNext(): boolean {
    this.#dropCancelled();
    const event = popEvent(this.#heap);
    if (event === undefined) return false;
    assert(event.atMs >= this.#nowMs, "simulated time never goes back");
    this.#steps++;
    if (this.#steps > this.#stepsMax) {
      throw new SimStalledError(`More than ${this.#stepsMax} events, at ${this.#nowMs} ms`);
    }
    this.#nowMs = event.atMs;
    const task = event.task!;
    event.task = null; // from now on, cancel() does nothing
    task();
    return true;
  }

  #dropCancelled(): void {
    while (this.#heap.length > 0 && this.#heap[0]!.task === null) {
      popEvent(this.#heap);
      this.#cancelled--;
    }
  }
}

/** The expected event did not happen in simulated time. */
export class SimStalledError extends Error {
  override readonly name = "SimStalledError";
}

/** Waits for an immediate, which runs only after all microtasks, however long their chain is. */
async function drainMicrotasks(): Promise<void> {
  do await new Promise((resolve) => setImmediate(resolve)); while (isCryptoPending());
}
