/**
 * Checks a topic that one producer fills with consecutive numbers, and one consumer reads.
 *
 * @module
 */

import type { Reporter } from "./findings.ts";

const KEYS = 100;
/** One of this many messages has a key of its own, so it must survive all compactions. */
const UNIQUE_KEY_INTERVAL = 10;
const ACKED = 1;
const FAILED = 2;
const CONSUMED = 4;

/** A message and its position. */
export interface Stored {
  readonly number: number;
  readonly partition: number;
  readonly offset: number;
}

/** Options of {@link TopicHistory}. */
export interface HistoryOptions {
  readonly isCompacted: boolean;
  readonly report: Reporter;
  /** Called at the first delivery of each message. */
  readonly onDelivery?: (delivery: { partition: string; sentMs: number }) => void;
}

/** Returns the key of a message. */
export function keyOf(number: number): number {
  return number % UNIQUE_KEY_INTERVAL === 0 ? number : number % KEYS;
}

/**
 * Owns the state of each message of a topic, in two numbers. The load's fixed rate bounds their
 * count.
 */
export class TopicHistory {
  readonly name: string;
  readonly isCompacted: boolean;
  /** The longest time from a send to its delivery. The reader resets it. */
  delayMsMax = 0;
  consumedCount = 0;
  readonly #report: Reporter;
  readonly #onDelivery: HistoryOptions["onDelivery"];
  readonly #sentMs: number[] = [];
  readonly #flags: number[] = [];
  /** The highest offset and number that were consumed in each partition. */
  readonly #ends: { offset: number; number: number }[] = [];
  /**
   * The messages that a consumer could not commit, and those of them that may be repeated once,
   * because a consumer has joined the group since.
   */
  readonly #uncommitted: Set<number> = new Set();
  #repeatable: Set<number> = new Set();

  constructor(name: string, { isCompacted, onDelivery, report }: HistoryOptions) {
    this.#onDelivery = onDelivery;
    this.name = name;
    this.isCompacted = isCompacted;
    this.#report = (kind, text, timeMs) => report(kind, `${name}: ${text}`, timeMs);
  }

  /**
   * Whether each send until this time has a result, and the consumer has those that were
   * acknowledged.
   */
  isDrained(untilMs = Infinity): boolean {
    const isLater = (number: number) => this.#sentMs[number]! > untilMs;
    return this.#flags.every((flags, number) => flags & (ACKED | FAILED) || isLater(number)) &&
      this.#unconsumed().every(isLater);
  }

  /** Returns the number of a new message. */
  send(): number {
    this.#flags.push(0);
    return this.#sentMs.push(Date.now()) - 1;
  }

  onAcked(number: number): void {
    this.#flags[number]! |= ACKED;
  }

  onFailed(number: number, reason: string): void {
    this.#flags[number]! |= FAILED;
    this.#report("failed send", reason);
  }

  onUncommitted(number: number): void {
    this.#uncommitted.add(number);
  }

  onJoined(): void {
    this.#repeatable = this.#repeatable.union(this.#uncommitted);
    this.#uncommitted.clear();
  }

  onConsumed({ number, offset, partition }: Stored): void {
    const text = `message ${number} at ${partition}/${offset}`;
    const sentMs = this.#sentMs[number];
    if (sentMs === undefined) return this.#report("wrong content", `nobody sent ${text}`);
    const end = this.#ends[partition] ?? { offset: -1, number: -1 };
    this.#ends[partition] = {
      offset: Math.max(end.offset, offset),
      number: Math.max(end.number, number),
    };
    if (this.#flags[number]! & CONSUMED) {
      if (offset <= end.offset && this.#repeatable.delete(number)) return;
      return this.#report(offset > end.offset ? "duplicate" : "redelivery", text);
    }
    this.#flags[number]! |= CONSUMED;
    this.consumedCount++;
    if (offset <= end.offset) {
      this.#report("wrong content", `${text} is delivered after offset ${end.offset}`);
    } else if (number < end.number) {
      this.#report("reorder", `${text} is stored after ${end.number}`);
    }
    // The first message waits for the clients to start.
    if (number === 0) return;
    this.delayMsMax = Math.max(this.delayMsMax, Date.now() - sentMs);
    this.#onDelivery?.({ partition: `${this.name}/${partition}`, sentMs });
  }

  /**
   * Reports the acknowledged messages that the log or the consumer lacks, in the phase of their
   * send.
   */
  checkEnd(log: readonly Stored[]): void {
    const stored = new Set(log.map(({ number }) => number));
    const lost = new Set(this.#missing((number) => stored.has(number)));
    for (const number of lost.union(new Set(this.#unconsumed()))) {
      const text = `message ${number} is not ${lost.has(number) ? "in the log" : "consumed"}`;
      this.#report(lost.has(number) ? "loss" : "skip", text, this.#sentMs[number]);
    }
    for (const [number, flags] of this.#flags.entries()) {
      if (flags & (ACKED | FAILED)) continue;
      this.#report("stall", `the send of ${number} has no result`, this.#sentMs[number]);
    }
  }

  #unconsumed(): number[] {
    return this.#missing((number) => (this.#flags[number]! & CONSUMED) !== 0);
  }

  /** In a compacted topic, a later message with the same key replaces a message. */
  #missing(has: (number: number) => boolean): number[] {
    const laterKeys = new Set<number>();
    const missing: number[] = [];
    for (let number = this.#flags.length - 1; number >= 0; number--) {
      const isReplaced = this.isCompacted && laterKeys.has(keyOf(number));
      if (has(number)) laterKeys.add(keyOf(number));
      else if (this.#flags[number]! & ACKED && !isReplaced) missing.push(number);
    }
    return missing.reverse();
  }
}
