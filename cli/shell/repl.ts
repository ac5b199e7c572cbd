/**
 * The interactive shell that `walrus cli` starts without a command. It runs one command per line.
 *
 * @module
 */

import * as readline from "node:readline";
import process from "node:process";
import { Command, CommanderError } from "commander";
import type { WalrusClient } from "../../client/mod.ts";
import { isTopicName } from "../../wire/mod.ts";
import type { TopicPage } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import {
  describeError,
  EXIT,
  isYes,
  type Output,
  OutputError,
  pathOf,
  prepare,
  SHELL_ROOT_NAME,
  withSubcommands,
  YES_OR_NO,
} from "../common/mod.ts";
import { complete, pathsFrom } from "./completion.ts";
import { HISTORY_LINES_MAX, historyPath, loadHistory, saveHistory } from "./history.ts";
import { listOf } from "./lists.ts";
import type { Interruptible, ShellDeps } from "./parts.ts";
import {
  argumentsOf,
  isAuthLine,
  type Login,
  promptCommands,
  requireCommand,
} from "./prompt_commands.ts";
import { withTopicHint } from "./topic_hint.ts";
import { requireWord } from "./words.ts";

/** Maximum number of topic names cached for completion. */
const TOPICS_MAX = 1000;

/** Options of {@link runRepl}. */
export interface ReplOptions {
  client: WalrusClient;
  output: Output;
  /**
   * If true, prints a greeting and a prompt, and enables line editing. If false, any failed line
   * causes exit code 1.
   */
  isInteractive: boolean;
  /** Name of the node in the greeting. Default: its address. */
  targetName?: string | undefined;
  /** Connects with another login, for `auth`. The shell closes that client. */
  connectAs: (login: Login) => Promise<WalrusClient>;
}

/** Runs commands until `exit`, `quit` or the end of input. Returns the exit code. */
export async function runRepl(options: ReplOptions): Promise<number> {
  const { client, output, isInteractive, targetName } = options;
  const path = isInteractive ? historyPath((name) => Deno.env.get(name)) : null;
  const history = loadHistory(path);
  const session = new ReplSession(options);
  session.cacheTopicsFromHistory(history);
  const editor = readline.createInterface({
    input: process.stdin,
    output: isInteractive ? process.stdout : undefined,
    terminal: isInteractive,
    prompt: output.paint("bold", "walrus> "),
    completer: (line: string) => session.complete(line),
    history,
    historySize: HISTORY_LINES_MAX,
    removeHistoryDuplicates: true,
  });
  editor.on("history", (lines: string[]) => {
    // `readline` adds a password to the history like any other line, so remove it.
    if (session.isPromptingSecret || isAuthLine(lines[0] ?? "")) lines.shift();
    if (path !== null) saveHistory(path, lines);
  });
  editor.on("SIGINT", () => {
    const wasBusy = session.discardLines();
    editor.write(null, { ctrl: true, name: "e" });
    if (wasBusy) editor.write(null, { ctrl: true, name: "u" });
    if (session.interrupt() || wasBusy) return;
    output.out(editor.line === "" ? "\n(type exit or press Ctrl-D to quit)\n" : "^C\n");
    editor.write(null, { ctrl: true, name: "u" });
    editor.prompt();
  });
  if (isInteractive) {
    // Interrupt the running command on Ctrl-D or a closed terminal. Don't do this for a script,
    // whose input is closed before its last command has run.
    editor.on("close", () => session.interrupt());
    await session.fetchCompletionNames();
    const hint = "Type help for a list of commands, Tab to complete, Ctrl-D to quit.";
    output.out(`Connected to ${targetName ?? client.address}. ${hint}\n`);
  }
  try {
    await session.run(editor);
    if (!session.hasExited && isInteractive) output.out("\n");
  } finally {
    editor.close();
    await session.close();
  }
  return session.hasFailed && !isInteractive ? EXIT.failure : EXIT.ok;
}

