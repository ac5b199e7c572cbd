/**
 * A cooperative scheduler that bounds the work in each event loop turn, and divides the turns
 * fairly (docs/internals/memory.md).
 *
 * All potentially long-running work shares a budget of {@link TURN_MS} per turn. Once the budget is
 * exhausted, work waits in a lane, which is a FIFO queue. Turns go round-robin to the lanes with
 * waiters, so a backlog in one lane does not delay the others. Urgent lanes hold only small steps,
 * and are served in every turn.
 *
 * All other lanes hold *bulk work*, which runs in *slices*. A client's request needs several turns,
 * and would be slow if a slice ran in each of them. After a slice, bulk work therefore yields until
 * the event loop is quiet, but for no longer than the slice took. The next slice is as long as that
 * wait, so bulk work also progresses on a saturated node.
 *
 * The clock cannot measure work that has not run yet, and a simulated clock does not advance within
 * a turn. Each lane therefore also has a budget for estimated and reported work. These budgets make
 * a simulation yield too.
 *
 * Three related helpers serve other purposes. `nextTurn()` yields once to pending I/O, so that
 * writes are batched. `TurnTasks` batches small tasks at the end of a turn. `OncePerTurn` caches a
 * value for one turn.
 *
 * @module
 */

import type { EventLoop } from "./event_loop.ts";

/**
 * Time budget for all scheduled work in one event loop turn, in milliseconds. A running step is
 * never preempted.
 */
export const TURN_MS = 2;
/** Bounds of the time budget of a slice, in milliseconds. */
export const SLICE_MS = { min: 0.5, max: 2 * TURN_MS } as const;
/** Estimated duration of a step in the `short` lane, in milliseconds. */
const SHORT_STEP_MS = 0.25;
/** Number of initial steps for which a request uses the `short` lane. */
const SHORT_STEPS_MAX = 4;
/** Number of items that `forEach` visits between clock reads. */
const ITEMS_PER_CHECK = 16;
/** Minimum cost that `forEach` charges per item, in milliseconds. */
const ITEM_MS_MIN = TURN_MS / 1024;
/**
 * Minimum pause of a lane, in milliseconds. Shorter pauses accumulate, because timers are not
 * precise enough.
 */
const PAUSE_MS_MIN = 4;
/**
 * Maximum pause of a lane, in milliseconds. It limits the effect of a process pause during a step.
 */
const PAUSE_MS_MAX = 500;

/**
 * A turn of at least this length (ms) starts a recovery period, in which only urgent lanes are
 * served.
 */
const LONG_TURN_MS = 25;
/**
 * Length of the recovery period (ms). It lets an append, which needs several turns and a sync,
 * complete undelayed.
 */
const RECOVERY_MS = 5;

/** Throttling of the allocation-heavy lanes under memory pressure. */
export interface Throttle {
  /** Whether no step may start. */
  readonly isStopped: boolean;
  /** Minimum delay after a large step before the same lane starts another step, in milliseconds. */
  readonly afterLargeStepMs: number;
}

interface LaneRules {
  /** Whether the lane is served in every turn. */
  readonly isUrgent?: true;
  /** Budget for estimated or reported work per turn, in milliseconds. Default: {@link TURN_MS}. */
  readonly budgetMs?: number;
  /** The lane pauses for this multiple of the time by which it exceeded its budget. Default: 0. */
  readonly pauseFactor?: number;
  /** Whether its steps allocate megabytes. See {@link Scheduler.throttle}. */
  readonly allocates?: true;
}

const LANES = {
  /** The first steps of a request, and small reads. */
  short: { isUrgent: true },
  /** Commands of the text protocol that neither append nor read records. */
  command: { isUrgent: true },
  /** Opening and closing connections. */
  connection: { isUrgent: true },
  /** Opening or recovering partitions, which are unavailable until it completes. */
  takeover: { isUrgent: true },
  /** The steps of a checkpoint. Appends wait for it when the journal is full. */
  checkpoint: { isUrgent: true },
  /** Long-running requests and sessions. */
  request: {},
  /** Socket reads of large requests. */
  receive: { allocates: true },
  /** Large reads of logs. */
  read: { allocates: true },
  /** Socket writes of large responses. */
  send: {},
  /** Large values in JSON responses. They hold much memory, so they don't wait for requests. */
  encode: {},
  // The queue for decompression and record scans, where one batch can take many milliseconds. If it
  // exceeds its budget, it pauses for as long as the excess, so that appends, which need several
  // event loop turns, aren't slowed.
  decompress: { budgetMs: 8, pauseFactor: 1, allocates: true },
  /** Copies of large messages. After each one, other work gets equal time. */
  copy: { budgetMs: 0, pauseFactor: 1, allocates: true },
  /** Status reports. Their indivisible steps get at most a fifth of the time. */
  report: { budgetMs: 0, pauseFactor: 4 },
  /** Work that no client waits for. */
  background: {},
} as const satisfies Record<string, LaneRules>;

