/**
 * Applies the commands of mirrors (docs/internals/mirror.md). No I/O.
 *
 * @module
 */

import { RejectedError } from "../common/mod.ts";
import type { CommandOf } from "./command.ts";
import { isSkippable, type MirrorStop } from "./mirror_info.ts";
import type { Change } from "./outcome.ts";
import type { MetadataState } from "./state.ts";
import type { TopicInfo } from "./partition_info.ts";

/** Maximum number of mirrors. Each has connections from every node to every broker of its source. */
export const MIRRORS_MAX = 8;

/** The settings that say how this cluster stores a topic. A mirror copies all others. */
const LOCAL_SETTING =
  /^(replication\.factor|fsync|min\.insync\.replicas|(backup|remote|local|flush|auto\.create)\..+)$/;

/** Whether a mirror leaves this topic setting to the operator. */
export function isLocalSetting(name: string): boolean {
  return LOCAL_SETTING.test(name);
}

/** Returns the topics that a mirror copies. */
export function topicsOfMirror({ topics }: MetadataState, name: string): TopicInfo[] {
  return topics.values().filter(({ mirror }) => mirror?.name === name).toArray();
}

/** ⛔ MR1. @throws {RejectedError} if a mirror owns the topic. */
export function requireUnmirrored(topic: Pick<TopicInfo, "mirror" | "name"> | undefined): void {
  if (topic?.mirror === undefined) return;
  throw new RejectedError(
    `topic ${topic.name} is a read-only copy, made by the mirror ${topic.mirror.name}: ` +
      "send this request to the source cluster",
  );
}

/** Returns the rejection reason, or `null` on success. */
export function applyMirrorCommand(
  state: MetadataState,
  command: CommandOf<
    | "putMirror"
    | "pauseMirror"
    | "removeMirror"
    | "mirrorTopic"
    | "stopCopy"
    | "skipStops"
    | "deleteCopy"
  >,
  changes: Change[],
): string | null {
  const { mirrors } = state;
  const name = command.kind === "putMirror" ? command.spec.name : command.mirror,
    mirror = mirrors.get(name);
  if (command.kind === "putMirror") {
    const { clusterId, spec } = command;
    if (mirror === undefined && mirrors.size >= MIRRORS_MAX) {
      return `the cluster has reached its limit of ${MIRRORS_MAX} mirrors: remove one`;
    }
    if (mirror !== undefined && mirror.clusterId !== clusterId) {
      return `the mirror ${name} copies another cluster: choose another name with --name`;
    }
    mirrors.set(name, { isPaused: false, ...mirror, clusterId, spec });
  } else if (command.kind === "removeMirror") {
    for (const topic of topicsOfMirror(state, name)) delete topic.mirror;
    mirrors.delete(name);
  } else if (mirror === undefined) return `there is no mirror named ${name}`;
  else if (command.kind === "pauseMirror") {
    mirrors.set(name, { ...mirror, isPaused: command.isPaused });
  } else if (command.kind === "mirrorTopic") {
    const problem = mirror.isPaused ? null : mirrorTopic(state, command, changes);
    if (problem !== null) return problem;
  } else if (command.kind === "deleteCopy") {
    const isCopy = state.topics.get(command.topic)?.mirror?.name === name;
    if (isCopy) state.apply({ ...command, kind: "deleteTopic" }, changes);
  } else changeStops(state.topics.get(command.topic), command);
  changes.push({ kind: "mirrors" });
  return null;
}

function mirrorTopic(
  state: MetadataState,
  command: CommandOf<"mirrorTopic">,
  changes: Change[],
): string | null {
  const { firstSegment: topicEpoch, from, mirror: name, sourceId, startOffsets, wallMs } = command;
  const before = state.topics.get(command.topic);
  // ⛔ A mirror never takes over a topic that a client has created.
  const isExpected = from === 0
    ? before === undefined
    : before?.mirror?.name === name && before.partitions.length === from;
  if (!isExpected) return null;
  const outcome = state.apply(
    from === 0
      ? { ...command, kind: "createTopic" }
      : { ...command, kind: "addPartitions", topicEpoch, addedMs: wallMs },
    changes,
  );
  if (!outcome.ok) return outcome.reason;
  const topic = state.topics.get(command.topic);
  if (topic === undefined) return null;
  topic.mirror ??= { name, sourceId, createdMs: wallMs, stops: [] };
  for (const partition of topic.partitions.slice(from)) {
    const baseOffset = partition.cursor = startOffsets[partition.index - from] ?? 0;
    partition.segments[0] = { ...partition.segments[0]!, baseOffset };
  }
  return null;
}

function changeStops(
  topic: TopicInfo | undefined,
  command: CommandOf<"stopCopy" | "skipStops">,
): void {
  if (topic?.mirror === undefined || topic.topicEpoch !== command.topicEpoch) return;
  let stops: readonly MirrorStop[] = topic.mirror.stops;
  if (command.kind === "skipStops") {
    stops = stops.map((stop) => ({ ...stop, isSkipping: isSkippable(stop) }));
  } else {
    const { index, stop } = command, current = stops.find((each) => each.index === index);
    // Only an operator ends a stop. A repeated command doesn't undo that decision.
    if (current !== undefined && (!current.isSkipping || current.cause === stop?.cause)) return;
    stops = stops.filter((each) => each !== current).concat(stop ?? []);
  }
  topic.mirror = { ...topic.mirror, stops };
}
