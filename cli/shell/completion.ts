/**
 * Tab completion for the interactive shell.
 *
 * @module
 */

import type { Command } from "commander";

/** Names available for completion. */
export interface CompletionNames {
  topics: Iterable<string>;
  /** Node ids. */
  nodes: Iterable<number>;
  /** Returns the candidate paths for a path prefix. Directory paths end with a slash. */
  paths: (prefix: string) => string[];
}

/**
 * Returns the completions of the last word of `line`, and that word. Complete words end with a
 * space.
 */
export function complete(
  line: string,
  commands: readonly Command[],
  available: CompletionNames,
): [string[], string] {
  const words = line.trimStart().split(/\s+/);
  const last = words.at(-1)!;
  if (words.length === 1) {
    const lower = last.toLowerCase();
    const names = commands.map((command) => command.name());
    return [names.filter((name) => name.startsWith(lower)).map(completeWord), last];
  }
  const name = words[0]!.toLowerCase();
  const topCommand = commands.find((command) => command.name() === name);
  if (topCommand === undefined) return [[], last];
  let command = topCommand;
  let precedingWords = words.slice(1, -1);
  while (true) {
    const subcommand = command.commands.find((child) => child.name() === precedingWords[0]);
    if (!subcommand) break;
    command = subcommand;
    precedingWords = precedingWords.slice(1);
  }
  const candidates = candidatesFor(command, precedingWords, last, { commands, available });
  return [candidates.filter((candidate) => candidate.startsWith(last)), last];
}

function candidatesFor(
  command: Command,
  precedingWords: readonly string[],
  last: string,
  { commands, available }: { commands: readonly Command[]; available: CompletionNames },
): string[] {
  const previous = precedingWords.at(-1);
  const option = command.options.find(({ short, long }) =>
    previous !== undefined && (previous === short || previous === long)
  );
  if (option !== undefined && (option.required || option.optional)) {
    if (option.flags.endsWith("<path>")) return available.paths(last);
    return (option.argChoices ?? []).map(completeWord);
  }
  if (last.startsWith("-")) {
    const flags = command.options.flatMap(({ long }) => long ?? []).filter((flag) =>
      !precedingWords.includes(flag)
    );
    return [...flags, "--help"].map(completeWord);
  }
  // Count the positional arguments. A flag's value is miscounted as an argument, which only
  // suppresses a suggestion.
  const argumentIndex = precedingWords.filter((word) => !word.startsWith("-")).length;
  if (argumentIndex > 0) return [];
  if (command.commands.length > 0) {
    return command.commands.map((child) => completeWord(child.name()));
  }
  switch (command.registeredArguments[0]?.name()) {
    case "topic":
      return [...available.topics].sort().map(completeWord);
    case "id":
      return [...available.nodes].sort((a, b) => a - b).map(String).map(completeWord);
    case "command":
      return commands.map((command) => command.name()).map(completeWord);
    default:
      return [];
  }
}

function completeWord(word: string): string {
  return `${word} `;
}

/** Returns all paths in the directory of `prefix`. See {@link CompletionNames.paths}. */
export function pathsFrom(prefix: string): string[] {
  const directory = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  try {
    return [...Deno.readDirSync(directory === "" ? "." : directory)]
      .map(({ name, isDirectory }) => `${directory}${name}${isDirectory ? "/" : " "}`)
      .sort();
  } catch {
    return []; // The directory doesn't exist or is unreadable.
  }
}
