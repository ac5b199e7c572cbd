/**
 * Explains a group's lag, for the CLI and the console. This module is pure.
 *
 * @module
 */

import { counted, durationText } from "../../world/units.ts";
import type { InspectedGroup, InspectedOffset, SampledGroup } from "./group_inspector.ts";
import type { Trend } from "./sampled_series.ts";
import { OLD_TRANSACTION_MS } from "./transactions_report.ts";

/** Time without progress after which a consumer is stuck, in milliseconds. Kafka Connect commits only every 60 s. */
export const STUCK_MS = 75_000;
/** The samples in which a lag must grow. Each is compared with the one a minute earlier, which spans a commit. */
const GROWTH = { seconds: 180, samplesMin: 4 };
/** A group is unstable if it lost the same client this often within this time. */
const UNSTABLE = { count: 3, withinMs: 1_200_000 };
/** Maximum number of partitions to name for each kind of cause. */
const PARTITIONS_MAX = 3;

/** The kinds of causes. */
export const LAG_CAUSES = [
  "stuckConsumer",
  "openTransaction",
  "noLeader",
  "noMembers",
  "frequentRebalances",
  "noCommit",
] as const;

/** One reason for a group's lag. */
export interface LagCause {
  kind: typeof LAG_CAUSES[number];
  severity: "warning" | "note";
  text: string;
  /** The message at which the group waits. */
  position: { topic: string; partition: number; offset: number } | null;
}

/** Returns the causes of a group's lag. ⛔ Filter the group by the caller's ACLs first, because the texts name topics. */
export function lagCausesOf(group: InspectedGroup): LagCause[] {
  const causes = [
    ...stuckConsumers(group),
    ...openTransactions(group),
    ...missingLeaders(group),
    ...missingMembers(group),
    ...frequentRebalances(group),
    ...missingCommits(group),
  ];
  return causes.sort((a, b) => Number(a.severity === "note") - Number(b.severity === "note"));
}

/** Returns the largest known age of an unconsumed message, in milliseconds. */
export function lagMsOf(positions: SampledGroup["positions"]): number | null {
  const ages = positions.flatMap(({ lag, lagMs }) => lag ? lagMs ?? [] : []);
  return ages.length > 0 || positions.every(({ lag }) => lag === 0) ? Math.max(0, ...ages) : null;
}

/** Judges a group for a list. It falls behind if its lag is old, and has grown steadily for two minutes. */
export function lagProblemOf(
  { lag, members, positions }: SampledGroup,
  { secondsAgo, values }: Trend,
): "fallingBehind" | "stuck" | null {
  if (positions.some(isStuck)) return "stuck";
  const recent = values.filter((_, i) => secondsAgo[i]! <= GROWTH.seconds);
  const isGrowing = recent.length >= GROWTH.samplesMin && (lag ?? 0) > recent[0]! &&
    recent.every((value, i) => i < 2 || value > recent[i - 2]!);
  const isOld = (lagMsOf(positions) ?? 0) >= STUCK_MS;
  return members.length > 0 && isOld && isGrowing ? "fallingBehind" : null;
}

/** The message must be old, too. An idle consumer can lag by a transaction marker for hours before it arrives. */
function isStuck({ blockedMs, lagMs, nextOffset, stalledMs }: Partial<InspectedOffset>): boolean {
  return nextOffset !== null && blockedMs === null &&
    Math.min(stalledMs ?? 0, lagMs ?? Infinity) >= STUCK_MS;
}

function stuckConsumers({ members, positions }: InspectedGroup): LagCause[] {
  const stuck = positions.filter(isStuck);
  const textOf = (row: InspectedOffset) => {
    const { clientId, host } = members.find(({ id }) => id === row.member)!;
    const who = `Consumer ${clientId} at ${host}`;
    const time = durationText(row.stalledMs!);
    return row.committedOffset === null
      ? `${who} has committed nothing in ${
        nameOf(row)
      } for ${time}. It is stuck, doesn't commit, or started at the end.`
      : `${who} is stuck at offset ${row.nextOffset} of ${nameOf(row)}: ` +
        `its committed offset hasn't moved for ${time}. Check its log. Restart it, or skip the message.`;
  };
  const { note = [], warning = [] } = Object.groupBy(
    stuck,
    (row) => row.committedOffset === null ? "note" : "warning",
  );
  return [
    ...largestOf(warning, { kind: "stuckConsumer", severity: "warning", textOf }),
    ...largestOf(note, { kind: "noCommit", severity: "note", textOf }),
  ];
}

