/**
 * The context in which a command runs (command line or interactive shell), and helpers for defining commands.
 *
 * @module
 */

import { Command } from "commander";
import type { WalrusClient } from "../../client/mod.ts";
import { isTopicName, splitPartition, TOPIC_NAME_RULE } from "../../client/wire/mod.ts";
import { printableJson } from "../../world/mod.ts";
import { addExamples, FailureError, nearest, type Output, UsageError } from "../common/mod.ts";

/** An operation that finishes promptly after the signal aborts. */
export type Interruptible<T> = (signal: AbortSignal) => Promise<T>;

/** Dependencies of a `walrus cli` command. */
export interface ShellDeps {
  output: Output;
  /** Prefix for examples: `walrus cli `, or empty in the interactive shell. */
  prefix: string;
  /** `null` in the interactive shell, which reads standard input itself. */
  standardInput: (() => AsyncIterable<Uint8Array>) | null;
  /**
   * Runs `action` with a connected client. `action` may resolve to an exit code. If no node accepts connections,
   * retries until `connectUntilMs` (a `performance.now()` time).
   */
  withClient(
    action: (client: WalrusClient) => Promise<number | void>,
    options?: { connectUntilMs: number },
  ): Promise<void>;
  /**
   * Runs `action` with a signal that aborts on Ctrl-C, or when `key` is pressed on a terminal. The process or the shell
   * keeps running.
   */
  interruptible<T>(action: Interruptible<T>, options?: { key?: string }): Promise<T>;
  /** Prompts for confirmation. `null` if standard input is not a terminal. */
  confirm: ((question: string) => Promise<boolean>) | null;
  /** Prompts for a password without echo. `null` if standard input is not a terminal. */
  promptSecret: ((question: string) => Promise<string>) | null;
  /** Prints a warning to stderr. */
  warn(line: string): void;
}

/** The name and help text of a command. */
export interface CommandTexts {
  name: string;
  /** One sentence that describes the command. */
  summary: string;
  /** Additional help text, printed before the examples. */
  note?: string;
  examples: readonly [string, string];
}

/** A `walrus cli` command. */
export class ShellCommand extends Command {
  readonly #deps: ShellDeps;

  constructor(name: string, deps: ShellDeps) {
    super(name);
    this.#deps = deps;
  }

  /** Like `action()`, but connects first, and passes the client before the arguments and flags. */
  clientAction<Args extends unknown[]>(
    action: (client: WalrusClient, ...args: Args) => Promise<number | void>,
  ): this {
    return this.action((...args) =>
      this.#deps.withClient((client) => action(client, ...args as Args))
    );
  }
}

/** The parsed `--json` flag. */
export type JsonFlag = { json?: boolean };
/** The parsed `--yes` flag. */
export type YesFlag = { yes?: boolean | undefined };

/** Creates a command with its help text, and an upper-case alias as in the text protocol. */
export function shellCommand(deps: ShellDeps, options: CommandTexts): ShellCommand {
  const command = new ShellCommand(options.name, deps).description(options.summary);
  if (options.note !== undefined) command.addHelpText("after", `\n${options.note}`);
  addExamples(command, deps.prefix, options.examples);
  return command.alias(options.name.toUpperCase());
}

/** Maps command names from other tools to their equivalents here, including subcommands of `users` and `groups`. */
const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  append: ["put"],
  consume: ["get"],
  create: ["register", "add"],
  list: ["topics"],
  ls: ["topics"],
  produce: ["put"],
  publish: ["put"],
  read: ["get"],
  rm: ["delete", "remove"],
  send: ["put"],
  status: ["check"],
};

/** Creates the error for an unknown command, with a suggestion if there is a similar one. */
export function unknownCommandError(
  word: string,
  { commands, helpHint }: { commands: readonly Command[]; helpHint: string },
): UsageError {
  const names = commands.map((command) => command.name());
  const synonyms = Object.hasOwn(SYNONYMS, word) ? SYNONYMS[word]! : [];
  const suggestion = synonyms.find((name) => names.includes(name)) ?? nearest(word, names);
  const hint = suggestion === undefined ? `See ${helpHint}.` : `Did you mean ${suggestion}?`;
  return new UsageError(`Unknown command ${JSON.stringify(word)}. ${hint}`);
}

/** Prints JSON on one line, or a table. */
export function printTable<T>(
  { output }: Pick<ShellDeps, "output">,
  response: T,
  { json, table }: { json: boolean | undefined; table: (response: T) => readonly string[] },
): void {
  const lines = json ? [printableJson(response)] : table(response);
  output.out(lines.map((line) => `${line}\n`).join(""));
}

/** Prints `OK`, followed by optional details. */
export function printOk(output: Output, details = ""): void {
  output.out(`${output.paint("green", "OK")}${details}\n`);
}

/** Parses a topic name or a partition name. @throws {UsageError} */
export function partitionOrTopic(text: string): string {
  return splitPartition(text) === null ? topicName(text) : text;
}

/** Parses a topic name. @throws {UsageError} */
export function topicName(text: string): string {
  if (isTopicName(text)) return text;
  throw new UsageError(`Invalid topic name ${JSON.stringify(text)}: ${TOPIC_NAME_RULE}.`);
}

/** Prompts on a terminal before an irreversible step, unless `yes` is set. Throws `cancelMessage` if declined. */
export async function requireConfirmation(
  { confirm }: ShellDeps,
  { question, cancelMessage = "Nothing was changed.", yes }: YesFlag & {
    /** A function is called only if the user can be asked. It returns `null` if there is nothing to confirm. */
    question: string | (() => Promise<string | null>);
    cancelMessage?: string;
  },
): Promise<void> {
  if (yes || confirm === null) return;
  const text = typeof question === "string" ? question : await question();
  if (text !== null && !await confirm(text)) throw new FailureError(cancelMessage);
}
