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

/** Its rights are those of everybody who hasn't logged in. */
const ANONYMOUS = "anonymous";
const SOURCE = { path: "users", itemsOf: ({ users }: UserPage) => users, onRead: () => {} };

/** See above. */
export function UsersPage(): JSX.Element {
  const [isCreating, setCreating] = useState(false);
  return (
    <ListView
      source={SOURCE}
      one="user"
      columns={[["May", ({ rights }) => aclsText(rights)]]}
      remarks={({ canLogIn, name }) =>
        !canLogIn && (
          <span class="quiet">
            {name === ANONYMOUS ? "everybody without a login" : "no password"}
          </span>
        )}
      button={
        <button type="button" class="primary" onClick={() => setCreating(true)}>
          <Icon name="plus" />New user
        </button>
      }
      isCreatedExternally
      whenEmpty={
        <Empty title="Everybody has full access">
          <p>
            There are no users yet, so whoever reaches a node may do everything. The first user is
            made on a node's own machine. From then on everybody must log in:
          </p>
          <pre class="command">
            {"walrus cli --data-dir DIRECTORY users add NAME\n" +
              "walrus cli --data-dir DIRECTORY grant NAME alter cluster"}
          </pre>
        </Empty>
      }
    >
      {isCreating && (
        <CreateUserDialog
          onClose={() => setCreating(false)}
          onCreated={(name) => go(linkTo(["users", name]))}
        />
      )}
    </ListView>
  );
}

/** The form that creates a user. */
function CreateUserDialog(
  { onClose, onCreated }: { onClose: () => void; onCreated: (name: string) => void },
): JSX.Element {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [may, setMay] = useState("Nothing yet");
  /** The user that is there already, if only the rights are missing. */
  const created = useRef("");
  const create = async () => {
    if (created.current !== name) {
      // Otherwise it would change the password of a user who has this name.
      const headers = { "if-none-match": "*" };
      await request(apiPath(["users", name]), { method: "PUT", headers, body: { password } });
      created.current = name;
    }
    const add = COMMON_ACLS[may]!;
    if (add.length > 0) {
      await request(apiPath(["users", name, "rights"]), { method: "POST", body: { add } });
    }
    onCreated(name);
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
      <Field label="May" hint="You can choose single topics afterwards.">
        <Select options={Object.keys(COMMON_ACLS)} value={may} onChange={setMay} />
      </Field>
    </Dialog>
  );
}
