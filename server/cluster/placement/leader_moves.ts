/**
 * Chooses the partitions that a node gives to others, because it leads more than its share. Pure.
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
 * A node leads clearly too many partitions if it leads more than its share by this part of it, and by more than one. The
 * leaders of topics with one partition change with each segment, so smaller differences come and go. As in Kafka.
 */
const EXCESS_MAX = 0.1;

/** Whether the node leads clearly more than its share of all partitions. `available`: the nodes that share them. */
export function isOverloadedLeader(
  node: number,
  { available, leads }: { available: readonly number[]; leads: LeaderCounts },
): boolean {
  return leads.of(node) > (1 + EXCESS_MAX) * shareOf(leads, available) + 1;
}

/** What a plan is made for. */
export interface LeaderMovesParts {
  /** The node that gives partitions away. */
  node: number;
  /** The nodes that may get new segments, this one included. */
  available: readonly number[];
  /** Those of them that share the partitions, this one included. Default: all. */
  leaders?: readonly number[];
  /** How many partitions of all topics each node leads. */
  leads: LeaderCounts;
  /** Whether it gives away what it leads too many of in all topics together. Otherwise only what it does in one topic. */
  isOfAllTopics: boolean;
  /** How many partitions it gives away at most. */
  movesMax: number;
}

/** How many partitions each node leads after the moves so far. */
interface Planned {
  counts: LeaderCounts;
  /** Whether this node has given away some of these. */
  hasTransferred: boolean;
}

/**
 * A plan for one moment. Ask it for each partition that the node leads.
 *
 * All nodes plan at the same time, by metadata that may be a little old. If each of them gave partitions to the node that
 * leads the fewest, that one would soon lead too many. So only the node that leads the most gives some away, down to its
 * share. The next one has its turn when metadata shows that.
 */
export class LeaderMoves {
  readonly #parts: LeaderMovesParts;
  readonly #leaders: readonly number[];
  readonly #others: readonly number[];
  readonly #all: Planned;
  /** Topics with a move. */
  readonly #topics: Map<TopicInfo, Planned> = new Map();
  #left: number;
  #isWithinTopics = false;
  /** What it gives away, to which node, and the segment that is sealed for that. */
  readonly #given: { partition: PartitionInfo; segment: number; next: number }[] = [];

  constructor(parts: LeaderMovesParts) {
    this.#parts = parts;
    this.#leaders = parts.leaders ?? parts.available;
    this.#others = this.#leaders.filter((id) => id !== parts.node).sort((a, b) => a - b);
    this.#all = { counts: parts.leads.copy(), hasTransferred: false };
    this.#left = parts.movesMax;
  }

  /** Whether a topic had too many of its partitions on this node. */
  get isWithinTopics(): boolean {
    return this.#isWithinTopics;
  }

  /**
   * Whether others have taken over most of what one node got. ⛔ Not all moves need be undone: the Raft leader may reach one
   * node that got some, and not the other. And what it takes over goes to any node, not only back to this one.
   */
  get wereUndone(): boolean {
    return this.#parts.available.some((node) => {
      if (node === this.#parts.node) return false;
      const given = this.#given.filter(({ next }) => next === node);
      const lost = given.filter(({ partition, segment }) => {
        const { leader, number } = openSegmentOf(partition);
        return leader !== node && number > segment + 1;
      });
      return 2 * lost.length > given.length;
    });
  }

  /** The node that is to lead the partition instead of this one; `null`: the partition stays. */
  nextLeaderOf(partition: PartitionInfo): number | null {
    const { topic } = partition;
    const { isOfAllTopics, node } = this.#parts;
    // The leader of an internal topic coordinates consumer groups.
    if (this.#left === 0 || isInternal(topic.name)) return null;
    if (partition.assigned !== undefined) return this.#returned(partition, partition.assigned);
    if (topic.partitions.length === 1 && !isOfAllTopics) return null;
    const ofTopic = this.#topics.get(topic) ?? { counts: topic.leads, hasTransferred: false };
    let next = this.#receiver(ofTopic, () => true);
    if (next !== null) {
      this.#isWithinTopics = true;
      ofTopic.hasTransferred = true;
    } else if (isOfAllTopics) {
      const share = shareOf(this.#all.counts, this.#leaders);
      // The topic must not be spread less evenly than before.
      const hasFewer = (id: number) => ofTopic.counts.of(id) < ofTopic.counts.of(node);
      next = this.#receiver(this.#all, (id) => this.#all.counts.of(id) < share && hasFewer(id));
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
    return this.#give(partition, next);
  }

  /** A partition returns to the nodes that a client has assigned to it, when they are available again. */
  #returned(partition: PartitionInfo, assigned: readonly number[]): number | null {
    const { leader, replicas } = openSegmentOf(partition);
    const wanted = assigned.filter((id) => this.#parts.available.includes(id));
    const [first = leader] = wanted;
    const isThere = first === leader && wanted.every((id) => replicas.includes(id));
    return isThere ? null : this.#give(partition, first);
  }

  #give(partition: PartitionInfo, next: number): number {
    this.#left--;
    this.#given.push({ partition, segment: openSegmentOf(partition).number, next });
    return next;
  }

  /** The node that leads the fewest of these partitions, if it and this one are more even after a move. */
  #receiver(
    { counts, hasTransferred }: Planned,
    isAllowed: (id: number) => boolean,
  ): number | null {
    const { node } = this.#parts;
    const count = counts.of(node);
    const leadsMost = this.#others.every((id) =>
      counts.of(id) < count || (counts.of(id) === count && id > node)
    );
    if (!leadsMost && !(hasTransferred && count - 1 >= shareOf(counts, this.#leaders))) return null;
    const order = (a: number, b: number) =>
      counts.of(a) - counts.of(b) || this.#all.counts.of(a) - this.#all.counts.of(b);
    return this.#others.filter((id) => count - counts.of(id) > 1 && isAllowed(id)).sort(order)[0] ??
      null;
  }
}

function shareOf(counts: LeaderCounts, available: readonly number[]): number {
  return available.reduce((sum, id) => sum + counts.of(id), 0) / available.length;
}
