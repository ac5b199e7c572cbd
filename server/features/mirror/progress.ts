/**
 * Reports how far a mirror is, and what stands still. Each node reports the partitions that it
 * leads.
 *
 * @module
 */

import {
  isSkippable,
  logStartOffsetOf,
  type MetadataState,
  type MirrorInfo,
  type PartitionInfo,
} from "../../metadata/mod.ts";
import { commandOf, copiesOf, listing } from "./context.ts";
import type { Copier } from "./copier.ts";
import type { MirroredTopicStatus, MirrorLag, MirrorProblem, MirrorStatus } from "./mirror_api.ts";
import type { PartitionCopy } from "./partition_copy.ts";

/** The kinds of problems, the most severe first. */
export const PROBLEM_KINDS: readonly MirrorProblem["kind"][] = [
  "stopped",
  "diverged",
  "failing",
  "waiting",
];
/** Time after which a retried failure or an open transaction is reported, in milliseconds. */
const REPORTED_AFTER_MS = 2000;
/** Time for which a throttled fetch is reported, in milliseconds. */
const THROTTLED_MS = 30_000;
/** Time for which records that the first copy has missed are reported, in milliseconds. */
const OVERTAKEN_MS = 600_000;

/** A problem, and how long it has lasted in milliseconds. */
export interface NodeProblem extends Omit<MirrorProblem, "names"> {
  readonly names?: readonly string[];
  readonly forMs: number;
}

/** One node's part of a {@link MirrorStatus}. */
export interface NodeProgress extends MirrorLag {
  readonly name: string;
  readonly bytesPerSecond: number;
  readonly recordsPerSecond: number;
  readonly topics: readonly MirroredTopicStatus[];
  readonly problems: readonly NodeProblem[];
}

/** Reports the partitions of a copier. */
export function progressOf(
  { copies, rate }: Copier,
  at: { name: string; nowMs: number },
): NodeProgress {
  const all = [...copies.values()];
  const topics = Array.from(Map.groupBy(all, ({ info }) => info.topic.name), ([name, own]) => ({
    name,
    partitions: own.length,
    stoppedPartitions: own.filter(({ isStopped }) => isStopped).length,
    records: sumOf(
      own,
      ({ info, segment }) => Math.max(0, segment.highWatermark - logStartOffsetOf(info)),
    ),
    ...totalLag(own.map(({ lag }) => lag)),
  }));
  const found = all.flatMap((copy) => {
    const problem = problemOf(copy, at);
    return problem === null
      ? []
      : [{ ...problem, partition: `${copy.info.topic.name}/${copy.info.index}` }];
  });
  const problems = [
    ...Map.groupBy(found, ({ advice, kind, text }) => kind + text + advice)
      .values(),
  ].map((same) => {
    const { advice, forMs, kind, text } = same.reduce((a, b) => a.forMs >= b.forMs ? a : b);
    return {
      kind,
      advice,
      forMs,
      ...listing(text, same.map(({ partition }) => partition)),
    };
  });
  return {
    name: at.name,
    ...rate.recent,
    ...totalLag(topics),
    topics,
    problems: mostSevere(problems),
  };
}

/** Whether a copy lacks messages within its range, because no replica of them was readable. */
export function hasSalvageLoss(info: PartitionInfo): boolean {
  return info.lost !== undefined && info.lost.end > logStartOffsetOf(info);
}

