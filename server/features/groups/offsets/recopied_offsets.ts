/**
 * Translates committed offsets after a *recopy*, in which a mirror replaces its copy of a topic
 * with a new one (rule MR14 in docs/internals/mirror.md).
 *
 * The stored commits still have the topic epoch of the replaced copy. They are translated when they
 * are read, so a recopy writes nothing to the offsets topic.
 *
 * @module
 */

import {
  endOfEarlierEpoch,
  firstEpochOf,
  leaderEpochOf,
  logStartOffsetOf,
  type PartitionInfo,
  topicOfPartition,
} from "../../../metadata/mod.ts";
import type { StoredGroup, StoredOffset } from "./stored_group.ts";

type Position = Pick<StoredOffset, "commitMetadata" | "offset">;

/**
 * Translates an offset that was committed in a mirror's earlier copy of the topic. The result is at
 * most the offset up to which both copies agree, and at least the log start offset.
 */
export function afterRecopy(
  partition: PartitionInfo,
  stored: Position & Pick<StoredOffset, "partition">,
): Position {
  const { commitMetadata, offset, partition: { topicEpoch } } = stored;
  const leaderEpoch = leaderEpochOf(partition);
  const claimed = commitMetadata?.leaderEpoch ?? -1;
  const isClaimValid = claimed >= firstEpochOf(partition) && claimed < leaderEpoch;
  const isReplaced = topicEpoch < partition.topicEpoch;
  if (!isClaimValid && !isReplaced) return stored;
  // A consumer may commit its position in the old copy before it notices the new one.
  const epoch = Math.min(isClaimValid ? claimed : Infinity, isReplaced ? topicEpoch : Infinity);
  const { endOffset } = endOfEarlierEpoch(partition, epoch);
  return {
    offset: Math.max(logStartOffsetOf(partition), Math.min(offset, endOffset)),
    commitMetadata: commitMetadata && { ...commitMetadata, leaderEpoch },
  };
}

/**
 * Gives an offset in a copy the current leader epoch. Without one, an idle consumer would not
 * notice a recopy.
 */
export function withLeaderEpoch(
  partition: PartitionInfo,
  { commitMetadata, offset }: Position,
): Position {
  const leaderEpoch = leaderEpochOf(partition);
  return { offset, commitMetadata: commitMetadata && { ...commitMetadata, leaderEpoch } };
}

/**
 * Finds where one group starts in the partitions that a recopy has added. It serves one request.
 */
export class ReplacedOffsets {
  readonly #group: StoredGroup | undefined;
  readonly #byTopic = new Map<string, StoredOffset | undefined>();

  constructor(group: StoredGroup | undefined) {
    this.#group = group;
  }

  /**
   * Returns the start of a partition whose records are all new to a group that has consumed a
   * replaced copy.
   */
  startOf(partition: PartitionInfo): Position | undefined {
    const { firstTopicEpoch, name, topicEpoch } = partition.topic;
    if (firstTopicEpoch === undefined) return undefined;
    const other = this.#byTopic.getOrInsertComputed(
      name,
      () =>
        this.#group?.offsets.find(({ partition: each }) =>
          each.topicEpoch >= firstTopicEpoch && each.topicEpoch < topicEpoch &&
          topicOfPartition(each.name) === name
        ),
    );
    if (other === undefined) return undefined;
    const offset = logStartOffsetOf(partition);
    if (endOfEarlierEpoch(partition, other.partition.topicEpoch).endOffset > offset) {
      return undefined;
    }
    const committedMs = other.commitMetadata?.committedMs ?? 0;
    return { offset, commitMetadata: { committedMs, leaderEpoch: -1, metadata: "" } };
  }
}
