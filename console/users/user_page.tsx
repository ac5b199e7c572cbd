/**
 * The page of one user.
 *
 * @module
 */

import type { JSX } from "preact";
import { useContext, useState } from "preact/hooks";
import {
  isUserName,
  OPERATIONS,
  PASSWORD_ENDS_CERTIFICATE,
  RESOURCES,
} from "../../server/common/acls.ts";
import {
  type AclBinding,
  apiPath,
  request,
  SessionContext,
  usePolled,
  type User,
} from "../api/mod.ts";
import {
  bytesText,
  count,
  DeleteDialog,
  Field,
  IconButton,
  Input,
  ItemPage,
  Notice,
  RequestDialog,
  Select,
  Table,
  useAction,
} from "../ui/mod.ts";
import { aclEntryOf, checkAcl, isSame, targetText } from "./acls.ts";

const REFRESH_MS = 10_000;

/** Shows and edits a user's ACLs, changes the password, and removes the user. */
export function UserPage({ name }: { name: string }): JSX.Element {
  const polled = usePolled<User>(apiPath(["users", name]), REFRESH_MS);
  /** The open dialog, with the user as the page showed it at that time. */
  const [open, setOpen] = useState<
    { dialog: "password" | "remove" | AclBinding; user: User } | null
  >(null);
  const setDialog = (dialog: "password" | "remove" | AclBinding) =>
    setOpen({ dialog, user: polled.value! });
  const close = () => {
    setOpen(null);
    polled.refresh();
  };
  const { problem, run: grant } = useAction(async (acl: AclBinding) => {
    checkAcl(acl);
    await request(apiPath(["users", name, "acls"]), {
      method: "POST",
      body: { add: [acl] },
      version: polled.value!.version,
    });
    await polled.refresh();
  });
  return (
    <ItemPage
      name={name}
      polled={polled}
      list="users"
      actions={
        <>
          <button type="button" onClick={() => setDialog("remove")}>Remove…</button>
          {isUserName(name) && (
            <button type="button" onClick={() => setDialog("password")}>
              {polled.value?.canLogIn === false ? "Add password…" : "Change password…"}
            </button>
          )}
        </>
      }
    >
      {({ acls, quota }) => (
        <div class="scroll">
          {problem !== null && <Notice isWarning>{problem}</Notice>}
          <AclTable acls={acls} onRemove={setDialog} />
          <NewAcl acls={acls} onAdd={grant} />
          <Quotas quota={quota} />
          {open?.dialog === "password" && <PasswordDialog user={open.user} onClose={close} />}
          {open?.dialog === "remove" && <RemoveDialog user={open.user} onClose={close} />}
          {typeof open?.dialog === "object" && (
            <RevokeDialog acl={open.dialog} user={open.user} onClose={close} />
          )}
        </div>
      )}
    </ItemPage>
  );
}

function Quotas({ quota }: Pick<User, "quota">): JSX.Element {
  const byteRate = (bytes: number) => `${bytesText(bytes)}/s`;
  const rows = [
    ["Produce rate per node", quota.producerByteRate, byteRate],
    ["Consume rate per node", quota.consumerByteRate, byteRate],
    ["Connections per node", quota.connections, count],
    ["Partitions", quota.partitions, count],
    ["Memory for groups", quota.groupBytes, bytesText],
  ] as const;
  return (
    <section class="quotas">
      <h2>Quotas</h2>
      <Table
        rows={rows}
        columns={[
          ["Quota", ([name]) => name],
          ["Limit", ([, limit, textOf]) => limit === null ? "not set" : textOf(limit), "number"],
        ]}
      />
      <p class="quiet">
        To change them, run <code>walrus cli users quota</code>.
      </p>
    </section>
  );
}

function AclTable(
  { onRemove, acls }: { acls: readonly AclBinding[]; onRemove: (acl: AclBinding) => void },
): JSX.Element {
  if (acls.length === 0) return <p class="quiet">This user has no ACLs.</p>;
  const revoke = (acl: AclBinding) => (
    <IconButton
      icon="close"
      label={`Revoke: ${acl.operation} ${targetText(acl)}`}
      onClick={() => onRemove(acl)}
    />
  );
  return (
    <Table
      kind="acls"
      columns={[
        ["Operation", ({ operation }) => operation],
        ["Resource", targetText],
        ["Revoke", revoke, "number"],
      ]}
      rows={acls}
    />
  );
}

function NewAcl(
  { onAdd, acls }: { acls: readonly AclBinding[]; onAdd: (acl: AclBinding) => void },
): JSX.Element {
  const [operation, setOperation] = useState<AclBinding["operation"]>("read");
  const [resource, setResource] = useState<AclBinding["resource"]>("topic");
  const [name, setName] = useState("");
  const acl = aclEntryOf(operation, resource, name);
  const add = (event: Event) => {
    event.preventDefault();
    onAdd(acl);
    setName("");
  };
  return (
    <form class="new-acl" onSubmit={add}>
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
      <button type="submit" disabled={acls.some((other) => isSame(other, acl))}>Grant</button>
    </form>
  );
}

interface DialogProps {
  user: User;
  onClose: () => void;
}

function RemoveDialog({ onClose, user: { canLogIn, name, version } }: DialogProps): JSX.Element {
  return (
    <DeleteDialog
      path={["users", name]}
      version={version}
      title={`Remove ${name}?`}
      action="Remove user"
      onClose={onClose}
    >
      <p>
        {canLogIn
          ? "This closes the user's sessions and deletes the user's ACLs."
          : "This deletes only the principal's own ACLs. A token or a certificate still logs in, and its groups keep their ACLs."}
      </p>
    </DeleteDialog>
  );
}

function RevokeDialog({ acl, onClose, user }: DialogProps & { acl: AclBinding }): JSX.Element {
  return (
    <RequestDialog
      title={`Revoke a right of ${user.name}?`}
      action="Revoke"
      isDangerous
      onClose={onClose}
      path={["users", user.name, "acls"]}
      body={{ remove: [acl] }}
      version={user.version}
    >
      <p>This revokes “{acl.operation} {targetText(acl)}” at once, also for connected clients.</p>
    </RequestDialog>
  );
}

function PasswordDialog({ onClose, user: { canLogIn, name, version } }: DialogProps): JSX.Element {
  const isFirst = !canLogIn;
  const hasClientCa = useContext(SessionContext)?.hasClientCa;
  const [password, setPassword] = useState("");
  return (
    <RequestDialog
      title={`New password for ${name}`}
      action={isFirst ? "Add password" : "Change password"}
      onClose={onClose}
      method="PUT"
      path={["users", name]}
      body={{ password }}
      version={version}
    >
      <Field label="Password" hint="Sessions that used the old password are closed.">
        <Input
          type="password"
          autofocus
          required
          autocomplete="new-password"
          value={password}
          onText={setPassword}
        />
      </Field>
      {isFirst && hasClientCa && <Notice isWarning>{PASSWORD_ENDS_CERTIFICATE}</Notice>}
    </RequestDialog>
  );
}
