/**
 * The commands for users and their rights: `users`, `grant`, `revoke`.
 *
 * @module
 */

import { type Command, InvalidArgumentError } from "commander";
import type { WalrusClient } from "../../client/mod.ts";
import type { AclBinding, Quota, Session, User } from "../../server/protocols/http/api.ts";
import { readLines } from "../../world/mod.ts";
import { FailureError, integerBetween, nearest, systemReason, UsageError } from "../common/mod.ts";
import { alignedTable, counted } from "./cluster_view.ts";
import { listOf } from "./lists.ts";
import {
  mustConfirm,
  printOk,
  printTable,
  shellCommand,
  type ShellParts,
  unknownCommandError,
} from "./parts.ts";
import {
  ANONYMOUS,
  isUserName,
  OPERATIONS,
  RESOURCES,
  USER_NAME_RULE,
} from "../../server/common/acls.ts";

/** The word for "no limit" in a quota. */
const NO_LIMIT = "none";
/** Operations, resource and name. */
const ACL_WORDS_MAX = 3;
/** A longer line is no password. */
const PASSWORD_BYTES_MAX = 1024;
const NOTHING = "-";

interface PasswordFlags {
  file?: string;
}

/** The parser can't return `null`. */
type Limit = number | typeof NO_LIMIT;

interface QuotaFlags {
  in?: Limit;
  out?: Limit;
  connections?: Limit;
  partitions?: Limit;
  groupBytes?: Limit;
}

/** Makes the commands, in the order of the help. */
export function userCommands(parts: ShellParts): Command[] {
  return [usersCommand(parts), aclsCommand(parts, "grant"), aclsCommand(parts, "revoke")];
}

function usersCommand(parts: ShellParts): Command {
  const users = shellCommand(parts, {
    name: "users",
    summary: "List, add and remove users.",
    note: `Without a command it lists all users. "${ANONYMOUS}" stands for clients that\n` +
      "don't log in; all users have its rights, too.",
    examples: ["users", "users add alice"],
  }).option("--json", "print the list as JSON")
    .usage("[options] [command]")
    .argument("[command]")
    .argument("[words...]"); // so that the error names a mistyped command, not the words after it
  const commands = [
    addCommand(parts),
    removeCommand(parts),
    passwordCommand(parts),
    quotaCommand(parts),
  ];
  for (const command of commands) users.addCommand(command);
  return users.action(async (word: string | undefined, _words, { json }: { json?: boolean }) => {
    if (word !== undefined && word !== "list") {
      throw unknownCommandError(word, { commands, helpHint: `${parts.prefix}users --help` });
    }
    await parts.withClient(async (client) => {
      const list = await listOf(client, "users");
      if (list.length === 0) {
        parts.warn("There are no users. Whoever reaches a node has the same access as you.");
      }
      printTable(parts, { users: list }, { json, table: () => usersTable(list) });
    });
  });
}

/** Makes the table of all users, with one line for each resource that they have rights on. */
export function usersTable(users: readonly User[]): string[] {
  const hasQuotas = users.some(({ quota }) => limitsOf(quota) !== NOTHING);
  const rows = users.flatMap(({ canLogIn, name, quota, rights }) => {
    const whole = [name, canLogIn ? "yes" : "no", ...hasQuotas ? [limitsOf(quota)] : []];
    const allowed = aclsByResource(rights);
    return (allowed.length === 0 ? [NOTHING] : allowed).map((
      text,
      i,
    ) => [...i === 0 ? whole : whole.map(() => ""), text]);
  });
  const head = ["user", "can log in", ...hasQuotas ? ["quota"] : [], "rights"];
  return alignedTable(head, rows, { right: [] });
}

/** Rights as `grant` takes them: `read,write topic logs*`. */
function aclsByResource(rights: readonly AclBinding[]): string[] {
  const placeOf = ({ name, resource }: AclBinding) => `${resource} ${name}`.trimEnd();
  return [...Map.groupBy(rights, placeOf)].map(([place, same]) =>
    `${same.map(({ operation }) => operation).join()} ${place}`
  );
}

