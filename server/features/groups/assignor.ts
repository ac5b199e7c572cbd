/**
 * Shares the partitions of topics among the members of a group. Members keep what they have, as far as the shares stay
 * even.
 *
 * @module
 */

/** A topic that members subscribe to. */
export interface SubscribedTopic {
  readonly id: string;
  readonly name: string;
  readonly partitions: number;
}

/** A partition, named by its topic's id and its index. A re-created topic has other partitions. */
export type PartitionId = string;

/** The name of a topic's partition. */
export function partitionId(topicId: string, index: number): PartitionId {
  return `${topicId}/${index}`;
}

/** The inverse of {@link partitionId}. */
export function parsePartitionId(partition: PartitionId): { topicId: string; index: number } {
  const [topicId, index] = partition.split("/") as [string, string];
  return { topicId, index: Number(index) };
}

/**
 * How to share:
 *
 * - `uniform`: each member gets as many partitions as the others, of all its topics together.
 * - `range`: the same for each topic by itself, so topics with equally many partitions are shared in the same way.
 */
export type Assignor = "uniform" | "range";
/** The first one is the default. */
export const ASSIGNORS: readonly Assignor[] = ["uniform", "range"];

/** A member that takes part. */
export interface Subscriber {
  readonly id: string;
  /** Members with the same topics should pass the same array: then they are handled together. */
  readonly topics: readonly SubscribedTopic[];
  /** What it has now. */
  readonly partitions: Iterable<PartitionId>;
}

/** Members with different topics are balanced again after others were, at most so often. */
const PASSES_MAX = 8;

/** Partitions that the same members can have. */
interface Pool {
  readonly members: readonly string[];
  readonly partitions: readonly PartitionId[];
  /** What each member has of them. */
  readonly shares: Map<string, PartitionId[]>;
}

/** Returns the partitions of each member. Every partition of their topics belongs to one of them. */
export function assignPartitions(
  subscribers: readonly Subscriber[],
  assignor: Assignor,
): Map<string, Set<PartitionId>> {
  // The order decides who gets more. It must not depend on who came first.
  const members = [...subscribers].sort((a, b) => a.id < b.id ? -1 : 1);
  const owners = new Map<PartitionId, string>();
  for (const { id, partitions } of members) {
    for (const partition of partitions) if (!owners.has(partition)) owners.set(partition, id);
  }
  const pools = poolsOf(members, assignor).map((pool) => withShares(pool, owners));
  const loads = new Map(members.map(({ id }) => [id, 0]));
  for (const { shares } of pools) {
    for (const [id, { length }] of shares) loads.set(id, loads.get(id)! + length);
  }
  const isEven = assignor === "range" || pools.length === 1;
  for (let pass = 0, isMoving = true; isMoving && pass < (isEven ? 1 : PASSES_MAX); pass++) {
    isMoving = false;
    for (const pool of pools) {
      const others = (id: string) =>
        assignor === "range" ? 0 : loads.get(id)! - pool.shares.get(id)!.length;
      const shares = shareOut(pool, quotasOf(pool, others));
      if (shares === null) continue;
      for (const [id, share] of shares) {
        loads.set(id, loads.get(id)! + share.length - pool.shares.get(id)!.length);
        pool.shares.set(id, share);
      }
      isMoving = true;
    }
  }
  const assignment = new Map(members.map(({ id }) => [id, new Set<PartitionId>()]));
  for (const { shares } of pools) {
    for (const [id, share] of shares) {
      for (const partition of share) assignment.get(id)!.add(partition);
    }
  }
  return assignment;
}

/** Puts topics with the same subscribers together. Those that few can have come first. */
function poolsOf(members: readonly Subscriber[], assignor: Assignor): Omit<Pool, "shares">[] {
  const groups = Map.groupBy(members, ({ topics }) => topics);
  const subscribed = new Map<string, { topic: SubscribedTopic; by: Subscriber[][] }>();
  for (const [topics, subscribers] of groups) {
    for (const topic of topics) {
      const known = subscribed.get(topic.id);
      if (known === undefined) subscribed.set(topic.id, { topic, by: [subscribers] });
      else known.by.push(subscribers);
    }
  }
  const numbers = new Map([...groups.values()].map((each, number) => [each, number]));
  const pools = new Map<string, { members: string[]; partitions: PartitionId[] }>();
  for (const { by, topic } of [...subscribed.values()].sort(byName)) {
    const key = assignor === "range" ? topic.id : by.map((each) => numbers.get(each)).join();
    const pool = pools.get(key) ??
      { members: by.flat().map(({ id }) => id).sort(), partitions: [] };
    for (let i = 0; i < topic.partitions; i++) pool.partitions.push(partitionId(topic.id, i));
    pools.set(key, pool);
  }
  return [...pools.values()].sort((a, b) => a.members.length - b.members.length);
}

function byName(a: { topic: SubscribedTopic }, b: { topic: SubscribedTopic }): number {
  return a.topic.name < b.topic.name ? -1 : 1;
}

function withShares(pool: Omit<Pool, "shares">, owners: ReadonlyMap<PartitionId, string>): Pool {
  const shares = new Map(pool.members.map((id) => [id, [] as PartitionId[]]));
  for (const partition of pool.partitions) {
    shares.get(owners.get(partition) ?? "")?.push(partition);
  }
  return { ...pool, shares };
}

/**
 * How many partitions of the pool each member should have. Like water, they go where least is. `others`: how many
 * partitions of other pools the member has.
 */
function quotasOf(
  { members, partitions, shares }: Pool,
  others: (id: string) => number,
): Map<string, number> {
  const sorted = [...members].sort((a, b) => others(a) - others(b));
  let level = others(sorted[0]!);
  let left = partitions.length;
  let count = 1;
  for (; count < sorted.length; count++) {
    const next = others(sorted[count]!);
    if ((next - level) * count > left) break;
    left -= (next - level) * count;
    level = next;
  }
  level += Math.floor(left / count);
  const quotas = new Map(members.map((id) => [id, 0]));
  const isAbove = (id: string) => shares.get(id)!.length > level - others(id);
  const filled = sorted.slice(0, count).sort();
  // What doesn't divide evenly stays with those who have it.
  const extra = new Set(
    [...filled.filter(isAbove), ...filled.filter((id) => !isAbove(id))].slice(0, left % count),
  );
  for (const id of filled) quotas.set(id, level - others(id) + (extra.has(id) ? 1 : 0));
  return quotas;
}

/** Gives each member its quota. Returns `null` if all have theirs. */
function shareOut(
  { members, partitions, shares }: Pool,
  quotas: ReadonlyMap<string, number>,
): Map<string, PartitionId[]> | null {
  if (members.every((id) => shares.get(id)!.length === quotas.get(id))) return null;
  const kept = new Map(members.map((id) => [id, shares.get(id)!.slice(0, quotas.get(id))]));
  const taken = new Set([...kept.values()].flat());
  const free = partitions.filter((partition) => !taken.has(partition));
  let next = 0;
  for (const [id, share] of kept) {
    const missing = quotas.get(id)! - share.length;
    share.push(...free.slice(next, next + missing));
    next += missing;
  }
  return kept;
}
