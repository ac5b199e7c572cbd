/**
 * Commands of the interactive shell: all `walrus cli` commands, plus `ping`, `auth`, `help`, `exit`
 * and `quit`.
 *
 * @module
 */

import type { Command } from "commander";
import { formatArgument, type Output } from "../common/mod.ts";
import { printOk, shellCommand, type ShellDeps } from "./parts.ts";
import { equivalentOf } from "./other_tools.ts";
import { putArguments } from "./put_line.ts";
import { splitWords } from "./words.ts";
import { unknownCommandError } from "./unknown_command.ts";
import { shellCommands } from "./shell_commands.ts";

/** The sections of `help`. `Administration` has the commands that no other one names. */
const HELP_GROUPS: Readonly<Record<string, readonly string[]>> = {
  "": ["register", "put", "get", "state", "metrics"],
  "Messages and their readers": ["tail", "lookup", "topics", "groups", "queues", "transactions"],
  "Administration": [],
  "This shell": ["ping", "auth", "whoami", "help", "exit", "quit"],
};

/** The arguments of `auth`. Without a user, the password is the cluster password. */
export interface Login {
  user?: string;
  password: string;
}

/** Creates the commands. `exit` and `quit` call `onExit`. */
export function promptCommands(
  deps: ShellDeps,
  { logIn, onExit }: { logIn: (login: Login) => Promise<void>; onExit: () => void },
): Command[] {
  const commands = shellCommands(deps);
  const exitCommand = (name: string, summary: string) =>
    shellCommand(deps, { name, summary, examples: ["exit", "quit"] }).action(onExit);
  const help = shellCommand(deps, {
    name: "help",
    summary: "List the commands, or show help for one command.",
    examples: ["help", "help put"],
  }).alias("?").argument("[command]").action((name: string | undefined) => {
    if (name === undefined) return deps.output.out(listOf(commands, deps.output));
    requireCommand(commands, [name]).outputHelp();
  });
  commands.push(
    pingCommand(deps),
    authCommand(deps, logIn),
    help,
    exitCommand("exit", "Exit the shell (same as Ctrl-D)."),
    exitCommand("quit", "Exit the shell (same as q).").alias("q"),
  );
  return commands;
}

function pingCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "ping",
    summary: "Check that a node responds.",
    examples: ["ping", "PING"],
  }).clientAction(async (client) => {
    // This route needs no ACL.
    await client.http("GET /v1/session");
    printOk(deps.output);
  });
}

function authCommand(deps: ShellDeps, logIn: (login: Login) => Promise<void>): Command {
  return shellCommand(deps, {
    name: "auth",
    summary: "Log in with a password.",
    note:
      "The line is not saved in the history. To hide the password while you type it,\nstart the shell with --user.",
    examples: ["auth alice sesame", "auth sesame"],
  })
    .argument("<login>", "a user and a password, or only the cluster password")
    .action(async (text: string) => {
      const space = text.indexOf(" ");
      await logIn({
        ...space > 0 && { user: text.slice(0, space) },
        password: text.slice(space + 1),
      });
      printOk(deps.output);
    });
}

/** Whether the line is an `auth` command, and so contains a password. */
export function isAuthLine(line: string): boolean {
  return /^\s*["']?auth\b/i.test(line);
}

/**
 * Returns the command's arguments, which begin at `start`. Messages and passwords are not split
 * into words.
 */
export function argumentsOf(
  command: Command,
  { line, start }: { line: string; start: number },
): string[] {
  if (command.name() === "put") return putArguments(line, { options: command.options, start });
  const rest = line.slice(start).trim();
  if (command.name() === "auth" && rest !== "" && rest !== "--help") return ["--", rest];
  return splitWords(line).slice(1);
}

/**
 * Finds the command that the first word names, ignoring case.
 * @throws {UsageError} with a suggestion if it is unknown.
 */
export function requireCommand(
  commands: readonly Command[],
  words: readonly [string, ...string[]],
): Command {
  const name = words[0].toLowerCase();
  const found = commands.find((command) => [command.name(), ...command.aliases()].includes(name));
  if (found !== undefined) return found;
  const equivalent = equivalentOf(words, commands);
  throw unknownCommandError(words[0], { commands, equivalent, helpHint: "help" });
}

function listOf(commands: readonly Command[], { paint }: Output): string {
  const rows = commands.map((command) => {
    const words = command.registeredArguments.map(formatArgument);
    const name = command.name();
    return { name, usage: [name, ...words].join(" "), summary: command.description() };
  });
  const width = Math.max(...rows.map(({ usage }) => usage.length));
  const grouped = Object.values(HELP_GROUPS).flat();
  const groups = Object.entries(HELP_GROUPS).map(([title, names]) => {
    const own = title === "Administration"
      ? rows.filter(({ name }) => !grouped.includes(name))
      : names.flatMap((name) => rows.filter((row) => row.name === name));
    const lines = own.map(({ usage, summary }) =>
      `  ${paint("bold", usage.padEnd(width))}  ${summary}\n`
    );
    return `${title === "" ? "" : `\n${title}:\n`}${lines.join("")}`;
  });
  const listing = groups.join("");
  return `${listing}\nFor a command's flags and examples, type help <command>, for example: help put\n`;
}
