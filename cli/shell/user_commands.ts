/**
 * Commands that manage users and ACLs: `users`, `grant`, `revoke`.
 *
 * @module
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import type { AclBinding, Quota, Session, User } from "../../server/protocols/http/api.ts";
import { readLines, suggestCommand } from "../../world/mod.ts";
import { bytesBetween, FailureError, nearest, positiveInteger, UsageError } from "../common/mod.ts";
import { NONE } from "./cluster_view.ts";
import { alignedTable } from "./table.ts";
import { listOf } from "./lists.ts";
import {
  type NounFlags,
  printOk,
  printTable,
  requireConfirmation,
  selected,
  type ShellCommand,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import {
  ANONYMOUS,
  BASIC_OPERATIONS,
  EVERYONE,
  isExternalPrincipal,
  isPrincipal,
  isSuperuserAcl,
  isUserName,
  NO_QUOTA,
  OPERATIONS,
  otherLoginOf,
  PASSWORD_ENDS_CERTIFICATE,
  PRINCIPAL_RULE,
  RESOURCES,
  resourceWord,
  USER_NAME_RULE,
} from "../../server/common/acls.ts";
import { counted } from "../../world/units.ts";
import { openFile } from "../common/input_file.ts";
import { apiPath } from "../../client/common/api_path.ts";

/** The flag value that removes a quota limit. */
const NO_LIMIT = "none";
/** An ACL has at most three words: operations, resource type and resource name. */
const ACL_WORDS_MAX = 3;
/** Maximum length of a password line. */
const PASSWORD_BYTES_MAX = 1024;

interface PasswordFlags {
  newPasswordFile?: string;
}

interface RotationFlags {
  keepOld?: boolean;
  discardOld?: boolean;
}

/** A quota flag's value. It uses `NO_LIMIT` because an option parser can't return `null`. */
type Limit = number | typeof NO_LIMIT;

interface QuotaFlags {
  producerByteRate?: Limit;
  consumerByteRate?: Limit;
  connections?: Limit;
  partitions?: Limit;
  groupBytes?: Limit;
}

/** Creates the commands, in the order in which the help lists them. */
export function userCommands(deps: ShellDeps): Command[] {
  return [usersCommand(deps), aclsCommand(deps, "grant"), aclsCommand(deps, "revoke")];
}

function usersCommand(deps: ShellDeps): Command {
  const users = shellCommand(deps, {
    name: "users",
    summary: "List, add and delete users.",
    note:
      `Without a command, lists all users. The ACLs of "${EVERYONE}" apply to all authenticated\n` +
      `clients, and those of "${ANONYMOUS}" only to unauthenticated ones.`,
    examples: ["users list", "users add alice"],
  }).option("--json", "print the list as JSON")
    .addDescribeCommand({ summary: "Show one user.", usage: "<user>", example: "alice" });
  const commands = [
    addCommand(deps),
    deleteCommand(deps),
    passwordCommand(deps),
    quotaCommand(deps),
  ];
  for (const command of commands) users.addCommand(command);
  return users.clientAction(async (client, { json, name }: NounFlags) => {
    const all = await listOf(client, "users");
    const list = selected(all, { deps, name, namesOf: (user) => [user.name], noun: "users" });
    const session = await client.http<Session>("GET /v1/session");
    if (list.length === 0 && session.isClusterOpen) {
      deps.warn("No users exist, so all clients that can connect have the same access.");
    }
    printTable(
      deps,
      { users: list },
      { json, table: (_, columns) => usersTable(list, { columns, session }) },
    );
  });
}

/** Returns the table of users, with one row per resource on which a user has ACLs. */
function usersTable(
  users: readonly User[],
  { columns, session }: { columns: number | undefined; session: Session },
): string[] {
  const hasQuotas = users.some(({ quota }) => limitsOf(quota) !== NONE);
  const rows = users.flatMap(({ canLogIn, hasOldPassword, name, quota, acls }) => {
    const login = hasOldPassword
      ? "yes, 2 passwords"
      : canLogIn
      ? "yes"
      : otherLoginOf(name, session) ?? (isExternalPrincipal(name) ? "external" : "no");
    const userCells = [name, login, ...hasQuotas ? [limitsOf(quota)] : []];
    const allowed = aclsByResource(acls);
    return (allowed.length === 0 ? [NONE] : allowed).map((
      text,
      i,
    ) => [...i === 0 ? userCells : userCells.map(() => ""), text]);
  });
  const head = ["user", "can log in", ...hasQuotas ? ["quota"] : [], "ACLs"];
  return alignedTable(head, rows, { columns });
}

