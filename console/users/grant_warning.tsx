/**
 * The confirmation of a grant that opens the cluster, or that may have a mistyped name.
 *
 * @module
 */

import type { JSX } from "preact";
import { ANONYMOUS, EVERYONE, otherLoginOf } from "../../server/common/acls.ts";
import type { AclBinding, Session, User } from "../api/mod.ts";
import { Dialog, Notice } from "../ui/mod.ts";
import { aclsText } from "./acls.ts";

/** Returns why a grant to a principal needs a confirmation, or `null` if it needs none. */
export function grantWarningOf(
  { canLogIn, name }: Pick<User, "canLogIn" | "name">,
  session: Session | null,
): string | null {
  if (name === ANONYMOUS) {
    return "Everybody who can reach a node gets these rights, without a login.";
  }
  if (canLogIn || name === EVERYONE || otherLoginOf(name, session ?? {}) !== null) return null;
  return `Nobody can log in as ${name}, because no user with this name has a password. Check the name.`;
}

/** Confirms a grant. The focus starts on Close, so that a second Enter doesn't confirm. */
export function GrantWarning({ acls, name, warning, ...props }: {
  acls: readonly AclBinding[];
  name: string;
  warning: string;
  onClose: () => void;
  onSubmit: () => Promise<void>;
}): JSX.Element {
  return (
    <Dialog title={`Grant rights to ${name}?`} action="Grant anyway" isDangerous {...props}>
      <p>This grants: {aclsText(acls)}.</p>
      <Notice isWarning>{warning}</Notice>
    </Dialog>
  );
}
