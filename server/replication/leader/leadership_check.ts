/**
 * The leadership check that a leader runs before it reports a high watermark
 * (docs/internals/architecture.md).
 *
 * Other nodes may have just sealed the leader's segment and acknowledged messages in the next
 * segment. No clock can rule that out. A leader therefore reports the high watermark only after a
 * Raft read index that started after the client's request arrived. After the read index, local
 * metadata includes every earlier seal, and the node checks again that it is still the leader.
 *
 * @module
 */

import { assert, type Clock, type Timer } from "../../../world/mod.ts";

/**
 * Initial interval at which waiters poll whether they still need the result, in milliseconds. It
 * doubles.
 */
export const LEADERSHIP_POLL_MS_MIN = 10;
/** Maximum poll interval, in milliseconds. */
export const LEADERSHIP_POLL_MS_MAX = 250;

/**
 * Pause between two leadership checks under load, in milliseconds, so that more reads share each
 * check. A check costs as much CPU as several fetches that return nothing. The pause applies if at
 * least {@link WAITERS_MIN} reads shared the last check, and ends early when {@link WAITERS_MAX}
 * reads are waiting.
 */
const DELAY_MS = 1;
const WAITERS_MIN = 4;
const WAITERS_MAX = 24;

/**
 * One leadership check. It covers all of the node's partitions, and all requests that arrived
 * before it was sent.
 */
export interface LeadershipCheck {
  /** Whether local metadata includes everything that was committed when the check was requested. */
  readonly isConfirmed: boolean;
  /**
   * Resolves with `isConfirmed` when the check succeeds or fails, or when `isWanted` returns false.
   * `isWanted` is polled with the check's age in milliseconds.
   */
  wait(isWanted: (ageMs: number) => boolean): Promise<boolean>;
}

/**
 * The check of a sole voter. It always succeeds, because nothing can be committed without that
 * node.
 */
export const CONFIRMED: LeadershipCheck = { isConfirmed: true, wait: () => Promise.resolve(true) };

/** Dependencies of {@link LeadershipChecks}. */
export interface LeadershipChecksDeps {
  clock: Clock;
  /** Whether this node is the Raft leader and the only voter. */
  isSoleVoter: () => boolean;
  /**
   * Resolves when this node has applied everything that was committed before the call. Rejects on
   * timeout.
   */
  readIndex: () => Promise<unknown>;
}

/**
 * Batches the node's leadership checks. Reads that arrive while a check is in flight share the next
 * one.
 */
export class LeadershipChecks {
  readonly #deps: LeadershipChecksDeps;
  /**
   * The next check, not yet sent. A check in flight could miss a seal that the client has already
   * observed.
   */
  #next: PendingLeadershipCheck | null = null;
  #inFlight = 0;
  /** Number of reads that wait for the next check. */
  #waiters = 0;
  #delay: Timer | null = null;

  constructor(deps: LeadershipChecksDeps) {
    this.#deps = deps;
  }

  /** Returns a check that will be sent after this call. */
  request(): LeadershipCheck {
    const { clock, isSoleVoter } = this.#deps;
    if (this.#next !== null) {
      assert(!this.#next.isSent, "a read joins only a leadership check that is sent after it");
      if (++this.#waiters === WAITERS_MAX && this.#delay !== null) clock.soon(this.#endDelay);
      return this.#next;
    }
    if (isSoleVoter()) return CONFIRMED;
    // The previous check may be lost or slow, so send this check no later than its first poll.
    const check: PendingLeadershipCheck = new PendingLeadershipCheck(
      clock,
      () => this.#send(check),
    );
    if (this.#inFlight === 0 && this.#delay === null) clock.soon(() => this.#send(check));
    this.#waiters = 1;
    this.#next = check;
    return check;
  }

  #send(check: PendingLeadershipCheck | null): void {
    if (check === null || check !== this.#next) return;
    this.#next = null;
    this.#inFlight++;
    const isShared = this.#waiters >= WAITERS_MIN;
    this.#waiters = 0;
    const end = (isConfirmed: boolean) => {
      this.#inFlight--;
      check.end(isConfirmed);
      if (isShared && this.#waiters < WAITERS_MAX) {
        this.#delay ??= this.#deps.clock.after(DELAY_MS, this.#endDelay);
        return;
      }
      this.#send(this.#next);
    };
    check.isSent = true;
    this.#deps.readIndex().then(() => end(true), () => end(false));
  }

  readonly #endDelay = (): void => {
    this.#delay?.cancel();
    this.#delay = null;
    this.#send(this.#next);
  };
}

class PendingLeadershipCheck implements LeadershipCheck {
  isConfirmed = false;
  isSent = false;
  readonly #clock: Clock;
  readonly #onPoll: () => void;
  #ageMs = 0;
  #poll = Promise.withResolvers<void>();
  /** `null` once the check has completed. */
  #timer: Timer | null = null;

  constructor(clock: Clock, onPoll: () => void) {
    this.#clock = clock;
    this.#onPoll = onPoll;
    this.#pollAfter(LEADERSHIP_POLL_MS_MIN);
  }

  async wait(isWanted: (ageMs: number) => boolean): Promise<boolean> {
    while (this.#timer !== null && isWanted(this.#ageMs)) await this.#poll.promise;
    return this.isConfirmed;
  }

  end(isConfirmed: boolean): void {
    this.isConfirmed = isConfirmed;
    this.#timer?.cancel();
    this.#timer = null;
    this.#poll.resolve();
  }

  #pollAfter(delayMs: number): void {
    this.#timer = this.#clock.after(delayMs, () => {
      this.#ageMs += delayMs;
      this.#poll.resolve();
      this.#poll = Promise.withResolvers();
      this.#pollAfter(Math.min(this.#ageMs, LEADERSHIP_POLL_MS_MAX));
      this.#onPoll();
    });
  }
}
