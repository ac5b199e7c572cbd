/**
 * Decides which short-lived producers expire early, because a node's producer tables outgrow their
 * memory pool. An application with a new producer or idempotency key for each request would
 * otherwise exhaust the node's memory. Pure.
 *
 * @module
 */

import { Counts } from "../../common/mod.ts";
import { fairCap } from "../../quotas/mod.ts";
import type { ProducerPace } from "../segment/producer_pace.ts";
import { paceOf, RETRY_WINDOW_MS, type ShortLivedProducer } from "../segment/producer_table.ts";

/**
 * The part of the pool that short-lived producers may use for their full lifetime. The alert fires
 * above it, at 0.8.
 */
export const RETAINED_POOL_RATIO = 0.7;

/**
 * Producers don't expire within {@link RETRY_WINDOW_MS}, so they can outgrow the pool. Above this
 * multiple of it, new ones are slowed down (`producer_pace.ts`).
 */
export const POOL_RATIO_MAX = 4;
/** The reserve for slowed producers, as a part of that limit. */
const RESERVE_RATIO = 0.5;
/**
 * Above this multiple of its share, a user gets no new producer in any topic. One topic can't reach
 * it. Many can, because each may fill its own share before it is slowed.
 */
const REFUSED_RATIO = 1.65;

/** A user whose producers that may still retry exceed its share of the limit. */
export interface Overuse {
  readonly isRefused: boolean;
  /** For the topics that exceed their fair part of the user's share. Others aren't slowed. */
  readonly paces: ReadonlyMap<string, ProducerPace>;
}

/** Resolution of the histograms, in milliseconds. */
const BUCKET_MS = 1000;

/**
 * Histograms of the memory of short-lived producers by their last use. `ProducerBudget` fills one
 * per scan.
 */
export class EarlyExpiry {
  totalBytes = 0;
  /** For each user's tag, the bytes by the start of their bucket. */
  readonly #histograms: Map<number, Map<number, number>> = new Map();
  readonly #totals = new Counts<number>();
  /** For each user's tag, the bytes of the producers that may still retry, by topic. */
  readonly #recent: Map<number, Map<string, number>> = new Map();

  add(
    { lastSeenMs, memoryBytes, tag }: ShortLivedProducer,
    { nowMs, topic }: { nowMs: number; topic: string },
  ): void {
    if (lastSeenMs >= nowMs - RETRY_WINDOW_MS) {
      const topics = this.#recent.getOrInsertComputed(tag, () => new Map());
      topics.set(topic, (topics.get(topic) ?? 0) + memoryBytes);
    }
    const histogram = this.#histograms.getOrInsertComputed(tag, () => new Map());
    const startMs = BUCKET_MS * Math.floor(lastSeenMs / BUCKET_MS);
    histogram.set(startMs, (histogram.get(startMs) ?? 0) + memoryBytes);
    this.totalBytes += memoryBytes;
    this.#totals.add(tag, memoryBytes);
  }

  /**
   * Returns a cutoff time for each user whose short-lived producers use more than a fair share of
   * the memory for producer state (`poolBytes`). The map's keys are the numbers that identify the
   * users. That user's short-lived producers expire if they were last used before the cutoff.
   *
   * ⛔ A user within its fair share gets no cutoff. A retry by an expired producer is stored as a
   * duplicate, and one user's many producers must not cause that for another user.
   */
  cutoffs({ nowMs, poolBytes }: { nowMs: number; poolBytes: number }): Map<number, number> {
    const shareBytes = this.#shareOf(RETAINED_POOL_RATIO * poolBytes);
    const cutoffs = new Map<number, number>();
    for (const [tag, histogram] of this.#histograms) {
      if (this.#totals.of(tag) <= shareBytes) continue;
      cutoffs.set(tag, Math.min(oldestRetainedMs(histogram, shareBytes), nowMs - RETRY_WINDOW_MS));
    }
    return cutoffs;
  }

  /** Returns the users above their share of the limit, by tag. */
  overuse({ nowMs, poolBytes }: { nowMs: number; poolBytes: number }): Map<number, Overuse> {
    const shareBytes = this.#shareOf(POOL_RATIO_MAX * poolBytes);
    const overuse = new Map<number, Overuse>();
    for (const [tag, topics] of this.#recent) {
      const totalBytes = topics.values().reduce((sum, bytes) => sum + bytes, 0);
      if (totalBytes <= shareBytes) continue;
      const topicBytesMax = fairCap([...topics.values()], shareBytes);
      const paces = new Map<string, ProducerPace>();
      for (const [topic, bytes] of topics) {
        if (bytes > topicBytesMax) paces.set(topic, paceOf(RESERVE_RATIO * topicBytesMax, nowMs));
      }
      overuse.set(tag, { isRefused: totalBytes > REFUSED_RATIO * shareBytes, paces });
    }
    return overuse;
  }

  #shareOf(bytes: number): number {
    return fairCap([...this.#histograms.keys()].map((tag) => this.#totals.of(tag)), bytes);
  }
}

/**
 * Returns the start of the bucket in which the newest producers exceed `bytes`, or -Infinity if
 * they all fit.
 */
function oldestRetainedMs(histogram: ReadonlyMap<number, number>, bytes: number): number {
  for (const startMs of Float64Array.from(histogram.keys()).sort().reverse()) {
    bytes -= histogram.get(startMs)!;
    if (bytes < 0) return startMs;
  }
  return -Infinity;
}
