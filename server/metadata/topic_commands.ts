/**
 * Applies the commands that create, change and delete topics. Each returns the reason for a
 * rejection, or `null` on success.
 *
 * @module
 */

import { Counts, type SettingValues } from "../common/mod.ts";
import type { Change } from "./outcome.ts";
import { openSegmentOf } from "./segment_lookup.ts";
import { type CommandOf, mergeSettings } from "./command.ts";
import {
  clusterSettingsOf,
  effectiveSettingsOf,
  resolveStartupSettings,
  topicDefaultsIn,
  topicDefaultsOf,
} from "./cluster_settings.ts";
import { inheritBackupSetting } from "./queues/dead_letter_topics.ts";
import { NO_ABORTED_TRANSACTIONS, type PartitionInfo, type TopicInfo } from "./partition_info.ts";
import { partitionName } from "./partition_name.ts";
import { NEVER_COMPACTED } from "./compaction/rewrites.ts";
import { isOffloaded } from "./backup/stored.ts";
import type { MetadataState } from "./state.ts";
import { LEADER_NOT_REPLICA, openSegment } from "./segment_commands.ts";

/** Maximum length of `TopicInfo.earlierCounts`. */
export const EARLIER_COUNTS_MAX = 8;

/** Creates a topic, unless it exists. */
export function createTopic(
  state: MetadataState,
  command: CommandOf<"createTopic">,
  changes: Change[],
): string | null {
  const { durability, firstSegment, owner, partitions, replicationFactor, settings } = command;
  if (state.topics.has(command.topic) || firstSegment < state.firstSegmentOf(command.topic)) {
    return null;
  }
  const problem = problemWith(partitions) ??
    state.shareProblem({ name: command.topic, owner }, partitions.length);
  if (problem !== null) return problem;
  const topic: TopicInfo = {
    name: command.topic,
    replicationFactor,
    reassignments: 0,
    durability,
    topicEpoch: firstSegment,
    ownSettings: settings,
    settings: effectiveSettingsOf(
      { name: command.topic, ownSettings: settings },
      topicDefaultsOf(state),
    ),
    owner,
    partitions: [],
    earlierCounts: [],
    leads: new Counts(),
  };
  state.addTopic(topic);
  openPartitions(state, topic, partitions, changes);
  return null;
}

/** Adds partitions, unless their number has changed since the proposal. */
export function addPartitions(
  state: MetadataState,
  command: CommandOf<"addPartitions">,
  changes: Change[],
): string | null {
  const topic = state.topics.get(command.topic);
  if (topic?.topicEpoch !== command.topicEpoch || topic.partitions.length !== command.from) {
    return null;
  }
  const { length } = command.partitions;
  const problem = problemWith(command.partitions) ?? state.shareProblem(topic, length);
  if (problem !== null) return problem;
  const earlier = { partitions: command.from, untilMs: command.addedMs };
  topic.earlierCounts = [earlier, ...topic.earlierCounts].slice(0, EARLIER_COUNTS_MAX);
  openPartitions(state, topic, command.partitions, changes);
  return null;
}

/**
 * ⛔ Each partition starts at the topic epoch, so it never reuses a segment number of a deleted
 * partition.
 */
function openPartitions(
  state: MetadataState,
  topic: TopicInfo,
  partitions: CommandOf<"createTopic">["partitions"],
  changes: Change[],
): void {
  const sets = new Map(
    [...new Set(partitions)].map((each) => [each, state.shared(each.replicas)]),
  );
  for (const nodes of partitions) {
    const { leader } = nodes;
    const index = topic.partitions.length;
    const partition: PartitionInfo = {
      name: partitionName(topic.name, index),
      index,
      topic,
      topicEpoch: topic.topicEpoch,
      segments: [
        openSegment(state, topic.topicEpoch, {
          baseOffset: 0,
          leader,
          replicas: sets.get(nodes)!,
        }),
      ],
      deleteRecordsOffset: 0,
      producersSegment: null,
      queuesSegment: null,
      listsFrom: null,
      cursor: 0,
      firstUnstableOffset: null,
      aborted: NO_ABORTED_TRANSACTIONS,
      compaction: NEVER_COMPACTED,
      // The replication factor may have changed since the command was proposed.
      ...nodes.assigned?.length === topic.replicationFactor &&
        { assigned: state.shared(nodes.assigned) },
    };
    state.addPartition(partition);
    changes.push({ kind: "partition", partition: partition.name, segment: null });
  }
}

/** Deletes a topic with its queues. */
export function deleteTopic(
  state: MetadataState,
  command: CommandOf<"deleteTopic">,
  changes: Change[],
): string | null {
  const topic = state.topics.get(command.topic);
  if (topic?.topicEpoch !== command.topicEpoch) return null;
  state.topics.delete(topic.name);
  if (state.queues.deleteAllOf(topic.name, state)) changes.push({ kind: "queues" });
  state.leads.subtract(topic.leads);
  state.shares.add(topic.owner, -topic.partitions.length);
  let last = 0;
  for (const partition of topic.partitions) {
    state.partitions.delete(partition.name);
    last = Math.max(last, openSegmentOf(partition).number);
    changes.push({ kind: "partition", partition: partition.name, segment: null });
  }
  state.recordDeleted(topic.name, last + 1);
  changes.push({ kind: "gone", partition: topic.partitions.length === 1 ? topic.name : null });
  return null;
}

/** Changes a topic's own settings. */
export function changeSettings(
  state: MetadataState,
  command: CommandOf<"changeSettings">,
  changes: Change[],
): string | null {
  const topic = state.topics.get(command.topic);
  if (topic?.topicEpoch !== command.topicEpoch) return null;
  const { before, settings: wanted } = command;
  topic.ownSettings = mergeSettings(topic.ownSettings, { before, wanted });
  topic.settings = effectiveSettingsOf(topic, topicDefaultsOf(state));
  for (const each of [topic, ...inheritBackupSetting(state, topic)]) {
    reportNewSettings(each, changes);
  }
  return null;
}

/** Applies changed cluster settings to the topics' defaults. */
export function updateClusterSettings(
  state: MetadataState,
  before: SettingValues,
  changes: Change[],
): void {
  state.startupSettings = resolveStartupSettings(state);
  if (JSON.stringify(before) === JSON.stringify(clusterSettingsOf(state))) return;
  changes.push({ kind: "settings" });
  const defaults = topicDefaultsOf(state);
  if (JSON.stringify(defaults) === JSON.stringify(topicDefaultsIn(before))) return;
  for (const topic of state.topics.values()) {
    topic.settings = effectiveSettingsOf(topic, defaults);
    reportNewSettings(topic, changes);
  }
}

function reportNewSettings({ partitions }: TopicInfo, changes: Change[]): void {
  for (const { index, name, segments } of partitions) {
    // The new settings may require local replicas of offloaded segments, so report those partitions
    // as changed.
    if (index > 0 && !segments.some(isOffloaded)) continue;
    changes.push({ kind: "partition", partition: name, segment: null });
  }
}

/** Validates the placement of new partitions. Returns an error message, or `null`. */
function problemWith(partitions: CommandOf<"createTopic">["partitions"]): string | null {
  if (partitions.length === 0) return "a topic must have at least one partition";
  const isValid = partitions.every(({ leader, replicas }) => replicas.includes(leader));
  return isValid ? null : LEADER_NOT_REPLICA;
}
