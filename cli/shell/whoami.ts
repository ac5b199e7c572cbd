/**
 * `whoami`: shows the principal of the current login, and its ACLs.
 *
 * @module
 */

import type { Command } from "commander";
import { isSuperuserAcl } from "../../server/common/acls.ts";
import type { Session } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { EXIT } from "../common/mod.ts";
import { type JsonFlag, printTable, shellCommand, type ShellDeps } from "./parts.ts";
import { aclsByResource } from "./user_commands.ts";

const LABEL_COLUMNS = 9;

/** Creates the `whoami` command. */
export function whoamiCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "whoami",
    summary: "Show your user, groups and ACLs.",
    note: "Needs no ACL. The exit code is 1 if a required login is missing or refused.",
    examples: ["whoami", "whoami --json"],
  }).option("--json", "print the session as JSON")
    .clientAction(async (client, { json }: JsonFlag) => {
      const session = await client.http<Session>("GET /v1/session");
      printTable(deps, session, { json, table: sessionLines });
      return session.mustLogIn ? EXIT.failure : EXIT.ok;
    });
}

/** Never shortens a name, because it is the argument for `grant`. */
function sessionLines(session: Session): string[] {
  const {
    certificateRefusal,
    displayName,
    expiresAt,
    groups = [],
    method,
    missingGroupsClaim,
    user,
  } = session;
  return Object.entries({
    user: [user ?? "not logged in"],
    name: displayName ? [displayName] : [],
    refused: certificateRefusal ? [certificateRefusal] : [],
    method: method ? [method] : [],
    groups: missingGroupsClaim ? [`none: the token has no claim ${missingGroupsClaim}`] : groups,
    expires: expiresAt ? [expiresAt] : [],
    access: accessLines(session),
  }).flatMap(([label, values]) =>
    values.map((value, i) => (i === 0 ? label : "").padEnd(LABEL_COLUMNS) + printableText(value))
  );
}

function accessLines({ acls, deviceFlow, isClusterOpen, mustLogIn, user }: Session): string[] {
  if (mustLogIn && deviceFlow) return ["none: run walrus cli login"];
  if (mustLogIn) return ["none: log in with --token-file, or with --user and --password-file"];
  if (isClusterOpen && user === null) return ["full: the cluster requires no login"];
  if (acls.some(isSuperuserAcl)) return ["full: superuser"];
  // A user and its groups may have the same ACL.
  const distinct = new Map(acls.map((acl) => [JSON.stringify(acl), acl]));
  if (distinct.size > 0) return aclsByResource([...distinct.values()]);
  return ["none: a superuser can add ACLs with grant"];
}
