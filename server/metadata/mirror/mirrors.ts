/**
 * Applies the commands of mirrors (docs/internals/mirror.md). No I/O.
 *
 * @module
 */

import { EXACT_ACLS_FORMAT, RejectedError } from "../../common/mod.ts";
import type { CommandOf } from "../command.ts";
import { isSkippable, type MirrorInfo, type MirrorStop } from "./mirror_info.ts";
import type { Change } from "../outcome.ts";
import { applyMirrorAcls, inheritAcls, rememberMirror } from "./mirror_acls.ts";
import { promoteAcls } from "./mirror_acls_v3.ts";
import type { MetadataState } from "../state.ts";
import type { PartitionInfo, TopicInfo } from "../partition_info.ts";
import { endRecopy, replaceCopy, setFirstOffset } from "./mirror_recopy.ts";

/**
 * Maximum number of mirrors. Each has connections from every node to every broker of its source.
 */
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

/** Returns the end offset at which a partition was promoted, until its mirror is removed. */
export function promotedEndOf(
  { mirrors }: MetadataState,
  { index, topic }: PartitionInfo,
): number | undefined {
  for (const { promoted } of mirrors.values()) {
    const end = promoted.get(topic.name)?.ends[index];
    if (end !== undefined) return end;
  }
  return undefined;
}

/** ⛔ MR1. @throws {RejectedError} if a mirror owns the topic. */
export function requireUnmirrored(topic: Pick<TopicInfo, "mirror" | "name"> | undefined): void {
  if (topic?.mirror === undefined) return;
  throw new RejectedError(
    `topic ${topic.name} is a read-only copy, made by the mirror ${topic.mirror.name}: ` +
      `send this request to the source cluster, or run walrus cli mirror promote`,
  );
}

type MirrorCommand = CommandOf<
  | "putMirror"
  | "pauseMirror"
  | "removeMirror"
  | "mirrorTopic"
  | "stopCopy"
  | "skipStops"
  | "deleteCopy"
  | "replaceCopy"
  | "mirrorAcls"
  | "promoteTopics"
>;

/** Returns the rejection reason, or `null` on success. */
export function applyMirrorCommand(
  state: MetadataState,
  command: MirrorCommand,
  changes: Change[],
): string | null {
  const problem = command.kind === "putMirror"
    ? putMirror(state, command)
    : changeMirror(state, command, changes);
  if (problem === null) changes.push({ kind: "mirrors" });
  return problem;
}

function putMirror(
  state: MetadataState,
  { clusterId, spec }: CommandOf<"putMirror">,
): string | null {
  const { mirrors } = state;
  const { name } = spec;
  const mirror = mirrors.get(name);
  if (mirror === undefined && mirrors.size >= MIRRORS_MAX) {
    return `the cluster has reached its limit of ${MIRRORS_MAX} mirrors: remove one`;
  }
  if (mirror !== undefined && mirror.clusterId !== clusterId) {
    return `the mirror ${name} copies another cluster: choose another name with --name`;
  }
  if (mirror?.isPromoted) {
    return `the mirror ${name} is promoted: remove it, or choose another name with --name`;
  }
  mirrors.set(name, {
    isPaused: false,
    isPromoted: false,
    promoted: new Map(),
    acls: new Map(),
    ...mirror,
    clusterId,
    spec,
  });
  inheritAcls(state, clusterId);
  return null;
}

function changeMirror(
  state: MetadataState,
  command: Exclude<MirrorCommand, { kind: "putMirror" }>,
  changes: Change[],
): string | null {
  const { mirrors, topics } = state;
  const { mirror: name } = command;
  const mirror = mirrors.get(name);
  if (mirror === undefined) {
    return command.kind === "removeMirror" ? null : `there is no mirror named ${name}`;
  }
  switch (command.kind) {
    case "pauseMirror":
      mirrors.set(name, { ...mirror, isPaused: command.isPaused });
      return null;
    case "removeMirror":
      rememberMirror(state, {
        mirror,
        copies: topicsOfMirror(state, name).map(({ name }) => name),
      });
      for (const topic of topicsOfMirror(state, name)) delete topic.mirror;
      mirrors.delete(name);
      inheritAcls(state, mirror.clusterId);
      return null;
    case "mirrorTopic":
      if (mirror.isPaused || mirror.isPromoted || mirror.promoted.has(command.topic)) return null;
      return mirrorTopic(state, command, changes);
    case "deleteCopy":
      if (topics.get(command.topic)?.mirror?.name === name) {
        state.apply({ ...command, kind: "deleteTopic" }, changes);
      }
      return null;
    case "replaceCopy":
      return replaceCopy(state, command, changes);
    case "stopCopy":
    case "skipStops":
      changeStops(topics.get(command.topic), command);
      return null;
    case "mirrorAcls":
      return mirror.spec.copiesAcls
        ? applyMirrorAcls(state, { ...command, mirror }, changes)
        : null;
    case "promoteTopics":
      return promote(state, { ...command, mirror }, changes);
  }
}

/** A command with the mirror that it names. */
type Resolved<Kind extends MirrorCommand["kind"]> = Omit<CommandOf<Kind>, "mirror"> & {
  mirror: MirrorInfo;
};

function promote(
  state: MetadataState,
  { isAll, mirror, topics }: Resolved<"promoteTopics">,
  changes: Change[],
): string | null {
  const { name } = mirror.spec;
  const left = topics.filter(({ topic }) => !mirror.promoted.has(topic));
  const isUnchanged = left.every(({ ends, topic, topicEpoch }) => {
    const info = state.topics.get(topic);
    return info?.mirror?.name === name && info.topicEpoch === topicEpoch &&
      info.partitions.length === ends.length;
  });
  if (!isUnchanged || (isAll && topicsOfMirror(state, name).length !== left.length)) {
    return "nothing was promoted, because the mirrored topics have just changed: retry";
  }
  for (const { ends, topic } of left) {
    const info = state.topics.get(topic)!;
    mirror.promoted.set(topic, { sourceId: info.mirror?.sourceId ?? "", ends });
    for (const partition of info.partitions) endRecopy(partition, ends[partition.index]!, changes);
    delete info.mirror;
  }
  if (isAll) state.mirrors.set(name, { ...mirror, isPaused: false, isPromoted: true });
  else if (state.format === EXACT_ACLS_FORMAT) {
    promoteAcls(state, {
      mirror,
      names: left.map(({ topic }) => topic),
    });
  }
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
    setFirstOffset(partition, startOffsets[partition.index - from] ?? 0);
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
    const { index, stop } = command;
    const current = stops.find((each) => each.index === index);
    // Only an operator ends a stop. A repeated command doesn't undo that decision.
    if (current !== undefined && (!current.isSkipping || current.cause === stop?.cause)) return;
    stops = stops.filter((each) => each !== current).concat(stop ?? []);
  }
  topic.mirror = { ...topic.mirror, stops };
}
