/**
 * The default dead-letter topic of a queue, and the settings that it inherits from the source
 * topic. No I/O.
 *
 * A dead letter is a copy of a message. If the dead-letter topic didn't inherit these settings, a
 * worker could dead-letter a message to bypass the source topic's exclusion from the backup, or its
 * retention limit.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type SettingValues, valueOf } from "../../common/mod.ts";
import type { TopicInfo } from "../partition_info.ts";
import type { QueueInfo } from "./queues.ts";
import type { MetadataState } from "../state.ts";
import { isBackedUp } from "../backup/stored.ts";
import { TOPIC_SETTINGS } from "../topic_settings.ts";

/** Name prefix of dead-letter topics. */
export const DEAD_LETTER_PREFIX = "dlq.";
/** The setting that excludes a topic from the backup. */
export const NOT_BACKED_UP: SettingValues = { "backup.enable": "false" };

const TOPIC_NAME_CHARS_MAX = 249;
const HASH_CHARS = 24;
const HASH = new RegExp(`^[0-9a-f]{${HASH_CHARS}}$`);

/**
 * Returns the name of the queue's default dead-letter topic, `dlq.<topic>.<queue>`.
 *
 * ⛔ Two queues must never get the same name (rule O3 in docs/internals/queues.md). So a hash
 * of the topic and queue names is appended if the queue name contains a dot or an invalid
 * character, resembles a hash, or makes the result too long.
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
 * If `source` is excluded from the backup, also excludes the default dead-letter topics of its
 * queues. Returns the changed topics. An explicit setting on a dead-letter topic takes precedence.
 *
 * ⛔ Explicitly configured dead-letter topics are not changed. They may be shared, and the owner of
 * one source topic must not disable the backup of other topics' dead letters.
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
    if (TOPIC_SETTINGS.backupEnable.name in topic.settings) continue;
    topic.ownSettings = { ...topic.ownSettings, ...NOT_BACKED_UP };
    topic.settings = { ...topic.settings, ...NOT_BACKED_UP };
    changed.push(topic);
  }
  return changed;
}
