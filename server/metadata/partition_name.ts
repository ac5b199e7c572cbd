/**
 * Internal partition names. Partition 0 of the topic `logs` is named `logs`, and partition 3 is
 * named `logs/3`. Log names and RPCs of a single-partition topic therefore use the plain topic
 * name.
 *
 * @module
 */

/** Returns the internal name of a topic's partition. */
export function partitionName(topic: string, index: number): string {
  return index === 0 ? topic : `${topic}/${index}`;
}

/** The inverse of {@link partitionName}. Also accepts `logs/0` for partition 0. */
export function parsePartitionName(name: string): { topic: string; index: number } {
  const slash = name.indexOf("/");
  return slash < 0
    ? { topic: name, index: 0 }
    : { topic: name.slice(0, slash), index: Number(name.slice(slash + 1)) };
}

/** Normalizes a partition name: `logs/0` becomes `logs`. */
export function canonicalName(name: string): string {
  const { topic, index } = parsePartitionName(name);
  return partitionName(topic, index);
}

/** Returns the topic name of a partition name. */
export function topicOfPartition(name: string): string {
  return parsePartitionName(name).topic;
}

/** Whether the topic is internal. Clients can't access, create or delete internal topics. */
export function isInternal(topic: string): boolean {
  return topic.startsWith("$");
}