function limitsOf(quota: Quota): string {
  const { connections, groupBytes, inBytesPerSecond, outBytesPerSecond, partitions } = quota;
  const limits = [
    inBytesPerSecond !== null && `in ${inBytesPerSecond} B/s`,
    outBytesPerSecond !== null && `out ${outBytesPerSecond} B/s`,
    connections !== null && counted(connections, "connection"),
    partitions !== null && counted(partitions, "partition"),
    groupBytes !== null && `${groupBytes} B of groups`,
  ].filter((text) => text !== false);
  return limits.join(", ") || NOTHING;
}

function addCommand(parts: ShellParts): Command {
  return withPassword(shellCommand(parts, {
    name: "add",
    summary: "Add a user. It has no rights until you grant some.",
    note: PASSWORD_NOTE,
    examples: ["users add alice", "users add billing --file billing.password"],
  })).option("-y, --yes", "don't ask for confirmation")
    .action((name: string, flags: PasswordFlags & { yes?: boolean }) =>
      parts.withClient(async (client) => {
        const known = await listOf(client, "users");
        if (known.some((user) => user.name === name && user.canLogIn)) {
          throw new FailureError(
            `There is a user ${name} already. To change the password: ${parts.prefix}users password ${name}`,
          );
        }
        const isFirst = !known.some(({ canLogIn }) => canLogIn);
        if (isFirst) {
          await warnOfFirstUser(client, name, { known, parts, isSure: flags.yes === true });
        }
        const password = await newPassword(name, flags, parts);
        const headers = { "if-none-match": "*" };
        await client.http(`PUT ${pathOf(name)}`, { password }, { headers });
        const hasAcls = known.some((user) => user.name === name && user.rights.length > 0);
        const next = isFirst
          ? `To make it an administrator: ${ownerGrant(parts)} ${name} alter cluster`
          : `To grant some: ${parts.prefix}grant ${name} read,write topic <name>`;
        printOk(
          parts.output,
          hasAcls ? "" : ` ${name} has no rights yet. ${next}`,
        );
      })
    );
}

/** Before there is an administrator, only the owner of a node's directory can grant something. */
function ownerGrant({ prefix }: ShellParts): string {
  return `${prefix === "" ? "" : `${prefix}--data-dir <path> `}grant`;
}

/** Once there is a user, clients without a login lose their access. @throws {FailureError} if nobody wants that. */
async function warnOfFirstUser(
  client: WalrusClient,
  name: string,
  { isSure, known, parts }: {
    isSure: boolean;
    known: readonly User[];
    parts: ShellParts;
  },
): Promise<void> {
  if ((await client.http<Session>("GET /v1/session")).mustLogIn) return;
  const left = aclsByResource(known.find((user) => user.name === ANONYMOUS)?.rights ?? []);
  const grant = `${ownerGrant(parts)} ${ANONYMOUS}`;
  parts.warn(
    `${name} will be the first user. From then on, clients that don't log in may do ` +
      (left.length === 0
        ? `nothing. To let them go on for now, first run: ${grant} read,write,create topic '*', ` +
          `and ${grant} read group '*'`
        : `only what ${ANONYMOUS} may: ${left.join("; ")}`),
  );
  const question = `Add ${name} now?`;
  await mustConfirm(parts, { question, refusal: "Nothing was done.", yes: isSure });
}

function removeCommand(parts: ShellParts): Command {
  return shellCommand(parts, {
    name: "remove",
    summary: "Remove a user with its rights, and log it out.",
    examples: ["users remove alice", "users"],
  }).argument("<user>", "", userName)
    .action((name: string) =>
      parts.withClient(async (client) => {
        const known = await listOf(client, "users");
        mustBeKnown(name, known);
        await client.http(`DELETE ${pathOf(name)}`);
        warnOfLastAdministrator(known.filter((user) => user.name !== name), parts);
        printOk(parts.output);
      })
    );
}

function passwordCommand(parts: ShellParts): Command {
  return withPassword(shellCommand(parts, {
    name: "password",
    summary: "Change a user's password, and log out who has the old one.",
    note: PASSWORD_NOTE,
    examples: ["users password alice", "users password billing --file billing.password"],
  })).action((name: string, flags: PasswordFlags) =>
    parts.withClient(async (client) => {
      mustBeKnown(name, await listOf(client, "users"));
      const password = await newPassword(name, flags, parts);
      await client.http(`PUT ${pathOf(name)}`, { password });
      printOk(parts.output);
    })
  );
}

