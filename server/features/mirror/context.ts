/**
 * What the parts of the mirror share.
 *
 * @module
 */

import { type CommandArgument, suggestCommand } from "../../../world/mod.ts";
import {
  excluderOf,
  type MetadataState,
  type MirrorInfo,
  type MirrorSpec,
  type TopicInfo,
  topicsOfMirror,
} from "../../metadata/mod.ts";
import type { NodeContext } from "../contract/mod.ts";
import type { OpenSource, SourceAddress, SourcePartition, SourceTopic } from "./source.ts";
import type { GroupsFeature } from "../groups/feature.ts";

/** Dependencies of the mirror feature. */
export interface MirrorContext extends
  Pick<
    NodeContext,
    | "broker"
    | "clock"
    | "clusterId"
    | "config"
    | "crc32c"
    | "flowControl"
    | "isLive"
    | "isOpen"
    | "isRaftLeader"
    | "jobs"
    | "logger"
    | "memory"
    | "metadata"
    | "nodeId"
    | "peers"
    | "raft"
    | "routes"
    | "segments"
  > {
  readonly openSource: OpenSource;
  readonly groups: Pick<GroupsFeature, "calls" | "members" | "mirrorOffsets">;
}

/** Limit of concurrent metadata commands. They share the syncs of the Raft log. */
export const COMMAND_LIMIT = { concurrency: 16 } as const;

const NAME_CHARS_MAX = 1000;

/** Returns how to reach a mirror's source. */
export function addressOf(
  { clusterId, spec }: Pick<MirrorInfo, "clusterId" | "spec">,
): SourceAddress {
  return { bootstrap: spec.bootstrap, configFile: spec.configFile, clusterId };
}

/**
 * Returns the local topics that a mirror has created. `excluded` are those that its spec now
 * excludes. They stay read-only, but receive no more records from the source.
 */
export function copiesOf(
  state: MetadataState,
  spec: MirrorSpec,
): { followed: TopicInfo[]; excluded: TopicInfo[] } {
  const isExcluded = excluderOf(spec);
  const { excluded = [], followed = [] } = Object.groupBy(
    topicsOfMirror(state, spec.name),
    ({ name }) => isExcluded(name) ? "excluded" : "followed",
  );
  return { excluded, followed };
}

/** Returns the partitions of a source topic, by index. */
export function partitionsOf(
  { id: topicId, name: topic, partitions }: SourceTopic,
): SourcePartition[] {
  return partitions.map(({ leader, leaderEpoch }, index) => ({
    topic,
    topicId,
    index,
    leader,
    leaderEpoch,
  }));
}

/**
 * Whether the source has deleted and re-created a topic, which changes the topic's id. An empty id
 * proves nothing: Kafka before 2.8 has no topic ids, and assigns them when it is upgraded.
 */
export function isRecreated({ sourceId }: { sourceId: string }, { id }: SourceTopic): boolean {
  return sourceId !== "" && id !== "" && id !== sourceId;
}

/**
 * Returns the command line for a subcommand of a mirror, such as `skip` with the topic `orders`.
 */
export function commandOf(mirror: string, subcommand: string, ...args: CommandArgument[]): string {
  const name = mirror === "default" ? {} : { "--name": mirror };
  return suggestCommand(`walrus cli mirror ${subcommand}`, [...args, name]);
}

/** Whether the name of a Kafka error code says that the source lacks the topic. */
export function isUnknownTopic(code: string | null): boolean {
  return code?.startsWith("UNKNOWN_TOPIC") === true;
}

/** Explains the errors of the source that an operator can fix. */
export function explain(error: string): string {
  if (error.endsWith("AUTHORIZATION_FAILED")) {
    return `${error}: the source's user needs Read, Describe and DescribeConfigs on topics, and Describe on groups`;
  }
  return isUnknownTopic(error) ? `${error}: the source no longer has this topic` : error;
}

/**
 * Returns `sentence`, followed by a colon and all names. The names may come from the source, so
 * each is limited in length and loses its control characters. The list is complete, and is
 * shortened only for display (`shortenList`).
 */
export function listing(
  sentence: string,
  all: Iterable<string>,
): { text: string; names: string[] } {
  const names = Array.from(all, (name) => name.slice(0, NAME_CHARS_MAX).replace(/\p{C}/gu, "?"));
  return { text: `${sentence}: ${names.join(", ")}`, names };
}
