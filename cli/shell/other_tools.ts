/**
 * Maps the commands of rpk, nats, kcat and redis-cli to ours. The result is only a hint in an error
 * message, because their semantics differ. It never repeats an argument, which may be a password.
 *
 * @module
 */

import type { Command } from "commander";
import { formatArgument } from "../common/mod.ts";

/** Unlike `get`, the other tools read without advancing a shared cursor. */
const READ = "tail <topic> --from earliest";
const READ_IN_GROUP = "tail <topic> --group <group>";
const PUT = "put <topic> <message>";
const ADDRESS = "--addr <host:port>";

const NOUNS: ReadonlyMap<string, string> = new Map([
  ["acl", "users"],
  ["broker", "nodes"],
  ["consumer", "groups"],
  ["stream", "topics"],
]);

const VERBS: ReadonlyMap<string, string> = new Map([
  ["add", "create"],
  ["create", "add"],
  ["edit", "alter"],
  ["info", "describe"],
  ["ls", "list"],
  ["purge", "trim"],
  ["rm", "delete"],
  ["seek", "reset"],
]);

/** Commands of one or two words. Nouns have our names. */
const PHRASES: ReadonlyMap<string, string> = new Map([
  ["cluster", "nodes"],
  ["cluster health", "check"],
  ["consume", READ],
  ["del", "topics delete <topic>"],
  ["dump", "tail <topic> --no-follow --json"],
  ["groups next", `${READ_IN_GROUP} -n 1`],
  ["info", "nodes"],
  ["keys", "topics"],
  ["ping", "check"],
  ["produce", PUT],
  ["pub", PUT],
  ["publish", PUT],
  ["server list", "nodes"],
  ["server ls", "nodes"],
  ["sub", "tail <topic>"],
  ["subscribe", "tail <topic>"],
  ["topics consume", READ],
  ["topics produce", PUT],
  ["xadd", PUT],
  ["xlen", "topics describe <topic>"],
  ["xrange", `${READ} --no-follow`],
  ["xread", READ],
]);

const KCAT_MODES: ReadonlyMap<string, string> = new Map([
  ["-C", READ],
  ["-G", READ_IN_GROUP],
  ["-L", "topics"],
  ["-P", PUT],
]);
const ADDRESS_FLAGS = ["-b", "--brokers", "-h", "-p", "-s", "--server"];

/**
 * Returns the usage of the command that `words` probably mean. `commands` are those of
 * `walrus cli`.
 */
export function equivalentOf(
  words: readonly string[],
  commands: readonly Command[],
): string | undefined {
  const [first = "", verb = ""] = words.map((word) => word.toLowerCase());
  if (first.startsWith("-")) return equivalentOfFlags(words);
  const noun = find(commands, first) ?? find(commands, NOUNS.get(first) ?? `${first}s`);
  const phrase = PHRASES.get(`${noun?.name() ?? first} ${verb}`) ?? PHRASES.get(first);
  if (phrase !== undefined || noun === undefined) return phrase;
  const subcommand = find(noun.commands, verb) ?? find(noun.commands, VERBS.get(verb));
  return subcommand === undefined ? usageOf(noun) : `${noun.name()} ${usageOf(subcommand)}`;
}

function equivalentOfFlags(words: readonly string[]): string | undefined {
  const mode = words.map((word) => KCAT_MODES.get(word)).find((usage) => usage !== undefined);
  return ADDRESS_FLAGS.includes(words[0]!) ? `${ADDRESS} ${mode ?? "[command]"}` : mode;
}

function find(commands: readonly Command[], name: string | undefined): Command | undefined {
  return commands.find((command) => command.name() === name);
}

function usageOf(command: Command): string {
  return [command.name(), ...command.registeredArguments.map(formatArgument)].join(" ");
}
