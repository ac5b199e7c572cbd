/**
 * One user: rights, password, and removal.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { OPERATIONS, RESOURCES } from "../../server/common/acls.ts";
import {
  type AclBinding,
  apiPath,
  asRequestError,
  request,
  usePolled,
  type User,
} from "../api/mod.ts";
import {
  DeleteDialog,
  Dialog,
  Field,
  Icon,
  Input,
  ItemPage,
  Remark,
  Select,
  Table,
} from "../ui/mod.ts";
import { aclEntryOf, isSame, targetText } from "./acls.ts";

const REFRESH_MS = 10_000;

/** See above. */
export function UserPage({ name }: { name: string }): JSX.Element {
  const polled = usePolled<User>(apiPath(["users", name]), REFRESH_MS);
  const [dialog, setDialog] = useState<"password" | "remove" | null>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const close = () => setDialog(null);
  const alterAcls = async (change: { add?: AclBinding[]; remove?: AclBinding[] }) => {
    try {
      await request(apiPath(["users", name, "rights"]), { method: "POST", body: change });
      setProblem(null);
      polled.refresh();
    } catch (error) {
      setProblem(asRequestError(error).message);
    }
  };
  return (
    <ItemPage
      name={name}
      polled={polled}
      list="users"
      actions={
        <>
          <button type="button" onClick={() => setDialog("remove")}>Remove…</button>
          <button type="button" onClick={() => setDialog("password")}>New password…</button>
        </>
      }
    >
      {({ rights }) => (
        <div class="scroll">
          {problem !== null && <Remark isWarning>{problem}</Remark>}
          <Rights rights={rights} onRemove={(right) => void alterAcls({ remove: [right] })} />
          <NewAcl rights={rights} onAdd={(right) => void alterAcls({ add: [right] })} />
          {dialog === "password" && <PasswordDialog name={name} onClose={close} />}
          {dialog === "remove" && (
            <DeleteDialog
              path={["users", name]}
              title={`Remove ${name}?`}
              action="Remove the user"
              onClose={close}
            >
              <p>The user is logged out everywhere, and all rights are revoked.</p>
            </DeleteDialog>
          )}
        </div>
      )}
    </ItemPage>
  );
}

function Rights(
  { onRemove, rights }: { rights: readonly AclBinding[]; onRemove: (right: AclBinding) => void },
): JSX.Element {
  if (rights.length === 0) return <p class="quiet">This user may do nothing yet.</p>;
  const revoke = (right: AclBinding) => (
    <button
      type="button"
      class="plain icon-only"
      aria-label={`Revoke: ${right.operation} ${targetText(right)}`}
      onClick={() => onRemove(right)}
    >
      <Icon name="close" />
    </button>
  );
  return (
    <Table
      kind="rights"
      columns={[
        ["May", ({ operation }) => operation],
        ["On", targetText],
        ["Revoke", revoke, "number"],
      ]}
      rows={rights}
    />
  );
}

function NewAcl(
  { onAdd, rights }: { rights: readonly AclBinding[]; onAdd: (right: AclBinding) => void },
): JSX.Element {
  const [operation, setOperation] = useState<AclBinding["operation"]>("read");
  const [resource, setResource] = useState<AclBinding["resource"]>("topic");
  const [name, setName] = useState("");
  const right = aclEntryOf(operation, resource, name);
  const add = (event: Event) => {
    event.preventDefault();
    onAdd(right);
    setName("");
  };
  return (
    <form class="new-right" onSubmit={add}>
      <Select label="Operation" options={OPERATIONS} value={operation} onChange={setOperation} />
      <Select label="Resource" options={RESOURCES} value={resource} onChange={setResource} />
      {resource !== "cluster" && (
        <Input
          required
          aria-label="Name"
          placeholder="orders, shop.* or *"
          value={name}
          onText={setName}
        />
      )}
      <button type="submit" disabled={rights.some((other) => isSame(other, right))}>Grant</button>
    </form>
  );
}

function PasswordDialog({ name, onClose }: { name: string; onClose: () => void }): JSX.Element {
  const [password, setPassword] = useState("");
  const change = async () => {
    await request(apiPath(["users", name]), { method: "PUT", body: { password } });
    onClose();
  };
  return (
    <Dialog
      title={`New password for ${name}`}
      action="Change the password"
      onClose={onClose}
      onSubmit={change}
    >
      <Field label="Password" hint="Connections with the old one are logged out.">
        <Input
          type="password"
          autofocus
          required
          autocomplete="new-password"
          value={password}
          onText={setPassword}
        />
      </Field>
    </Dialog>
  );
}