function problemOf(
  { blockedMs, failure, info, overtakenMs, segment, stop, throttledMs }: PartitionCopy,
  { name, nowMs }: { name: string; nowMs: number },
): NodeProblem | null {
  const topic = info.topic.name;
  const recopy = commandOf(name, "recopy", topic);
  if (stop?.isSkipping === false) {
    // Skipping a tombstone would keep a deleted key forever, while the source still has all current
    // values.
    const advice = stop.cause === "compacted"
      ? `Raise delete.retention.ms in the source if a copy takes longer, and run: ${recopy}`
      : !isSkippable(stop)
      ? `To delete the copy and copy the topic again, run: ${recopy}`
      : `To continue without these records, run: ${commandOf(name, "skip", topic)}`;
    return { kind: "stopped", text: stop.text, advice, forMs: 0 };
  }
  if (failure !== null && nowMs - failure.sinceMs >= REPORTED_AFTER_MS) {
    const advice = failure.mayNeedRecopy
      ? `If that is permanent, delete the copy: ${recopy}`
      : `It is retried. To change the address, run: ${commandOf(name, "start --from HOST:PORT")}`;
    return { kind: "failing", text: failure.text, advice, forMs: nowMs - failure.sinceMs };
  }
  if (hasSalvageLoss(info)) {
    const text = "a salvage has given up messages that the source still has";
    return {
      kind: "failing",
      text,
      advice: `To copy the topic again, run: ${recopy}`,
      forMs: Number.MAX_SAFE_INTEGER,
    };
  }
  if (nowMs - throttledMs < THROTTLED_MS) {
    const advice = "To copy faster, raise consumer_byte_rate for the mirror's user in the source";
    return { kind: "waiting", text: "a quota of the source delays fetches", advice, forMs: 0 };
  }
  if (blockedMs === null || nowMs - blockedMs < REPORTED_AFTER_MS) {
    return nowMs - overtakenMs >= OVERTAKEN_MS ? null : {
      kind: "waiting",
      text: "the source has deleted its oldest records during the first copy",
      advice: "The copy goes on without them. To keep such records, raise the source's retention",
      forMs: 0,
    };
  }
  const text = `the source has an open transaction at offset ${segment.highWatermark}`;
  const advice =
    "The copy continues when it ends. If it hangs, abort it with kafka-transactions.sh";
  return { kind: "waiting", text, advice, forMs: nowMs - blockedMs };
}

/** Combines the reports of the nodes that have responded. */
export function statusOf(
  { isPaused, isPromoted, promoted, spec }: MirrorInfo,
  { nodes, state }: { nodes: readonly NodeProgress[]; state: MetadataState },
): MirrorStatus {
  const byTopic = Map.groupBy(nodes.flatMap(({ topics }) => topics), ({ name }) => name);
  const { excluded, followed } = copiesOf(state, spec);
  const problems = nodes.flatMap((node) => node.problems);
  if (excluded.length > 0) {
    problems.push({
      kind: "waiting",
      ...listing(
        "copies are excluded, and no longer follow the source",
        excluded.map(({ name }) => name),
      ),
      advice: "To delete one, run: walrus cli topics delete TOPIC",
      forMs: 0,
    });
  }
  const topics = followed.map(
    ({ mirror, name, partitions: { length } }) => {
      const parts = byTopic.get(name) ?? [];
      const { lagMs, lagRecords } = totalLag(parts);
      return {
        name,
        partitions: length,
        stoppedPartitions: mirror!.stops.filter(({ isSkipping }) => !isSkipping).length,
        records: sumOf(parts, ({ records }) => records),
        // A lower bound is never reported as the value.
        lagRecords: sumOf(parts, ({ partitions }) => partitions) === length ? lagRecords : null,
        lagMs,
      };
    },
  );
  return {
    ...spec,
    ...totalLag(topics),
    promotedTopics: promoted.size,
    state: isPromoted ? "promoted" : isPaused ? "paused" : "running",
    copiedBytesPerSecond: Math.round(sumOf(nodes, (node) => node.bytesPerSecond)),
    copiedRecordsPerSecond: Math.round(sumOf(nodes, (node) => node.recordsPerSecond)),
    topics: topics.sort((a, b) => a.name < b.name ? -1 : 1),
    problems: mostSevere(problems).map((
      { advice, kind, names = [], text },
    ) => ({ kind, text, names, advice })),
  };
}

/** Sorts problems by severity. */
export function mostSevere(problems: readonly NodeProblem[]): NodeProblem[] {
  return PROBLEM_KINDS.flatMap((kind) => problems.filter((each) => each.kind === kind));
}

/** Combines the lags of partitions, topics or nodes. */
export function totalLag(lags: readonly MirrorLag[]): MirrorLag {
  const records = sumOf(lags, ({ lagRecords }) => lagRecords ?? NaN);
  return {
    lagRecords: Number.isNaN(records) ? null : records,
    lagMs: lags.reduce((max, { lagMs }) => Math.max(max, lagMs), 0),
  };
}

function sumOf<Item>(items: readonly Item[], valueOf: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + valueOf(item), 0);
}
