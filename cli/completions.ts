/**
 * Shell completion scripts, generated from the commands and their flags.
 *
 * @module
 */

import type { Command } from "commander";
import { withSubcommands } from "./common/mod.ts";

/** The supported shells. */
export const SHELLS: readonly string[] = ["bash", "zsh"];

/** A command or subcommand, and its possible completions. */
interface CommandWords {
  /**
   * The space-separated words after `walrus` that identify the command. Empty for the root command.
   */
  path: string;
  /** Possible next words: subcommands, flags and argument choices. */
  words: string[];
}

/** Returns the script for one of {@link SHELLS}. */
export function completionsFor(shell: string, program: Command): string {
  const entries = commandWordsOf(program, "");
  const files = fileFlagsOf(program).join("|");
  return shell === "zsh" ? zshScript(entries, files) : bashScript(entries, files);
}

/** Returns the flags whose value is a file or directory path. */
function fileFlagsOf(program: Command): string[] {
  const options = withSubcommands(program).flatMap((command) => command.options);
  const flags = options.filter(({ flags, long }) => long && flags.endsWith(" <path>"))
    .map(({ long }) => long!);
  return [...new Set(flags)].sort();
}

function commandWordsOf(command: Command, path: string): CommandWords[] {
  const flags = command.options.flatMap(({ long }) => long ?? []);
  const choices = command.registeredArguments.flatMap((argument) => argument.argChoices ?? []);
  const names = command.commands.map((child) => child.name());
  const own = { path, words: [...names, ...choices, ...flags, "--help"] };
  const descendants = command.commands.flatMap((child) =>
    commandWordsOf(child, path === "" ? child.name() : `${path} ${child.name()}`)
  );
  return [own, ...descendants];
}

/** Returns the branches of a shell `case` statement that maps each command to its completions. */
function casesOf(entries: readonly CommandWords[]): string {
  return entries.map(({ path, words }) => `    "${path}") offers="${words.join(" ")}" ;;`).join(
    "\n",
  );
}

/** Returns a pattern that matches all command paths. Words that don't match are flags or values. */
function pathPatterns(entries: readonly CommandWords[]): string {
  return entries.filter(({ path }) => path !== "").map(({ path }) => `"${path}"`).join("|");
}

function bashScript(entries: readonly CommandWords[], files: string): string {
  return `# bash completion for walrus
_walrus() {
  local current="\${COMP_WORDS[COMP_CWORD]}" path="" next offers="" i
  for ((i = 1; i < COMP_CWORD; i++)); do
    next="\${path:+$path }\${COMP_WORDS[i]}"
    case "$next" in
    ${pathPatterns(entries)}) path="$next" ;;
    esac
  done
  case "$path" in
${casesOf(entries)}
  esac
  case "\${COMP_WORDS[COMP_CWORD-1]}" in
  ${files}) COMPREPLY=($(compgen -f -- "$current")) ;;
  *) COMPREPLY=($(compgen -W "$offers" -- "$current")) ;;
  esac
}
complete -o filenames -F _walrus walrus
`;
}

function zshScript(entries: readonly CommandWords[], files: string): string {
  return `#compdef walrus
_walrus() {
  local previous="\${words[CURRENT-1]}" path_="" next i
  local -a typed=("\${words[@]}")
  local offers=""
  for ((i = 2; i < CURRENT; i++)); do
    next="\${path_:+$path_ }\${typed[i]}"
    case "$next" in
    ${pathPatterns(entries)}) path_="$next" ;;
    esac
  done
  case "$path_" in
${casesOf(entries)}
  esac
  case "$previous" in
  ${files}) _files ;;
  *) compadd -- \${=offers} ;;
  esac
}
if [ "$funcstack[1]" = "_walrus" ]; then _walrus "$@"; else compdef _walrus walrus; fi
`;
}
