/**
 * Explains a group's lag, for the CLI and the console. This module is pure.
 *
 * @module
 */

import { asOneWord, suggestCommand } from "../../../world/mod.ts";
import { counted, durationText } from "../../../world/units.ts";
import type { InspectedGroup, InspectedOffset, SampledGroup } from "./group_inspector.ts";
import { CRASH_LOOP, restartsOf, STUCK_MS } from "./group_verdict.ts";
import type { Trend } from "../../common/mod.ts";
import { OLD_TRANSACTION_MS } from "../transactions/mod.ts";

/**
 * The samples in which a lag must grow. Each is compared with the one a minute earlier, which spans
 * a commit.
 */
const GROWTH = { seconds: 180, samplesMin: 4 };
/** Maximum number of partitions to name for each kind of cause. */
const PARTITIONS_MAX = 3;

/** The kinds of causes. */
export const LAG_CAUSES = [
  "stuckConsumer",
  "openTransaction",
  "heldOffsets",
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

/**
 * Returns the causes of a group's lag. ⛔ Filter the group by the caller's ACLs first, because the
 * texts name topics.
 */
export function lagCausesOf(group: InspectedGroup): LagCause[] {
  const causes = [
    ...heldOffsets(group),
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

/**
 * Judges a group for a list. It falls behind if its lag is old, and has grown steadily for two
 * minutes.
 */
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

function isStuck({ committedOffset, verdict }: Partial<InspectedOffset>): boolean {
  return !!verdict && verdict !== "silent" && committedOffset !== null;
}

function stuckConsumers(group: InspectedGroup): LagCause[] {
  const judged = group.positions.filter(({ verdict }) => verdict !== null);
  const textOf = (row: InspectedOffset) => stallText(group, row);
  const unclear = judged.filter((row) => !isStuck(row));
  return [
    ...largestOf(judged.filter(isStuck), { kind: "stuckConsumer", severity: "warning", textOf }),
    ...largestOf(unclear, { kind: "noCommit", severity: "note", textOf }),
  ];
}

function stallText({ group, members, positions }: InspectedGroup, row: InspectedOffset): string {
  const member = members.find(({ id }) => id === row.member);
  const who = member ? `Consumer ${asOneWord(member.clientId)} at ${member.host}` : "The group";
  const time = durationText(row.stalledMs!);
  if (!isStuck(row)) {
    const reasons = row.committedOffset === null
      ? "It is stuck, doesn't commit, or started at the end"
      : "It works on a long batch, or hangs";
    return `${who} has committed nothing in ${nameOf(row)} for ${time}. ${reasons}.`;
  }
  const symptom = row.verdict === "crashing" ? "restarts again and again, and has" : "has";
  // By default, librdkafka has already committed the message at which it hangs.
  const step = row.verdict === "crashing" ? "Check its log" : "Restart it, and check its log";
  // The faulty message may be a later one of its batch, or in another partition. Only the log
  // tells.
  const { length } = positions.filter((each) => each.member === row.member && isStuck(each));
  const message = `offset ${row.nextOffset} of ${nameOf(row)}`;
  const where = length === 1 ? `at ${message}` : `in one of ${length} partitions`;
  const other = length === 1
    ? ""
    : " (for another message, pass its partition, and its offset plus one)";
  return `${who} is stuck ${where}: ` +
    `it ${symptom} committed nothing for ${time}. ${step}. ` +
    "If a whole batch fails, a later message may be the cause: batches of one message find it " +
    "(maxMessages: 1, or max.poll.records=1). " +
    `Only if the log blames ${message} alone, stop the consumers and skip it${other}: ` +
    suggestCommand("walrus cli groups reset", [group, nameOf(row), {
      "--to": row.nextOffset! + 1,
    }]);
}

function openTransactions({ positions }: InspectedGroup): LagCause[] {
  const blocked = positions.filter(({ blockedMs }) => (blockedMs ?? 0) >= OLD_TRANSACTION_MS);
  const textOf = (row: InspectedOffset) => {
    const duration = durationText(row.blockedMs!);
    const partition = nameOf(row);
    return `A transaction has been open for ${duration} at offset ${row.nextOffset} of ${partition}. ` +
      "It blocks read_committed consumers until it ends.";
  };
  return largestOf(blocked, { kind: "openTransaction", severity: "warning", textOf });
}

function heldOffsets({ heldBy }: InspectedGroup): LagCause[] {
  if (heldBy === undefined) return [];
  const { openMs, timeoutMs, transactionalId: id } = heldBy;
  const subject = id === null ? "A transaction" : `Transaction ${asOneWord(id)}`;
  const abort = suggestCommand("walrus cli transactions", id === null ? ["list"] : ["abort", id]);
  const text =
    `${subject} has been open for ${durationText(openMs)}, and holds offsets of this group. ` +
    `Other consumers can't start until it ends. It times out after ${durationText(timeoutMs)}. ` +
    `If its producer is down, abort it: ${abort}`;
  return [{ kind: "heldOffsets", severity: "warning", text, position: null }];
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

function frequentRebalances({ members, nowMs, rebalances }: InspectedGroup): LagCause[] {
  const { restarts, withinMs } = CRASH_LOOP;
  const recent = rebalances.filter(({ atMs }) => nowMs - atMs <= withinMs);
  const looping = [...restartsOf(recent, { members })].filter(([, count]) => count >= restarts);
  return looping.map(([client, count]) => {
    const text = `Consumer ${client} has left and joined ${count} times in ` +
      `${durationText(withinMs)}. Check whether it crashes, or exceeds max.poll.interval.ms.`;
    return { kind: "frequentRebalances", severity: "warning", text, position: null };
  });
}

function missingCommits({ positions }: InspectedGroup): LagCause[] {
  const rows = positions.filter(({ committedOffset, lag }) => committedOffset === null && lag);
  if (rows.length === 0) return [];
  const messages = counted(rows.reduce((sum, { lag }) => sum + lag!, 0), "message");
  const partitions = counted(rows.length, "partition");
  const text = `The lag includes ${messages} in ${partitions} without a committed offset. ` +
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
        ? `As in ${counted(omitted, "more partition")}: `
        : "";
      return {
        ...cause,
        text: more + textOf(row),
        position: offset === null ? null : { topic, partition, offset },
      };
    },
  );
}

function nameOf({ partition, topic }: InspectedOffset): string {
  return `${topic}/${partition}`;
}
