/**
 * Settings of the command parser and its error messages, for the command line and for the prompt.
 *
 * @module
 */

import { type Argument, type Command, Help, type Option } from "commander";
import { withoutUrlSecrets } from "../../world/printable.ts";
import type { Output } from "./terminal.ts";

/** Lines that one command's help may have: one screen. */
export const HELP_LINES_MAX = 44;
/** Width of the help, unless a terminal is wider. */
export const HELP_COLUMNS = 80;

/** Returns the command and all commands below it. */
export function withSubcommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withSubcommands)];
}

/** Where a command's parser writes help and errors. */
export interface ParserOutput {
  output: Output;
  /** Called with an error message: one line, without a line feed. */
  complain: (line: string, command: Command) => void;
}

/** Configures a command: the parser doesn't exit the process, an error is one line, the help omits upper-case names. */
export function prepare(command: Command, { output, complain }: ParserOutput): void {
  command
    .exitOverride()
    .allowExcessArguments(false)
    .showSuggestionAfterError(true)
    .configureHelp({
      subcommandTerm: termOf,
      commandUsage: usageOf,
      optionDescription: descriptionOf,
    })
    .configureOutput({
      writeOut: (text) => output.out(text),
      writeErr: (text) => output.error(text),
      getOutHelpWidth: () => Math.max(output.columns ?? HELP_COLUMNS, HELP_COLUMNS),
      outputError: (text) => complain(withoutUrlSecrets(oneLine(text)), command),
    })
    // The parser answers `help` for a wrong word with the whole help, and doesn't say why.
    .addHelpText("before", ({ error }) => {
      const [help, word] = command.args;
      const isWrong = error && help === "help" && word !== undefined;
      return isWrong ? `Unknown command ${JSON.stringify(word)}.\n` : "";
    });
}

/** Name of the root command at the prompt, where nobody types it. */
export const UNTYPED_ROOT = "(prompt)";

/** Returns a command as it is typed: `walrus cli put`, or `put` at the prompt. */
export function pathOf(command: Command): string {
  if (command.name() === UNTYPED_ROOT) return "";
  const parent = command.parent === null ? "" : pathOf(command.parent);
  return `${parent} ${command.name()}`.trim();
}

/** Adds the command's name in capitals as an alias, as the protocol spells it. */
export function inCapitalsToo(command: Command): Command {
  return command.alias(command.name().toUpperCase());
}

/** Adds examples to the end of a command's help. */
export function addExamples(
  command: Command,
  prefix: string,
  examples: readonly string[],
): Command {
  const lines = examples.map((example) => `  ${prefix}${example}`).join("\n");
  return command.addHelpText("after", `\nExamples:\n${lines}`);
}

function oneLine(text: string): string {
  return text.replace(/^error: /, "").trim().replace(/\s*\n\s*/g, " ");
}

/** A command's name and arguments for the list of commands. Leaves out the upper-case alias. */
function termOf(command: Command): string {
  const words = command.commands.length > 0 ? [] : command.registeredArguments.map(wordOf);
  return [command.name(), ...words].join(" ");
}

/** Returns an argument as the help shows it: `<topic>`, `[message...]`. */
export function wordOf(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? "..." : ""}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

/** Leaves out the environment variable, which the help explains at its end, and quotes around default values. */
function descriptionOf(option: Option): string {
  return new Help().optionDescription(option).replace(/ \(env: \w+\)$/, "")
    .replace(/, env: \w+\)$/, ")").replaceAll('"', "");
}

function usageOf(command: Command): string {
  return `${pathOf(command)} ${command.usage()}`.trim();
}
