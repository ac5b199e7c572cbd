/**
 * The list of users.
 *
 * @module
 */

import "./users.css";
import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { apiPath, request, type UserPage } from "../api/mod.ts";
import { Dialog, Empty, Field, go, Icon, Input, linkTo, ListView, Select } from "../ui/mod.ts";
import { aclsText, COMMON_ACLS } from "./acls.ts";
import { ANONYMOUS, EVERYONE } from "../../server/common/acls.ts";

const SOURCE = { path: "users", itemsOf: ({ users }: UserPage) => users, onRead: () => {} };

/** Lists the users with their ACLs. */
export function UsersPage(): JSX.Element {
  const [isCreating, setCreating] = useState(false);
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
              : "no password"}
          </span>
        )}
      button={
        <button type="button" class="primary" onClick={() => setCreating(true)}>
          <Icon name="plus" />New user
        </button>
      }
      isCreatedExternally
      whenEmpty={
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
      }
    >
      {isCreating && <CreateUserDialog onClose={() => setCreating(false)} />}
    </ListView>
  );
}

/** The dialog that creates a user. */
function CreateUserDialog({ onClose }: { onClose: () => void }): JSX.Element {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [preset, setPreset] = useState("None");
  /** The name of the user that was already created, so that a retry only adds the ACLs. */
  const created = useRef("");
  const create = async () => {
    if (created.current !== name) {
      // Without this header, the request would change the password of an existing user with this name.
      const headers = { "if-none-match": "*" };
      await request(apiPath(["users", name]), { method: "PUT", headers, body: { password } });
      created.current = name;
    }
    const add = COMMON_ACLS[preset]!;
    if (add.length > 0) {
      await request(apiPath(["users", name, "acls"]), { method: "POST", body: { add } });
    }
    go(linkTo(["users", name]));
  };
  return (
    <Dialog title="New user" action="Create" onClose={onClose} onSubmit={create}>
      <Field label="Name">
        <Input autofocus required value={name} onText={setName} />
      </Field>
      <Field label="Password">
        <Input
          type="password"
          required
          autocomplete="new-password"
          value={password}
          onText={setPassword}
        />
      </Field>
      <Field label="ACLs" hint="You can grant access to individual topics later.">
        <Select options={Object.keys(COMMON_ACLS)} value={preset} onChange={setPreset} />
      </Field>
    </Dialog>
  );
}
