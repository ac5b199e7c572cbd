/**
 * Reports an unknown command, and suggests the command that the user probably meant.
 *
 * @module
 */

import { Command, type ErrorOptions, type HelpContext } from "commander";
import { suggestCommand } from "../../world/mod.ts";
import { nearest, pathOf, UsageError } from "../common/mod.ts";
import { equivalentOf } from "./other_tools.ts";

/**
 * Maps the command names of other tools to their equivalents. The first one that exists at that
 * level applies.
 */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  ack: ["queues accept", "accept"],
  add: ["create", "set"],
  alter: ["set"],
  append: ["put"],
  create: ["add", "set"],
  delete: ["topics delete", "remove"],
  info: ["describe"],
  key: ["lookup"],
  list: ["topics"],
  ls: ["topics"],
  read: ["get"],
  remove: ["topics delete", "delete"],
  rm: ["topics delete", "delete", "remove"],
  send: ["put"],
  status: ["check"],
  take: ["queues acquire", "acquire"],
};

/**
 * A command that reports an unknown subcommand. The parser would report excess arguments or an
 * unknown option.
 */
export class SuggestingCommand extends Command {
  override error(message: string, options?: ErrorOptions): never {
    const { args: [word], commands, registeredArguments } = this;
    const isUnexpected = registeredArguments.length === 0 ||
      options?.code === "commander.excessArguments";
    if (commands.length === 0 || word === undefined || word.startsWith("-") || !isUnexpected) {
      return super.error(message, options);
    }
    const isName = this.args.length === 1 && commands.some((each) => each.name() === "describe");
    const fallback = isName ? suggestCommand(`${pathOf(this)} describe`, [word]) : undefined;
    throw unknownCommandError(word, { commands, fallback, helpHint: `${pathOf(this)} --help` });
  }
}

/** `walrus cli` itself, which also recognizes the commands and flags of other tools. */
export class CliCommand extends SuggestingCommand {
  override error(message: string, options?: ErrorOptions): never {
    const isUnknown = ["commander.excessArguments", "commander.unknownOption"].includes(
      options?.code ?? "",
    );
    if (isUnknown) rejectGuess(this.args, this);
    return super.error(message, options);
  }

  override helpInformation(context?: HelpContext): string {
    if (this.args[0] === "-h") rejectGuess(this.args, this);
    return super.helpInformation(context);
  }
}

/**
 * Takes words that are not a valid command.
 * @throws {UsageError} if `walrus cli` has an equivalent.
 */
export function rejectGuess(words: readonly string[], cli: Command): void {
  const [word = "", next = "-"] = words;
  // `-h` requests help, unless a host follows it as in redis-cli.
  const commands = [...cli.commands, ...cli.parent?.commands ?? []];
  const isHost = !next.startsWith("-") && !commands.some((command) => command.name() === next);
  if (word === "-h" && !isHost) return;
  if (word === "repl") {
    throw new UsageError(`Unknown command "repl". Did you mean ${pathOf(cli)}, without a command?`);
  }
  const equivalent = equivalentOf(words, cli.commands);
  if (equivalent === undefined) return;
  const kind = word.startsWith("-") ? "option" : "command";
  // The value of an unknown option may be a password.
  const name = JSON.stringify(word.split("=")[0]);
  const problem = word === "-h" ? "-h takes no host" : `Unknown ${kind} ${name}`;
  throw new UsageError(`${problem}. Did you mean ${pathOf(cli)} ${equivalent}?`);
}

/**
 * Creates the error for an unknown command. It suggests `equivalent`, a similar one of `commands`,
 * or `fallback`.
 */
export function unknownCommandError(
  word: string,
  { commands, equivalent, fallback, helpHint }: {
    equivalent?: string | undefined;
    commands: readonly Command[];
    fallback?: string | undefined;
    helpHint: string;
  },
): UsageError {
  const suggestion = equivalent ?? suggestionFor(word.toLowerCase(), commands) ?? fallback;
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
