/**
 * The default dead-letter topic of a queue, and the settings that it inherits from its source topic. Pure.
 *
 * A dead letter is a copy of a message. Without inheritance, any worker could copy a message into the bucket that its
 * topic keeps out of it, or keep it beyond all retention (spec/DECISIONS.md, 83).
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type SettingValues, valueOf } from "../common/mod.ts";
import type { TopicInfo } from "./partition_info.ts";
import type { QueueInfo } from "./queues.ts";
import type { MetadataState } from "./state.ts";
import { isBackedUp } from "./stored.ts";
import { TOPIC_SETTINGS } from "./topic_settings.ts";

/** The names of topics for dead letters begin like this. */
export const DEAD_LETTER_PREFIX = "dlq.";
/** The setting that keeps a topic out of the bucket. */
export const NOT_BACKED_UP: SettingValues = { "remote.storage.enable": "false" };

const TOPIC_NAME_CHARS_MAX = 249;
const HASH_CHARS = 24;
const HASH = new RegExp(`^[0-9a-f]{${HASH_CHARS}}$`);

/**
 * Returns the queue's dead-letter topic unless a setting names another one: `dlq.<topic>.<queue>`.
 *
 * ⛔ O3: two queues never get the same name. The part after the last dot decides. It is the queue's whole name, or a hash
 * of both names: if the queue's name has a dot or a character that topics can't have, looks like a hash, or is too long.
 */
export function defaultDeadLetterTopicOf(
  { name, topic }: Pick<QueueInfo, "name" | "topic">,
): string {
  const readable = `${DEAD_LETTER_PREFIX}${topic}.${name.replace(/[^\w.-]/g, "_")}`;
  const isPlain = /^[\w-]+$/.test(name) && !HASH.test(name);
  if (isPlain && readable.length <= TOPIC_NAME_CHARS_MAX) return readable;
  const hash = createHash("sha256").update(JSON.stringify([topic, name])).digest("hex");
  return `${readable.slice(0, TOPIC_NAME_CHARS_MAX - HASH_CHARS - 1)}.${hash.slice(0, HASH_CHARS)}`;
}

/**
 * Takes the default dead-letter topics of a topic's queues out of the backup, if the topic is not backed up. Returns
 * those that it has changed. A dead-letter topic that has the setting explicitly keeps it.
 *
 * ⛔ Topics that a setting names are not changed. They may be shared, and the owner of one source must not switch off
 * the backup of the others' dead letters.
 */
export function inheritBackupSetting(
  { queues, topics }: Pick<MetadataState, "queues" | "topics">,
  source: TopicInfo,
): TopicInfo[] {
  if (isBackedUp(source)) return [];
  const changed: TopicInfo[] = [];
  for (const queue of queues.of(source.name).values()) {
    const topic = topics.get(defaultDeadLetterTopicOf(queue));
    if (!topic || !valueOf(TOPIC_SETTINGS.acceptsDeadLetters, topic.settings)) continue;
    if (TOPIC_SETTINGS.remoteStorageEnable.name in topic.settings) continue;
    topic.settings = { ...topic.settings, ...NOT_BACKED_UP };
    changed.push(topic);
  }
  return changed;
}
