/**
 * Conditions of metadata commands (`common/expected.ts`). The Raft leader checks one against the
 * state that its command will be applied to, and only then appends the command. So conditions are
 * not stored, and a replay doesn't depend on them.
 *
 * @module
 */

import {
  type Expecting,
  isSuperuserAcl,
  NO_QUOTA,
  RejectedError,
  requireExpected,
  versionOf,
} from "../common/mod.ts";
import type { Command } from "./command.ts";
import type { TopicInfo } from "./partition_info.ts";
import type { QueueInfo } from "./queues/queues.ts";
import type { MetadataState } from "./state.ts";
import type { TopicIds } from "./topic_id.ts";
import { ANONYMOUS, EVERYONE, type UserTable, withoutAcls } from "./users/users.ts";

/** What must hold when a command is applied. `expected` refers to `object`. */
export interface Condition extends Expecting {
  readonly object:
    | { readonly kind: "topic" | "user"; readonly name: string }
    | { readonly kind: "queue"; readonly name: string; readonly topic: string };
  /** Rejects a command that would leave no superuser. Default: false. */
  readonly keepsSuperuser?: boolean | undefined;
}

/** Covers the topic's own settings, its partition count and its replication. */
export function topicVersionOf(topic: TopicInfo, topicId: string): string {
  const { ownSettings, partitions, reassignments } = topic;
  return versionOf(topicId, Object.entries(ownSettings).sort(), partitions.length, reassignments);
}

/** Covers the ACLs and the quota. The identity changes with the credentials. */
export function userVersionOf({ acls, byName, quotas }: UserTable, name: string): string | null {
  const user = byName.get(name);
  if (user === undefined && !acls.has(name) && !quotas.has(name)) return null;
  const quota = user?.quota ?? quotas.get(name) ?? NO_QUOTA;
  const limits = Object.entries(quota).sort();
  const rights = (acls.get(name) ?? []).map((acl) => Object.entries(acl).sort());
  return versionOf(user?.version ?? 0, rights, limits);
}

/** Covers the queue's settings. */
export function queueVersionOf({ queues }: MetadataState, { id, name }: QueueInfo): string {
  return versionOf(id, Object.entries(queues.settings.get(name)?.settings ?? {}).sort());
}

/** Whether the condition could reject the command. */
export function isBinding(command: Command, { expected, keepsSuperuser }: Condition): boolean {
  return expected !== undefined || (keepsSuperuser === true && mayDemote(command));
}

/** @throws {ChangedError | RejectedError} */
export function requireCondition(
  state: MetadataState,
  condition: Condition,
  { command, topicIds }: { command: Command | null; topicIds: TopicIds },
): void {
  const { object } = condition;
  requireExpected(condition, `the ${object.kind}`, () => {
    if (object.kind === "queue") {
      const queue = state.queues.of(object.topic).get(object.name);
      return queue === undefined ? null : queueVersionOf(state, queue);
    }
    if (object.kind === "user") return userVersionOf(state.users, object.name);
    const topic = state.topics.get(object.name);
    return topic === undefined ? null : topicVersionOf(topic, topicIds.of(topic));
  });
  if (!condition.keepsSuperuser || command === null || !mayDemote(command)) return;
  const left = command.kind === "alterAcls"
    ? [...withoutAcls(state.users.acls.get(command.user), command.remove), ...command.add]
    : [];
  if (!left.some(isSuperuserAcl)) requireOtherSuperuser(state.users, object.name);
}

function mayDemote(command: Command): boolean {
  if (command.kind === "alterAcls") return command.remove.some(isSuperuserAcl);
  if (command.kind === "putUser") return command.credentials?.length === 0;
  return command.kind === "removeUser";
}

/** @throws {RejectedError} if the principal is the only superuser that a client can be. */
function requireOtherSuperuser({ acls, byName, hasExternalLogins }: UserTable, name: string): void {
  // A name without a password may be that of a client certificate.
  const canLogIn = (each: string) =>
    hasExternalLogins || each === ANONYMOUS || each === EVERYONE ||
    Boolean(byName.get(each)?.credentials.length);
  const superusers = acls.entries()
    .filter(([each, own]) => own.some(isSuperuserAcl) && canLogIn(each)).take(2).toArray();
  if (superusers.length !== 1 || superusers[0]![0] !== name) return;
  throw new RejectedError(
    `${name} is the last superuser: first grant alter on the cluster to another user, ` +
      "or make this change with the cluster password or walrus cli --data-dir <path>",
  );
}