function openTransactions({ positions }: InspectedGroup): LagCause[] {
  const blocked = positions.filter(({ blockedMs }) => (blockedMs ?? 0) >= OLD_TRANSACTION_MS);
  const textOf = (row: InspectedOffset) =>
    `A transaction has been open for ${
      durationText(row.blockedMs!)
    } at offset ${row.nextOffset} of ${nameOf(row)}. ` +
    "It blocks read_committed consumers until it ends.";
  return largestOf(blocked, { kind: "openTransaction", severity: "warning", textOf });
}

function missingLeaders({ positions }: InspectedGroup): LagCause[] {
  const unknown = positions.filter(({ endOffset }) => endOffset === null);
  const textOf = (row: InspectedOffset) =>
    `The leader of ${nameOf(row)} doesn't respond, so the lag is unknown.`;
  return largestOf(unknown, { kind: "noLeader", severity: "warning", textOf });
}

function missingMembers({ lag, members, type }: InspectedGroup): LagCause[] {
  if (members.length > 0 || lag === 0) return [];
  const text = type === null
    ? "The group has no members. Its clients commit offsets without joining. If the offsets don't move, check that they run."
    : "The group has no members, so nothing consumes its messages. Start its consumers, or check their logs.";
  return [{
    kind: "noMembers",
    severity: type === null ? "note" : "warning",
    text,
    position: null,
  }];
}

function frequentRebalances({ nowMs, rebalances }: InspectedGroup): LagCause[] {
  const recent = rebalances.filter(({ atMs }) => nowMs - atMs <= UNSTABLE.withinMs);
  const byClient = Map.groupBy(recent, ({ clientId, host }) => `${clientId} at ${host}`);
  return [...byClient].flatMap(([client, events]): LagCause[] => {
    // Consumers may share a client id. Count only a loss that is followed by a join, so that one restart counts once.
    const { length } = events.filter(({ reason }, i) =>
      ["left", "sessionTimeout", "rebalanceTimeout"].includes(reason) &&
      events[i - 1]?.reason === "joined"
    );
    const text =
      `Consumer ${client} has left and joined ${length} times in ${
        durationText(UNSTABLE.withinMs)
      }. ` +
      "Check whether it crashes, or exceeds max.poll.interval.ms.";
    return length < UNSTABLE.count
      ? []
      : [{ kind: "frequentRebalances", severity: "warning", text, position: null }];
  });
}

function missingCommits({ positions }: InspectedGroup): LagCause[] {
  const rows = positions.filter(({ committedOffset, lag }) => committedOffset === null && lag);
  if (rows.length === 0) return [];
  const messages = counted(rows.reduce((sum, { lag }) => sum + lag!, 0), "message");
  const text =
    `The lag includes ${messages} in ${
      counted(rows.length, "partition")
    } without a committed offset. ` +
    "A consumer with auto.offset.reset=latest skips them.";
  return [{ kind: "noCommit", severity: "note", text, position: null }];
}

function largestOf(
  rows: readonly InspectedOffset[],
  { textOf, ...cause }: Pick<LagCause, "kind" | "severity"> & {
    textOf: (row: InspectedOffset) => string;
  },
): LagCause[] {
  const omitted = rows.length - PARTITIONS_MAX;
  return rows.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0)).slice(0, PARTITIONS_MAX).map(
    (row, i) => {
      const { nextOffset: offset, partition, topic } = row;
      const more = omitted > 0 && i === PARTITIONS_MAX - 1
        ? ` The same applies to ${counted(omitted, "more partition")}.`
        : "";
      return {
        ...cause,
        text: textOf(row) + more,
        position: offset === null ? null : { topic, partition, offset },
      };
    },
  );
}

function nameOf({ partition, topic }: InspectedOffset): string {
  return `${topic}/${partition}`;
}
