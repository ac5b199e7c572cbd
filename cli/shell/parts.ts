/**
 * The context in which a command runs (command line or interactive shell), and helpers for defining
 * commands.
 *
 * @module
 */

import type { Command } from "commander";
import type { WalrusClient } from "../../client/mod.ts";
import { isTopicName, splitPartition, TOPIC_NAME_RULE } from "../../wire/mod.ts";
import { printableJson, suggestCommand } from "../../world/mod.ts";
import { addExamples, FailureError, type Output, UsageError } from "../common/mod.ts";
import { SuggestingCommand } from "./unknown_command.ts";
import { identityOf } from "../../server/common/message_count.ts";

/** An operation that finishes promptly after the signal aborts. */
export type Interruptible<T> = (signal: AbortSignal) => Promise<T>;

/** Dependencies of a `walrus cli` command. */
export interface ShellDeps {
  output: Output;
  /** Prefix for examples: `walrus cli `, or empty in the interactive shell. */
  prefix: string;
  /** `null` in the interactive shell, which reads standard input itself. */
  standardInput: (() => AsyncIterable<Uint8Array>) | null;
  /** Whether the user has chosen a `--timeout`. */
  hasTimeout(): boolean;
  /**
   * Runs `action` with a connected client. `action` may resolve to an exit code. If no node accepts
   * connections, retries until `connectUntilMs` (a `performance.now()` time).
   */
  withClient(
    action: (client: WalrusClient) => Promise<number | void>,
    options?: { connectUntilMs: number },
  ): Promise<void>;
  /**
   * Runs `action` with a signal that aborts on Ctrl-C, or when `key` is pressed on a terminal. The
   * process or the shell keeps running.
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

type Action = Parameters<Command["action"]>[0];

/** A `walrus cli` command. */
export class ShellCommand extends SuggestingCommand {
  readonly #deps: ShellDeps;
  #action: Action | null = null;

  constructor(name: string, deps: ShellDeps) {
    super(name);
    this.#deps = deps;
    // A command with --json also consumes the --json that follows its subcommand, so pass it on.
    this.hook("preSubcommand", (_, subcommand) => {
      const hasJson = subcommand.options.some(({ long }) => long === "--json");
      if (hasJson && this.opts<JsonFlag>().json) subcommand.setOptionValue("json", true);
    });
  }

  override action(action: Action): this {
    this.#action = action;
    return super.action(action);
  }

  /** Adds `describe`, which runs the noun's action with its arguments, and the flag `name`. */
  addDescribeCommand(
    { example, summary, usage }: { example: string; summary: string; usage: string },
  ): this {
    const line = `${this.name()} describe ${example}`;
    const describe = shellCommand(this.#deps, {
      name: "describe",
      summary,
      examples: [line, `${line} --json`],
    }).arguments(usage).option("--json", "print JSON with more details");
    return this.addCommand(
      describe.action((name) => this.#runFor(describe, { ...describe.opts(), name })),
    );
  }

