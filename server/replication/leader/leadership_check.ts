/**
 * The question that a leader asks before it says where a partition ends (spec/DECISIONS.md, 6).
 *
 * Others may have sealed its segment a moment ago, and acknowledged entries in the next one. No clock excludes that.
 * ⛔ So a leader says where its partition ends only after a Raft majority has answered a read index that was asked after
 * the client's question. Its metadata has every earlier seal then, and it looks again whether it still leads.
 *
 * @module
 */

import type { Clock, Timer } from "../../../world/mod.ts";

/** Those who wait for an answer look whether they still need it after so long, milliseconds. The time doubles. */
export const LEADERSHIP_POLL_MS_MIN = 10;
/** The longest time between two looks, milliseconds. */
export const LEADERSHIP_POLL_MS_MAX = 250;

/**
 * A question takes the processor time of several empty polls. So if {@link SHARED_BY_MIN} reads have shared a question, the
 * next question waits for so long, milliseconds. It is sent earlier when {@link SHARED_BY_ENOUGH} reads want it.
 */
const PAUSE_MS = 1;
const SHARED_BY_MIN = 4;
const SHARED_BY_ENOUGH = 24;

/** One question. It serves all partitions of this node, and all clients that have asked before it was sent. */
export interface LeadershipCheck {
  /** Whether this node's metadata has everything that was committed when the question was asked. */
  readonly isAnswered: boolean;
  /**
   * Resolves with `isAnswered`: when there is an answer, when none will come, or when `isWanted` returns false. That is
   * called now and then, with the question's age in milliseconds.
   */
  answer(isWanted: (ageMs: number) => boolean): Promise<boolean>;
}

/** What a node gets that is the only voter: nothing is decided without it. */
export const ANSWERED: LeadershipCheck = { isAnswered: true, answer: () => Promise.resolve(true) };

/** What the questions need. */
export interface LeadershipChecksParts {
  clock: Clock;
  /** Whether this node leads Raft and is its only voter. */
  isAlone: () => boolean;
  /** Resolves when this node has applied everything that was committed before the call. Rejects after some time. */
  readIndex: () => Promise<unknown>;
}

/** One per node. While a question is on its way, all who ask share the next one. */
export class LeadershipChecks {
  readonly #parts: LeadershipChecksParts;
  /** ⛔ It has not been sent yet. The answer to one that has may be older than a seal that the client knows of. */
  #next: PendingLeadershipCheck | null = null;
  #unanswered = 0;
  /** How many want the next question. */
  #askers = 0;
  #pause: Timer | null = null;

  constructor(parts: LeadershipChecksParts) {
    this.#parts = parts;
  }

  /** Returns a question that is sent after this call. */
  ask(): LeadershipCheck {
    const { clock, isAlone } = this.#parts;
    if (this.#next !== null) {
      if (++this.#askers === SHARED_BY_ENOUGH && this.#pause !== null) clock.soon(this.#endPause);
      return this.#next;
    }
    if (isAlone()) return ANSWERED;
    // The question before it may be lost, or the network slow: it doesn't wait for that one beyond its first look.
    const question: PendingLeadershipCheck = new PendingLeadershipCheck(
      clock,
      () => this.#send(question),
    );
    if (this.#unanswered === 0 && this.#pause === null) clock.soon(() => this.#send(question));
    this.#askers = 1;
    return this.#next = question;
  }

  #send(question: PendingLeadershipCheck | null): void {
    if (question === null || question !== this.#next) return;
    this.#next = null;
    this.#unanswered++;
    const isShared = this.#askers >= SHARED_BY_MIN;
    this.#askers = 0;
    const end = (isAnswered: boolean) => {
      this.#unanswered--;
      question.end(isAnswered);
      if (isShared && this.#askers < SHARED_BY_ENOUGH) {
        this.#pause ??= this.#parts.clock.after(PAUSE_MS, this.#endPause);
        return;
      }
      this.#send(this.#next);
    };
    this.#parts.readIndex().then(() => end(true), () => end(false));
  }

  readonly #endPause = (): void => {
    this.#pause?.cancel();
    this.#pause = null;
    this.#send(this.#next);
  };
}

class PendingLeadershipCheck implements LeadershipCheck {
  isAnswered = false;
  readonly #clock: Clock;
  readonly #onLook: () => void;
  #ageMs = 0;
  #look = Promise.withResolvers<void>();
  /** `null`: it has ended. */
  #timer: Timer | null = null;

  constructor(clock: Clock, onLook: () => void) {
    this.#clock = clock;
    this.#onLook = onLook;
    this.#lookAfter(LEADERSHIP_POLL_MS_MIN);
  }

  async answer(isWanted: (ageMs: number) => boolean): Promise<boolean> {
    while (this.#timer !== null && isWanted(this.#ageMs)) await this.#look.promise;
    return this.isAnswered;
  }

  end(isAnswered: boolean): void {
    this.isAnswered = isAnswered;
    this.#timer?.cancel();
    this.#timer = null;
    this.#look.resolve();
  }

  #lookAfter(delayMs: number): void {
    this.#timer = this.#clock.after(delayMs, () => {
      this.#ageMs += delayMs;
      this.#look.resolve();
      this.#look = Promise.withResolvers();
      this.#lookAfter(Math.min(this.#ageMs, LEADERSHIP_POLL_MS_MAX));
      this.#onLook();
    });
  }
}
