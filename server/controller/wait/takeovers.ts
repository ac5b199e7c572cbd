/**
 * Shortens failover for Kafka clients. They send each request to the partition's leader, and back
 * off for 0.1 to 1 s after each response that doesn't name a usable leader.
 *
 * - Clients request metadata as soon as a connection breaks, just before the new leader is chosen.
 *   The response is therefore delayed until the failover completes.
 * - A consumer has one `Fetch` in flight per node, which waits 0.5 s by default. Until that fetch
 *   returns, the consumer can't add a partition that has moved to the node, and its metadata
 *   request is queued behind the fetch. All nodes therefore shorten their fetch waits for a short
 *   time after a failover.
 * - If one metadata response both names a new leader and omits the old leader from the broker list,
 *   librdkafka often ignores the new leader and retries only after a second. The old leader
 *   therefore stays in the list briefly.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { type Metadata, openSegmentOf } from "../../metadata/mod.ts";
import type { Peers } from "../../rpc/mod.ts";
import type { WatermarkWatcher } from "./watermark_watcher.ts";

/**
 * Maximum delay of metadata responses, in milliseconds. It is measured from the leader's
 * disconnect, not per request. A partition may stay leaderless, and the client's other requests are
 * queued behind its metadata request.
 */
export const FAILOVER_WAIT_MS_MAX = 500;
/**
 * Interval at which a delayed request checks whether the old leader has reconnected, in
 * milliseconds.
 */
const POLL_MS = 20;
/** Time for which a disconnected node stays in the broker list, in milliseconds. */
export const DELIST_DELAY_MS = 3000;

/** Dependencies of {@link Takeovers}. */
export interface TakeoversDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly metadata: Pick<Metadata, "changeOf" | "state">;
  readonly peers: Pick<Peers, "disconnectedSinceMs">;
  readonly watermarkWatcher: Pick<WatermarkWatcher, "shortenWaits">;
  /** Whether the node is unresponsive or has announced its shutdown. */
  readonly isLeaving: (node: number) => boolean;
}

/**
 * Tracks a node's view of ongoing failovers. The Kafka protocol consults it for metadata responses.
 */
export class Takeovers {
  readonly #deps: TakeoversDeps;
  /** Number of partitions that each node led at the last metadata change. */
  readonly #leads: Map<number, number> = new Map();

  constructor(deps: TakeoversDeps) {
    this.#deps = deps;
  }

  /**
   * If the partition's leader has just disconnected, waits up to {@link FAILOVER_WAIT_MS_MAX} for a
   * new leader.
   */
  async awaitNewLeader(partition: string): Promise<void> {
    const { clock, metadata, peers } = this.#deps;
    for (;;) {
      const info = metadata.state.partitions.get(partition);
      if (info === undefined) return;
      const { leader, replicas } = openSegmentOf(info);
      const leftMs = peers.disconnectedSinceMs(leader) + FAILOVER_WAIT_MS_MAX - clock.nowMs();
      // A partition with a single replica can't fail over.
      if (leftMs === Infinity || leftMs < 1 || replicas.length === 1) return;
      await metadata.changeOf(partition, Math.min(leftMs, POLL_MS));
    }
  }

  /** Whether a disconnected node should still appear in the broker list. */
  isListed(node: number): boolean {
    const { clock, peers } = this.#deps;
    const disconnectedMs = clock.nowMs() - peers.disconnectedSinceMs(node);
    return disconnectedMs >= 0 && disconnectedMs < DELIST_DELAY_MS;
  }

  /** Must be called after each metadata change. */
  changed(): void {
    const { watermarkWatcher, isLeaving, metadata: { state: { leads, nodes } } } = this.#deps;
    for (const id of nodes.keys()) {
      const previousCount = this.#leads.get(id) ?? 0;
      this.#leads.set(id, leads.of(id));
      if (leads.of(id) < previousCount && isLeaving(id)) watermarkWatcher.shortenWaits();
    }
  }
}