function quotaCommand(parts: ShellParts): Command {
  const limit = (text: string): Limit =>
    text === NO_LIMIT ? text : integerBetween(1, Number.MAX_SAFE_INTEGER)(text);
  const changed = (before: number | null, flag: Limit | undefined) =>
    flag === NO_LIMIT ? null : flag ?? before;
  return shellCommand(parts, {
    name: "quota",
    summary: "Limit what a user may use.",
    note: "Bytes per second and connections count at each node. Who sends or receives\n" +
      "more is served more slowly. Without a limit for partitions and groups, a user\n" +
      "gets a share of what is free in the cluster.\n" +
      "Limits that you don't name stay.",
    examples: ["users quota alice --in 10000000 --connections 100", "users quota alice --in none"],
  }).argument("<user>", "", userName)
    .option("--in <bytes>", "bytes per second that it may send, and store as state, or none", limit)
    .option("--out <bytes>", "bytes per second that it may receive, or none", limit)
    .option("--connections <n>", "connections at the same time, or none", limit)
    .option("--partitions <n>", "partitions of all topics that it creates, or none", limit)
    .option("--group-bytes <bytes>", "memory for its groups and cursors, or none", limit)
    .action((name: string, flags: QuotaFlags) =>
      parts.withClient(async (client) => {
        if (Object.keys(flags).length === 0) {
          throw new UsageError(
            "Give at least one of --in, --out, --connections, --partitions and --group-bytes.",
          );
        }
        const { quota: before } = mustBeKnown(name, await listOf(client, "users"));
        const quota: Quota = {
          inBytesPerSecond: changed(before.inBytesPerSecond, flags.in),
          outBytesPerSecond: changed(before.outBytesPerSecond, flags.out),
          connections: changed(before.connections, flags.connections),
          partitions: changed(before.partitions, flags.partitions),
          groupBytes: changed(before.groupBytes, flags.groupBytes),
        };
        await client.http(`PUT ${pathOf(name)}`, { quota });
        printOk(parts.output);
      })
    );
}

function aclsCommand(parts: ShellParts, name: "grant" | "revoke"): Command {
  const isGrant = name === "grant";
  return shellCommand(parts, {
    name,
    summary: isGrant ? "Grant rights to a user." : "Take rights from a user.",
    note: isGrant
      ? `Operations: ${OPERATIONS.join(", ")}.\n` +
        "A name that ends with * stands for all that begin like this: write it in quotes.\n" +
        "Who may alter the cluster is an administrator, and can do everything."
      : "Only rights that were granted in the same words can be revoked: see users.",
    examples: [`${name} alice read,write topic 'logs*'`, `${name} carol alter cluster`],
  }).argument("<user>", "", userName)
    .argument(
      "<rights...>",
      "operations with commas, and then topic <name>, group <name>, transaction <id> or cluster",
    )
    .action((user: string, words: string[]) => {
      const rights = mustBeAcls(words);
      return parts.withClient(async (client) => {
        const known = await listOf(client, "users");
        if (isGrant) warnOfUnknown(user, { known, parts });
        else mustHave(rights, mustBeKnown(user, known), parts);
        const change = isGrant ? { add: rights } : { remove: rights };
        await client.http(`POST ${pathOf(user)}/rights`, change);
        if (!isGrant && rights.some(isForAll)) {
          warnOfLastAdministrator(known.filter(({ name }) => name !== user), parts);
        }
        printOk(parts.output);
      });
    });
}

/** Parses `read,write topic logs*`. @throws {UsageError} */
function mustBeAcls(words: readonly string[]): AclBinding[] {
  if (words.length > ACL_WORDS_MAX) {
    throw new UsageError(
      "Give one name. If you wrote *, the shell has replaced it by names of files: put it in quotes, like 'logs*'.",
    );
  }
  const [operations = "", what = "", name = ""] = words;
  const resource = oneOf(RESOURCES, what, "resource");
  if (resource === "cluster" ? name !== "" : name === "") {
    throw new UsageError(
      resource === "cluster" ? "The cluster has no name." : `A ${resource} needs one name.`,
    );
  }
  return operations.split(",").map((word) => (
    { operation: oneOf(OPERATIONS, word, "operation"), resource, name }
  ));
}

function oneOf<Word extends string>(known: readonly Word[], word: string, what: string): Word {
  const found = known.find((each) => each === word);
  if (found !== undefined) return found;
  const near = nearest(word, known);
  const hint = near === undefined ? "" : ` Did you mean ${near}?`;
  throw new UsageError(`There is no ${what} ${word}: there are ${known.join(", ")}.${hint}`);
}

