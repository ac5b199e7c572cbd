/**
 * The fast path of a fetch for partitions without new data. It reads nothing, and confirms all
 * their high watermarks with one leadership check.
 *
 * @module
 */

import {
  LEADERSHIP_POLL_MS_MAX,
  LEADERSHIP_POLL_MS_MIN,
  type LeadershipCheck,
} from "../../replication/mod.ts";
import type { Isolation } from "../routing/messages.ts";
import type { FetchedMessages } from "./fetch_spec.ts";
import type { ConsumerPosition, ReportedOffsets } from "./visible_batches.ts";
import type { ZoneFetch } from "./zone_fetch.ts";

/** The broker calls that {@link IdlePartitions} uses. */
export interface IdleReads {
  confirmLeadership(): LeadershipCheck;
  emptyFetchFrom(partition: string, offset: number, isolation: Isolation): FetchedMessages | null;
}

/** A partition that had no new data before leadership was confirmed. */
interface UnconfirmedEnd {
  readonly position: ConsumerPosition;
  readonly empty: FetchedMessages;
  readonly reported: ReportedOffsets;
  /** Whether this node serves the partition as a follower. */
  readonly isFollowed: boolean;
}

/**
 * Returns an empty result if this node leads the partition, and the consumer is at its end with the
 * current epoch.
 */
export function idleAtLeader(
  broker: Pick<IdleReads, "emptyFetchFrom">,
  position: ConsumerPosition,
): FetchedMessages | null {
  const { leaderEpoch, offset, partition } = position;
  const empty = broker.emptyFetchFrom(partition, offset, position);
  return leaderEpoch < 0 || leaderEpoch === empty?.leaderEpoch ? empty : null;
}

/** Owns the unconfirmed high watermarks of one fetch request. */
export class IdlePartitions {
  readonly #broker: IdleReads;
  readonly #zone: ZoneFetch | null;
  /** Covers all partitions and rounds. It usually completes during the long poll. */
  #check: LeadershipCheck | null = null;
  readonly #unconfirmed: UnconfirmedEnd[] = [];

  /** @param zone `null` if the client specified no rack. */
  constructor(broker: IdleReads, zone: ZoneFetch | null) {
    this.#broker = broker;
    this.#zone = zone;
  }

  get needsConfirmation(): boolean {
    return this.#unconfirmed.length > 0;
  }

  /**
   * Checks whether the partition is idle, which means that it has no new data for this consumer. If
   * so, writes its watermarks to `reported`. {@link confirm} may change them later.
   *
   * @returns `cutOff` if this node is a follower that has lost its leader.
   */
  probe(position: ConsumerPosition, reported: ReportedOffsets): "idle" | "needsRead" | "cutOff" {
    const { offset, partition } = position;
    if (this.#zone !== null && this.#zone.preferredReplica(partition) !== null) return "needsRead";
    const followed = this.#zone?.emptyFetchFrom(partition, position) ?? null;
    if (followed === "cutOff") return followed;
    const empty = followed ?? idleAtLeader(this.#broker, position);
    const isFollowed = followed !== null;
    if (empty === null) return "needsRead";
    reported.highWatermark = empty.highWatermark ?? offset;
    reported.lastStableOffset = Math.max(empty.lastStableOffset ?? offset, empty.startOffset ?? 0);
    reported.logStartOffset = empty.startOffset ?? -1;
    this.#check ??= this.#broker.confirmLeadership();
    if (!this.#check.isConfirmed || isFollowed) {
      this.#unconfirmed.push({ position, empty, reported, isFollowed });
    }
    return "idle";
  }

  /** Forgets the results of a round that is not sent. */
  clear(): void {
    this.#unconfirmed.length = 0;
  }

  /**
   * Confirms that the partitions found idle really have no new data, which requires a check that
   * their leaders are still current. It waits only briefly, especially if the response has records
   * (`hasData`), because Raft may have no leader. If a partition can't be confirmed, its high
   * watermark is reported one higher, so that the client doesn't conclude that it has reached the
   * end.
   */
  async confirm({ hasData }: { hasData: boolean }): Promise<void> {
    const ageMsMax = hasData ? LEADERSHIP_POLL_MS_MIN : LEADERSHIP_POLL_MS_MAX;
    const isConfirmed = await this.#check!.wait((ageMs) => ageMs < ageMsMax);
    if (this.#zone !== null) await this.#zone.awaitLeaders(ageMsMax);
    for (const unconfirmed of this.#unconfirmed) {
      const { position, reported } = unconfirmed;
      const current = isConfirmed ? this.#confirmedEnd(unconfirmed) : null;
      if (current === null) {
        reported.highWatermark++;
        if (!position.isUncommitted) reported.lastStableOffset = position.offset + 1;
      } else {
        // An open transaction holds the last stable offset, but the high watermark may have
        // advanced.
        reported.highWatermark = current.highWatermark ?? reported.highWatermark;
      }
    }
  }

  /**
   * Returns the current watermarks if the fetch offset is still the visible end of the partition,
   * or else `null`.
   */
  #confirmedEnd({ empty, isFollowed, position }: UnconfirmedEnd): FetchedMessages | null {
    const { offset, partition } = position;
    if (isFollowed && !this.#zone!.isConfirmed(partition, empty.segment!)) return null;
    const current = isFollowed
      ? this.#zone!.emptyFetchFrom(partition, { ...position, leaderEpoch: empty.leaderEpoch! })
      : this.#broker.emptyFetchFrom(partition, offset, position);
    return current !== "cutOff" && current?.segment === empty.segment ? current : null;
  }
}