class ReplSession {
  hasFailed = false;
  hasExited = false;
  /** Whether the next line is a password, which must not be echoed or saved. */
  isPromptingSecret = false;
  #client: WalrusClient;
  /** The client of the last `auth`. The caller owns the initial client. */
  #ownedClient: WalrusClient | null = null;
  readonly #connectAs: ReplOptions["connectAs"];
  readonly #output: Output;
  readonly #deps: ShellDeps;
  readonly #topics = new Set<string>();
  #editor: readline.Interface | null = null;
  #nodes: number[] = [];
  /** The lines that have arrived while a command was running. */
  readonly #lines: string[] = [];
  #isBusy = false;
  /** Aborts the running command on Ctrl-C. `null` if no interruptible command is running. */
  #currentCommand: AbortController | null = null;

  constructor({ client, connectAs, output, isInteractive }: ReplOptions) {
    this.#client = client;
    this.#connectAs = connectAs;
    this.#output = output;
    this.#deps = {
      output,
      prefix: "",
      standardInput: null,
      hasTimeout: () => true,
      withClient: async (action) => {
        await withTopicHint(this.#client, () => action(this.#client));
      },
      interruptible: (action, options) => this.#interruptible(action, options),
      confirm: isInteractive
        ? (question) => this.#question(question + YES_OR_NO).then(isYes)
        : null,
      promptSecret: isInteractive ? (question) => this.#promptSecret(question) : null,
      warn: (line) =>
        output.error(`${output.paintError("yellow", "NOTE")} ${printableText(line)}\n`),
    };
  }

  /** Collects topic names for completion from the history of earlier sessions. */
  cacheTopicsFromHistory(history: readonly string[]): void {
    const commands = this.#commands();
    for (const line of history.slice(0, TOPICS_MAX)) {
      const [name, topic] = line.trim().split(/\s+/);
      const command = commands.find((command) => command.name() === name);
      if (command !== undefined) this.#cacheTopic(command, topic);
    }
  }

