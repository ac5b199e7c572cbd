/**
 * Assigns the partitions of topics to the members of a group.
 *
 * @module
 */

/** A topic that members subscribe to. */
export interface SubscribedTopic {
  readonly id: string;
  readonly name: string;
  readonly partitions: number;
}

/**
 * Identifies a partition by topic id and index. The partitions of a re-created topic have different
 * ids.
 */
export type PartitionId = string;

/** Returns the id of a topic's partition. */
export function partitionId(topicId: string, index: number): PartitionId {
  return `${topicId}/${index}`;
}

/** The inverse of {@link partitionId}. */
export function parsePartitionId(partition: PartitionId): { topicId: string; index: number } {
  const [topicId, index] = partition.split("/") as [string, string];
  return { topicId, index: Number(index) };
}

/**
 * The assignment strategy:
 *
 * - `uniform`: balances the total number of partitions per member, across all topics. Members keep
 *   their partitions as long as the assignment stays balanced.
 * - `range`: cuts each topic into ranges, so topics with the same partition count are
 *   co-partitioned.
 */
export type Assignor = "uniform" | "range";
/** The supported assignors. The first is the default. */
export const ASSIGNORS: readonly Assignor[] = ["uniform", "range"];

/** A group member, as input to the assignor. */
export interface Subscriber {
  readonly id: string;
  /** Set for a static member. Unlike `id`, it survives a restart. */
  readonly instanceId?: string | null;
  /**
   * Members with the same subscription should pass the same array, so that they are processed
   * together.
   */
  readonly topics: readonly SubscribedTopic[];
  /** The member's current assignment. */
  readonly partitions: Iterable<PartitionId>;
}

/** Maximum number of balancing passes when members have different subscriptions. */
const PASSES_MAX = 8;

/** A set of partitions that have the same subscribers. */
interface Pool {
  readonly members: readonly string[];
  readonly partitions: readonly PartitionId[];
  /** The partitions of this pool that are assigned to each member. */
  readonly assignments: Map<string, PartitionId[]>;
}

/**
 * Returns each member's assignment. Every partition of a subscribed topic is assigned to exactly
 * one member.
 */
export function assignPartitions(
  subscribers: readonly Subscriber[],
  assignor: Assignor,
): Map<string, Set<PartitionId>> {
  return assignor === "range" ? assignRanges(subscribers) : assignUniformly(subscribers);
}

/**
 * Ignores the current owners. They may differ between topics, which would split a join
 * (KAFKA-16944).
 */
function assignRanges(subscribers: readonly Subscriber[]): Map<string, Set<PartitionId>> {
  const keyOf = ({ id, instanceId }: Subscriber) => instanceId ?? id;
  const members = subscribers.toSorted((a, b) => keyOf(a) < keyOf(b) ? -1 : 1);
  const assignment = new Map(members.map(({ id }) => [id, new Set<PartitionId>()]));
  for (const { ids, topics } of topicsBySubscribers(members)) {
    for (const { id, partitions } of topics) {
      for (let next = 0, member = 0; next < partitions; member++) {
        const end = next + Math.ceil((partitions - next) / (ids.length - member));
        const assigned = assignment.get(ids[member]!)!;
        for (; next < end; next++) assigned.add(partitionId(id, next));
      }
    }
  }
  return assignment;
}

function assignUniformly(subscribers: readonly Subscriber[]): Map<string, Set<PartitionId>> {
  // The order decides which members get an extra partition. It must not depend on the join order.
  const members = [...subscribers].sort((a, b) => a.id < b.id ? -1 : 1);
  const owners = new Map<PartitionId, string>();
  for (const { id, partitions } of members) {
    for (const partition of partitions) owners.getOrInsert(partition, id);
  }
  const pools = poolsOf(members).map((pool) => withAssignments(pool, owners));
  const loads = new Map(members.map(({ id }) => [id, 0]));
  for (const { assignments } of pools) {
    for (const [id, { length }] of assignments) loads.set(id, loads.get(id)! + length);
  }
  const needsOnePass = pools.length === 1;
  for (let pass = 0, isMoving = true; isMoving && pass < (needsOnePass ? 1 : PASSES_MAX); pass++) {
    isMoving = false;
    for (const pool of pools) {
      const otherLoad = (id: string) => loads.get(id)! - pool.assignments.get(id)!.length;
      const assignments = rebalancePool(pool, quotasOf(pool, otherLoad));
      if (assignments === null) continue;
      for (const [id, assigned] of assignments) {
        loads.set(id, loads.get(id)! + assigned.length - pool.assignments.get(id)!.length);
        pool.assignments.set(id, assigned);
      }
      isMoving = true;
    }
  }
  const assignment = new Map(members.map(({ id }) => [id, new Set<PartitionId>()]));
  for (const { assignments } of pools) {
    for (const [id, assigned] of assignments) {
      for (const partition of assigned) assignment.get(id)!.add(partition);
    }
  }
  return assignment;
}

