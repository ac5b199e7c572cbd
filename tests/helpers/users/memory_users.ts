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
  hasLogins,
  MetadataState,
  publicAclsOf,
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
  const users = new UserAdmin({
    random,
    metadata: {
      state,
      refresh: () => Promise.resolve(),
      propose: (command) => {
        const changes: Change[] = [];
        if (isReplyLost) state.apply(command, changes);
        const outcome = state.apply(command, changes);
        for (const change of changes) control.usersChanged(change);
        return outcome.ok ? Promise.resolve() : Promise.reject(new RejectedError(outcome.reason));
      },
    },
  });
  const control = new AccessControl({
    broker: () => broker() as Broker,
    users: () => state.users,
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
