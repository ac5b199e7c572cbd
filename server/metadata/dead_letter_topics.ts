/**
 * The default dead-letter topic of a queue, and the settings that it inherits from its source topic. Pure.
 *
 * A dead letter is a copy of a message. Without inheritance, any worker could copy a message into the bucket that its
 * topic keeps out of it, or keep it beyond all retention (spec/DECISIONS.md, 83).
 *
 * @module
 */

import type { TopicSettings } from "./command.ts";
import type { QueueInfo } from "./queues.ts";
import type { MetadataState, TopicInfo } from "./state.ts";
import { isBackedUp } from "./stored.ts";

/** The names of topics for dead letters begin like this. */
export const DEAD_LETTER_PREFIX = "dlq.";
/** ⛔ A topic takes dead letters only with this setting. Otherwise whoever has a queue could write to any of them. */
export const TAKES_DEAD_LETTERS = "dead_letters";
/** The setting that keeps a topic out of the bucket. */
export const NOT_BACKED_UP: Readonly<TopicSettings> = { remote_storage_enable: "false" };

const TOPIC_NAME_CHARS_MAX = 249;

/** Returns the queue's dead-letter topic unless a setting names another one: `dlq.<topic>.<queue>`. */
export function defaultLetterTopicOf({ name, topic }: Pick<QueueInfo, "name" | "topic">): string {
  return `${DEAD_LETTER_PREFIX}${topic}.${name.replace(/[^\w.-]/g, "_")}`
    .slice(0, TOPIC_NAME_CHARS_MAX);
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
    const topic = topics.get(defaultLetterTopicOf(queue));
    if (topic?.settings[TAKES_DEAD_LETTERS] !== "true") continue;
    if (topic.settings["remote_storage_enable"] !== undefined) continue;
    topic.settings = { ...topic.settings, ...NOT_BACKED_UP };
    changed.push(topic);
  }
  return changed;
}