/** Rights can be granted before there is a user. More often it is a typing error. */
function warnOfUnknown(
  name: string,
  { known, parts }: { known: readonly User[]; parts: ShellParts },
): void {
  if (name === ANONYMOUS || known.some((user) => user.name === name)) return;
  parts.warn(`There is no user ${name} yet.${hintFor(name, known)}`);
}

/** Whether it makes an administrator. */
function isForAll({ operation, resource }: AclBinding): boolean {
  return operation === "alter" && resource === "cluster";
}

/** The command is done all the same: there is a way back. @param left Users with the rights that they will have. */
function warnOfLastAdministrator(left: readonly User[], { warn }: ShellParts): void {
  if (left.some(({ canLogIn, rights }) => canLogIn && rights.some(isForAll))) {
    return;
  }
  warn(
    "No administrator is left. To make one, on a node's machine: " +
      "walrus cli --data-dir <path> grant <user> alter cluster",
  );
}

/** Revoking what isn't there would change nothing, and look as if it had. @throws {FailureError} */
function mustHave(rights: readonly AclBinding[], user: User, parts: ShellParts): void {
  const textOf = (right: AclBinding) => aclsByResource([right])[0]!;
  const had = user.rights.map(textOf);
  const missing = rights.map(textOf).filter((text) => !had.includes(text));
  if (missing.length === 0) return;
  throw new FailureError(
    `${user.name} has no right to ${missing.join(" or ")}, so nothing was revoked. ` +
      `${parts.prefix}users lists its rights.`,
  );
}

function pathOf(user: string): `/v1/users/${string}` {
  return `/v1/users/${encodeURIComponent(user)}`;
}

/** @throws {FailureError} that suggests a similar name. */
function mustBeKnown(name: string, users: readonly User[]): User {
  const known = users.find((user) => user.name === name);
  if (known !== undefined) return known;
  throw new FailureError(`There is no user ${name}.${hintFor(name, users)}`);
}

function hintFor(name: string, users: readonly User[]): string {
  const near = nearest(name, users.map((user) => user.name));
  return near === undefined ? "" : ` Did you mean ${near}?`;
}

const PASSWORD_NOTE =
  "The password is asked for, or read from standard input if that is no terminal.";

function withPassword(command: Command): Command {
  return command.argument("<user>", "", userName)
    .option("--file <path>", "read the password from the first line of a file");
}

/** @throws {FailureError} if it is empty, too long, or typed differently the second time. */
async function newPassword(
  name: string,
  { file }: PasswordFlags,
  { promptSecret, standardInput }: ShellParts,
): Promise<string> {
  if (file !== undefined) return await firstLineOf(await openFile(file), file);
  if (promptSecret !== null) {
    const password = await promptSecret(`New password of ${name}: `);
    if (password === "") throw new FailureError("The password is empty. Nothing was done.");
    if (await promptSecret("The same again: ") === password) return password;
    throw new FailureError("The passwords differ. Nothing was done.");
  }
  if (standardInput === null) throw new UsageError("Give the password with --file <path>.");
  return await firstLineOf(standardInput(), "standard input");
}

async function openFile(path: string): Promise<AsyncIterable<Uint8Array>> {
  try {
    return (await Deno.open(path)).readable;
  } catch (error) {
    throw new FailureError(`Can't read ${path}: ${systemReason(error)}.`);
  }
}

async function firstLineOf(source: AsyncIterable<Uint8Array>, place: string): Promise<string> {
  const decoder = new TextDecoder("utf-8", { fatal: true });
  try {
    for await (const line of readLines(source, { lengthBytesMax: PASSWORD_BYTES_MAX })) {
      const password = decoder.decode(line).replace(/\r$/, "");
      if (password !== "") return password;
      break;
    }
  } catch (error) {
    throw new FailureError(
      `${place} has no password in its first line: ${(error as Error).message}`,
    );
  }
  throw new FailureError(`${place} has no password in its first line.`);
}

/** Parses the name of a user, or {@link ANONYMOUS}. */
function userName(text: string): string {
  if (isUserName(text) || text === ANONYMOUS) return text;
  throw new InvalidArgumentError(`${USER_NAME_RULE[0]!.toUpperCase()}${USER_NAME_RULE.slice(1)}.`);
}