/** A kind of work. Each has its own queue. */
export type Lane = keyof typeof LANES;

interface Waiter {
  readonly estimateMs: number;
  readonly resume: () => void;
}

class LaneState {
  readonly isUrgent: boolean;
  readonly budgetMs: number;
  readonly pauseFactor: number;
  readonly allocates: boolean;
  readonly waiters: Waiter[] = [];
  /**
   * Estimated duration of the steps that started in this turn and are not yet reflected in the
   * clock.
   */
  reservedMs = 0;
  /** Work that was reported in this turn. */
  spentMs = 0;
  /** Accumulated pause that is still below the minimum. */
  pauseDebtMs = 0;
  /** End of the current pause, or `null` if the lane is not paused. */
  pausedUntilMs: number | null = null;
  hasTimer = false;
  isThrottled = false;
  /** Time of the last step that allocated many megabytes. */
  largeStepMs = -Infinity;

  constructor({ allocates, budgetMs = TURN_MS, isUrgent, pauseFactor = 0 }: LaneRules) {
    this.isUrgent = isUrgent ?? false;
    this.budgetMs = budgetMs;
    this.pauseFactor = pauseFactor;
    this.allocates = allocates ?? false;
  }

  /** The first step of a turn always fits. */
  fits(estimateMs: number, sliceMs: number): boolean {
    const budgetMs = this.isUrgent ? this.budgetMs : sliceMs;
    return this.reservedMs === 0 || this.reservedMs + estimateMs <= budgetMs;
  }

  resumeFitting(sliceMs: number): void {
    while (this.waiters.length > 0 && this.fits(this.waiters[0]!.estimateMs, sliceMs)) {
      const { estimateMs, resume } = this.waiters.shift()!;
      this.reservedMs += estimateMs;
      resume();
    }
  }
}

/**
 * The scheduler of one event loop. Each `Clock` has one, as `clock.scheduler`.
 *
 * @example
 * ```ts
 * import { RealClock } from "./real/mod.ts";
 *
 * const { scheduler } = new RealClock();
 * for (let step = 0; step < 1000; step++) {
 *   if (scheduler.isTimeUp) await scheduler.next("background");
 * }
 * ```
 */
