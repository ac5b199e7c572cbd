/**
 * Authorizes dead letters with the current rights of the users who have chosen their settings.
 *
 * @module
 */

import { type Operation, RejectedError } from "../../common/mod.ts";
import {
  DEAD_LETTER_TOPIC_SETTING,
  defaultDeadLetterTopicOf,
  type Metadata,
  type QueueInfo,
} from "../../metadata/mod.ts";
import { GROUP_SETTINGS, type QueueSettings } from "./queue_settings.ts";

/** What {@link mustAuthorizeDeadLetters} needs. */
export interface DeadLetterAuthorizationParts {
  readonly metadata: Pick<Metadata, "state">;
  /** A user that doesn't exist has no rights. */
  readonly grantedAclsOf: (
    user: string,
  ) => { may(what: Operation, on: "topic", name: string): boolean };
}

/**
 * ⛔ Whoever has chosen the letters' topic, or that they are copies, must be allowed to read the source. Each condition
 * requires a right, so revoking a right or removing a user never lets letters pass.
 *
 * @throws {RejectedError}
 */
export function mustAuthorizeDeadLetters(
  { metadata, grantedAclsOf }: DeadLetterAuthorizationParts,
  { queue, settings }: { queue: QueueInfo; settings: QueueSettings },
): void {
  const topic = settings.valueOf(GROUP_SETTINGS.deadLetterTopic);
  const isCopied = settings.valueOf(GROUP_SETTINGS.copiesMessage);
  for (const { setting, user } of metadata.state.queues.settings.get(queue.name)?.choices ?? []) {
    const isTopic = setting === DEAD_LETTER_TOPIC_SETTING;
    if (user === null || !(isTopic || isCopied)) continue;
    const rights = grantedAclsOf(user);
    const refuse = (right: string): never => {
      const choice = isTopic ? `topic ${topic}` : "copies of the messages";
      throw new RejectedError(
        `${user} has chosen ${choice} for them, and may not ${right}: ` +
          `grant that right, or set ${setting} as a user who has it`,
      );
    };
    if (!rights.may("read", "topic", queue.topic)) refuse(`read ${queue.topic}`);
    const needsWrite = isTopic && topic !== defaultDeadLetterTopicOf(queue);
    if (needsWrite && !rights.may("write", "topic", topic)) refuse(`write to ${topic}`);
  }
}
