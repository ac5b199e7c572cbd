/**
 * Chooses the partitions whose leadership an overloaded node transfers. Pure.
 *
 * @module
 */

import {
  isInternal,
  type LeaderCounts,
  openSegmentOf,
  type PartitionInfo,
  type TopicInfo,
} from "../../metadata/mod.ts";

/**
 * Tolerated leader imbalance, as in Kafka. A node is overloaded if it exceeds the average by this
 * fraction plus one partition. A smaller difference does not justify moving clients.
 */
const EXCESS_MAX = 0.1;

/**
 * Whether the node exceeds the tolerated imbalance across all topics. The average is taken over
 * `available`.
 */
export function isOverloadedLeader(
  node: number,
  { available, leads }: { available: readonly number[]; leads: LeaderCounts },
): boolean {
  return leads.of(node) > (1 + EXCESS_MAX) * meanOf(leads, available) + 1;
}

/** The inputs of a {@link LeaderMoves} plan. */
export interface LeaderMovesDeps {
  /** The node that transfers leadership. */
  node: number;
  /** The nodes that accept new segments, including this one. */
  available: readonly number[];
  /** The available nodes that are eligible to lead, including this one. Default: all. */
  leaders?: readonly number[];
  /** Number of partitions of each advertised leader, across all topics. */
  leads: LeaderCounts;
  /**
   * Whether to also balance the totals across all topics. Otherwise each topic is balanced
   * separately.
   */
  isCrossTopic: boolean;
  /** Maximum number of transfers. */
  movesMax: number;
}

/** Leader counts after the transfers planned so far. */
interface PlannedCounts {
  counts: LeaderCounts;
  /** Whether the plan has already transferred one of these partitions. */
  hasTransferred: boolean;
}

/**
 * A plan of leadership transfers for one check. The caller queries it for each partition that the
 * node leads.
 *
 * All nodes plan concurrently, from slightly stale metadata. If they all transferred partitions to
 * the least loaded node, that node would become overloaded. Therefore only the most loaded node
 * transfers leadership, until it is down to the average. The next most loaded node starts its
 * transfers when metadata reflects the change.
 */
export class LeaderMoves {
  readonly #deps: LeaderMovesDeps;
  readonly #leaders: readonly number[];
  readonly #others: readonly number[];
  readonly #all: PlannedCounts;
  /** Planned counts of the topics that have a transfer. */
  readonly #topics: Map<TopicInfo, PlannedCounts> = new Map();
  #movesLeft: number;
  #isWithinTopics = false;
  /** The planned transfers: the partition, the segment that is sealed, and the new leader. */
  readonly #transfers: { partition: PartitionInfo; segment: number; next: number }[] = [];

  constructor(deps: LeaderMovesDeps) {
    this.#deps = deps;
    this.#leaders = deps.leaders ?? deps.available;
    this.#others = this.#leaders.filter((id) => id !== deps.node).sort((a, b) => a - b);
    this.#all = { counts: deps.leads.copy(), hasTransferred: false };
    this.#movesLeft = deps.movesMax;
  }

  /** Whether the plan corrects an imbalance within a topic. */
  get isWithinTopics(): boolean {
    return this.#isWithinTopics;
  }