/** Pools with the fewest subscribers come first. */
function poolsOf(members: readonly Subscriber[]): Omit<Pool, "assignments">[] {
  return topicsBySubscribers(members).map(({ ids, topics }) => ({
    members: ids,
    partitions: topics.flatMap(({ id, partitions }) =>
      Array.from({ length: partitions }, (_, i) => partitionId(id, i))
    ),
  })).sort((a, b) => a.members.length - b.members.length);
}

/** Groups the topics that have the same subscribers. Their ids are in the order of `members`. */
function topicsBySubscribers(
  members: readonly Subscriber[],
): { ids: string[]; topics: SubscribedTopic[] }[] {
  const groups = Map.groupBy(members, ({ topics }) => topics);
  const subscribed = new Map<string, { topic: SubscribedTopic; by: Subscriber[][] }>();
  for (const [topics, subscribers] of groups) {
    for (const topic of topics) {
      subscribed.getOrInsert(topic.id, { topic, by: [] }).by.push(subscribers);
    }
  }
  const numbers = new Map([...groups.values()].map((each, number) => [each, number]));
  const ranks = new Map(members.map(({ id }, rank) => [id, rank]));
  const sorted = [...subscribed.values()].sort(byName);
  const shared = Map.groupBy(sorted, ({ by }) => by.map((each) => numbers.get(each)).join());
  return Array.from(shared.values(), (same) => ({
    ids: same[0]!.by.flat().map(({ id }) => id).sort((a, b) => ranks.get(a)! - ranks.get(b)!),
    topics: same.map(({ topic }) => topic),
  }));
}

function byName(a: { topic: SubscribedTopic }, b: { topic: SubscribedTopic }): number {
  return a.topic.name < b.topic.name ? -1 : 1;
}

function withAssignments(
  pool: Omit<Pool, "assignments">,
  owners: ReadonlyMap<PartitionId, string>,
): Pool {
  const assignments = new Map(pool.members.map((id) => [id, [] as PartitionId[]]));
  for (const partition of pool.partitions) {
    assignments.get(owners.get(partition) ?? "")?.push(partition);
  }
  return { ...pool, assignments };
}

/**
 * Returns how many partitions each member should get from a *pool*, which is a set of partitions
 * with the same subscribers. The least loaded members are filled up first. `otherLoad` returns the
 * number of partitions that a member has in other pools.
 *
 * For example, the pool has 5 partitions. Member A has 3 in other pools, and B has none. A then
 * gets 1 and B gets 4, so that both have 4 in total.
 */
function quotasOf(
  { members, partitions, assignments }: Pool,
  otherLoad: (id: string) => number,
): Map<string, number> {
  const sorted = [...members].sort((a, b) => otherLoad(a) - otherLoad(b));
  let level = otherLoad(sorted[0]!);
  let remaining = partitions.length;
  let count = 1;
  for (; count < sorted.length; count++) {
    const next = otherLoad(sorted[count]!);
    if ((next - level) * count > remaining) break;
    remaining -= (next - level) * count;
    level = next;
  }
  level += Math.floor(remaining / count);
  const quotas = new Map(members.map((id) => [id, 0]));
  const isAbove = (id: string) => assignments.get(id)!.length > level - otherLoad(id);
  const filled = sorted.slice(0, count).sort();
  // The remainder goes first to members that already own an extra partition.
  const extra = new Set(
    [...filled.filter(isAbove), ...filled.filter((id) => !isAbove(id))].slice(0, remaining % count),
  );
  for (const id of filled) quotas.set(id, level - otherLoad(id) + (extra.has(id) ? 1 : 0));
  return quotas;
}

/**
 * Reassigns partitions so that each member has its quota. Returns `null` if no change is needed.
 */
function rebalancePool(
  { members, partitions, assignments }: Pool,
  quotas: ReadonlyMap<string, number>,
): Map<string, PartitionId[]> | null {
  if (members.every((id) => assignments.get(id)!.length === quotas.get(id))) return null;
  const kept = new Map(members.map((id) => [id, assignments.get(id)!.slice(0, quotas.get(id))]));
  const taken = new Set([...kept.values()].flat());
  const free = partitions.filter((partition) => !taken.has(partition));
  let next = 0;
  for (const [id, assigned] of kept) {
    const missing = quotas.get(id)! - assigned.length;
    assigned.push(...free.slice(next, next + missing));
    next += missing;
  }
  return kept;
}
