/**
 * Tracks the high watermarks of open segments that other nodes lead, ahead of their replication
 * streams.
 *
 * A stream propagates the high watermark only with the next append or after a delay, which is too
 * slow for a tailing consumer. The node therefore also records the watermarks in read responses,
 * and reads its local replica up to them.
 *
 * @module
 */

import { BoundedMap } from "../../common/mod.ts";
import { openSegmentOf, type PartitionInfo } from "../../metadata/mod.ts";
import { lastStableOffsetOf, type PartitionView } from "./watermarks.ts";
import type { Watermarks } from "./messages.ts";

/** Maximum number of replicas whose lag is tracked. Evicting one only restarts its measurement. */
const LAGGING_REPLICAS_MAX = 10_000;

/** The follower-read state of one open segment. */
export class FollowedSegment {
  readonly number: number;
  /** Number of high watermark requests in flight to the leader. */
  pendingCalls = 0;
  /** Time at which `refreshWatermarks()` last succeeded, in milliseconds. */
  refreshedMs = -Infinity;
  /** Start time of the refresh in flight, in milliseconds, or `null`. */
  refreshingSinceMs: number | null = null;
  /** Times of the first and last failed request since the last confirmation, or `null`. */
  #failures: { firstMs: number; lastMs: number } | null = null;
  /** The high watermark and the transaction state must come from the same response. */
  #committed: Watermarks | null = null;

  constructor(number: number) {
    this.number = number;
  }

  /** The latest watermarks received from the leader, or `null`. */
  get committed(): Watermarks | null {
    return this.#committed;
  }

  /**
   * Duration of the current series of failed confirmations, in milliseconds. 0 after a single
   * failure.
   */
  get unconfirmedMs(): number {
    return this.#failures === null ? 0 : this.#failures.lastMs - this.#failures.firstMs;
  }

  /** Called when the leader reports its high watermark while it has a lease and an open writer. */
  onConfirmed(committed: Watermarks): void {
    this.#failures = null;
    this.learn(committed);
  }

  /** Called when the leader doesn't respond or can't confirm its high watermark. */
  onUnconfirmed(nowMs: number): void {
    this.#failures = { firstMs: this.#failures?.firstMs ?? nowMs, lastMs: nowMs };
  }

  /** Records watermarks from the segment's leader. Stale values are ignored. */
  learn({ highWatermark, transactions }: Watermarks): void {
    const reported = { highWatermark, transactions };
    if (this.#committed === null || !isBefore(reported, this.#committed)) {
      this.#committed = reported;
    }
  }

  /** Returns the view with the latest known watermarks. The local replica may lag behind them. */
  extend(view: PartitionView): PartitionView {
    const reported = this.#committed;
    return reported === null || isBefore(reported, view) ? view : { ...view, ...reported };
  }
}

/** Owns a node's follower-read state. */
export class FollowedSegments {
  readonly #byPartition: WeakMap<PartitionInfo, FollowedSegment> = new WeakMap();
  /**
   * For each lagging local replica, by log name: a committed offset that a read found missing in
   * it, and the time of that read.
   */
  readonly #lags = new BoundedMap<string, { offset: number; sinceMs: number }>(
    LAGGING_REPLICAS_MAX,
  );

  /**
   * Returns the object that holds the known watermarks of the partition's open segment. Get it
   * before calling the leader, and apply the response to that same object. The segment may be
   * sealed during the call, and its transaction state doesn't apply to the next one.
   */
  of(partition: PartitionInfo): FollowedSegment {
    const { number } = openSegmentOf(partition);
    const existing = this.#byPartition.get(partition);
    if (existing?.number === number) return existing;
    const followed = new FollowedSegment(number);
    this.#byPartition.set(partition, followed);
    return followed;
  }

  /**
   * Records that a local replica, which ends at `localEnd`, lacks a committed `offset`. Returns for
   * how long the replica has lagged, in milliseconds. The time restarts at 0 once the replica has
   * the offset that it lacked when the measurement began. Each segment's log is measured
   * separately.
   */
  lagMs(
    logName: string,
    { localEnd, nowMs, offset }: { offset: number; localEnd: number; nowMs: number },
  ): number {
    const lag = this.#lags.get(logName);
    if (lag !== undefined && Math.min(offset, localEnd) <= lag.offset) return nowMs - lag.sinceMs;
    this.#lags.renew(logName, { offset, sinceMs: nowMs });
    return 0;
  }
}

/** Orders watermarks. The last stable offset can advance while the high watermark is unchanged. */
function isBefore(a: Watermarks, b: Watermarks): boolean {
  return a.highWatermark === b.highWatermark
    ? lastStableOffsetOf(a) < lastStableOffsetOf(b)
    : a.highWatermark < b.highWatermark;
}