/** Formats ACLs in the syntax of `grant`: `read,write topic logs*`. */
export function aclsByResource(acls: readonly AclBinding[]): string[] {
  const resourceOf = ({ name, resource }: AclBinding) =>
    `${resourceWord(resource)} ${name}`.trimEnd();
  return [...Map.groupBy(acls, resourceOf)].map(([label, resourceAcls]) =>
    `${resourceAcls.map(({ operation }) => operation).join()} ${label}`
  );
}

function limitsOf(quota: Quota): string {
  const { connections, groupBytes, producerByteRate, consumerByteRate, partitions } = quota;
  const limits = [
    producerByteRate !== null && `producer ${producerByteRate} B/s`,
    consumerByteRate !== null && `consumer ${consumerByteRate} B/s`,
    connections !== null && counted(connections, "connection"),
    partitions !== null && counted(partitions, "partition"),
    groupBytes !== null && `${groupBytes} B of group state`,
  ].filter((text) => text !== false);
  return limits.join(", ") || NONE;
}

function addCommand(deps: ShellDeps): Command {
  return withPassword(shellCommand(deps, {
    name: "add",
    summary: "Add a user. A new user has no ACLs.",
    note: PASSWORD_NOTE,
    examples: ["users add alice", "users add billing --new-password-file billing.password"],
  })).option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, name: string, flags: PasswordFlags & YesFlag) => {
      const users = await listOf(client, "users");
      if (users.some((user) => user.name === name && user.canLogIn)) {
        throw new FailureError(
          `User ${name} already exists. To change the password, run: ` +
            suggestCommand(`${deps.prefix}users password`, [name]),
        );
      }
      // ⛔ Ask the node whether the cluster is open, that is, needs no login. A cluster without
      // users may still require a cluster password. The warning below advises granting rights to
      // `anonymous`, which would open such a cluster to everyone.
      const { hasClientCa, isClusterOpen } = await client.http<Session>("GET /v1/session");
      if (hasClientCa && users.some((user) => user.name === name) && !flags.yes) {
        throw new FailureError(
          `${name} already has access, and needs no password for a certificate. ${PASSWORD_ENDS_CERTIFICATE} To add one anyway, pass --yes.`,
        );
      }
      if (isClusterOpen) {
        deps.warn(firstUserWarning(name, { users, deps }));
        await requireConfirmation(deps, { question: `Add ${name} now?`, yes: flags.yes });
      }
      const password = await newPassword(name, flags, deps);
      const headers = { "if-none-match": "*" };
      await client.http(`PUT ${pathOf(name)}`, { password }, { headers });
      const hasAcls = users.some((user) => user.name === name && user.acls.length > 0);
      const grant = isClusterOpen ? ownerGrant(deps) : `${deps.prefix}grant`;
      const grantUser = suggestCommand(`${deps.prefix}grant`, [name]);
      const next = !users.some(({ canLogIn }) => canLogIn)
        ? "To make it a superuser, run: " + suggestCommand(grant, [name, "alter", "cluster"])
        : `To grant access, run: ${grantUser} read,write topic <name>`;
      printOk(
        deps.output,
        hasAcls ? "" : ` ${name} has no ACLs yet. ${next}`,
      );
    });
}

/**
 * Returns the `grant` command with `--data-dir`. In an open cluster, only the owner token can grant
 * ACLs.
 */
function ownerGrant({ prefix }: ShellDeps): string {
  return `${prefix === "" ? "" : `${prefix}--data-dir <path> `}grant`;
}

/** Returns the warning that the first user revokes the access of unauthenticated clients. */
function firstUserWarning(
  name: string,
  { users, deps }: { users: readonly User[]; deps: ShellDeps },
): string {
  const remaining = aclsByResource(users.find((user) => user.name === ANONYMOUS)?.acls ?? []);
  const grant = `${ownerGrant(deps)} ${ANONYMOUS}`;
  return `${name} will be the first user. Unauthenticated clients will then ` +
    (remaining.length === 0
      ? `be denied all access. To keep their access for now, first run: ${grant} read,write,create topic '*', ` +
        `and ${grant} read group '*'`
      : `be limited to the ACLs of ${ANONYMOUS}: ${remaining.join("; ")}`);
}

function deleteCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "delete",
    summary: "Delete a user and its ACLs, and close its sessions.",
    examples: ["users delete alice", "users list"],
  }).argument("<user>", "", principal)
    .clientAction(async (client, name: string) => {
      const users = await listOf(client, "users");
      const { hasClientCa } = await client.http<Session>("GET /v1/session");
      requireUser(name, users);
      await client.http(`DELETE ${pathOf(name)}`);
      warnIfLastSuperuser(users.filter((user) => user.name !== name), { ...deps, hasClientCa });
      printOk(deps.output);
    });
}

function passwordCommand(deps: ShellDeps): Command {
  return withPassword(shellCommand(deps, {
    name: "password",
    summary: "Change or rotate a user's password.",
    note: `${PASSWORD_NOTE}\n` +
      "By default, the user's sessions are closed. To keep clients running, use\n" +
      "--keep-old, give them the new password, and then use --discard-old.",
    examples: [
      "users password alice",
      "users password billing --keep-old --new-password-file new.password",
    ],
  })).option("--keep-old", "keep the current password and its sessions valid")
    .addOption(
      new Option("--discard-old", "only revoke the old password").conflicts([
        "keepOld",
        "newPasswordFile",
      ]),
    ).clientAction(async (client, name: string, flags: PasswordFlags & RotationFlags) => {
      const { canLogIn } = requireUser(name, await listOf(client, "users"));
      if (!canLogIn && (await client.http<Session>("GET /v1/session")).hasClientCa) {
        throw new FailureError(
          `${name} has no password. To add one, run: ` +
            suggestCommand(`${deps.prefix}users add`, [name]),
        );
      }
      const rotation = pathOf(name, "password-rotation");
      if (flags.discardOld) await client.http(`DELETE ${rotation}`);
      else {
        const password = await newPassword(name, flags, deps);
        await client.http(`PUT ${flags.keepOld ? rotation : pathOf(name)}`, { password });
      }
      const next = " Both passwords are valid. When all clients have the new one, run: " +
        suggestCommand(`${deps.prefix}users password`, [name, { "--discard-old": true }]);
      printOk(deps.output, flags.keepOld ? next : "");
    });
}

function quotaCommand(deps: ShellDeps): Command {
  const limit = (text: string): Limit => text === NO_LIMIT ? text : positiveInteger(text);
  const size = (text: string): Limit =>
    text === NO_LIMIT ? text : bytesBetween(1, Number.MAX_SAFE_INTEGER)(text);
  const applyFlag = (current: number | null, flag: Limit | undefined) =>
    flag === NO_LIMIT ? null : flag ?? current;
  return shellCommand(deps, {
    name: "quota",
    summary: "Set a user's quotas.",
    note: "Byte rates and connections are limited per node. A user that exceeds a byte rate\n" +
      "is throttled. Without a partition or group quota, a user gets a fair share of\n" +
      "the cluster's free capacity. The quota of '*' is the default for each user.\n" +
      "Quotas that you don't specify are unchanged. The value none removes a quota.",
    examples: [
      "users quota alice --producer-byte-rate 10MB --connections 100",
      "users quota alice --producer-byte-rate none",
    ],
  }).argument("<user>", "", principal)
    .option(
      "--producer-byte-rate <bytes>",
      "inbound bytes per second, including state writes",
      size,
    )
    .option("--consumer-byte-rate <bytes>", "outbound bytes per second", size)
    .option("--connections <n>", "concurrent connections", limit)
    .option("--partitions <n>", "total partitions in topics that the user creates", limit)
    .option("--group-bytes <bytes>", "memory for the user's groups and offsets", size)
    .clientAction(async (client, name: string, flags: QuotaFlags) => {
      if (Object.keys(flags).length === 0) {
        throw new UsageError(
          "Specify at least one of --producer-byte-rate, --consumer-byte-rate, --connections, --partitions and --group-bytes.",
        );
      }
      const users = await listOf(client, "users");
      if (isUserName(name)) requireUser(name, users);
      const current = users.find((user) => user.name === name)?.quota ?? NO_QUOTA;
      const quota: Quota = {
        producerByteRate: applyFlag(current.producerByteRate, flags.producerByteRate),
        consumerByteRate: applyFlag(current.consumerByteRate, flags.consumerByteRate),
        connections: applyFlag(current.connections, flags.connections),
        partitions: applyFlag(current.partitions, flags.partitions),
        groupBytes: applyFlag(current.groupBytes, flags.groupBytes),
      };
      await client.http(`PUT ${pathOf(name)}`, { quota });
      printOk(deps.output);
    });
}

