/**
 * The page of one user.
 *
 * @module
 */

import type { JSX } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import {
  EVERYONE,
  isUserName,
  PASSWORD_ENDS_CERTIFICATE,
  RESERVED_PRINCIPALS,
  RESOURCES,
} from "../../server/common/acls.ts";
import {
  type AclBinding,
  apiPath,
  request,
  SessionContext,
  usePolled,
  type User,
  type UserPage as UserList,
} from "../api/mod.ts";
import {
  bytesText,
  count,
  DeleteDialog,
  Dialog,
  Field,
  IconButton,
  Input,
  ItemPage,
  linkTo,
  Notice,
  RequestDialog,
  Select,
  Table,
  useAction,
  useDraft,
  useShown,
} from "../ui/mod.ts";
import { aclEntryOf, aclsText, checkAcl, isSame, OPERATIONS_OF, targetText } from "./acls.ts";
import { GrantWarning, grantWarningOf } from "./grant_warning.tsx";

const REFRESH_MS = 10_000;

/** Shows and edits a user's ACLs, changes the password, and removes the user. */
export function UserPage({ name }: { name: string }): JSX.Element {
  const polled = usePolled<User>(apiPath(["users", name]), REFRESH_MS);
  // A request for that principal would count as this client's error while it has no ACLs.
  const everyone = usePolled<UserList>(
    RESERVED_PRINCIPALS.includes(name) ? null : apiPath(["users"], { search: EVERYONE }),
    REFRESH_MS,
  );
  const [dialog, setDialog] = useState<"password" | "remove" | AclBinding | null>(null);
  const shared = everyone.value?.users.find(({ name }) => name === EVERYONE)?.acls ?? [];
  const close = () => {
    setDialog(null);
    polled.refresh();
  };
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
      {(user) => (
        <div class="scroll">
          <AclTable acls={user.acls} onRemove={setDialog} />
          {shared.length > 0 && (
            <p>
              Like{" "}
              <a href={linkTo(["users", EVERYONE])}>all who log in</a>, it also has these rights:
              {" "}
              {aclsText(shared)}.
            </p>
          )}
          {polled.error?.status !== 404 && (
            <NewAcl user={user} isCovered={dialog !== null} onAdded={polled.refresh} />
          )}
          <Quotas quota={user.quota} />
          {dialog === "password" && <PasswordDialog user={user} onClose={close} />}
          {dialog === "remove" && <RemoveDialog user={user} onClose={close} />}
          {dialog !== null && typeof dialog === "object" && (
            <RevokeDialog acl={dialog} user={user} onClose={close} />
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
  if (acls.length === 0) return <p class="quiet">This user has no ACLs of its own.</p>;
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

function NewAcl({ isCovered, onAdded, user }: {
  user: User;
  /** Whether a dialog for another change is open. */
  isCovered: boolean;
  /** Resolves when `user` has been polled again. */
  onAdded: () => Promise<void>;
}): JSX.Element {
  const [chosen, setOperation] = useState<AclBinding["operation"]>("read");
  const [resource, setResource] = useState<AclBinding["resource"]>("topic");
  const [name, setName, version] = useDraft("", {
    isEmpty: (name) => name === "",
    version: user.version,
  });
  const operations = OPERATIONS_OF[resource];
  const operation = operations.includes(chosen) ? chosen : operations[0]!;
  const acl = aclEntryOf(operation, resource, name);
  const warning = grantWarningOf(user, useContext(SessionContext));
  const [isAsking, setAsking] = useState(false);
  const grant = async () => {
    const path = apiPath(["users", user.name, "acls"]);
    await request(path, { method: "POST", body: { add: [acl] }, version });
    await onAdded();
    setAsking(false);
    setName("");
  };
  const { dismiss, isBusy, problem, run: add } = useAction<Event>(async () => {
    checkAcl(acl);
    if (warning === null) await grant();
    else setAsking(true);
  });
  useEffect(dismiss, [isCovered]);
  return (
    <>
      <form class="new-acl" aria-busy={isBusy} onSubmit={add}>
        <Select label="Operation" options={operations} value={operation} onChange={setOperation} />
        <Select label="Resource" options={RESOURCES} value={resource} onChange={setResource} />
        {resource !== "cluster" && (
          <Input
            required
            readOnly={isBusy}
            aria-label="Name"
            placeholder="orders, shop.* or *"
            value={name}
            onText={setName}
          />
        )}
        <button type="submit" disabled={isBusy || user.acls.some((other) => isSame(other, acl))}>
          Grant
        </button>
        {problem !== null && <Notice isWarning>{problem}</Notice>}
      </form>
      {isAsking && warning !== null && (
        <GrantWarning
          acls={[acl]}
          name={user.name}
          warning={warning}
          onClose={() => setAsking(false)}
          onSubmit={grant}
        />
      )}
    </>
  );
}

interface DialogProps {
  user: User;
  onClose: () => void;
}

function RemoveDialog({ onClose, user }: DialogProps): JSX.Element {
  const { canLogIn, name, version } = useShown(user);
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
      version={useShown(user.version)}
    >
      <p>This revokes “{acl.operation} {targetText(acl)}” at once, also for connected clients.</p>
    </RequestDialog>
  );
}

function PasswordDialog({ onClose, user }: DialogProps): JSX.Element {
  const { canLogIn, name, version } = useShown(user);
  const hasClientCa = useContext(SessionContext)?.hasClientCa;
  const [password, setPassword] = useState("");
  const [repeated, setRepeated] = useState("");
  const [isDone, setDone] = useState(false);
  const change = async () => {
    if (repeated !== password) throw new Error("The two passwords differ.");
    await request(apiPath(["users", name]), { method: "PUT", body: { password }, version });
    setDone(true);
  };
  const title = `New password for ${name}`;
  if (isDone) {
    return (
      <Dialog title={title} onClose={onClose}>
        <Notice>The new password is in effect.</Notice>
      </Dialog>
    );
  }
  const input = { type: "password", required: true, autocomplete: "new-password" } as const;
  return (
    <Dialog
      title={title}
      action={canLogIn ? "Change password" : "Add password"}
      onClose={onClose}
      onSubmit={change}
    >
      <Field label="Password" hint="Sessions that used the old password are closed.">
        <Input {...input} autofocus value={password} onText={setPassword} />
      </Field>
      <Field label="Repeat it">
        <Input {...input} value={repeated} onText={setRepeated} />
      </Field>
      {!canLogIn && hasClientCa && <Notice isWarning>{PASSWORD_ENDS_CERTIFICATE}</Notice>}
    </Dialog>
  );
}
