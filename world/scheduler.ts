/**
 * Bounds the work in each turn of the event loop, and shares the turns fairly (spec/DECISIONS.md, 93).
 *
 * All work that can be long shares {@link TURN_MS} in a turn. Work that finds the time used up waits in a lane. Each
 * turn goes to one of the lanes with waiters, round robin, and a lane is first in, first out. So a backlog in one lane
 * delays no other lane. Urgent lanes hold only small steps, and are served in every turn.
 *
 * The clock can't measure work that has not run yet, and a simulated clock stands still during a turn. So each lane
 * also has a budget for estimated and for reported work. These budgets make a simulation yield, too.
 *
 * Three helpers know of turns, and do other jobs. `nextTurn()` waits once for pending I/O, so that writes are combined.
 * `TurnTasks` batches small tasks at the end of a turn. `OncePerTurn` caches a value. None of them divides long work.
 *
 * @module
 */

import type { EventLoop } from "./event_loop.ts";

/** Time for all scheduled work in one turn of the event loop, in milliseconds. A step that has begun is completed. */
export const TURN_MS = 2;
/** Estimate for a step in the lane `short`, in milliseconds. */
const SHORT_STEP_MS = 0.25;
/** A request counts as short for its first steps. */
const SHORT_STEPS_MAX = 4;
/** `forEach` reads the clock once for this many items. */
const ITEMS_PER_CHECK = 16;
/** `forEach` counts at least this much for an item, in milliseconds. */
const ITEM_MS_MIN = TURN_MS / 1024;
/** A shorter pause is added to the next one, because timers are no finer. In milliseconds. */
const PAUSE_MS_MIN = 4;
/** Maximum pause, in milliseconds. A process that was suspended during a step must not pause for that time. */
const PAUSE_MS_MAX = 500;

/** After a turn of this length only the urgent lanes are served for a while, in milliseconds. */
const LONG_TURN_MS = 25;
/** That while, in milliseconds. An append needs several turns and a sync, and must not meet a long step in each. */
const RECOVERY_MS = 5;

/** How the lanes that allocate megabytes are slowed down while memory is short. */
export interface Throttle {
  /** Whether no step may begin. */
  readonly isStopped: boolean;
  /** No step may begin for this time after a large step of the same lane, in milliseconds. */
  readonly afterLargeStepMs: number;
}

interface LaneRules {
  /** Whether the lane is served in every turn. */
  readonly isUrgent?: true;
  /** Estimated or reported work in one turn, in milliseconds. Default: {@link TURN_MS}. */
  readonly budgetMs?: number;
  /** The lane pauses this many times as long as it has exceeded its budget. Default: 0. */
  readonly pauseFactor?: number;
  /** Whether its steps allocate megabytes. See {@link Scheduler.throttle}. */
  readonly allocates?: true;
}

const LANES = {
  /** The first steps of a request, and small reads. */
  short: { isUrgent: true },
  /** Commands of the text protocol that neither append nor read records. */
  command: { isUrgent: true },
  /** Connections that begin or end. */
  connection: { isUrgent: true },
  /** Partitions that are opened or recovered. They are unavailable until then. */
  takeover: { isUrgent: true },
  /** The steps of a checkpoint. Appends wait for it when the journal is full. */
  checkpoint: { isUrgent: true },
  /** Requests and sessions with much to do. */
  request: {},
  /** Socket reads of long requests. */
  receive: { allocates: true },
  /** Large reads of logs. */
  read: { allocates: true },
  /** Long values of JSON responses. They hold much memory, so they don't wait behind requests. */
  encode: {},
  /**
   * Decompression and scans of records. One batch can take many milliseconds. Then others get as long, because an
   * append needs several turns.
   */
  decompress: { budgetMs: 8, pauseFactor: 1, allocates: true },
  /** Copies of long messages. After each one, others get as long. */
  copy: { budgetMs: 0, pauseFactor: 1, allocates: true },
  /** Reports. Their indivisible steps get a fifth of the time. */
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
  /** Estimates of the steps that have begun in this turn, and that the clock doesn't show yet. */
  reservedMs = 0;
  /** Work that was reported in this turn. */
  spentMs = 0;
  /** A pause that is too short to take yet. */
  owedMs = 0;
  /** `null`: the lane is not paused. */
  pausedUntilMs: number | null = null;
  hasTimer = false;
  isThrottled = false;
  /** When a step last allocated many megabytes. */
  largeStepMs = -Infinity;

  constructor({ allocates, budgetMs = TURN_MS, isUrgent, pauseFactor = 0 }: LaneRules) {
    this.isUrgent = isUrgent ?? false;
    this.budgetMs = budgetMs;
    this.pauseFactor = pauseFactor;
    this.allocates = allocates ?? false;
  }

  /** The first step of a turn always fits. */
  fits(estimateMs: number): boolean {
    return this.reservedMs === 0 || this.reservedMs + estimateMs <= this.budgetMs;
  }

  resumeFitting(): void {
    while (this.waiters.length > 0 && this.fits(this.waiters[0]!.estimateMs)) {
      const { estimateMs, resume } = this.waiters.shift()!;
      this.reservedMs += estimateMs;
      resume();
    }
  }
}