export class Scheduler {
  readonly #clock: EventLoop;
  readonly #lanes = Object.fromEntries(
    Object.entries<LaneRules>(LANES).map(([name, rules]) => [name, new LaneState(rules)]),
  ) as Record<Lane, LaneState>;
  readonly #allLanes = Object.values(this.#lanes);
  readonly #urgentLanes = this.#allLanes.filter(({ isUrgent }) => isUrgent);
  /** The non-urgent lanes, least recently served first. */
  readonly #rotation = this.#allLanes.filter(({ isUrgent }) => !isUrgent);
  #nextTurnWaiters: (() => void)[] = [];
  /** Start of the scheduled work in this turn, or `null` if there has been none. */
  #startMs: number | null = null;
  /** Time budget of this turn. */
  #budgetMs = TURN_MS;
  /** Start of this turn's slice, or `null` if it has none. */
  #sliceStartMs: number | null = null;
  /** The period after the last slice in which bulk work yields, or `null` if it is over. */
  #yielding: { sinceMs: number; untilMs: number } | null = null;
  #isTurnScheduled = false;
  /** End of the recovery period, in which only urgent lanes are served, or `null`. */
  #recoveryEndMs: number | null = null;
  #hasRecoveryTimer = false;
  /**
   * Whether a lane has waited for a recovery period. No new period starts before one is served, or
   * all could starve.
   */
  #isLaneDelayed = false;

  constructor(clock: EventLoop) {
    this.#clock = clock;
  }

  /**
   * Whether this turn's time budget is exhausted. If so, the caller should yield with {@link next}.
   */
  get isTimeUp(): boolean {
    return this.#elapsedMs >= this.#budgetMs;
  }

  /** {@link isTimeUp} for urgent work, which the shorter budget of a slice does not limit. */
  get isTurnOver(): boolean {
    return this.#elapsedMs >= TURN_MS;
  }

  get #elapsedMs(): number {
    const nowMs = this.#clock.nowMs();
    if (this.#startMs === null) {
      this.#startMs = nowMs;
      this.#scheduleTurn();
    }
    return nowMs - this.#startMs;
  }

  /** Yields, and resolves in a later turn when the lane serves the caller. */
  next(lane: Lane): Promise<void> {
    return this.#wait(this.#lanes[lane], lane === "short" ? SHORT_STEP_MS : Infinity);
  }

  /**
   * {@link next} for a request that has completed `steps` steps. Short requests overtake long ones.
   */
  nextAfter(steps: number): Promise<void> {
    return this.next(steps <= SHORT_STEPS_MAX ? "short" : "request");
  }

  /** Yields until the next turn, without queuing in a lane. */
  rest(): Promise<void> {
    this.#scheduleTurn();
    return new Promise((resolve) => this.#nextTurnWaiters.push(resolve));
  }

  /**
   * Reserves `estimateMs` of an event loop turn for a piece of work, which waits if the current
   * turn is full. Use it for work that starts after an `await`. Checking {@link isTimeUp} isn't
   * enough there: a thousand callers could each see that time is left, before the first one runs.
   *
   * @returns `undefined` if the step may start now, or a promise that resolves when it may start.
   */
  admit(lane: Lane, estimateMs: number): Promise<void> | undefined {
    const state = this.#lanes[lane];
    const mustYield = !state.isUrgent && this.#yielding !== null;
    const isBlocked = mustYield || state.waiters.length > 0 || state.isThrottled;
    if (isBlocked || !state.fits(estimateMs, this.#budgetMs) || this.#isTimeUpFor(state)) {
      return this.#wait(state, estimateMs);
    }
    if (!state.isUrgent) this.#sliceStartMs ??= this.#clock.nowMs();
    state.reservedMs += estimateMs;
    return undefined;
  }

  /**
   * Reports that an admitted step has finished. The clock now reflects it, so another step may
   * start in this turn.
   */
  finish(lane: Lane, estimateMs: number): void {
    const state = this.#lanes[lane];
    state.reservedMs = Math.max(0, state.reservedMs - estimateMs);
    if (state.waiters.length === 0 || state.isThrottled) return;
    const mayRun = state.isUrgent || this.#sliceStartMs !== null;
    if (mayRun && !this.#isTimeUpFor(state)) state.resumeFitting(this.#budgetMs);
  }

  /**
   * Charges completed work to a lane, in milliseconds. The value may be an estimate based on bytes.
   */
  spend(lane: Lane, workMs: number): void {
    const state = this.#lanes[lane];
    state.spentMs += workMs;
    if (!state.isUrgent) this.#sliceStartMs ??= this.#clock.nowMs() - workMs;
    this.#scheduleTurn();
  }

  /**
   * Whether the lane is throttled or has exhausted its budget, in this turn or through an earlier
   * overrun.
   */
  isSpent(lane: Lane): boolean {
    const state = this.#lanes[lane];
    return state.spentMs >= state.budgetMs || state.isThrottled || this.#isPaused(state);
  }

  /** Reports a step that has allocated many megabytes. See {@link Throttle}. */
  reportLargeStep(lane: Lane): void {
    this.#lanes[lane].largeStepMs = this.#clock.nowMs();
  }

  /**
   * Stops or resumes the allocation-heavy lanes until the next call, so that the garbage collector
   * can catch up.
   */
  throttle({ afterLargeStepMs, isStopped }: Throttle): void {
    const nowMs = this.#clock.nowMs();
    for (const state of this.#allLanes) {
      const isOn = state.allocates && (isStopped || nowMs < state.largeStepMs + afterLargeStepMs);
      if (state.isThrottled && !isOn) this.#scheduleTurn();
      state.isThrottled = isOn;
    }
  }

  /**
   * Calls `visit` for each item, as background work. The first items are visited before this
   * returns.
   *
   * The items may change between turns. The iterator of a `Map` or a `Set` skips removed entries,
   * and includes new ones.
   */
  async forEach<T>(items: Iterable<T>, visit: (item: T) => void | Promise<void>): Promise<void> {
    let count = 0;
    for (const item of items) {
      const done = visit(item);
      if (done !== undefined) await done;
      if (++count % ITEMS_PER_CHECK !== 0) continue;
      this.spend("background", ITEMS_PER_CHECK * ITEM_MS_MIN);
      // Yield before fetching the next item, because it may be removed during the wait.
      if (this.isTimeUp || this.isSpent("background")) await this.next("background");
    }
  }

  /**
   * Runs each step in a separate turn as background work, and returns the result. The first step
   * runs immediately.
   */
  async run<T>(steps: Iterator<void, T>): Promise<T> {
    for (;; await this.next("background")) {
      const { done, value } = steps.next();
      if (done) return value;
    }
  }

  #isTimeUpFor(state: LaneState): boolean {
    return state.isUrgent ? this.isTurnOver : this.isTimeUp;
  }

  #wait(state: LaneState, estimateMs: number): Promise<void> {
    this.#scheduleTurn();
    return new Promise((resume) => state.waiters.push({ estimateMs, resume }));
  }

  #isPaused(state: LaneState): boolean {
    if (state.pausedUntilMs === null) return false;
    if (this.#clock.nowMs() >= state.pausedUntilMs) state.pausedUntilMs = null;
    return state.pausedUntilMs !== null;
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    this.#clock.soon(this.#beginTurn);
  }

  readonly #beginTurn = (): void => {
    this.#isTurnScheduled = false;
    const nowMs = this.#clock.nowMs();
    const wasLong = nowMs - (this.#startMs ?? nowMs) >= LONG_TURN_MS;
    if (wasLong && !this.#isLaneDelayed) this.#recoveryEndMs = nowMs + RECOVERY_MS;
    else if (nowMs >= (this.#recoveryEndMs ?? Infinity)) this.#recoveryEndMs = null;
    this.#startMs = null;
    this.#budgetMs = TURN_MS;
    for (const state of this.#allLanes) this.#endLaneTurn(state);
    if (this.#nextTurnWaiters.length > 0) {
      for (const resume of this.#nextTurnWaiters) resume();
      this.#nextTurnWaiters = [];
    }
    // Serve one non-urgent lane first. Urgent lanes always run, and could otherwise use up the
    // turn's budget.
    const at = this.#rotation.findIndex(this.#isReady);
    const sliceMs = this.#nextSliceMs(nowMs);
    this.#isLaneDelayed = at >= 0 && (this.#recoveryEndMs !== null || sliceMs === null);
    if (sliceMs === null) this.#scheduleTurn();
    else if (this.#isLaneDelayed) this.#awaitRecovery(this.#recoveryEndMs! - nowMs);
    else if (at >= 0) {
      const state = this.#rotation.splice(at, 1)[0]!;
      this.#rotation.push(state);
      this.#sliceStartMs = nowMs;
      this.#budgetMs = sliceMs;
      this.#serve(state);
    }
    for (const state of this.#urgentLanes) if (state.waiters.length > 0) this.#serve(state);
  };

  /**
   * Ends the last turn's slice. Returns the budget of the next one, or `null` while bulk work
   * yields.
   */
  #nextSliceMs(nowMs: number): number | null {
    const startMs = this.#sliceStartMs ?? nowMs;
    const turnEndMs = this.#clock.lastTurnEndMs?.() ?? nowMs;
    const lastSliceMs = (turnEndMs >= startMs ? turnEndMs : nowMs) - startMs;
    this.#sliceStartMs = null;
    // A clock without `isQuiet` leaves I/O polling to the runtime, which polls only every few
    // milliseconds. Interrupting non-urgent work more often would not let requests in any sooner,
    // so it may run for the whole turn.
    if (this.#clock.isQuiet === undefined) return TURN_MS;
    if (this.#yielding === null && lastSliceMs < SHORT_STEP_MS) return SLICE_MS.min;
    this.#yielding ??= { sinceMs: nowMs, untilMs: nowMs + Math.min(lastSliceMs, SLICE_MS.max) };
    const { sinceMs, untilMs } = this.#yielding;
    if (nowMs < untilMs && !this.#clock.isQuiet()) return null;
    this.#yielding = null;
    return Math.min(Math.max(nowMs - sinceMs, SLICE_MS.min), SLICE_MS.max);
  }

  readonly #isReady = (state: LaneState): boolean =>
    state.waiters.length > 0 && state.pausedUntilMs === null && !state.isThrottled;

  #awaitRecovery(delayMs: number): void {
    if (this.#hasRecoveryTimer) return;
    this.#hasRecoveryTimer = true;
    this.#clock.after(delayMs, () => {
      this.#hasRecoveryTimer = false;
      this.#recoveryEndMs = null;
      this.#scheduleTurn();
    });
  }

  #serve(state: LaneState): void {
    this.#startMs ??= this.#clock.nowMs();
    state.resumeFitting(this.#budgetMs);
    this.#scheduleTurn();
  }

  /** Ends a lane's turn, and converts any work beyond its budget into a pause. */
  #endLaneTurn(state: LaneState): void {
    state.pauseDebtMs += state.pauseFactor * Math.max(0, state.spentMs - state.budgetMs);
    state.spentMs = 0;
    state.reservedMs = 0;
    if (state.pauseDebtMs >= PAUSE_MS_MIN) {
      state.pausedUntilMs = this.#clock.nowMs() + Math.min(state.pauseDebtMs, PAUSE_MS_MAX);
      state.pauseDebtMs = 0;
    }
    if (!this.#isPaused(state) || state.waiters.length === 0 || state.hasTimer) return;
    state.hasTimer = true;
    this.#clock.after(state.pausedUntilMs! - this.#clock.nowMs(), () => {
      state.hasTimer = false;
      state.pausedUntilMs = null;
      this.#scheduleTurn();
    });
  }
}
