/**
 * Keeps a restored cluster closed if the original may have had logins.
 *
 * @module
 */

import type { Random } from "../../../../world/mod.ts";
import { hasLogins, type MetadataState, newUserSecret } from "../../../metadata/mod.ts";

/** A user without a password. It keeps authentication enabled if all real users are lost. */
export const LOCK_USER = "restore-lock";

/** What is known about the logins of the original cluster. */
export interface EarlierLogins {
  /** Whether it may have had users or external logins, even if the restored metadata has none. */
  readonly mayHaveHadUsers: boolean;
  readonly hadPassword: boolean;
  /** Whether the backup shows no login, but its release didn't record a cluster password. */
  readonly isUnknown?: boolean;
}

/** Whether the restored cluster needs {@link LOCK_USER}. The old nodes' issuers don't count. */
export function needsLock(
  { logins, state: { users } }: { logins: EarlierLogins; state: MetadataState },
): boolean {
  return (logins.mayHaveHadUsers || logins.isUnknown === true) &&
    !hasLogins({ nodes: new Map(), users });
}

/** Adds {@link LOCK_USER}. */
export function lock(state: MetadataState, random: Random): void {
  const user = { name: LOCK_USER, credentials: [], quota: null, expectedVersion: null };
  state.apply({ kind: "putUser", ...user, secret: newUserSecret(random) }, []);
}