/**
 * The scheduler of one event loop. Each `Clock` has one, as `clock.turns`.
 *
 * @example
 * ```ts
 * import { RealClock } from "./real/mod.ts";
 *
 * const { turns } = new RealClock();
 * for (let step = 0; step < 1000; step++) {
 *   if (turns.isTimeUp) await turns.next("background");
 * }
 * ```
 */
export class Scheduler {
  readonly #clock: EventLoop;
  readonly #lanes = Object.fromEntries(
    Object.entries<LaneRules>(LANES).map(([name, rules]) => [name, new LaneState(rules)]),
  ) as Record<Lane, LaneState>;
  readonly #all = Object.values(this.#lanes);
  readonly #urgent = this.#all.filter(({ isUrgent }) => isUrgent);
  /** The other lanes. The one that was served last is the last. */
  readonly #rotation = this.#all.filter(({ isUrgent }) => !isUrgent);
  #resting: (() => void)[] = [];
  /** When the scheduled work of this turn began; `null`: there was none yet. */
  #startMs: number | null = null;
  #isTurnScheduled = false;
  /** Until then only the urgent lanes are served; `null`: all are. */
  #recoveryEndMs: number | null = null;
  #hasRecoveryTimer = false;

  constructor(clock: EventLoop) {
    this.#clock = clock;
  }

  /** Whether this turn's time is used up. Then work that has more to do waits for {@link next}. */
  get isTimeUp(): boolean {
    const nowMs = this.#clock.nowMs();
    if (this.#startMs === null) {
      this.#startMs = nowMs;
      this.#scheduleTurn();
    }
    return nowMs - this.#startMs >= TURN_MS;
  }

  /** Resolves in a later turn that belongs to the caller. */
  next(lane: Lane): Promise<void> {
    return this.#wait(this.#lanes[lane], lane === "short" ? SHORT_STEP_MS : Infinity);
  }

  /** {@link next} for a request that has done `steps` steps. Short requests pass long ones. */
  nextAfter(steps: number): Promise<void> {
    return this.next(steps <= SHORT_STEPS_MAX ? "short" : "request");
  }

  /** Resolves in the next turn, without waiting in a lane. For a caller that only lets others go first. */
  rest(): Promise<void> {
    this.#scheduleTurn();
    return new Promise((resolve) => this.#resting.push(resolve));
  }

  /**
   * Admits a step whose work follows an `await`. {@link isTimeUp} doesn't bound those: a thousand of them read the clock
   * before the first one has taken any time.
   *
   * @returns `undefined` if the step may begin now. Otherwise it may begin when the promise resolves.
   */
  admit(lane: Lane, estimateMs: number): Promise<void> | undefined {
    const state = this.#lanes[lane];
    if (state.waiters.length > 0 || state.isThrottled || !state.fits(estimateMs) || this.isTimeUp) {
      return this.#wait(state, estimateMs);
    }
    state.reservedMs += estimateMs;
    return undefined;
  }

  /** Reports that an admitted step has ended. The clock now shows its time, so the next step may begin in this turn. */
  finish(lane: Lane, estimateMs: number): void {
    const state = this.#lanes[lane];
    state.reservedMs = Math.max(0, state.reservedMs - estimateMs);
    if (state.waiters.length > 0 && !state.isThrottled && !this.isTimeUp) state.resumeFitting();
  }

  /** Reports work that was done, in milliseconds. It may be computed from bytes. */
  spend(lane: Lane, workMs: number): void {
    this.#lanes[lane].spentMs += workMs;
    this.#scheduleTurn();
  }

  /** Whether the reported work has used up the lane's budget, in this turn or by an earlier excess. */
  isSpent(lane: Lane): boolean {
    const state = this.#lanes[lane];
    return state.spentMs >= state.budgetMs || state.isThrottled || this.#isPaused(state);
  }

  /** Reports a step that has allocated many megabytes. See {@link Throttle}. */
  reportLargeStep(lane: Lane): void {
    this.#lanes[lane].largeStepMs = this.#clock.nowMs();
  }

  /** Stops or resumes the lanes that allocate megabytes, until the next call. The garbage collector can catch up then. */
  throttle({ afterLargeStepMs, isStopped }: Throttle): void {
    const nowMs = this.#clock.nowMs();
    for (const state of this.#all) {
      const isOn = state.allocates && (isStopped || nowMs < state.largeStepMs + afterLargeStepMs);
      if (state.isThrottled && !isOn) this.#scheduleTurn();
      state.isThrottled = isOn;
    }
  }

  /**
   * Calls `visit` for each item, as background work. The first items are visited before this returns.
   *
   * The items may change between turns. The iterator of a `Map` or a `Set` skips removed entries, and includes new ones.
   */
  async forEach<T>(items: Iterable<T>, visit: (item: T) => void | Promise<void>): Promise<void> {
    let count = 0;
    for (const item of items) {
      const done = visit(item);
      if (done !== undefined) await done;
      if (++count % ITEMS_PER_CHECK !== 0) continue;
      this.spend("background", ITEMS_PER_CHECK * ITEM_MS_MIN);
      // Before the next item is taken: it may be removed during the wait.
      if (this.isTimeUp || this.isSpent("background")) await this.next("background");
    }
  }

  /** Runs each step in a turn of its own, as background work, and returns their result. The first one runs at once. */
  async run<T>(steps: Iterator<void, T>): Promise<T> {
    for (;; await this.next("background")) {
      const { done, value } = steps.next();
      if (done) return value;
    }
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
    if (nowMs - (this.#startMs ?? nowMs) >= LONG_TURN_MS) this.#recoveryEndMs = nowMs + RECOVERY_MS;
    else if (nowMs >= (this.#recoveryEndMs ?? Infinity)) this.#recoveryEndMs = null;
    this.#startMs = null;
    for (const state of this.#all) this.#settle(state);
    if (this.#resting.length > 0) {
      for (const resume of this.#resting) resume();
      this.#resting = [];
    }
    // Before the urgent lanes. Their steps run in any case, and could leave no time for this one.
    const at = this.#rotation.findIndex(this.#isReady);
    if (at >= 0 && this.#recoveryEndMs !== null) this.#awaitRecovery(this.#recoveryEndMs - nowMs);
    else if (at >= 0) {
      const state = this.#rotation.splice(at, 1)[0]!;
      this.#rotation.push(state);
      this.#serve(state);
    }
    for (const state of this.#urgent) if (state.waiters.length > 0) this.#serve(state);
  };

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
    state.resumeFitting();
    this.#scheduleTurn();
  }

  /** Ends a lane's turn: work beyond its budget becomes a pause. */
  #settle(state: LaneState): void {
    state.owedMs += state.pauseFactor * Math.max(0, state.spentMs - state.budgetMs);
    state.spentMs = state.reservedMs = 0;
    if (state.owedMs >= PAUSE_MS_MIN) {
      state.pausedUntilMs = this.#clock.nowMs() + Math.min(state.owedMs, PAUSE_MS_MAX);
      state.owedMs = 0;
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
