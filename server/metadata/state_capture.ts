/**
 * A consistent view of the topics and partitions at one Raft index, for a snapshot that is encoded
 * incrementally.
 *
 * @module
 */

import type { Command } from "./command.ts";
import type { PartitionInfo, TopicInfo } from "./partition_info.ts";
import { openSegmentOf } from "./segment_lookup.ts";
import type { MetadataState } from "./state.ts";

/**
 * A copy-on-write view. A partition is copied only if a command is about to change it before it has
 * been encoded.
 */
export class StateCapture {
  /**
   * Shallow copies of the topics. Their partitions are shared with the state, so read them with
   * {@link take}.
   */
  readonly topics: readonly TopicInfo[];
  readonly #state: MetadataState;
  /** The partitions that have been neither encoded nor copied. */
  readonly #shared: Set<PartitionInfo>;
  readonly #copies: Map<PartitionInfo, PartitionInfo> = new Map();

  constructor(state: MetadataState) {
    this.#state = state;
    this.#shared = new Set(state.partitions.values());
    this.topics = Array.from(
      state.topics.values(),
      (topic) => ({ ...topic, partitions: topic.partitions.slice() }),
    );
  }

  /** Returns the partition as of the capture. The result is valid until the next command. */
  take(partition: PartitionInfo): PartitionInfo {
    const copy = this.#copies.get(partition);
    this.#copies.delete(partition);
    this.#shared.delete(partition);
    return copy ?? partition;
  }

  /**
   * ⛔ Must be called before each command is applied. Otherwise the snapshot would be inconsistent.
   */
  onCommand(command: Command): void {
    for (const partition of this.#changedBy(command)) {
      if (partition === undefined || !this.#shared.delete(partition)) continue;
      const segments = partition.segments.map((segment) => ({ ...segment }));
      this.#copies.set(partition, { ...partition, segments });
    }
  }

  /** Returns the partitions that the command may change. Defaults to all partitions. */
  #changedBy(command: Command): Iterable<PartitionInfo | undefined> {
    const { partitions, topics } = this.#state;
    if ("partition" in command) return [partitions.get(command.partition)];
    if ("topic" in command) return topics.get(command.topic)?.partitions ?? [];
    switch (command.kind) {
      case "storeSegments":
      case "offloadSegments":
        return command.segments.map(({ partition }) => partitions.get(partition));
      case "registerNode":
        // A restarted node resumes its sole replicas, and stops being an advertised leader.
        return this.#shared.values().filter((each) =>
          openSegmentOf(each).replicas.length === 1 || each.advertisedLeader === command.id
        );
      case "claimBackup":
      case "reportBackupCorruption":
        return [];
      default:
        return this.#shared;
    }
  }
}
