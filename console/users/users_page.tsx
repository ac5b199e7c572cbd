/**
 * The list of users.
 *
 * @module
 */

import "./users.css";
import type { JSX } from "preact";
import { useContext, useState } from "preact/hooks";
import { SessionContext, type UserPage } from "../api/mod.ts";
import { Empty, Icon, ListView } from "../ui/mod.ts";
import { aclsText } from "./acls.ts";
import { GrantDialog } from "./grant_dialog.tsx";
import { ANONYMOUS, EVERYONE, otherLoginOf } from "../../server/common/acls.ts";

const SOURCE = { path: "users", itemsOf: ({ users }: UserPage) => users, onRead: () => {} };

/** Lists the users with their ACLs. */
export function UsersPage(): JSX.Element {
  const [isCreating, setCreating] = useState(false);
  const session = useContext(SessionContext);
  return (
    <ListView
      source={SOURCE}
      one="user"
      columns={[["ACLs", ({ acls }) => aclsText(acls)]]}
      badges={({ canLogIn, name }) =>
        !canLogIn && (
          <span class="quiet">
            {name === EVERYONE
              ? "all authenticated clients"
              : name === ANONYMOUS
              ? "unauthenticated clients"
              : otherLoginOf(name, session ?? {}) ?? "no login"}
          </span>
        )}
      button={
        <button type="button" class="primary" onClick={() => setCreating(true)}>
          <Icon name="plus" />Grant access
        </button>
      }
      isCreatedExternally={session?.isClusterOpen ?? false}
      whenEmpty={!session?.isClusterOpen
        ? (
          <Empty title="No users yet">
            <p>Clients log in with the cluster password, which gives full access.</p>
          </Empty>
        )
        : (
          <Empty title="Authentication is disabled">
            <p>
              The cluster has no users, so any client that can reach a node has full access. To
              require authentication, create the first user on a node's host:
            </p>
            <pre class="command">
            {"walrus cli --data-dir DIRECTORY users add NAME\n" +
              "walrus cli --data-dir DIRECTORY grant NAME alter cluster"}
            </pre>
          </Empty>
        )}
    >
      {isCreating && <GrantDialog onClose={() => setCreating(false)} />}
    </ListView>
  );
}
