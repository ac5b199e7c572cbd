/**
 * Fetch from follower (KIP-392), for consumers that set `client.rack`. A node in another zone
 * redirects the consumer to a replica in the consumer's zone. That follower serves the records from
 * its own disk (`segment_reads.ts`), and requests only the watermarks from the leader.
 *
 * @module
 */

import { withLimit } from "../../common/mod.ts";
import { leaderEpochOf, openSegmentOf, type PartitionInfo } from "../../metadata/mod.ts";
import { viewOf, visibleEndOffsetOf } from "../routing/watermarks.ts";
import { emptyFetchAt } from "./fetch_partition.ts";
import type { FetchedMessages } from "./fetch_spec.ts";
import type { FollowedSegment } from "../routing/followed_segments.ts";
import type { Isolation } from "../routing/messages.ts";
import { findEndOffsets } from "./end_offsets.ts";
import type { Routes } from "../routing/routes.ts";

/**
 * Time without a confirmed high watermark after which consumers must rediscover the leader, in
 * milliseconds.
 */
export const UNCONFIRMED_MS_MAX = 3000;

/** Dependencies of {@link ZoneFetch}. */
export interface ZoneFetchDeps {
  readonly routes: Routes;
  /**
   * Whether consumers can be redirected to the node: it is connected, has a healthy disk and isn't
   * shutting down.
   */
  readonly isAvailable: (node: number) => boolean;
}

/** A pending request to a leader for one partition's high watermark. */
interface PendingWatermark {
  readonly leader: number;
  readonly followed: FollowedSegment;
  isConfirmed: boolean;
}

/**
 * The follower-side state of one fetch request.
 *
 * Most partitions in a request have no new data. The follower confirms this with one RPC per leader
 * while the request waits. An empty result needs two responses, both requested after the fetch
 * arrived: the leader's high watermark ({@link isConfirmed}), and a `LeadershipCheck`, which shows
 * that the segment is still open.
 */
export class ZoneFetch {
  /** Whether this node is in the consumer's zone. */
  readonly isLocal: boolean;
  readonly #deps: ZoneFetchDeps;
  readonly #rack: string;
  readonly #mayRead: (partition: string) => boolean;
  readonly #requested: Map<string, PendingWatermark> = new Map();
  /** The pending requests that have not been sent yet. */
  #unsent: [partition: string, PendingWatermark][] = [];
  readonly #calls: Set<Promise<void>> = new Set();
  /** Time at which the last RPCs were sent, in milliseconds. */
  #sentMs = 0;

  /**
   * @param mayRead Authorizes a partition. Unauthorized ones are treated as unknown. Default:
   * allows all.
   */
  constructor(
    deps: ZoneFetchDeps,
    rack: string,
    mayRead: (partition: string) => boolean = () => true,
  ) {
    this.#deps = deps;
    this.#rack = rack;
    this.#mayRead = mayRead;
    this.isLocal = deps.routes.zones.zoneOf(deps.routes.nodeId) === rack;
  }

  /**
   * Returns the node to which the consumer should be redirected (Kafka's preferred read replica),
   * or `null` for no redirect. It is always a replica of the open segment, even for older offsets,
   * because Kafka metadata lists only those. The Java client rejects any other node, and retries
   * forever.
   */
  preferredReplica(partition: string): number | null {
    const { isAvailable, routes } = this.#deps;
    const info = this.#find(partition);
    if (info === undefined) return null;
    const { leader, replicas } = openSegmentOf(info);
    if (this.isLocal && replicas.includes(routes.nodeId)) return null;
    const nearby = replicas.filter((id) =>
      routes.zones.zoneOf(id) === this.#rack && isAvailable(id)
    );
    if (nearby.includes(leader)) return leader;
    if (nearby.length > 0) return nearby[info.index % nearby.length]!;
    // After a segment roll the zone may have no replica. Redirect to the leader instead of
    // forwarding every fetch.
    return this.isLocal && isAvailable(leader) ? leader : null;
  }

