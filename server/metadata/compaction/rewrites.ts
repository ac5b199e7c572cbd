/**
 * The metadata of compaction: which log replaces which segments, and how much of a partition is
 * cleaned (see docs/internals/compaction.md). No I/O.
 *
 * @module
 */

import { majorityOf } from "../../../raft/quorum.ts";
import type { CommandOf } from "../command.ts";
import type { Change } from "../outcome.ts";
import type {
  CompactionInfo,
  PartitionInfo,
  SegmentInfo,
  TombstoneTime,
  TopicInfo,
} from "../partition_info.ts";
import type { MetadataState } from "../state.ts";
import { isLossy } from "../backup/stored.ts";
import { isCompacted } from "../topic_settings.ts";

/** Maximum number of {@link TombstoneTime} entries per partition. */
export const TOMBSTONE_TIMES_MAX = 32;

/** The initial compaction state of a partition. */
export const NEVER_COMPACTED: CompactionInfo = {
  generation: 0,
  rewrite: null,
  cleanedBefore: 0,
  readBefore: 0,
  purgedBefore: 0,
  tombstones: [],
  keyless: 0,
};

/**
 * Returns the number of replicas that a compacted log needs before it replaces the old logs. That
 * is a majority of the replication factor, or of the cluster size if that is smaller. Unresponsive
 * nodes count toward the cluster size. Otherwise, during an outage, one new copy could replace
 * three old ones.
 */
export function copiesNeeded({ draining, nodes }: MetadataState, topic: TopicInfo): number {
  return majorityOf(Math.min(topic.replicationFactor, nodes.size - draining.size));
}

/**
 * Whether a version (`generation`) of a segment's log may be deleted. Each compaction writes a log
 * with a new, higher generation. ⛔ A log may be deleted only if it isn't the segment's current one,
 * and can never become it. That is so once the compaction that wrote it has ended, or a later one
 * has begun.
 *
 * A generation that local metadata doesn't know yet is retained. No timeout applies, because the
 * compacting node may pause indefinitely before it commits its result.
 */
export function isPassed(
  { compaction }: PartitionInfo,
  segment: SegmentInfo,
  generation: number,
): boolean {
  if (generation === segment.generation || generation > compaction.generation) return false;
  return generation < compaction.generation || compaction.rewrite === null;
}

