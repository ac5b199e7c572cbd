/**
 * The leader epochs that Kafka clients see (KIP-320). An epoch names a history of the partition. It
 * changes only if offsets may be reused for other messages: after a restore, a seal with possible
 * data loss, or the re-creation of the topic. Its value is the number of the history's first
 * segment. `mirror_recopy.ts` describes the one exception.
 *
 * A rollover or a failover doesn't change the epoch. Neither revokes a message that a consumer has
 * read, and clients handle each new epoch as a possible truncation (docs/internals/partitions.md).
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
 * A partition that was added after a recopy shares no offset with the one that a replaced copy had
 * at its index.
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
 * Returns the partition's `epochStarts` with a new epoch. Beyond the limit, the two oldest entries
 * are merged. A consumer from that time may then read messages again, but never misses a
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
 * Returns where the current history diverges from that of an earlier epoch. A deleted topic
 * diverges at offset 0, unless this one was restored from it. Its epoch is then the first of
 * `epochStarts`.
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