function aclsCommand(deps: ShellDeps, name: "grant" | "revoke"): Command {
  const isGrant = name === "grant";
  return shellCommand(deps, {
    name,
    summary: isGrant ? "Add ACLs for a user, group or certificate." : "Remove ACLs from a user.",
    note: isGrant
      ? `Operations: ${BASIC_OPERATIONS.join(", ")},\n` +
        `${OPERATIONS.slice(BASIC_OPERATIONS.length).join(", ")}.\n` +
        "A name that ends with * is a prefix pattern. Quote it in the shell.\n" +
        `The user '${EVERYONE}' is every authenticated client, and ${ANONYMOUS} every other client.\n` +
        "A token has the user oidc:<sub>, and the groups group:oidc:<name>.\n" +
        "A user with alter or all on the cluster is a superuser."
      : "Specify an ACL exactly as it was granted. Run users to list the ACLs.",
    examples: [`${name} alice read,write topic 'logs*'`, `${name} carol alter cluster`],
  }).argument("<user>", "", principal)
    .argument(
      "<acl...>",
      "comma-separated operations, then topic <name>, group <name>, transactional-id <id> or cluster",
    )
    .action((user: string, words: string[]) => {
      const acls = parseAcls(words);
      return deps.withClient(async (client) => {
        const users = await listOf(client, "users");
        const session = await client.http<Session>("GET /v1/session");
        if (!isGrant) requireAcls(acls, requireUser(user, users), deps);
        else if (
          isUserName(user) && !session.hasClientCa && !users.some(({ name }) => name === user)
        ) {
          // Granting ACLs in advance is allowed, but a typo is more likely.
          deps.warn(
            `User ${user} doesn't exist yet.${hintFor(user, users.map(({ name }) => name))}`,
          );
        } else if (
          isExternalPrincipal(user) && session.issuers?.length > 0 &&
          otherLoginOf(user, session) === null
        ) {
          const [issuer] = session.issuers;
          deps.warn(
            `No login has the principal ${user}. Tokens have ${issuer}:<user> and group:${issuer}:<name>.`,
          );
        }
        const change = isGrant ? { add: acls } : { remove: acls };
        await client.http(`POST ${pathOf(user, "acls")}`, change);
        if (!isGrant && acls.some(isSuperuserAcl)) {
          warnIfLastSuperuser(users.filter(({ name }) => name !== user), {
            ...deps,
            hasClientCa: session.hasClientCa,
          });
        }
        printOk(deps.output);
      });
    });
}

/** Parses `read,write topic logs*`. @throws {UsageError} */
function parseAcls(words: readonly string[]): AclBinding[] {
  if (words.length > ACL_WORDS_MAX) {
    throw new UsageError(
      "Expected one resource name. If the shell expanded *, quote the pattern, as in 'logs*'.",
    );
  }
  const [operations = "", what = "", name = ""] = words;
  const choices = RESOURCES.map(resourceWord);
  const resource = RESOURCES[choices.indexOf(parseChoice(choices, what, "resource"))]!;
  if (resource === "cluster" ? name !== "" : name === "") {
    throw new UsageError(
      resource === "cluster"
        ? "The cluster resource takes no name."
        : `A ${what} resource requires a name.`,
    );
  }
  return operations.split(",").map((word) => (
    { operation: parseChoice(OPERATIONS, word, "operation"), resource, name }
  ));
}

function parseChoice<Word extends string>(
  choices: readonly Word[],
  word: string,
  what: string,
): Word {
  const found = choices.find((each) => each === word);
  if (found !== undefined) return found;
  const expected = `expected one of ${choices.join(", ")}.`;
  throw new UsageError(`Unknown ${what} ${word}: ${expected}${hintFor(word, choices)}`);
}

/**
 * Warns if no superuser remains. The owner token can still create one.
 * @param left The remaining users.
 */
