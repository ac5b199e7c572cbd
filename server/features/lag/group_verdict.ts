/**
 * Decides whether a consumer group is stuck. This module is pure.
 *
 * A node sees only commits and membership, and two obvious signs are misleading. A recent commit
 * doesn't show progress, because Java's consumer keeps committing an unchanged offset. One
 * partition without progress doesn't show a stall, because clients work off a backlog one partition
 * at a time. So a partition counts as stalled only while its member advances in none of its
 * partitions.
 *
 * @module
 */

import type { GroupOffset, GroupReport } from "../../common/mod.ts";
import type { RebalanceEvent } from "../groups/mod.ts";

/** Minimum time without a commit that needs an explanation. Kafka Connect commits every 60 s. */
export const STUCK_MS = 75_000;
/** Java's consumer commits between polls. These are its default limits for one poll. */
const POLL = { records: 500, intervalMs: 300_000 };
/** A member that left after this time has exceeded that interval. Samples miss up to a minute. */
const EXPELLED_MS = POLL.intervalMs - 65_000;
/** A client is in a crash loop if it has restarted this often, within this time. */
export const CRASH_LOOP = { restarts: 3, msMin: 55_000, withinMs: 1_200_000 } as const;
/** Default ids of the clients that commit on a timer: librdkafka and ours. */
const TIMER_CLIENTS: readonly string[] = ["rdkafka", "walrus-client"];
/**
 * KafkaJS commits after a whole fetch. It heartbeats between messages, so it leaves if it hangs.
 */
const KAFKAJS_ASSIGNOR = "RoundRobinAssigner";
/** Maximum number of tracked partitions per group. */
const STALLS_MAX = 200;
/** The `member` of a stall whose partition has no owner. */
const NO_MEMBER = "";

/** A lagging partition whose owner commits nothing. Times are Unix times in milliseconds. */
export interface Stall extends Pick<GroupOffset, "committedOffset" | "partition" | "topic"> {
  readonly member: string | null;
  /** The first sample with this member. */
  readonly sinceMs: number;
  /** The first sample with any member, or none. */
  readonly firstMs: number;
  /** Sums of committed offsets, which reveal progress. */
  readonly ownerSum: number;
  readonly groupSum: number;
  /** How long the member may need for one batch. `null` if there is no limit. */
  readonly batchMs: number | null;
  /** How long the last member was seen. */
  readonly heldMs: number;
  /** The most restarts of one client since `firstMs`. */
  readonly restarts: number;
}

/** `silent` is a member that works on a long batch or hangs. The others are stuck. */
export type Verdict = "crashing" | "hung" | "expelled" | "silent";

/** What a verdict depends on. */
export interface Evidence {
  readonly stall: Stall;
  /** The current owner. */
  readonly member: string | null;
  /**
   * Age of the next message. A consumer can lag by a transaction marker for hours before it
   * arrives.
   */
  readonly lagMs: number | null;
  readonly nowMs: number;
}

/** Judges a partition whose next message is readable. The first row that applies decides. */
export function verdictOf({ lagMs, member, nowMs, stall }: Evidence): Verdict | null {
  const waitedSince = (atMs: number) => Math.min(nowMs - atMs, lagMs ?? Infinity);
  const ownedMs = member === stall.member ? waitedSince(stall.sinceMs) : 0;
  const stalledMs = waitedSince(stall.firstMs);
  const table: [Verdict, boolean][] = [
    ["hung", ownedMs >= Math.max(STUCK_MS, stall.batchMs ?? Infinity)],
    ["silent", ownedMs >= STUCK_MS],
    ["crashing", stall.restarts >= CRASH_LOOP.restarts && stalledMs >= CRASH_LOOP.msMin],
    ["expelled", member === null && Math.min(stall.heldMs, stalledMs) >= EXPELLED_MS],
  ];
  return table.find(([, applies]) => applies)?.[0] ?? null;
}

