/**
 * Reports an unknown command, and suggests the command that the user probably meant.
 *
 * @module
 */

import { Command, type ErrorOptions } from "commander";
import { formatArgument, nearest, pathOf, UsageError } from "../common/mod.ts";

/** Maps the command names of other tools to their equivalents. The first one that exists at that level applies. */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  ack: ["queues accept", "accept"],
  add: ["create", "set"],
  alter: ["set"],
  append: ["put"],
  consume: ["get"],
  create: ["add", "set"],
  delete: ["topics delete", "remove"],
  key: ["lookup"],
  list: ["topics"],
  ls: ["topics"],
  produce: ["put"],
  publish: ["put"],
  read: ["get"],
  remove: ["topics delete", "delete"],
  rm: ["topics delete", "delete", "remove"],
  send: ["put"],
  status: ["check"],
  take: ["queues acquire", "acquire"],
};

/** Subcommands of other tools that are the parent command itself here: `groups list` is `groups`. */
const LISTING_WORDS = ["list", "ls", "describe"];

/** A command that reports an unknown subcommand. The parser would report excess arguments or an unknown option. */
export class SuggestingCommand extends Command {
  override error(message: string, options?: ErrorOptions): never {
    const { args: [word], commands, registeredArguments } = this;
    const isUnexpected = registeredArguments.length === 0 ||
      options?.code === "commander.excessArguments";
    if (commands.length === 0 || word === undefined || word.startsWith("-") || !isUnexpected) {
      return super.error(message, options);
    }
    const usage = [pathOf(this), ...registeredArguments.map(formatArgument)].join(" ");
    const fallback = LISTING_WORDS.includes(word) ? usage : undefined;
    throw unknownCommandError(word, { commands, fallback, helpHint: `${pathOf(this)} --help` });
  }
}

/** Creates the error for an unknown command. It suggests a similar one of `commands`, or else `fallback`. */
export function unknownCommandError(
  word: string,
  { commands, fallback, helpHint }: {
    commands: readonly Command[];
    fallback?: string | undefined;
    helpHint: string;
  },
): UsageError {
  const suggestion = suggestionFor(word.toLowerCase(), commands) ?? fallback;
  const hint = suggestion === undefined ? `See ${helpHint}.` : `Did you mean ${suggestion}?`;
  return new UsageError(`Unknown command ${JSON.stringify(word)}. ${hint}`);
}

function suggestionFor(word: string, commands: readonly Command[]): string | undefined {
  const names = commands.map((command) => command.name());
  const paths = commands.flatMap((parent) =>
    parent.commands.map((child) => `${parent.name()} ${child.name()}`)
  );
  const synonyms = Object.hasOwn(SYNONYMS, word) ? SYNONYMS[word]! : [];
  return synonyms.find((name) => names.includes(name) || paths.includes(name)) ??
    paths.find((path) => path.endsWith(` ${word}`) || normalize(path) === normalize(word)) ??
    nearest(word, names);
}

/** Ignores word order and plurals, so that `create-topic` equals `topics create`. */
function normalize(name: string): string {
  return name.split(/[ -]/).map((part) => part.replace(/s$/, "")).sort().join();
}
