/**
 * Commands of the interactive shell: all `walrus cli` commands, plus `help`, `exit` and `quit`.
 *
 * @module
 */

import type { Command } from "commander";
import { formatArgument, type Output } from "../common/mod.ts";
import { shellCommand, type ShellDeps } from "./parts.ts";
import { unknownCommandError } from "./unknown_command.ts";
import { shellCommands } from "./shell_commands.ts";

/** Creates the commands. `exit` and `quit` call `onExit`. */
export function promptCommands(deps: ShellDeps, onExit: () => void): Command[] {
  const commands = shellCommands(deps);
  const exitCommand = (name: string, summary: string) =>
    shellCommand(deps, { name, summary, examples: ["exit", "quit"] }).action(onExit);
  const help = shellCommand(deps, {
    name: "help",
    summary: "List the commands, or show help for one command.",
    examples: ["help", "help put"],
  }).argument("[command]").action((name: string | undefined) => {
    if (name === undefined) return deps.output.out(listOf(commands, deps.output));
    requireCommand(commands, name).outputHelp();
  });
  commands.push(
    help,
    exitCommand("exit", "Exit the shell (same as Ctrl-D)."),
    exitCommand("quit", "Exit the shell."),
  );
  return commands;
}

/** Finds a command by name, ignoring case. @throws {UsageError} with a suggestion if it is unknown. */
export function requireCommand(commands: readonly Command[], name: string): Command {
  const found = commands.find((command) => command.name() === name.toLowerCase());
  if (found !== undefined) return found;
  throw unknownCommandError(name, { commands, helpHint: "help" });
}

function listOf(commands: readonly Command[], { paint }: Output): string {
  const rows = commands.map((command) => {
    const words = command.registeredArguments.map(formatArgument);
    return { usage: [command.name(), ...words].join(" "), summary: command.description() };
  });
  const width = Math.max(...rows.map(({ usage }) => usage.length));
  const lines = rows.map(({ usage, summary }) =>
    `${paint("bold", usage.padEnd(width))}  ${summary}\n`
  );
  return `${
    lines.join("")
  }For a command's flags and examples, type help <command>, for example: help put\n`;
}
