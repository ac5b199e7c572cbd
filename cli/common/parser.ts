/**
 * Configuration and error messages of the command parser, for the command line and the interactive
 * shell.
 *
 * @module
 */

import { type Argument, type Command, Help, type Option } from "commander";
import { withoutUrlSecrets } from "../../world/printable.ts";
import type { Output } from "./terminal.ts";

/** Width of the help text, unless the terminal is wider. */
export const HELP_COLUMNS = 80;

/**
 * Maximum width of the column of flags and commands. A longer one has its description on the next
 * line.
 */
const TERM_COLUMNS_MAX = 34;

/** Returns the command and all its subcommands, recursively. */
export function withSubcommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withSubcommands)];
}

/** Destinations for a parser's help and error output. */
export interface ParserOutput {
  output: Output;
  /** Called with a one-line error message, without a trailing newline. */
  printError: (line: string, command: Command) => void;
}

/**
 * Configures a command so that it never exits the process, prints one-line errors, and hides
 * upper-case aliases.
 */
export function prepare(command: Command, { output, printError }: ParserOutput): void {
  command
    .exitOverride()
    .showSuggestionAfterError(true)
    .configureHelp({
      formatItem,
      subcommandTerm: termOf,
      commandUsage: usageOf,
      optionDescription: descriptionOf,
    })
    .configureOutput({
      writeOut: (text) => output.out(text),
      writeErr: (text) => output.error(text),
      getOutHelpWidth: () => Math.max(output.columns ?? HELP_COLUMNS, HELP_COLUMNS),
      outputError: (text) =>
        printError(withoutUrlSecrets(withoutUnknownValue(oneLine(text))), command),
    })
    // For `help` with an unknown command, the parser prints the full help without an explanation.
    .addHelpText("before", ({ error }) => {
      const [help, word] = command.args;
      const isUnknown = error && help === "help" && word !== undefined;
      return isUnknown ? `Unknown command ${JSON.stringify(word)}.\n` : "";
    });
}

/** Internal name of the root command in the interactive shell. Users never type it. */
export const SHELL_ROOT_NAME = "(prompt)";

/** Returns the full command path: `walrus cli put`, or `put` in the interactive shell. */
export function pathOf(command: Command): string {
  if (command.name() === SHELL_ROOT_NAME) return "";
  const parent = command.parent === null ? "" : pathOf(command.parent);
  return `${parent} ${command.name()}`.trim();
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

/** The value of an unknown option may be a password, and a service manager logs the error. */
function withoutUnknownValue(line: string): string {
  return line.replace(/^(unknown option '[^=]*)=.*'/s, "$1'");
}

function oneLine(text: string): string {
  return text.replace(/^error: /, "").trim().replace(/\s*\n\s*/g, " ");
}

/** Returns a command's name and arguments for the command list, without the upper-case alias. */
function termOf(command: Command): string {
  const words = command.commands.length > 0 ? [] : command.registeredArguments.map(formatArgument);
  return [command.name(), ...words].join(" ");
}

/** Formats an argument for the help text: `<topic>`, `[message...]`. */
export function formatArgument(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? "..." : ""}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

/**
 * Omits the environment variable, which the help lists at the end, and the quotes around default
 * values.
 */
function descriptionOf(option: Option): string {
  return new Help().optionDescription(option).replace(/ \(env: \w+\)$/, "")
    .replace(/, env: \w+\)$/, ")").replaceAll('"', "");
}

function formatItem(term: string, termColumns: number, description: string, help: Help): string {
  const columns = Math.min(termColumns, TERM_COLUMNS_MAX);
  const format = (text: string) =>
    Help.prototype.formatItem.call(help, text, columns, description, help);
  return term.length <= columns ? format(term) : `  ${term}\n${format("")}`;
}

function usageOf(command: Command): string {
  return `${pathOf(command)} ${command.usage()}`.trim();
}
