/**
 * The leader epochs that Kafka clients see (KIP-320). Unlike in Kafka, the epoch changes only if
 * offsets may be reused for other messages: after a restore, a seal with possible data loss, or the
 * re-creation of the topic. Its value is the number of the first segment after that event. (A
 * mirror that copies a topic again uses a number just below that: see `mirror_recopy.ts`.)
 *
 * A rollover or a failover doesn't change the epoch. Neither revokes a message that a consumer has
 * read, and clients handle each new epoch as a possible truncation
 * (docs/internals/architecture.md).
 *
 * @module
 */

import type { EpochStart, PartitionInfo, TopicInfo } from "./partition_info.ts";

/** Maximum length of `PartitionInfo.epochStarts`. */
export const EPOCH_STARTS_MAX = 16;

type WithEpochs = Pick<PartitionInfo, "epochStarts" | "topicEpoch"> & {
  readonly topic?: Pick<TopicInfo, "firstTopicEpoch">;
};

/**
 * Returns the partition's first leader epoch. It includes the copies that a recopy has replaced.
 */
export function firstEpochOf({ topic, topicEpoch }: WithEpochs): number {
  return topic?.firstTopicEpoch ?? topicEpoch;
}

/**
 * Returns the recorded offsets at which the partition's leader epochs start. Usually an empty list
 * means that it has had only one epoch.
 *
 * The exception is a partition that was added after a mirror had discarded its topic and copied it
 * again. The discarded copy may have had a partition with the same index and other messages. So the
 * result has one entry, which starts the current epoch at offset 0.
 */
function epochStartsOf({ epochStarts, topic, topicEpoch }: WithEpochs): readonly EpochStart[] {
  if (epochStarts !== undefined) return epochStarts;
  return topic?.firstTopicEpoch === undefined ? [] : [{ leaderEpoch: topicEpoch, offset: 0 }];
}

/** Returns the partition's current leader epoch. */
export function leaderEpochOf({ epochStarts, topicEpoch }: WithEpochs): number {
  return epochStarts?.at(-1)?.leaderEpoch ?? topicEpoch;
}

/**
 * Returns the partition's list of leader epochs with `start` added. Above {@link EPOCH_STARTS_MAX}
 * entries, the two oldest are merged into one with the lower start offset. A consumer from that
 * time may then be sent back further than necessary and read messages again, but never misses a
 * truncation.
 */
export function withEpochStart(partition: WithEpochs, start: EpochStart): EpochStart[] {
  const starts = [...epochStartsOf(partition), start];
  if (starts.length <= EPOCH_STARTS_MAX) return starts;
  const [first, second] = starts as [EpochStart, EpochStart];
  return [{ ...second, offset: Math.min(first.offset, second.offset) }, ...starts.slice(2)];
}

/** The end of a leader epoch. */
export interface EpochEnd {
  /**
   * The requested epoch, or the latest one before it that the partition has. -1 if the epoch
   * doesn't exist yet.
   */
  readonly leaderEpoch: number;
  /** The exclusive end offset, or -1 if the epoch doesn't exist yet. */
  readonly endOffset: number;
}

/**
 * Returns the offset at which an earlier leader epoch ended, so that a consumer from that epoch can
 * detect that its later offsets were reused. An epoch of a deleted topic with the same name ends at
 * offset 0, because the topics share no messages. The exception is a topic that was restored from
 * the deleted one: `epochStarts` then begins with the deleted topic's epoch.
 */
export function endOfEarlierEpoch(
  partition: WithEpochs,
  requested: number,
): EpochEnd {
  const epochStarts = epochStartsOf(partition);
  const firstEpoch = firstEpochOf(partition);
  if (requested < firstEpoch && requested !== epochStarts[0]?.leaderEpoch) {
    return { leaderEpoch: requested, endOffset: 0 };
  }
  const later = epochStarts.filter(({ leaderEpoch }) => leaderEpoch > requested);
  return {
    leaderEpoch: epochStarts[epochStarts.length - later.length - 1]?.leaderEpoch ?? firstEpoch,
    endOffset: Math.min(...later.map(({ offset }) => offset)),
  };
}
