/**
 * The dialog that grants access to any principal. A password is optional.
 *
 * @module
 */

import type { JSX } from "preact";
import { useContext, useState } from "preact/hooks";
import {
  isUserName,
  otherLoginOf,
  PASSWORD_ENDS_CERTIFICATE,
  RESERVED_PRINCIPALS,
  USER_NAME_RULE,
} from "../../server/common/acls.ts";
import {
  type AclBinding,
  apiPath,
  asRequestError,
  request,
  RequestError,
  SessionContext,
  type User,
} from "../api/mod.ts";
import { Dialog, Field, go, Input, linkTo, Notice, Select } from "../ui/mod.ts";
import { aclEntryOf, checkAcl, COMMON_ACLS, TOPIC_OPERATIONS } from "./acls.ts";
import { GrantWarning, grantWarningOf } from "./grant_warning.tsx";

const PRESETS = [...Object.keys(TOPIC_OPERATIONS), ...Object.keys(COMMON_ACLS)];

/** Adds ACLs, and opens the principal's page. */
export function GrantDialog({ onClose }: { onClose: () => void }): JSX.Element {
  const session = useContext(SessionContext);
  const { hasClientCa = false, issuers = [] } = session ?? {};
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [preset, setPreset] = useState(PRESETS[0]!);
  const [topic, setTopic] = useState("");
  const [warning, setWarning] = useState<string | null>(null);
  const operations = TOPIC_OPERATIONS[preset];
  const mayHavePassword = name === "" || isUserName(name);
  const hasPassword = mayHavePassword && password !== "";
  const add = operations?.map((each) => aclEntryOf(each, "topic", topic)) ?? COMMON_ACLS[preset]!;
  const grant = async () => {
    if (hasPassword) await addUser(name, { addAcls: add, password });
    else await request(apiPath(["users", name, "acls"]), { method: "POST", body: { add } });
    go(linkTo(["users", name]));
  };
  const submit = async () => {
    if (add.length === 0 && !hasPassword) throw new Error("Choose some ACLs, or set a password.");
    if (name !== name.trim()) throw new Error("Remove the space before or after the name.");
    const hasOtherLogin = otherLoginOf(name, { hasClientCa, issuers }) !== null;
    if (!isUserName(name) && !hasOtherLogin && !RESERVED_PRINCIPALS.includes(name)) {
      throw new Error(`Nobody can log in as ${name}: ${USER_NAME_RULE}.`);
    }
    add.forEach(checkAcl);
    const canLogIn = hasPassword || await hasStoredPassword(name);
    const reason = grantWarningOf({ canLogIn, name }, session);
    if (reason === null) await grant();
    else setWarning(reason);
  };
  const examples = [
    "a user (alice)",
    ...issuers.flatMap((
      issuer,
    ) => [`a group (group:${issuer}:devs)`, `a token (${issuer}:billing)`]),
    ...hasClientCa ? ["a certificate (CN=billing)"] : [],
  ];
  if (warning !== null) {
    return (
      <GrantWarning
        acls={add}
        name={name}
        warning={warning}
        onClose={() => setWarning(null)}
        onSubmit={grant}
      />
    );
  }
  return (
    <Dialog title="Grant access" action="Grant" onClose={onClose} onSubmit={submit}>
      <Field label="Name" hint={`For ${examples.join(", ")}, or all who log in (*).`}>
        <Input autofocus required value={name} onText={setName} />
      </Field>
      <Field label="ACLs" hint="You can add others on the next page, such as for a consumer group.">
        <Select options={PRESETS} value={preset} onChange={setPreset} />
      </Field>
      {operations && (
        <Field label="Topic">
          <Input required placeholder="orders or shop.*" value={topic} onText={setTopic} />
        </Field>
      )}
      {mayHavePassword && (
        <Field label="Password" hint="Only for a new user that has no other login.">
          <Input
            type="password"
            autocomplete="new-password"
            value={password}
            onText={setPassword}
          />
        </Field>
      )}
      {hasPassword && hasClientCa && <Notice isWarning>{PASSWORD_ENDS_CERTIFICATE}</Notice>}
    </Dialog>
  );
}

async function hasStoredPassword(name: string): Promise<boolean> {
  const user = await request<User>(apiPath(["users", name])).catch((error) => {
    if (asRequestError(error).code !== "unknownUser") throw error;
  });
  return user?.canLogIn ?? false;
}

async function addUser(
  name: string,
  body: { addAcls: readonly AclBinding[]; password: string },
): Promise<void> {
  // Without this header, the request would change the password of an existing user with this name.
  const headers = { "if-none-match": "*" };
  await request(apiPath(["users", name]), { method: "PUT", headers, body }).catch((error) => {
    const { code, status } = asRequestError(error);
    if (code !== "changed") throw error;
    // Keep the code, because an earlier attempt of this dialog may have created the user.
    const text = `The user ${name} already exists. To grant it the ACLs, clear the password.`;
    throw new RequestError(status, code, text);
  });
}