  /** Fetches topic names and node ids for completion. Ignores errors. */
  async fetchCompletionNames(): Promise<void> {
    const [topics, nodes] = await Promise.all([
      this.#client.http<TopicPage>(`GET /v1/topics?limit=${TOPICS_MAX}`)
        .then((page) => page.topics).catch(() => []),
      listOf(this.#client, "nodes").catch(() => []),
    ]);
    for (const { name } of topics) this.#topics.add(name);
    this.#nodes = nodes.map(({ id }) => id);
  }

  complete(line: string): [string[], string] {
    const names = { topics: this.#topics, nodes: this.#nodes, paths: pathsFrom };
    return complete(line, this.#commands(), names);
  }

  /** Discards the lines that wait, such as the rest of a paste. Returns whether a command runs. */
  discardLines(): boolean {
    const count = this.#lines.splice(0).length;
    if (count > 0) this.#deps.warn(`Discarded ${counted(count, "line")}.`);
    return this.#isBusy;
  }

  /** Aborts the running command. Returns whether there was one. */
  interrupt(): boolean {
    this.#currentCommand?.abort();
    return this.#currentCommand !== null;
  }

  /** Runs commands until `exit`, `quit` or the end of input. */
  async run(editor: readline.Interface): Promise<void> {
    this.#editor = editor;
    let isClosed = false;
    editor.on("close", () => isClosed = true);
    editor.prompt();
    for await (const line of linesOf(editor, this.#lines)) {
      this.#isBusy = true;
      await this.#handleLine(line);
      this.#isBusy = false;
      if (this.hasExited) return;
      if (!isClosed) editor.prompt();
    }
  }

  async close(): Promise<void> {
    await this.#ownedClient?.close();
  }

  /** A failed login leaves the previous one in effect. */
  async #logIn(login: Login): Promise<void> {
    const client = await this.#connectAs(login);
    await this.close();
    this.#client = client;
    this.#ownedClient = client;
    await this.fetchCompletionNames();
  }

  async #handleLine(line: string): Promise<void> {
    try {
      if (/^\s*(#|$)/.test(line)) return;
      this.#output.isJson = false;
      const { text: name, end } = requireWord(line, line.search(/\S/));
      const words = line.slice(end).trim().split(/\s+/, 1);
      const command = requireCommand(this.#commands(), [name, ...words]);
      const root = new Command(SHELL_ROOT_NAME).exitOverride().helpCommand(false).addCommand(
        command,
      );
      const args = argumentsOf(command, { line, start: end });
      await root.parseAsync([command.name(), ...args], { from: "user" });
      this.#cacheTopic(command, words[0]);
    } catch (error) {
      // Stop if the output is closed. Otherwise later commands would consume messages and discard
      // them.
      if (error instanceof Deno.errors.BrokenPipe || error instanceof OutputError) throw error;
      if (!(error instanceof CommanderError)) {
        return this.#printError(describeError(error, { withStack: false }));
      }
      // The parser has already printed its own errors. Exit code 0 means that it printed help.
      if (error.exitCode !== 0) this.hasFailed = true;
    }
  }

  #commands(): Command[] {
    const commands = promptCommands(this.#deps, {
      logIn: (login) => this.#logIn(login),
      onExit: () => this.hasExited = true,
    });
    const printError = (line: string, command: Command) =>
      this.#printError(`${line} (see help ${pathOf(command).split(" ")[0]})`);
    for (const command of commands.flatMap(withSubcommands)) {
      prepare(command, { output: this.#output, printError });
    }
    return commands;
  }

  #cacheTopic(command: Command, word: string | undefined): void {
    const takesTopic = command.registeredArguments[0]?.name() === "topic";
    if (!takesTopic || word === undefined || !isTopicName(word) || word.startsWith("-")) return;
    if (this.#topics.size < TOPICS_MAX) this.#topics.add(word);
  }

  async #interruptible<T>(action: Interruptible<T>, { key }: { key?: string } = {}): Promise<T> {
    const controller = new AbortController();
    this.#currentCommand = controller;
    const onKey = (pressedKey: string | undefined) => {
      if (pressedKey !== key) return;
      controller.abort();
      this.#editor!.write(null, { ctrl: true, name: "u" }); // remove the key from the next input line
    };
    // This event is emitted only on a terminal.
    if (key !== undefined) process.stdin.on("keypress", onKey);
    try {
      return await action(controller.signal);
    } finally {
      process.stdin.off("keypress", onKey);
      this.#currentCommand = null;
    }
  }

  /** Prompts for a password. Returns an empty string on Ctrl-C. */
  async #promptSecret(question: string): Promise<string> {
    // `readline` has no public API to disable echo.
    const editor = this.#editor! as readline.Interface & { _writeToOutput: (text: string) => void };
    const write = editor._writeToOutput;
    this.isPromptingSecret = true;
    try {
      const password = this.#question(question);
      editor._writeToOutput = () => {};
      return await password;
    } finally {
      editor._writeToOutput = write;
      this.isPromptingSecret = false;
      this.#output.out("\n");
    }
  }

  /** Prints a prompt, and returns the next line. Returns an empty string on Ctrl-C. */
  #question(prompt: string): Promise<string> {
    return this.#interruptible((signal) =>
      new Promise((resolve) => {
        signal.addEventListener("abort", () => resolve(""));
        this.#editor!.question(prompt, { signal }, resolve);
      })
    );
  }

  #printError(text: string): void {
    this.hasFailed = true;
    this.#output.error(`${this.#output.paintError("red", "ERR")} ${text}\n`);
  }
}

/**
 * Yields the input lines. The `readline` iterator would lose lines that arrive together with the
 * end of input.
 */
async function* linesOf(editor: readline.Interface, lines: string[]): AsyncGenerator<string> {
  let isClosed = false;
  let wake = () => {};
  editor.on("line", (line: string) => {
    lines.push(line);
    wake();
  });
  editor.on("close", () => {
    isClosed = true;
    wake();
  });
  while (true) {
    while (lines.length > 0) yield lines.shift()!;
    if (isClosed) return;
    await new Promise<void>((resolve) => wake = resolve);
  }
}
