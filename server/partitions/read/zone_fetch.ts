/**
 * Fetches of a consumer that names its zone (KIP-392; spec/DECISIONS.md, 105). A node in another zone sends the consumer to
 * a replica in that zone. There a follower serves it from its own disk (`follower_reads.ts`), and gets only offsets from
 * the leader.
 *
 * @module
 */

import { openSegmentOf, type PartitionInfo } from "../../metadata/mod.ts";
import { viewOf, visibleEndOffsetOf } from "../routing/watermarks.ts";
import { emptyFetchAt } from "./fetch.ts";
import type { FetchedMessages } from "./fetch_spec.ts";
import type { FollowedSegment } from "../routing/followed_segments.ts";
import type { Isolation } from "../routing/messages.ts";
import { findEndOffsets } from "./end_offsets.ts";
import type { Routes } from "../routing/routes.ts";

/** If a leader confirms no end for this long, consumers are told to look for the leader, milliseconds. */
export const UNCONFIRMED_MS_MAX = 3000;

/** What a {@link ZoneFetch} needs of its node. */
export interface ZoneFetchParts {
  readonly routes: Routes;
  /** Whether consumers may be sent to the node: it is connected, its disk works, and it doesn't stop. */
  readonly isAvailable: (node: number) => boolean;
}

/** The question to a leader where one partition ends. */
interface PendingWatermark {
  readonly leader: number;
  readonly followed: FollowedSegment;
  isConfirmed: boolean;
}

/**
 * One per fetch request.
 *
 * Most partitions of a request have nothing new. The follower says so without a call for each: it asks each leader once, while
 * the request waits. ⛔ An end is certain only after two responses, both requested after the fetch arrived: the leader's
 * ({@link isConfirmed}), and that to an `LeadershipCheck`, which shows that the segment is still open.
 */
export class ZoneFetch {
  /** Whether this node is in the consumer's zone. */
  readonly isLocal: boolean;
  readonly #parts: ZoneFetchParts;
  readonly #rack: string;
  readonly #mayRead: (partition: string) => boolean;
  readonly #asked: Map<string, PendingWatermark> = new Map();
  /** The entries of `#asked` that no call has named yet. */
  #unsent: [partition: string, PendingWatermark][] = [];
  readonly #calls: Set<Promise<void>> = new Set();
  /** When the last calls were sent, milliseconds. */
  #sentMs = 0;

  /** @param mayRead Other partitions are treated as unknown. Default: the consumer may read all. */
  constructor(
    parts: ZoneFetchParts,
    rack: string,
    mayRead: (partition: string) => boolean = () => true,
  ) {
    this.#parts = parts;
    this.#rack = rack;
    this.#mayRead = mayRead;
    this.isLocal = parts.routes.zones.zoneOf(parts.routes.nodeId) === rack;
  }

  /**
   * The node that the consumer should fetch the partition from; `null`: this one. ⛔ It is a replica of the open segment,
   * also for older offsets. The Java client refuses a node that metadata doesn't list as a replica, and asks again forever.
   */
  preferredReplica(partition: string): number | null {
    const { isAvailable, routes } = this.#parts;
    const known = this.#find(partition);
    if (known === undefined) return null;
    const { leader, replicas } = openSegmentOf(known);
    if (this.isLocal && replicas.includes(routes.nodeId)) return null;
    const nearby = replicas.filter((id) =>
      routes.zones.zoneOf(id) === this.#rack && isAvailable(id)
    );
    if (nearby.includes(leader)) return leader;
    if (nearby.length > 0) return nearby[known.index % nearby.length]!;
    // After a rollover the zone may have no replica. This node would only forward each fetch.
    return this.isLocal && isAvailable(leader) ? leader : null;
  }

  /**
   * Like `emptyFetchFrom()`, for a partition that this node follows. `"cutOff"`: its leader has not answered for a while.
   *
   * @param leaderEpoch The consumer's; -1: it knows none.
   */
  emptyFetchFrom(
    partition: string,
    { leaderEpoch, offset, ...isolation }: { offset: number; leaderEpoch: number } & Isolation,
  ): FetchedMessages | "cutOff" | null {
    const { routes } = this.#parts;
    const known = this.isLocal ? this.#find(partition) : undefined;
    if (known === undefined) return null;
    const { leader, number } = openSegmentOf(known);
    const isEpochKnown = leaderEpoch < 0 ||
      (leaderEpoch >= known.topicEpoch && leaderEpoch <= number);
    if (leader === routes.nodeId || !isEpochKnown) return null;
    const followed = routes.followed.of(known);
    const view = followed.extend(viewOf(routes, known));
    if (visibleEndOffsetOf(view, isolation) !== offset) return null;
    const isNetworkIsolated = followed.unconfirmedMs > UNCONFIRMED_MS_MAX;
    // A refused fetch doesn't wait for its call. With a call for each, a client's retries would take all call slots.
    const mayAsk = !isNetworkIsolated || followed.pendingCalls === 0;
    if (mayAsk && this.#asked.get(partition)?.followed !== followed) {
      const asked = { leader, followed, isConfirmed: false };
      this.#asked.set(partition, asked);
      this.#unsent.push([partition, asked]);
    }
    if (isNetworkIsolated) return "cutOff";
    return emptyFetchAt(routes, view, offset);
  }

  /** Asks the leaders about the partitions that {@link emptyFetchFrom} has answered for since the last call. */
  queryLeaders(): void {
    if (this.#unsent.length === 0) return;
    this.#sentMs = this.#parts.routes.nowMs();
    for (const asked of Map.groupBy(this.#unsent, ([, { leader }]) => leader).values()) {
      const call: Promise<void> = this.#ask(new Map(asked)).finally(() => this.#calls.delete(call));
      this.#calls.add(call);
    }
    this.#unsent = [];
  }

  /** Resolves when all leaders have answered, or `ageMsMax` after they were asked. */
  async awaitLeaders(ageMsMax: number): Promise<void> {
    const { routes } = this.#parts;
    const leftMs = this.#sentMs + ageMsMax - routes.nowMs();
    if (this.#calls.size === 0 || leftMs <= 0) return;
    const timeout = Promise.withResolvers<void>();
    const timer = routes.after(leftMs, timeout.resolve);
    await Promise.race([Promise.all(this.#calls), timeout.promise]);
    timer.cancel();
  }

  /** Whether the leader of that epoch has told its high watermark since the request arrived. */
  isConfirmed(partition: string, leaderEpoch: number): boolean {
    const asked = this.#asked.get(partition);
    return asked?.followed.number === leaderEpoch && asked.isConfirmed;
  }

  /** Counts the records of the response. */
  countSent(bytes: number): void {
    this.#parts.routes.zones.countSent(this.#rack, bytes);
  }

  #find(partition: string): PartitionInfo | undefined {
    return this.#mayRead(partition) ? this.#parts.routes.partitionNow(partition) : undefined;
  }

  /** One call to one leader. Never rejects. */
  async #ask(partitions: ReadonlyMap<string, PendingWatermark>): Promise<void> {
    const { routes } = this.#parts;
    for (const { followed } of partitions.values()) followed.pendingCalls++;
    const ends = await findEndOffsets(routes, partitions.keys());
    for (const [partition, asked] of partitions) {
      const { followed } = asked, told = ends.get(partition);
      followed.pendingCalls--;
      if (told?.segment === followed.number && told.mayBeEnd) {
        followed.onConfirmed({ highWatermark: told.next, transactions: told.transactions });
        asked.isConfirmed = true;
      } else followed.onUnconfirmed(routes.nowMs());
    }
  }
}
