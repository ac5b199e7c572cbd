/**
 * Topics and partitions, as Kafka's clients name them.
 *
 * @module
 */

import {
  isNameForAll,
  KAFKA_OFFSETS_TOPIC as OFFSETS_TOPIC,
  type TopicDescription,
} from "../../../broker/mod.ts";
import { UnknownTopicError } from "../../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../features/groups/offsets/mod.ts";
import { isInternal, partitionName } from "../../../metadata/mod.ts";
import type { Broker } from "../../../broker/mod.ts";

/** The id of a topic that is named by its name, or isn't there. */
export const NO_TOPIC_ID = "00000000-0000-0000-0000-000000000000";

/**
 * Whether a request names a topic by its id. ⛔ Don't look at the name for that: what a client leaves out has its default,
 * and that of a name is null in one API and empty in another.
 */
export function hasId({ topicId }: { readonly topicId: string }): boolean {
  return topicId !== NO_TOPIC_ID;
}

/** Whether Kafka clients may use a topic of this name. */
export const isKafkaTopicName = isNameForAll;

/** Describes a topic under the name that Kafka clients use. `null`: there is none. */
export async function findTopic(
  broker: Broker,
  name: string,
  options: { create?: boolean } = {},
): Promise<TopicDescription | null> {
  if (name !== OFFSETS_TOPIC) return await broker.describeTopic(name, options);
  // The first search for the coordinator creates it. Burrow ends if it starts before that, and finds no such topic.
  if (options.create) await broker.groups.coordinator();
  return offsetsTopic(broker)[0] ?? null;
}

/** Describes all topics. */
export function allTopics(broker: Broker): readonly TopicDescription[] {
  return [...broker.describeTopics(), ...offsetsTopic(broker)];
}

/** The name by which clients know a topic: that of the groups' offsets has another one here. */
export function shownName(topic: string): string {
  return isInternal(topic) ? OFFSETS_TOPIC : topic;
}

/** Whether clients leave the topic out when they consume everything. */
export function isInternalTopic(name: string): boolean {
  return name === OFFSETS_TOPIC;
}

/**
 * Clients look for Kafka's topic with the offsets of groups. They are shown the topic that keeps the offsets here, under
 * that name. They can read it (`consumer_offsets.ts`), but not change it.
 */
function offsetsTopic(broker: Broker): TopicDescription[] {
  const topic = broker.describeOffsetsTopic();
  return topic === null ? [] : [{ ...topic, name: OFFSETS_TOPIC }];
}

/**
 * Returns the partition's name inside the server. ⛔ Every partition that a client names goes through this: otherwise it
 * could write into the cluster's own topics, and reach a partition by another name.
 *
 * @throws {UnknownTopicError}
 */
export function partitionOf(topic: string, index: number): string {
  if (!isKafkaTopicName(topic) || index < 0) throw new UnknownTopicError(`${topic}/${index}`);
  return partitionName(topic, index);
}

/** Like {@link partitionOf}, for calls that only read. */
export function readablePartitionOf(topic: string, index: number): string {
  return topic === OFFSETS_TOPIC && index === 0
    ? INTERNAL_OFFSETS_TOPIC
    : partitionOf(topic, index);
}

/** Partitions with a higher index aren't remembered. */
const REMEMBERED_PARTITIONS_MAX = 256;

/** Remembers the partitions of the last topic: a client sends to the same ones again and again. */
export class PartitionNames {
  #topic = "";
  readonly #names: string[] = [];

  /** Like {@link partitionOf}. */
  of(topic: string, index: number): string {
    if (index >= REMEMBERED_PARTITIONS_MAX) return partitionOf(topic, index);
    if (topic !== this.#topic) this.#names.length = 0;
    this.#topic = topic;
    return this.#names[index] ??= partitionOf(topic, index);
  }
}

/** The name by which clients know the topic with this id. `null`: this node knows none. */
export async function nameOfId(broker: Broker, topicId: string): Promise<string | null> {
  return await broker.topicName(topicId) ??
    (broker.describeOffsetsTopic()?.topicId === topicId ? OFFSETS_TOPIC : null);
}

/** Describes the topic with this id. `null`: this node knows none. */
export async function findTopicById(
  broker: Broker,
  topicId: string,
): Promise<TopicDescription | null> {
  const name = await nameOfId(broker, topicId);
  const topic = name === null ? null : await findTopic(broker, name);
  return topic !== null && topic.topicId === topicId ? topic : null;
}
