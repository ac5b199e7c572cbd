/**
 * Authorizes dead-lettering against the current ACLs of the users that configured it.
 *
 * @module
 */

import { GRANTEE_SEPARATOR, RejectedError } from "../../common/mod.ts";
import {
  DEAD_LETTER_TOPIC_SETTING,
  defaultDeadLetterTopicOf,
  type QueueInfo,
} from "../../metadata/mod.ts";
import { GROUP_SETTINGS, type QueueSettings } from "./queue_settings.ts";
import type { NodeContext } from "../contract/mod.ts";

/**
 * ⛔ Checks the ACLs of the users who chose the queue's dead-letter topic, or enabled message copies
 * in it. Each must be allowed to read the source topic, because dead letters reveal its messages.
 * Whoever chose a topic other than the default must also be allowed to write to it.
 *
 * A check passes only if an ACL allows the access, and never because no ACL applies. So revoking an
 * ACL or removing a user can't turn a denial into an approval.
 *
 * @throws {RejectedError}
 */
export function authorizeDeadLetters(
  { metadata, grantedAclsOf }: Pick<NodeContext, "grantedAclsOf" | "metadata">,
  { queue, settings }: { queue: QueueInfo; settings: QueueSettings },
): void {
  const topic = settings.valueOf(GROUP_SETTINGS.deadLetterTopic);
  const isCopied = settings.valueOf(GROUP_SETTINGS.copiesMessage);
  for (const { setting, user } of metadata.state.queues.settings.get(queue.name)?.choices ?? []) {
    const isTopic = setting === DEAD_LETTER_TOPIC_SETTING;
    if (user === null || !(isTopic || isCopied)) continue;
    const acls = grantedAclsOf(user);
    const deny = (action: string): never => {
      const choice = isTopic ? `dead-letter topic ${topic}` : "message copies in dead letters";
      const userName = user.split(GRANTEE_SEPARATOR)[0];
      throw new RejectedError(
        `user ${userName} configured ${choice}, but is not authorized to ${action}: ` +
          `grant the ACL, or set ${setting} as an authorized user`,
      );
    };
    if (!acls.may("read", "topic", queue.topic)) deny(`read ${queue.topic}`);
    const needsWrite = isTopic && topic !== defaultDeadLetterTopicOf(queue);
    if (needsWrite && !acls.may("write", "topic", topic)) deny(`write to ${topic}`);
  }
}
