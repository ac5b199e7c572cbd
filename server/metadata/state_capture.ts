/**
 * The topics and partitions of metadata at one Raft index, for a snapshot that is encoded over many turns of the event loop.
 *
 * @module
 */

import type { Command } from "./command.ts";
import type { PartitionInfo, TopicInfo } from "./partition_info.ts";
import { openSegmentOf } from "./segment_lookup.ts";
import type { MetadataState } from "./state.ts";

/** Copy on write: a partition is copied only if a command is about to change it before it is taken. */
export class StateCapture {
  /** Copies. Their partitions are the state's own: read them with {@link take}. */
  readonly topics: readonly TopicInfo[];
  readonly #state: MetadataState;
  /** The partitions that are neither taken nor copied. */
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

  /** Returns the partition as it was. The result is valid until the next command. */
  take(partition: PartitionInfo): PartitionInfo {
    const copy = this.#copies.get(partition);
    this.#copies.delete(partition);
    this.#shared.delete(partition);
    return copy ?? partition;
  }

  /** ⛔ Call it before each command. Otherwise the snapshot would have parts of two states. */
  onCommand(command: Command): void {
    for (const partition of this.#changedBy(command)) {
      if (partition === undefined || !this.#shared.delete(partition)) continue;
      const segments = partition.segments.map((segment) => ({ ...segment }));
      this.#copies.set(partition, { ...partition, segments });
    }
  }

  /** The partitions that the command may change. For a kind that isn't known here, that is all of them. */
  #changedBy(command: Command): Iterable<PartitionInfo | undefined> {
    const { partitions, topics } = this.#state;
    if ("partition" in command) return [partitions.get(command.partition)];
    if ("topic" in command) return topics.get(command.topic)?.partitions ?? [];
    switch (command.kind) {
      case "storeSegments":
      case "offloadSegments":
        return command.segments.map(({ partition }) => partitions.get(partition));
      case "registerNode":
        return this.#shared.values().filter((each) => openSegmentOf(each).replicas.length === 1);
      case "claimBackup":
      case "reportBackupCorruption":
        return [];
      default:
        return this.#shared;
    }
  }
}
