/**
 * Long poll, for all protocols: looks at partitions, and again when they have grown, until there is enough.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { Isolation } from "../routing/messages.ts";

/** Shortest pause between two looks that bring nothing new, milliseconds. It prevents a busy loop, whatever ends the waits. */
const PAUSE_MS = 10;

/** What a caller waits for: entries from `offset` on. */
export interface DataWaitTarget extends Isolation {
  readonly partition: string;
  readonly offset: number;
}

/** A wait for new entries. */
export interface DataWait {
  /** Resolves when one of the partitions has grown or changed, the time is up, or after `cancel`. Never rejects. */
  readonly done: Promise<void>;
  cancel(): void;
  /** When it is done: the client should get its answer after the next look, since it may want to ask for more. */
  readonly isLast?: boolean;
}

/** Options of `Broker.growth`. */
export interface DataWaitOptions {
  /** The client asks each node for the partitions that it leads, with one request: see `takeovers.ts`. */
  readonly followsLeaders?: boolean;
}

/** What one look has found. */
export interface Look {
  /** That is enough, or there is nothing to wait for. */
  readonly isSatisfied: boolean;
  /** There is something, and more is wanted. */
  readonly isSome: boolean;
  /** Where more would be. */
  readonly places: readonly DataWaitTarget[];
  /** Frees the memory of what was found, since there will be another look. */
  readonly release?: (() => void) | undefined;
}

/** How to wait. */
export interface PollOptions {
  readonly clock: Clock;
  /** Longest time for all waits, milliseconds. */
  readonly waitMs: number;
  /** Begins to wait, as `Broker.growth` does. */
  readonly growth: (places: readonly DataWaitTarget[], waitMs: number) => DataWait;
  /** Resolves when the wait is over. The caller may cancel it. */
  readonly wait: (growth: DataWait) => Promise<void>;
  /** Whether to wait no more. */
  readonly isOver: () => boolean;
}

/** Returns the last look. No memory is reserved during the waits. */
export async function longPoll<Found extends Look>(
  look: () => Promise<Found>,
  { clock, growth, isOver, wait, waitMs }: PollOptions,
): Promise<Found> {
  let deadlineMs = clock.nowMs() + waitMs;
  /** When the first entries were found. */
  let foundMs = Infinity;
  for (let rounds = 0;; rounds++) {
    const found = await look();
    const nowMs = clock.nowMs();
    if (found.isSatisfied || nowMs >= deadlineMs || isOver()) return found;
    found.release?.();
    // A wait may end without new entries, for instance when a leader changes.
    if (found.isSome || rounds > 0) {
      // ⛔ Each look reads everything again. So the pauses double: there are a few, and not a hundred in a second.
      if (found.isSome) foundMs = Math.min(foundMs, nowMs);
      const pauseMs = Math.max(PAUSE_MS, nowMs - foundMs);
      await wait(pause(clock, Math.min(deadlineMs - nowMs, pauseMs)));
    }
    const next = growth(found.places, Math.max(0, deadlineMs - clock.nowMs()));
    await wait(next);
    if (next.isLast) deadlineMs = -Infinity;
  }
}

/** The same wait, which also ends when one of the promises resolves. */
export function orArrival(growth: DataWait, arrivals: Iterable<Promise<void>>): DataWait {
  for (const arrival of arrivals) arrival.then(() => growth.cancel());
  return growth;
}

/** A wait for nothing but the time. */
function pause(clock: Clock, ms: number): DataWait {
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const timer = clock.after(ms, resolve);
  const cancel = () => {
    timer.cancel();
    resolve();
  };
  return { done, cancel };
}