  /**
   * Returns an empty result if this node follows the partition and the consumer is at its known
   * end, or else `null`. It is the follower's version of `emptyFetchFrom()`. Returns `"cutOff"` if
   * the leader has been unreachable for too long.
   *
   * @param leaderEpoch The consumer's leader epoch, or -1 if it has none.
   */
  emptyFetchFrom(
    partition: string,
    { leaderEpoch, offset, ...isolation }: { offset: number; leaderEpoch: number } & Isolation,
  ): FetchedMessages | "cutOff" | null {
    const { routes } = this.#deps;
    const info = this.isLocal ? this.#find(partition) : undefined;
    if (info === undefined) return null;
    const { leader } = openSegmentOf(info);
    const isEpochCurrent = leaderEpoch < 0 || leaderEpoch === leaderEpochOf(info);
    if (leader === routes.nodeId || !isEpochCurrent) return null;
    const followed = routes.followed.of(info);
    const view = followed.extend(viewOf(routes, info));
    if (visibleEndOffsetOf(view, isolation) !== offset) return null;
    const isNetworkIsolated = followed.unconfirmedMs > UNCONFIRMED_MS_MAX;
    // If the leader has been unreachable for long, this fetch fails at once, without waiting for
    // its RPC to the leader. So allow only one such RPC in flight. If each of the client's retries
    // sent another, they would pile up and use all RPC slots.
    const mayQuery = !isNetworkIsolated || followed.pendingCalls === 0;
    if (mayQuery && this.#requested.get(partition)?.followed !== followed) {
      const requested = { leader, followed, isConfirmed: false };
      this.#requested.set(partition, requested);
      this.#unsent.push([partition, requested]);
    }
    if (isNetworkIsolated) return "cutOff";
    return emptyFetchAt(routes, view, offset);
  }

  /**
   * Queries the leaders of the partitions that {@link emptyFetchFrom} has handled since the last
   * call.
   */
  queryLeaders(): void {
    if (this.#unsent.length === 0) return;
    this.#sentMs = this.#deps.routes.clock.nowMs();
    for (const requested of Map.groupBy(this.#unsent, ([, { leader }]) => leader).values()) {
      const call: Promise<void> = this.#query(new Map(requested)).finally(() =>
        this.#calls.delete(call)
      );
      this.#calls.add(call);
    }
    this.#unsent = [];
  }

  /** Resolves when all leaders have responded, or `ageMsMax` after the RPCs were sent. */
  async awaitLeaders(ageMsMax: number): Promise<void> {
    const { routes } = this.#deps;
    const leftMs = this.#sentMs + ageMsMax - routes.clock.nowMs();
    if (this.#calls.size === 0 || leftMs <= 0) return;
    await withLimit(routes.clock, leftMs, Promise.all(this.#calls));
  }

  /**
   * Whether the leader of that segment has confirmed its high watermark since the request arrived.
   */
  isConfirmed(partition: string, segment: number): boolean {
    const requested = this.#requested.get(partition);
    return requested?.followed.number === segment && requested.isConfirmed;
  }

  /** Returns the segment for which {@link isConfirmed} holds, if there is one. */
  confirmedSegmentOf(partition: string): number | undefined {
    const requested = this.#requested.get(partition);
    return requested?.isConfirmed ? requested.followed.number : undefined;
  }

  /** Adds the response's record bytes to the zone traffic metrics. */
  countSent(bytes: number): void {
    this.#deps.routes.zones.countSent(this.#rack, bytes);
  }

  #find(partition: string): PartitionInfo | undefined {
    return this.#mayRead(partition) ? this.#deps.routes.partitionNow(partition) : undefined;
  }

  /** Sends one RPC to one leader. Never rejects. */
  async #query(partitions: ReadonlyMap<string, PendingWatermark>): Promise<void> {
    const { routes } = this.#deps;
    for (const { followed } of partitions.values()) followed.pendingCalls++;
    const ends = await findEndOffsets(routes, partitions.keys());
    for (const [partition, requested] of partitions) {
      const { followed } = requested;
      const reported = ends.get(partition);
      followed.pendingCalls--;
      if (reported?.segment === followed.number && reported.isActiveLeader) {
        followed.onConfirmed({ highWatermark: reported.next, transactions: reported.transactions });
        requested.isConfirmed = true;
      } else followed.onUnconfirmed(routes.clock.nowMs());
    }
  }
}