/** Returns a group's stalls after a new sample. `rebalances` are ordered newest first. */
export function stallsOf(
  report: GroupReport,
  { atMs, before, rebalances }: {
    atMs: number;
    before: readonly Stall[];
    rebalances: readonly RebalanceEvent[];
  },
): Stall[] {
  const recent = rebalances.filter((event) => atMs - event.atMs <= CRASH_LOOP.withinMs);
  if (report.lag === 0 || (report.members.length === 0 && recent.length === 0)) return [];
  const stallOf = stallFinder(report, before);
  const { byMember, groupSum } = totalsOf(report);
  return report.positions
    .filter((each) => each.member !== null || recent.length > 0)
    .filter((each) => each.lag === null ? stallOf(each) !== undefined : each.lag > 0)
    .sort((a, b) => (b.lag ?? 1) - (a.lag ?? 1)).slice(0, STALLS_MAX)
    .map((position) => {
      const { committedOffset, member, partition, topic } = position;
      const owner = byMember.get(member)!;
      const previous = stallOf(position);
      const firstMs = previous?.firstMs ?? atMs;
      const { batchMs, sinceMs } = previous?.member === member
        ? previous
        : { batchMs: batchMsOf(report, { lag: owner.lag, member }), sinceMs: atMs };
      const restarts = restartsOf(recent.filter((event) => event.atMs >= firstMs), report);
      return {
        topic,
        partition,
        committedOffset,
        member: member ?? NO_MEMBER,
        sinceMs,
        firstMs,
        ownerSum: owner.sum,
        groupSum,
        batchMs,
        heldMs: member === null ? previous?.heldMs ?? 0 : atMs - sinceMs,
        restarts: Math.max(0, ...restarts.values()),
      };
    });
}

/** Returns a function that finds a position's oldest stall, unless its owner has advanced since. */
export function stallFinder(
  report: GroupReport,
  stalls: readonly Stall[],
): (position: GroupOffset) => Stall | undefined {
  if (stalls.length === 0) return () => undefined;
  const keyOf = ({ committedOffset, partition, topic }: GroupOffset | Stall) =>
    `${topic} ${partition} ${committedOffset}`;
  const byKey = Map.groupBy(stalls.toSorted((a, b) => a.sinceMs - b.sinceMs), keyOf);
  const { byMember, groupSum } = totalsOf(report);
  return (position) => {
    const candidates = byKey.get(keyOf(position)) ?? [];
    const { sum } = byMember.get(position.member)!;
    return candidates.find((each) => each.member === position.member && each.ownerSum === sum) ??
      candidates.findLast((each) => each.groupSum === groupSum);
  };
}

/**
 * Counts the restarts of each client, which is identified by its client id and host. A restart is a
 * member that leaves or times out, followed by a join. Joins alone don't count, because several
 * members may have the same client id. A client is omitted unless it has more restarts than current
 * members, because a normal rolling deployment restarts each member once.
 */
export function restartsOf(
  rebalances: readonly RebalanceEvent[],
  { members }: Pick<GroupReport, "members">,
): Map<string, number> {
  if (rebalances.length === 0) return new Map();
  const clientOf = ({ clientId, host }: Pick<RebalanceEvent, "clientId" | "host">) =>
    `${clientId} at ${host}`;
  const byClient = Map.groupBy(rebalances, clientOf);
  const running = Map.groupBy(members, clientOf);
  const isRestart = ({ reason }: RebalanceEvent, i: number, events: RebalanceEvent[]) =>
    ["left", "sessionTimeout", "rebalanceTimeout"].includes(reason) &&
    events[i - 1]?.reason === "joined";
  const counts = [...byClient].map(([client, all]) =>
    [client, all.filter(isRestart).length] as const
  );
  return new Map(counts.filter(([client, count]) => count > (running.get(client)?.length ?? 0)));
}

function batchMsOf(
  { assignor, members }: GroupReport,
  { lag, member }: { lag: number; member: string | null },
): number | null {
  if (assignor === KAFKAJS_ASSIGNOR) return null;
  const clientId = members.find(({ id }) => id === member)?.clientId ?? "";
  return TIMER_CLIENTS.includes(clientId) ? 0 : POLL.intervalMs * Math.min(1, lag / POLL.records);
}

function totalsOf({ positions }: GroupReport) {
  const byMember = new Map<string | null, { lag: number; sum: number }>();
  let groupSum = 0;
  for (const { committedOffset, lag, member } of positions) {
    const totals = byMember.getOrInsert(member, { lag: 0, sum: 0 });
    totals.lag += lag ?? 0;
    totals.sum += committedOffset ?? 0;
    groupSum += committedOffset ?? 0;
  }
  return { byMember, groupSum };
}
