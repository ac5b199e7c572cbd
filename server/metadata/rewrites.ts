/**
 * What metadata knows of compaction: which log replaces which segments, and how far a partition is clean
 * (spec/DESIGN.md, "Compaction"). Pure.
 *
 * @module
 */

import { majorityOf } from "../../raft/quorum.ts";
import type { CommandOf } from "./command.ts";
import type { Change } from "./outcome.ts";
import type {
  CompactionInfo,
  PartitionInfo,
  SegmentInfo,
  TombstoneDate,
  TopicInfo,
} from "./partition_info.ts";
import type { MetadataState } from "./state.ts";
import { isLossy } from "./stored.ts";
import { isCompacted } from "./topic_settings.ts";

/** Dates of tombstones that a partition keeps. */
export const TOMBSTONE_DATES_MAX = 32;

/** A partition that was never compacted. */
export const NEVER_COMPACTED: CompactionInfo = {
  generation: 0,
  rewrite: null,
  cleanedBefore: 0,
  readBefore: 0,
  purgedBefore: 0,
  tombstones: [],
  keyless: 0,
};

/** How many nodes must hold a new log before it replaces segments. Silent nodes count: they may have the old ones. */
export function copiesNeeded({ draining, nodes }: MetadataState, topic: TopicInfo): number {
  return majorityOf(Math.min(topic.replicationFactor, nodes.size - draining.size));
}

/**
 * ⛔ Whether nobody will ever need this log of a segment that exists: it isn't the segment's, and can't become that. A node
 * whose metadata is old doesn't know the generation yet, and keeps the log. No time limit decides: the node that proposes a
 * swap may stand still for any time.
 */
export function isPassed(
  { compaction }: PartitionInfo,
  segment: SegmentInfo,
  generation: number,
): boolean {
  if (generation === segment.generation || generation > compaction.generation) return false;
  return generation < compaction.generation || compaction.rewrite === null;
}

/** Applies a command of compaction. Returns why it is refused, or `null`. */
export function applyRewrite(
  state: MetadataState,
  command: CommandOf<"beginRewrite" | "replaceSegments" | "endCompaction">,
  changes: Change[],
): string | null {
  const partition = state.partitions.get(command.partition);
  if (partition?.topicEpoch !== command.topicEpoch) return `${command.partition} was deleted`;
  const problem = command.kind === "beginRewrite"
    ? begin(partition, command)
    : command.kind === "replaceSegments"
    ? replace(state, partition, command)
    : end(partition, command);
  if (problem !== null || command.kind !== "replaceSegments") return problem;
  changes.push(
    { kind: "partition", partition: partition.name, segment: command.segments[0]!.number },
    { kind: "gone", partition: partition.name },
  );
  return null;
}

function begin(partition: PartitionInfo, command: CommandOf<"beginRewrite">): string | null {
  const { generation, node, nodeEpoch, segment } = command;
  const { generation: last, rewrite } = partition.compaction;
  // ⛔ Only a repetition gets the same generation. Two nodes would write different logs of one name.
  const isRepeated = generation === last && rewrite?.nodeEpoch === nodeEpoch &&
    rewrite.segment === segment;
  if (generation !== last + 1 && !isRepeated) return takenOver(partition);
  partition.compaction = {
    ...partition.compaction,
    generation,
    rewrite: { node, nodeEpoch, segment },
  };
  return null;
}