  /**
   * Whether this plan's leadership transfers were undone: some target node no longer leads most of
   * the partitions that it was given, wherever they went. Each target is checked separately,
   * because the Raft leader may be unable to reach just one of them, and fail over only that one.
   */
  get wasReverted(): boolean {
    return this.#deps.available.some((node) => {
      if (node === this.#deps.node) return false;
      const transferred = this.#transfers.filter(({ next }) => next === node);
      const lost = transferred.filter(({ partition, segment }) => {
        const { leader, number } = openSegmentOf(partition);
        return (partition.advertisedLeader ?? leader) !== node && number > segment + 1;
      });
      return 2 * lost.length > transferred.length;
    });
  }

  /** Returns the partition's new leader, or `null` if leadership stays on this node. */
  nextLeaderOf(partition: PartitionInfo): number | null {
    const { advertisedLeader, topic } = partition;
    const { available, isCrossTopic, node } = this.#deps;
    // Do not move internal topics, because their leaders are group coordinators.
    if (this.#movesLeft === 0 || isInternal(topic.name)) return null;
    if (partition.assigned !== undefined) {
      return this.#returnToAssigned(partition, partition.assigned);
    }
    if (advertisedLeader !== undefined && available.includes(advertisedLeader)) {
      return this.#returnToAdvertised(partition, advertisedLeader);
    }
    if (topic.partitions.length === 1 && !isCrossTopic) return null;
    const ofTopic = this.#topics.get(topic) ?? { counts: topic.leads, hasTransferred: false };
    let next = this.#receiver(ofTopic, () => true);
    if (next !== null) {
      this.#isWithinTopics = true;
      ofTopic.hasTransferred = true;
    } else if (isCrossTopic) {
      const mean = meanOf(this.#all.counts, this.#leaders);
      // The transfer must not increase the imbalance within the topic.
      const hasFewer = (id: number) => ofTopic.counts.of(id) < ofTopic.counts.of(node);
      next = this.#receiver(this.#all, (id) => this.#all.counts.of(id) < mean && hasFewer(id));
      if (next !== null) this.#all.hasTransferred = true;
    }
    if (next === null) return null;
    if (!this.#topics.has(topic)) {
      ofTopic.counts = topic.leads.copy();
      this.#topics.set(topic, ofTopic);
    }
    for (const { counts } of [ofTopic, this.#all]) {
      counts.add(node, -1);
      counts.add(next, 1);
    }
    return this.#transfer(partition, next);
  }

  /** Moves a partition back to its explicitly assigned nodes when they are available again. */
  #returnToAssigned(partition: PartitionInfo, assigned: readonly number[]): number | null {
    const { leader, replicas } = openSegmentOf(partition);
    const wanted = assigned.filter((id) => this.#deps.available.includes(id));
    const [first = leader] = wanted;
    const isOnTarget = first === leader && wanted.every((id) => replicas.includes(id));
    return isOnTarget ? null : this.#transfer(partition, first);
  }

  /**
   * Decides whether to transfer a partition to its *advertised leader*: the node that Kafka clients
   * see as its leader while the real leadership rotates. Returns that node, or `null`. If the node
   * is eligible to lead, it gets the partition in two cases:
   *
   * - It is the most overloaded node. The partition counts toward its load, but it can pass on only
   *   partitions that it really leads.
   * - The topic has gained partitions, so its leadership no longer rotates.
   */
  #returnToAdvertised(partition: PartitionInfo, advertised: number): number | null {
    const { leads } = this.#deps;
    const available = this.#leaders;
    if (!available.includes(advertised)) return null;
    const mustReturn = partition.topic.partitions.length > 1 ||
      (this.#leadsMost(advertised, leads) && isOverloadedLeader(advertised, { available, leads }));
    return mustReturn ? this.#transfer(partition, advertised) : null;
  }

  /** Whether the node has the highest count. The lowest id wins a tie. */
  #leadsMost(node: number, counts: LeaderCounts): boolean {
    const count = counts.of(node);
    return this.#leaders.every((id) =>
      counts.of(id) < count || (counts.of(id) === count && id >= node)
    );
  }

  #transfer(partition: PartitionInfo, next: number): number {
    this.#movesLeft--;
    this.#transfers.push({ partition, segment: openSegmentOf(partition).number, next });
    return next;
  }

  /**
   * Returns the node that leads the fewest of these partitions, if a transfer to it reduces the
   * imbalance.
   */
  #receiver(
    { counts, hasTransferred }: PlannedCounts,
    isAllowed: (id: number) => boolean,
  ): number | null {
    const { node } = this.#deps;
    const count = counts.of(node);
    const leadsMost = this.#leadsMost(node, counts);
    if (!leadsMost && !(hasTransferred && count - 1 >= meanOf(counts, this.#leaders))) return null;
    const order = (a: number, b: number) =>
      counts.of(a) - counts.of(b) || this.#all.counts.of(a) - this.#all.counts.of(b);
    return this.#others.filter((id) => count - counts.of(id) > 1 && isAllowed(id)).sort(order)[0] ??
      null;
  }
}

function meanOf(counts: LeaderCounts, available: readonly number[]): number {
  return available.reduce((sum, id) => sum + counts.of(id), 0) / available.length;
}
