/**
 * A *recopy* discards the logs of a mirrored topic, so that the mirror copies it again from its
 * source (rule MR14 in docs/internals/mirror.md). No I/O.
 *
 * For storage, the new copy is a new topic with a higher topic epoch. For consumers, it is a new
 * leader epoch of the same topic. That epoch starts at the *common end*: the offset up to which the
 * old copy agrees with the source.
 *
 * | Leader epoch     | Starts at                                                     |
 * | ---------------- | ------------------------------------------------------------- |
 * | `topicEpoch - 1` | the common end                                                |
 * | `topicEpoch`     | the copy's end, if it is made writable before the common end  |
 *
 * @module
 */

import { assert } from "../../../world/mod.ts";
import type { CommandOf } from "../command.ts";
import { leaderEpochOf, withEpochStart } from "../leader_epochs.ts";
import type { Change } from "../outcome.ts";
import type { PartitionInfo } from "../partition_info.ts";
import type { MetadataState } from "../state.ts";

/** Applies `replaceCopy`. Returns the rejection reason, or `null` on success. */
export function replaceCopy(
  state: MetadataState,
  command: CommandOf<"replaceCopy">,
  changes: Change[],
): string | null {
  const { commonEnds, mirror, partitions, sourceId, startOffsets, topic: name, wallMs } = command;
  const old = state.topics.get(name);
  if (old?.mirror?.name !== mirror) return `topic ${name} is no longer mirrored`;
  if (old.topicEpoch !== command.topicEpoch) return null; // duplicate
  const added = partitions.length - old.partitions.length;
  const problem = added > 0 ? state.shareProblem(old, added) : null;
  if (problem !== null) return problem;

  const queues = [...state.queues.of(name).values()];
  state.apply({ ...command, kind: "deleteTopic" }, changes);
  const leaderEpoch = state.firstSegmentOf(name);
  const { durability, owner, replicationFactor } = old;
  const creation = { durability, owner, replicationFactor, firstSegment: leaderEpoch + 1 };
  const outcome = state.apply({ ...command, ...creation, kind: "createTopic" }, changes);
  if (!outcome.ok) return outcome.reason;
  const topic = state.topics.get(name);
  assert(topic !== undefined, "a free name and a new epoch create a topic");
  topic.mirror = { name: mirror, sourceId, createdMs: wallMs, stops: [] };
  topic.firstTopicEpoch = old.firstTopicEpoch ?? old.topicEpoch;
  const { lastMessages, sourceEpochs } = command;
  topic.recopy = { lastMessages, sourceEpochs, startOffsets };
  for (const partition of topic.partitions) {
    const { index } = partition;
    const start = { leaderEpoch, offset: commonEnds[index] ?? 0 };
    setFirstOffset(partition, startOffsets[index] ?? 0);
    const replaced = old.partitions[index];
    partition.epochStarts = replaced ? withEpochStart(replaced, start) : [start];
  }
  // The acknowledgements were in the old logs, so each queue delivers the new ones from their
  // start.
  for (const queue of queues) {
    state.queues.lastId++;
    const id = state.queues.lastId;
    state.queues.add({ ...queue, id, partitions: partitions.length, fromMs: 0, startStates: [] });
  }
  return null;
}

/** Makes a new, empty partition start at the source's log start offset. */
export function setFirstOffset(partition: PartitionInfo, baseOffset: number): void {
  partition.cursor = baseOffset;
  partition.segments[0] = { ...partition.segments[0]!, baseOffset };
}

/**
 * Whether the partition is mirrored, and is still in the leader epoch that a recopy has started.
 */
export function isRecopied(partition: PartitionInfo): boolean {
  return partition.topic.mirror !== undefined && leaderEpochOf(partition) < partition.topicEpoch;
}

/**
 * Returns the offset up to which a consumer may be ahead of a replaced copy, or 0. Such a consumer
 * waits.
 */
export function commonEndOf(partition: PartitionInfo | undefined): number {
  return partition && isRecopied(partition) ? partition.epochStarts!.at(-1)!.offset : 0;
}

/**
 * ⛔ MR14. Returns the end that the source must still have. During a refill, consumers have read
 * beyond the copy's.
 */
export function requiredEndOf(
  partition: PartitionInfo,
  end: { offset: number; epoch: number },
): { offset: number; epoch: number } {
  const offset = commonEndOf(partition);
  if (offset <= end.offset) return end;
  return { offset, epoch: partition.topic.recopy?.sourceEpochs[partition.index] ?? -1 };
}

/** Returns the first offset of the copy that a recopy has created, or 0. */
export function recopyStartOf({ index, topic }: PartitionInfo): number {
  return topic.recopy?.startOffsets[index] ?? 0;
}

/**
 * ⛔ MR14. Local writes take the offsets from `end` on, so a consumer that waits beyond it must go
 * back.
 */
export function endRecopy(partition: PartitionInfo, end: number, changes: Change[]): void {
  if (end >= commonEndOf(partition)) return;
  const start = { leaderEpoch: partition.topicEpoch, offset: end };
  partition.epochStarts = withEpochStart(partition, start);
  changes.push({ kind: "partition", partition: partition.name, segment: null });
}

/**
 * Returns the leader epoch for a commit that names none, or -1. {@link endRecopy} lowers only a
 * commit with an epoch.
 */
export function defaultCommitEpochOf(partition: PartitionInfo): number {
  return isRecopied(partition) ? leaderEpochOf(partition) : -1;
}

/**
 * Whether offsets that were committed in a topic epoch apply to the partition: its own, or a
 * replaced copy's.
 */
export function hasTopicEpoch(partition: PartitionInfo | undefined, topicEpoch: number): boolean {
  if (partition === undefined || topicEpoch > partition.topicEpoch) return false;
  return topicEpoch >= (partition.topic.firstTopicEpoch ?? partition.topicEpoch);
}
