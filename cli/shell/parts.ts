/**
 * What a command needs from its surroundings: the command line or the prompt.
 *
 * @module
 */

import { Command } from "commander";
import type { WalrusClient } from "../../client/mod.ts";
import { isTopicName, splitPartition, TOPIC_NAME_RULE } from "../../client/wire/mod.ts";
import { printableJson } from "../../world/mod.ts";
import {
  addExamples,
  FailureError,
  inCapitalsToo,
  nearest,
  type Output,
  UsageError,
} from "../common/mod.ts";

/** What can be interrupted: it ends soon after the signal aborts. */
export type Interruptible<T> = (signal: AbortSignal) => Promise<T>;

/** What a command of the shell needs. */
export interface ShellParts {
  output: Output;
  /** Precedes every example: `walrus cli `, or nothing at the prompt. */
  prefix: string;
  /** `null` at the prompt, which reads standard input itself. */
  standardInput: (() => AsyncIterable<Uint8Array>) | null;
  /**
   * Runs `action` with a connected client. `action` resolves to the exit code, if it isn't 0. If no node accepts
   * connections, this tries again until `connectUntilMs` (on the clock of `performance.now()`).
   */
  withClient(
    action: (client: WalrusClient) => Promise<number | void>,
    options?: { connectUntilMs: number },
  ): Promise<void>;
  /**
   * Runs `action` with a signal that Ctrl-C aborts; `key`, typed on a terminal, does so, too. The process or the prompt
   * then goes on.
   */
  interruptible<T>(action: Interruptible<T>, options?: { key?: string }): Promise<T>;
  /** Asks the user a yes-or-no question; `null` if standard input is not a terminal. */
  confirm: ((question: string) => Promise<boolean>) | null;
  /** Asks for a password, without showing it; `null` if standard input is not a terminal. */
  promptSecret: ((question: string) => Promise<string>) | null;
  /** Prints a note to stderr. */
  warn(line: string): void;
}

/** Name and help of a command. */
export interface CommandTexts {
  name: string;
  /** One sentence: what the command does. */
  summary: string;
  /** More help, before the examples. */
  note?: string;
  examples: readonly [string, string];
}

/** Makes a command with its help. It can be typed in capitals, too. */
export function shellCommand(parts: ShellParts, options: CommandTexts): Command {
  const command = new Command(options.name).description(options.summary);
  if (options.note !== undefined) command.addHelpText("after", `\n${options.note}`);
  return addExamples(inCapitalsToo(command), parts.prefix, options.examples);
}

/** Words of other programs, and what they are called here, or in `users` and `groups`. */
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

/** Makes the error for a word that is no command. */
export function unknownCommandError(
  word: string,
  { commands, helpHint }: { commands: readonly Command[]; helpHint: string },
): UsageError {
  const names = commands.map((command) => command.name());
  const synonyms = Object.hasOwn(SYNONYMS, word) ? SYNONYMS[word]! : [];
  const near = synonyms.find((name) => names.includes(name)) ?? nearest(word, names);
  const hint = near === undefined ? `See ${helpHint}.` : `Did you mean ${near}?`;
  return new UsageError(`Unknown command ${JSON.stringify(word)}. ${hint}`);
}

/** Prints JSON on one line, or a table. */
export function printTable<T>(
  { output }: Pick<ShellParts, "output">,
  answer: T,
  { json, table }: { json: boolean | undefined; table: (answer: T) => readonly string[] },
): void {
  const lines = json ? [printableJson(answer)] : table(answer);
  output.out(lines.map((line) => `${line}\n`).join(""));
}

/** Prints `OK`, and more if given. */
export function printOk(output: Output, more = ""): void {
  output.out(`${output.paint("green", "OK")}${more}\n`);
}

/** Parses the name of a topic, or of one of its partitions. @throws {UsageError} */
export function partitionOrTopic(text: string): string {
  return splitPartition(text) === null ? topicName(text) : text;
}

/** Parses a topic's name. @throws {UsageError} */
export function topicName(text: string): string {
  if (isTopicName(text)) return text;
  throw new UsageError(`Bad topic name ${JSON.stringify(text)}: ${TOPIC_NAME_RULE}.`);
}

/** Asks before a step that can't be undone, unless `yes` is set or there is no terminal. Throws `refusal` at a no. */
export async function mustConfirm(
  { confirm }: ShellParts,
  { question, refusal, yes }: { question: string; refusal: string; yes: boolean | undefined },
): Promise<void> {
  if (!yes && confirm !== null && !await confirm(question)) throw new FailureError(refusal);
}
