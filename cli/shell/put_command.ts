/**
 * The arguments and flags of `put`. `cli/messages/put.ts` does the work.
 *
 * @module
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { JSON_PATH_FORMS, parseJsonPath } from "../../world/json_path.ts";
import { type Input, openFile } from "../common/input_file.ts";
import { UsageError } from "../common/mod.ts";
import { partitionOrTopic, shellCommand, type ShellDeps } from "./parts.ts";
import type { PutFlags } from "./message_flags.ts";

/** Selects standard input when used as the message or the file name. */
const STANDARD_INPUT = "-";
/** Deno replaces invalid UTF-8 in arguments with this character. In files, it is allowed. */
const REPLACEMENT_CHARACTER = "\ufffd";
const BYTE_ESCAPES: Readonly<Record<string, number>> = { n: 10, r: 13, t: 9, "0": 0, "\\": 92 };
/** The flags that describe the lines of an input. */
const LINE_FLAGS = [
  "null",
  "delimiter",
  "json",
  "keySeparator",
  "keyField",
  "timestampField",
  "rejects",
  "resume",
  "resend",
  "restart",
  "progress",
] as const;

/** Creates the `put` command. */
export function putCommand(deps: ShellDeps): Command {
  const isInteractive = deps.standardInput === null;
  const stdinHint = isInteractive ? "" : ", or - to read lines from standard input";
  const option = (flags: string, description: string, ...conflicts: (keyof PutFlags)[]) =>
    new Option(flags, description).conflicts(conflicts);
  return shellCommand(deps, {
    name: "put",
    summary: "Append a message, or many from a file.",
    note: "With --progress, repeat a load until it succeeds: each line is stored once.\n" +
      (isInteractive
        ? "Flags come before the message, which is stored as typed, without outer quotes."
        : "Retries end after --timeout. Without that flag, standard input waits for a node.\n" +
          "If a message starts with -, put -- before it."),
    examples: [
      'put logs "hello, walrus"',
      isInteractive ? "put logs --file server.log" : "put logs - < server.log",
    ],
  }).argument("<topic>", "topic, or partition such as logs/3", partitionOrTopic)
    .argument("[message...]", `message text${stdinHint}`)
    .option("-k, --key <key>", "key of each message that has none", exactText)
    .option("-H, --header <name=value>", "add a header; can be repeated", addHeader)
    .option("-Z, --tombstone", "store an empty or omitted value as a tombstone")
    .option("--value-schema <version>", "encode JSON with this schema, such as latest")
    .option("--key-schema <version>", "the same for the key")
    .addOption(option("-z, --compression <codec>", "compress").choices(["gzip", "zstd"]))
    .option("-f, --file <path>", "append each line of a file as a message", onlyFile)
    .addOption(
      option("-K, --key-separator <text>", "each line is a key, this text, a value", "json")
        .argParser(escapedBytes),
    )
    .addOption(
      option("--key-field <path>", "take the key from this JSON field", "json", "keySeparator")
        .argParser(jsonPath),
    )
    .addOption(
      option(
        "--timestamp-field <path>",
        "take the time from this JSON field",
        "json",
        "keySeparator",
      ).argParser(jsonPath),
    )
    .addOption(
      option("--delimiter <text>", "split at these bytes, such as '\\n' or '\\x1e'", "json")
        .argParser(escapedBytes),
    )
    .addOption(option("-0, --null", "split at NUL bytes", "json", "delimiter"))
    .option("--json", "input is JSON lines, as from tail --json")
    .option("--repartition", "with --json: ignore the partition of each line")
    .addOption(
      option("--keep-partitions", "with --json: allow another partition count", "repartition"),
    )
    .addOption(option("--whole", "append the whole file as one message", ...LINE_FLAGS))
    .option("--rejects <path>", "save the lines that can't be stored there, and go on")
    .option("--resume", "continue an unfinished load")
    .option("--resend", "continue it even if that may store lines twice")
    .addOption(
      option("--restart", "load all lines, although a load is unfinished", "resume", "resend"),
    )
    .option("--progress <path>", "start, continue or skip the load that this file records")
    .action(async (name: string, words: string[], flags: PutFlags) => {
      const path = pathOf(words, flags, deps);
      const isSingle = path === null || flags.whole === true;
      const input = path === null ? inputOf(exactText(words.join(" "))) : await open(path, deps);
      if (
        path === null && words.length === 1 && /\w\.\w+$/.test(words[0]!) && await exists(words[0]!)
      ) {
        deps.warn(`The message is the text ${words[0]}. For the lines of that file, pass --file.`);
      }
      const isStream = input.sizeBytes === Infinity;
      const inputName = path === null || isStream ? STANDARD_INPUT : await Deno.realPath(path);
      const { put } = await import("../messages/put.ts");
      const options = { name, input, inputName, isSingle, flags, deps };
      const connectUntilMs = isStream && !deps.hasTimeout() ? Infinity : 0;
      await deps.withClient(
        (client) => deps.interruptible((signal) => put(client, { ...options, signal })),
        { connectUntilMs },
      );
    });
}