function warnIfLastSuperuser(
  remaining: readonly User[],
  { hasClientCa, warn }: ShellDeps & { hasClientCa: boolean },
): void {
  if (
    remaining.some(({ canLogIn, acls, name }) =>
      (canLogIn || hasClientCa || isExternalPrincipal(name)) && acls.some(isSuperuserAcl)
    )
  ) {
    return;
  }
  warn(
    "No superuser remains. To create one, run on a node's host: " +
      "walrus cli --data-dir <path> grant <user> alter cluster",
  );
}

/**
 * Rejects revoking an ACL that doesn't exist, which would otherwise appear to succeed.
 * @throws {FailureError}
 */
function requireAcls(acls: readonly AclBinding[], user: User, deps: ShellDeps): void {
  const textOf = (acl: AclBinding) => aclsByResource([acl])[0]!;
  const grantedAcls = user.acls.map(textOf);
  // The server decides about the operations that `all` has replaced.
  const isInAll = (acl: AclBinding) =>
    BASIC_OPERATIONS.some((each) => each === acl.operation) &&
    grantedAcls.includes(textOf({ ...acl, operation: "all" }));
  const missing = acls.filter((acl) => !isInAll(acl)).map(textOf)
    .filter((text) => !grantedAcls.includes(text));
  if (missing.length === 0) return;
  throw new FailureError(
    `${user.name} has no ACL for ${missing.join(" or ")}, so nothing was revoked. ` +
      `Run ${deps.prefix}users to list its ACLs.`,
  );
}

function pathOf(user: string, ...below: string[]): `/${string}` {
  return apiPath(["users", user, ...below]);
}

/** Returns the named user. @throws {FailureError} with a suggestion if it doesn't exist. */
function requireUser(name: string, users: readonly User[]): User {
  const found = users.find((user) => user.name === name);
  if (found !== undefined) return found;
  throw new FailureError(`Unknown user ${name}.${hintFor(name, users.map((user) => user.name))}`);
}

function hintFor(word: string, choices: readonly string[]): string {
  const suggestion = nearest(word, choices);
  return suggestion === undefined ? "" : ` Did you mean ${suggestion}?`;
}

const PASSWORD_NOTE =
  "Prompts for the password, or reads it from standard input if that is redirected.";

function withPassword(command: ShellCommand): ShellCommand {
  return command.argument("<user>", "", userName)
    .option("--new-password-file <path>", "read the password from the first line of a file");
}

/**
 * Reads a new password.
 * @throws {FailureError} if it is empty or too long, or the confirmation doesn't match.
 */
async function newPassword(
  name: string,
  { newPasswordFile: file }: PasswordFlags,
  { promptSecret, standardInput }: ShellDeps,
): Promise<string> {
  if (file !== undefined) return await firstLineOf((await openFile(file)).chunks, file);
  if (promptSecret !== null) {
    const password = await promptSecret(`New password for ${name}: `);
    if (password === "") throw new FailureError("The password is empty. Nothing was changed.");
    if (await promptSecret("Confirm password: ") === password) return password;
    throw new FailureError("The passwords don't match. Nothing was changed.");
  }
  if (standardInput === null) {
    throw new UsageError("Specify the password with --new-password-file <path>.");
  }
  return await firstLineOf(standardInput(), "standard input");
}

async function firstLineOf(source: AsyncIterable<Uint8Array>, label: string): Promise<string> {
  const decoder = new TextDecoder("utf-8", { fatal: true });
  try {
    for await (const line of readLines(source, { lengthBytesMax: PASSWORD_BYTES_MAX })) {
      const password = decoder.decode(line).replace(/\r$/, "");
      if (password !== "") return password;
      break;
    }
  } catch (error) {
    throw new FailureError(
      `Can't read the password from ${label}: ${(error as Error).message}`,
    );
  }
  throw new FailureError(`No password found in the first line of ${label}.`);
}

function principal(text: string): string {
  if (isPrincipal(text)) return text;
  throw new InvalidArgumentError(`Invalid name: ${PRINCIPAL_RULE}.`);
}

function userName(text: string): string {
  if (isUserName(text)) return text;
  throw new InvalidArgumentError(`${USER_NAME_RULE[0]!.toUpperCase()}${USER_NAME_RULE.slice(1)}.`);
}