  /**
   * If this command, such as `groups`, has both subcommands and an action of its own, adds a
   * subcommand `list` (alias `ls`) that runs that action.
   */
  maybeAddListCommand(): void {
    if (this.#action === null || this.commands.length === 0) return;
    const noun = this.name();
    const list = shellCommand(this.#deps, {
      name: "list",
      summary: "Show the overview. This is the default command.",
      examples: [`${noun} list`, `${noun} list --json`],
    }).aliases(["ls", "LS"]);
    for (const option of this.options) list.addOption(option);
    this.addCommand(list.action(() => this.#runFor(list, {})));
  }

  /** The noun consumes its flags, even if they follow the subcommand. */
  #runFor(subcommand: Command, flags: object): void | Promise<void> {
    return this.#action!.call(this, { ...this.opts(), ...flags }, subcommand);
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
/** The flags of a noun's action. `name` is the argument of `describe`. */
export type NounFlags = JsonFlag & { name?: string };
/** The parsed `--yes` flag. */
export type YesFlag = { yes?: boolean | undefined };

/** Creates a command with its help text, and an upper-case alias as in the text protocol. */
export function shellCommand(deps: ShellDeps, options: CommandTexts): ShellCommand {
  const command = new ShellCommand(options.name, deps).description(options.summary);
  if (options.note !== undefined) command.addHelpText("after", `\n${options.note}`);
  addExamples(command, deps.prefix, options.examples);
  return command.alias(options.name.toUpperCase());
}

/** Prints JSON on one line, or a table. `columns` is the terminal's width. */
export function printTable<T>(
  { output }: Pick<ShellDeps, "output">,
  response: T,
  { json = output.isJson, table }: {
    /** Default: whether the command or its noun was given `--json`. */
    json?: boolean | undefined;
    table: (response: T, columns?: number) => readonly string[];
  },
): void {
  const lines = json ? [printableJson(response)] : table(response, output.columns);
  output.out(lines.map((line) => `${line}\n`).join(""));
}

/**
 * Returns the items that `describe` names, or all for `list`.
 * @throws {FailureError} if there is none.
 */
export function selected<T>(
  items: T[],
  { deps, name, namesOf, noun }: {
    deps: ShellDeps;
    name: string | undefined;
    namesOf: (item: T) => readonly unknown[];
    noun: string;
  },
): T[] {
  if (name === undefined) return items;
  const found = items.filter((item) => namesOf(item).map(String).includes(name));
  if (found.length > 0) return found;
  const list = suggestCommand(`${deps.prefix}${noun}`, ["list"]);
  throw new FailureError(`${JSON.stringify(name)} was not found. See ${list}`);
}

/** The flag `--all`. */
export interface AllFlag {
  all?: boolean;
}

/** Prints `OK`, followed by optional details. With `--json`, prints an object with `fields`. */
export function printOk(output: Output, details = "", fields: object = {}): void {
  const json = { ok: true, ...fields, ...details !== "" && { message: details.trim() } };
  output.out(`${output.isJson ? printableJson(json) : output.paint("green", "OK") + details}\n`);
}

/** Prints text for the user. With `--json`, it goes to stderr. */
export function printText(output: Output, text: string): void {
  if (output.isJson) output.error(text);
  else output.out(text);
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

/**
 * Prompts on a terminal before an irreversible step, unless `yes` is set. Throws `cancelMessage` if
 * declined.
 */
export async function requireConfirmation(
  { confirm }: ShellDeps,
  { question, cancelMessage = "Nothing was changed.", yes }: YesFlag & {
    /**
     * The question to ask. If it is a function, it is called only if the user can be asked, and
     * returns `null` if there is nothing to confirm.
     */
    question: string | (() => Promise<string | null> | string | null);
    cancelMessage?: string;
  },
): Promise<void> {
  if (yes || confirm === null) return;
  const text = typeof question === "string" ? question : await question();
  if (text !== null && !await confirm(text)) throw new FailureError(cancelMessage);
}

/**
 * Returns the options of a request that the node refuses if the object has changed since a prompt
 * showed it. Without a prompt, there is no `shown` and no condition.
 */
export function ifUnchanged(shown?: { version?: string }): { headers: Record<string, string> } {
  return { headers: shown?.version === undefined ? {} : { "if-match": shown.version } };
}

/** Like {@link ifUnchanged}, but the node refuses only if the object was replaced. */
export function ifSameObject(shown?: { version: string }): { headers: Record<string, string> } {
  return ifUnchanged(shown && { version: identityOf(shown.version) });
}

/** A missing argument never means all. @throws {UsageError} unless exactly one is given. */
export function requireOneOrAll(argument: unknown, { all = false }: AllFlag, noun: string): void {
  if (all === (argument !== undefined)) throw new UsageError(`Specify either ${noun} or --all.`);
}