/**
 * Returns the path of the input, or `null` if the arguments are the message.
 * @throws {UsageError} if the arguments and flags conflict.
 */
function pathOf(words: readonly string[], flags: PutFlags, deps: ShellDeps): string | null {
  const hasStdin = deps.standardInput !== null;
  if (flags.resume && /^\d+(\.[\w-]+)?$/.test(words.at(-1) ?? "")) {
    throw new UsageError(
      "--resume takes no value. To skip the first N lines, pipe the input through tail -n +N+1.",
    );
  }
  if (words.length > 0 && flags.file !== undefined) {
    throw new UsageError("Specify either a message or --file <path>, not both.");
  }
  if ((flags.repartition || flags.keepPartitions) && !flags.json) {
    throw new UsageError(
      `--${flags.repartition ? "repartition" : "keep-partitions"} requires --json.`,
    );
  }
  if (flags.file !== undefined) return flags.file;
  if (hasStdin && words.length === 1 && words[0] === STANDARD_INPUT) return STANDARD_INPUT;
  if (words.length === 0 && !flags.tombstone) {
    const stdinHint = hasStdin ? ", or - to read standard input" : "";
    throw new UsageError(`Missing message. Specify a message or --file <path>${stdinHint}.`);
  }
  const name = [...LINE_FLAGS, "whole" as const].find((name) => flags[name] !== undefined);
  if (name !== undefined) {
    const flag = name.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`);
    throw new UsageError(`--${flag} requires - or --file <path> as the source.`);
  }
  if (flags.tombstone && words.join("") !== "") {
    throw new UsageError("A tombstone has no value: omit the message, or --tombstone.");
  }
  return null;
}

function inputOf(text: string): Input {
  const bytes = new TextEncoder().encode(text);
  return { chunks: ReadableStream.from([bytes]), sizeBytes: bytes.length };
}

function exists(path: string): Promise<boolean> {
  return Deno.stat(path).then(() => true, () => false);
}

async function open(path: string, { standardInput }: ShellDeps): Promise<Input> {
  if (path !== STANDARD_INPUT) return await openFile(path);
  if (standardInput !== null) return { chunks: standardInput(), sizeBytes: Infinity };
  throw new UsageError(
    "The interactive shell can't read messages from standard input: use --file <path>.",
  );
}

/** Returns an argument. @throws {UsageError} if the runtime may have replaced its bytes. */
export function exactText(text: string): string {
  if (!text.includes(REPLACEMENT_CHARACTER)) return text;
  const excerpt = JSON.stringify(text.slice(0, 60));
  throw new UsageError(
    `${excerpt} is not valid UTF-8, so it can't be passed as an argument. ` +
      "Save a value to a file and use --file <path> with --whole, or use Base64 with --json.",
  );
}

function jsonPath(text: string): string {
  if (parseJsonPath(text) !== null) return text;
  throw new InvalidArgumentError(`Expected ${JSON_PATH_FORMS}.`);
}

function onlyFile(path: string, previous?: string): string {
  if (previous === undefined) return path;
  throw new InvalidArgumentError("Expected one file. For several, pipe cat into put.");
}

/** Parses text with the escapes `\n`, `\r`, `\t`, `\0`, `\\` and `\xNN`. */
function escapedBytes(text: string): Uint8Array {
  const tokens = exactText(text).match(/\\x[\da-f]{2}|\\.?|[^\\]+/gis) ?? [];
  const bytes = tokens.flatMap((token) => {
    if (token[0] !== "\\") return [...new TextEncoder().encode(token)];
    return token.length === 4 ? parseInt(token.slice(2), 16) : BYTE_ESCAPES[token[1]!] ?? NaN;
  });
  if (bytes.length > 0 && !bytes.includes(NaN)) return Uint8Array.from(bytes);
  throw new InvalidArgumentError("Expected text, with the escapes \\n \\r \\t \\0 \\\\ and \\xNN.");
}

/** Parses a header and appends it to the previous ones. @throws {InvalidArgumentError} */
function addHeader(text: string, previous: PutFlags["header"] = []): PutFlags["header"] {
  const equals = exactText(text).indexOf("=");
  if (equals < 1) throw new InvalidArgumentError("Expected name=value.");
  return [...previous, { name: text.slice(0, equals), value: text.slice(equals + 1) }];
}