/** Applies a compaction command. Returns the rejection reason, or `null` on success. */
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
  // ⛔ Only a duplicate command gets the same generation. Otherwise two nodes could write different
  // logs with one name.
  const isRetry = generation === last && rewrite?.nodeEpoch === nodeEpoch &&
    rewrite.segment === segment;
  if (generation !== last + 1 && !isRetry) return supersededReason(partition);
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
  // ⛔ If the rewrite is superseded, nodes may already have deleted the new log.
  if (compaction.rewrite === null || generation !== compaction.generation) {
    return supersededReason(partition);
  }
  const at = segments.findIndex(({ number }) => number === compaction.rewrite!.segment);
  const old = at < 0 ? [] : segments.slice(at, at + command.segments.length);
  if (old[0]?.generation === generation) return null; // duplicate
  if (!isCompacted(topic) && !command.keepsMessages) return `${name} is no longer compacted`;
  // ⛔ An operator may delete the old prefix once nothing references it. A delayed command must not
  // add a reference.
  if (command.object?.prefix.endsWith(state.backup.suffix) === false) {
    return "the backup has moved to a new prefix";
  }
  // A stale log would resurrect data that has since been deleted.
  const areSame = old.length > 0 &&
    command.segments.every(({ generation, number }, i) =>
      old[i]?.number === number && old[i].generation === generation && old[i].count !== null
    );
  if (!areSame || old.some(({ manifest }) => manifest !== undefined)) {
    return `the segments of ${name} were modified concurrently`;
  }
  const count = old.reduce((sum, segment) => sum + segment.count!, 0);
  if (count !== command.count) {
    return `the compacted log of ${name} has ${command.count} offsets, expected ${count}`;
  }
  const liveReplicas = replicas.filter((id) => state.nodes.has(id));
  if (liveReplicas.length < copiesNeeded(state, topic)) {
    return `the compacted log of ${name} has too few replicas (${liveReplicas.length})`;
  }
  const { producersSegment, queuesSegment } = partition;
  const hasQueues = old.some(({ number }) => number === queuesSegment);
  if (hasQueues && command.carriedOver < queuesSegment!) {
    return `segment ${queuesSegment} has the only copy of the queue state of ${name}`;
  }
  if (old.some(({ number }) => number === producersSegment)) {
    // The compacted log has no control records, so the producer state must have been copied to a
    // later segment.
    if (command.carriedOver < producersSegment!) {
      return `segment ${producersSegment} has the only copy of the producer state of ${name}`;
    }
    partition.producersSegment = null;
  }
  if (hasQueues) partition.queuesSegment = null;
  // The new log has no aborted messages, and neither do earlier segments.
  const last = old.at(-1)!;
  if (
    partition.aborted.some(({ segment }) => segment >= old[0]!.number && segment <= last.number)
  ) {
    partition.aborted = partition.aborted.filter(({ segment }) =>
      segment < old[0]!.number || segment > last.number
    );
  }
  // C9. The merged segment keeps the lowest number.
  const { isFactorRaised, isTruncatedByRestore: _, stateBytes: _removed, ...first } = old[0]!;
  const mayHaveLost = old.some((segment) => segment.mayHaveLost);
  segments.splice(at, old.length, {
    ...first,
    generation,
    replicas: state.shared(liveReplicas),
    // ⛔ Don't inherit the old logs' objects. Otherwise the new log could be offloaded without ever
    // being uploaded.
    stored: command.object?.prefix ?? null,
    sha256: command.object?.sha256 ?? null,
    count,
    length: count,
    bytes: command.bytes,
    mayHaveLost,
    sealedMs: last.sealedMs,
    // ⛔ Changing this counter makes a pending `addReplica` for the old log fail. That command would
    // list a node as a replica that has copied only the old log, not the compacted one.
    replicaChanges: first.replicaChanges + 1,
    timestampMsMax: command.timestampMsMax,
    ...isFactorRaised && liveReplicas.length >= first.replicas.length && { isFactorRaised },
    ...old.some(({ isPresumed }) => isPresumed) && { isPresumed: true },
    ...mayHaveLost && !old.some(isLossy) && { isTruncatedByRestore: true },
  });
  return null;
}

function end(partition: PartitionInfo, command: CommandOf<"endCompaction">): string | null {
  const { compaction } = partition;
  if (command.generation !== compaction.generation) return supersededReason(partition);
  if (compaction.rewrite === null) return null; // duplicate
  partition.compaction = { ...compaction, rewrite: null };
  if (command.result === null) return null;
  const { cleanedBefore, hasTombstones, keyless, ms, purgedBefore, readBefore } = command.result;
  const tombstones = compaction.tombstones.filter(({ before }) => before > purgedBefore);
  if (hasTombstones && cleanedBefore > compaction.cleanedBefore) {
    tombstones.push({ before: cleanedBefore, ms });
  }
  if (tombstones.length > TOMBSTONE_TIMES_MAX) tombstones.splice(indexToDrop(tombstones), 1);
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

/**
 * Returns the index of the entry to drop from a full list. Each entry has the time from which the
 * retention of a range of tombstones is measured. A dropped entry's range joins the next one, which
 * has a later time, so its tombstones never expire early. This picks the entry that is closest in
 * time to the next, to delay them least.
 */
function indexToDrop(times: readonly TombstoneTime[]): number {
  const distances = times.slice(1).map(({ ms }, i) => ms - times[i]!.ms);
  return distances.indexOf(Math.min(...distances));
}

function supersededReason({ name }: PartitionInfo): string {
  return `compaction of ${name} was superseded by another run`;
}
