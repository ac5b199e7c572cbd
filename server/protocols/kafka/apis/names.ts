/**
 * Maps the topic and partition names of Kafka clients to internal names.
 *
 * @module
 */

import {
  isValidInAllProtocols,
  KAFKA_OFFSETS_TOPIC as OFFSETS_TOPIC,
  type TopicDescription,
} from "../../../broker/mod.ts";
import { UnknownTopicError } from "../../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../features/groups/offsets/mod.ts";
import { isInternal, partitionName } from "../../../metadata/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { KafkaError } from "./error_table.ts";

/** The zero topic id, for a topic that is identified by name or doesn't exist. */
export const NO_TOPIC_ID = "00000000-0000-0000-0000-000000000000";

/**
 * Whether a request identifies a topic by id. Don't test the name instead: an omitted name defaults
 * to null in some APIs and to an empty string in others.
 */
export function hasId({ topicId }: { readonly topicId: string }): boolean {
  return topicId !== NO_TOPIC_ID;
}

/** Whether the topic name is valid for Kafka clients. */
export const isKafkaTopicName = isValidInAllProtocols;

/** @throws {KafkaError} a permanent error. Clients would retry after UNKNOWN_TOPIC_OR_PARTITION. */
export function validateTopicName(name: string): void {
  if (isKafkaTopicName(name)) return;
  throw new KafkaError(
    "INVALID_TOPIC_EXCEPTION",
    `invalid topic name "${name}": expected 1 to 249 letters, digits, ".", "_" or "-"`,
  );
}

/** Describes a topic by its Kafka name. Returns `null` if it doesn't exist. */
export async function findTopic(
  broker: Broker,
  name: string,
  options: { create?: boolean; isForSettings?: boolean } = {},
): Promise<TopicDescription | null> {
  if (name !== OFFSETS_TOPIC) return await broker.describeTopic(name, options);
  // A coordinator lookup creates the offsets topic. Create it here too, because Burrow exits if the
  // topic is missing.
  if (options.create) await broker.groups.coordinator();
  return offsetsTopic(broker)[0] ?? null;
}

/** Describes all topics. */
export function allTopics(broker: Broker): readonly TopicDescription[] {
  return [...broker.describeTopics(), ...offsetsTopic(broker)];
}

/** Returns a topic's Kafka name, which differs from the internal name for the offsets topic. */
export function kafkaTopicName(topic: string): string {
  return isInternal(topic) ? OFFSETS_TOPIC : topic;
}

/** Whether the topic is internal, so that pattern subscriptions exclude it. */
export function isInternalTopic(name: string): boolean {
  return name === OFFSETS_TOPIC;
}

/**
 * Describes the internal offsets topic under the name `__consumer_offsets`. Clients can read it
 * (`consumer_offsets.ts`), but not write to it.
 */
function offsetsTopic(broker: Broker): TopicDescription[] {
  const topic = broker.describeOffsetsTopic();
  return topic === null ? [] : [{ ...topic, name: OFFSETS_TOPIC }];
}

/**
 * Returns a partition's internal name. ⛔ Every partition in a request must pass through this
 * function. Otherwise a client could write to internal topics, or reach a partition under an alias.
 *
 * @throws {UnknownTopicError}
 */
export function partitionOf(topic: string, index: number): string {
  if (!isKafkaTopicName(topic) || index < 0) throw new UnknownTopicError(`${topic}/${index}`);
  return partitionName(topic, index);
}

/** Like {@link partitionOf}, but also allows the offsets topic. Use it only for reads. */
export function readablePartitionOf(topic: string, index: number): string {
  return topic === OFFSETS_TOPIC && index === 0
    ? INTERNAL_OFFSETS_TOPIC
    : partitionOf(topic, index);
}

/** Maximum number of cached partition names. Higher indexes are not cached. */
const CACHED_PARTITION_NAMES_MAX = 256;

/**
 * Caches the partition names of the most recent topic, because a producer writes to the same ones
 * repeatedly.
 */
export class PartitionNames {
  #topic = "";
  readonly #names: string[] = [];

  /** Like {@link partitionOf}. */
  of(topic: string, index: number): string {
    if (index >= CACHED_PARTITION_NAMES_MAX) return partitionOf(topic, index);
    if (topic !== this.#topic) this.#names.length = 0;
    this.#topic = topic;
    return this.#names[index] ??= partitionOf(topic, index);
  }
}

/** Returns the Kafka name of the topic with this id, or `null` if it is unknown. */
export async function nameOfId(broker: Broker, topicId: string): Promise<string | null> {
  return await broker.topicName(topicId) ??
    (broker.describeOffsetsTopic()?.topicId === topicId ? OFFSETS_TOPIC : null);
}

/** Describes the topic with this id. Returns `null` if it is unknown. */
export async function findTopicById(
  broker: Broker,
  topicId: string,
): Promise<TopicDescription | null> {
  const name = await nameOfId(broker, topicId);
  const topic = name === null ? null : await findTopic(broker, name);
  return topic !== null && topic.topicId === topicId ? topic : null;
}
