/**
 * User administration and authentication, backed by in-memory metadata.
 *
 * @module
 */

import { silentLogger } from "../../../world/mod.ts";
import { RealClock, RealRandom } from "../../../world/real/mod.ts";
import type { Broker } from "../../../server/broker/mod.ts";
import { LoginThrottle, Passwords, RejectedError } from "../../../server/common/mod.ts";
import {
  type Change,
  type Command,
  type Condition,
  endSession,
  hasLogins,
  MetadataState,
  publicAclsOf,
  requireCondition,
  TopicIds,
} from "../../../server/metadata/mod.ts";
import { UserAdmin } from "../../../server/broker/mod.ts";
import { AccessControl } from "../../../server/auth/mod.ts";

/** Returns a user administration and the authentication that is based on it. */
export function memoryUsers(
  broker: () => Partial<Broker>,
  /** If true, the response to each command is lost, so that the command is sent twice. */
  { isReplyLost = false } = {},
): { users: UserAdmin; control: AccessControl; state: MetadataState } {
  const state = new MetadataState();
  const random = new RealRandom();
  const clock = new RealClock();
  const metadata = {
    state,
    refresh: () => Promise.resolve(),
    requireLocally: (condition: Condition, command: Command | null = null) =>
      requireCondition(state, condition, { command, topicIds: new TopicIds(crypto.randomUUID()) }),
    propose: async (
      command: Command,
      { condition }: { condition?: Condition | undefined } = {},
    ) => {
      await Promise.resolve(condition && metadata.requireLocally(condition, command));
      const changes: Change[] = [];
      if (isReplyLost) state.apply(command, changes);
      const outcome = state.apply(command, changes);
      for (const change of changes) control.usersChanged(change);
      if (!outcome.ok) throw new RejectedError(outcome.reason);
    },
  };
  const users = new UserAdmin({ random, metadata });
  const control: AccessControl = new AccessControl({
    broker: () => broker() as Broker,
    users: () => state.users,
    sessions: { state: () => state, end: (id) => endSession({ metadata, nowMs: 0 }, id) },
    publicAcls: () => publicAclsOf(state),
    hasLogins: () => hasLogins(state),
    clock,
    logger: silentLogger,
    areUsersKnown: () => true,
    mayHaveUsers: () => false,
    passwords: new Passwords(),
    loginThrottle: new LoginThrottle({ clock, logger: silentLogger, random: new RealRandom() }),
    random,
  });
  return { users, control, state };
}