function replace(
  state: MetadataState,
  partition: PartitionInfo,
  command: CommandOf<"replaceSegments">,
): string | null {
  const { compaction, name, segments, topic } = partition;
  const { generation, replicas } = command;
  // ⛔ Otherwise nodes may have deleted the new log already.
  if (compaction.rewrite === null || generation !== compaction.generation) {
    return takenOver(partition);
  }
  const at = segments.findIndex(({ number }) => number === compaction.rewrite!.segment);
  const old = at < 0 ? [] : segments.slice(at, at + command.segments.length);
  if (old[0]?.generation === generation) return null; // a repetition
  if (!isCompacted(topic) && !command.keepsMessages) return `${name} is no longer compacted`;
  // ⛔ The operator deletes the old folder when no segment needs it. A late command must not name it again.
  if (command.object?.folder.endsWith(state.backup.suffix) === false) {
    return "the backup has moved to a new folder";
  }
  // ⛔ Otherwise what was trimmed meanwhile would be back.
  const areSame = old.length > 0 &&
    command.segments.every(({ generation, number }, i) =>
      old[i]?.number === number && old[i].generation === generation && old[i].count !== null
    );
  if (!areSame || old.some(({ manifest }) => manifest !== undefined)) {
    return `the segments of ${name} have changed meanwhile`;
  }
  const count = old.reduce((sum, segment) => sum + segment.count!, 0);
  if (count !== command.count) return `the new log has ${command.count} offsets, not ${count}`;
  const holders = replicas.filter((id) => state.nodes.has(id));
  if (holders.length < copiesNeeded(state, topic)) {
    return `only ${holders.length} of the nodes hold the new log of ${name}`;
  }
  const { producersSegment, queuesSegment } = partition;
  const hasQueues = old.some(({ number }) => number === queuesSegment);
  if (hasQueues && command.carriedOver < queuesSegment!) {
    return `only segment ${queuesSegment} has the queues of ${name}`;
  }
  if (old.some(({ number }) => number === producersSegment)) {
    // ⛔ The new log has no control records.
    if (command.carriedOver < producersSegment!) {
      return `only segment ${producersSegment} knows the producers of ${name}`;
    }
    partition.producersSegment = null;
  }
  if (hasQueues) partition.queuesSegment = null;
  // Its aborted messages are gone, and so are those of earlier segments.
  const last = old.at(-1)!;
  if (
    partition.aborted.some(({ segment }) => segment >= old[0]!.number && segment <= last.number)
  ) {
    partition.aborted = partition.aborted.filter(({ segment }) =>
      segment < old[0]!.number || segment > last.number
    );
  }
  // ⛔ It keeps the lowest number, which is its leader epoch. A client that has read in the first segment asks where that
  // epoch ends. The end of an earlier one would tell it that messages were truncated.
  const { isTruncatedByRestore: _, stateBytes: _removed, ...first } = old[0]!;
  const mayHaveLost = old.some((segment) => segment.mayHaveLost);
  segments.splice(at, old.length, {
    ...first,
    generation,
    replicas: state.shared(holders),
    // ⛔ The objects of the old logs don't count. Otherwise the new one could be released without ever being uploaded.
    stored: command.object?.folder ?? null,
    sha256: command.object?.sha256 ?? null,
    count,
    length: count,
    bytes: command.bytes,
    mayHaveLost,
    sealedMs: last.sealedMs,
    // ⛔ It goes on counting, so that a repair of the old log is refused: its node doesn't hold the new one.
    replicaChanges: first.replicaChanges + 1,
    timestampMsMax: command.timestampMsMax,
    ...mayHaveLost && !old.some(isLossy) && { isTruncatedByRestore: true },
  });
  return null;
}

function end(partition: PartitionInfo, command: CommandOf<"endCompaction">): string | null {
  const { compaction } = partition;
  if (command.generation !== compaction.generation) return takenOver(partition);
  if (compaction.rewrite === null) return null; // a repetition
  partition.compaction = { ...compaction, rewrite: null };
  if (command.result === null) return null;
  const { cleanedBefore, hasTombstones, keyless, ms, purgedBefore, readBefore } = command.result;
  const tombstones = compaction.tombstones.filter(({ before }) => before > purgedBefore);
  if (hasTombstones && cleanedBefore > compaction.cleanedBefore) {
    tombstones.push({ before: cleanedBefore, ms });
  }
  if (tombstones.length > TOMBSTONE_DATES_MAX) tombstones.splice(nearestToNext(tombstones), 1);
  partition.compaction = {
    ...partition.compaction,
    cleanedBefore: Math.max(cleanedBefore, compaction.cleanedBefore),
    readBefore: Math.max(readBefore, compaction.readBefore),
    purgedBefore: Math.max(purgedBefore, compaction.purgedBefore),
    tombstones,
    keyless,
  };
  return null;
}

/** ⛔ Without a date, its tombstones have the next one: they stay longer, never shorter. */
function nearestToNext(dates: readonly TombstoneDate[]): number {
  const distances = dates.slice(1).map(({ ms }, i) => ms - dates[i]!.ms);
  return distances.indexOf(Math.min(...distances));
}

function takenOver({ name }: PartitionInfo): string {
  return `another run has taken over the compaction of ${name}`;
}
