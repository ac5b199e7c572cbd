/**
 * Where `put` gets its messages: from the command line, a file, or standard input.
 *
 * @module
 */

import type { Bytes, NewMessage } from "../../client/mod.ts";
import { readLines } from "../../world/mod.ts";
import { FailureError, systemReason, UsageError } from "../common/mod.ts";
import { messageOfJson } from "./message_format.ts";

/** Flags of `put`. */
export interface PutFlags {
  file?: string;
  null?: boolean;
  json?: boolean;
  whole?: boolean;
  /** The key of each message. */
  key?: string;
  /** The headers of each message. */
  header?: readonly { name: string; value: string }[];
}

/** One message, or many of them. */
export type PutSource =
  | { kind: "one"; message: Bytes | NewMessage }
  | { kind: "many"; messages: AsyncIterable<Bytes | NewMessage>; unit: string };

/** Means standard input, in place of a message or a file name. */
const STANDARD_INPUT = "-";
/** Deno puts this character in place of bytes in an argument that are not UTF-8. A file may contain the character itself. */
const NOT_TEXT = "\ufffd";
/** A longer message is refused before all of it is in memory. Nodes accept 16 MiB at most. */
const MESSAGE_BYTES_MAX = 256 * 1024 * 1024;

/** Returns a function that opens the source. @throws {UsageError} if words and flags contradict each other. */
export function sourceOf(
  words: readonly string[],
  flags: PutFlags,
  { standardInput }: { standardInput: (() => AsyncIterable<Uint8Array>) | null },
): () => Promise<PutSource> {
  const isDash = words.length === 1 && words[0] === STANDARD_INPUT;
  const isStream = flags.file !== undefined || isDash;
  if (words.length > 0 && flags.file !== undefined) {
    throw new UsageError("Give either a message or --file <path>, not both.");
  }
  if (words.length === 0 && !isStream) {
    const orInput = standardInput === null ? "" : ", or - to read standard input";
    throw new UsageError(`There is no message. Give one, or --file <path>${orInput}.`);
  }
  if (!isStream) {
    if (flags.null || flags.json || flags.whole) {
      throw new UsageError("--null, --json and --whole need - or --file <path> as the source.");
    }
    const text = words.join(" ");
    if (text.includes(NOT_TEXT)) {
      throw new UsageError(
        "The message is not UTF-8, so its bytes would be changed. Put it into a file and use " +
          `${standardInput === null ? "" : "- or "}--file <path>, with --whole.`,
      );
    }
    const message = new TextEncoder().encode(text);
    return () => Promise.resolve({ kind: "one", message });
  }
  const path = flags.file ?? STANDARD_INPUT;
  if (path === STANDARD_INPUT && standardInput === null) {
    throw new UsageError("The prompt reads standard input itself: use --file <path>.");
  }
  return async () => {
    const stream = path === STANDARD_INPUT ? standardInput!() : await openFile(path);
    if (flags.whole) return { kind: "one", message: await readWhole(stream) };
    const records = readLines(stream, {
      lengthBytesMax: MESSAGE_BYTES_MAX,
      ...(flags.null && { endByte: 0 }),
    });
    const messages = flags.json ? messagesOfJson(records) : records;
    return { kind: "many", messages, unit: flags.null ? "record" : "line" };
  };
}

async function* messagesOfJson(
  lines: AsyncIterable<Uint8Array>,
): AsyncGenerator<Bytes | NewMessage> {
  for await (const line of lines) {
    const text = new TextDecoder().decode(line);
    if (text.trim() !== "") yield messageOfJson(text); // Many files end with an empty line.
  }
}

/** Returns the message with the key and the headers that the flags give. They replace its own. */
export function withFlags(
  message: Bytes | NewMessage,
  { key, header }: Pick<PutFlags, "key" | "header">,
): Bytes | NewMessage {
  if (key === undefined && header === undefined) return message;
  const whole = typeof message !== "string" && "value" in message ? message : { value: message };
  return { ...whole, ...key !== undefined && { key }, ...header && { headers: header } };
}

async function openFile(path: string): Promise<AsyncIterable<Uint8Array>> {
  try {
    const { isDirectory } = await Deno.stat(path);
    if (!isDirectory) return (await Deno.open(path)).readable;
  } catch (error) {
    throw new FailureError(`Can't read ${path}: ${systemReason(error)}.`, { cause: error });
  }
  throw new FailureError(`${path} is a directory: give the path of a file.`);
}

async function readWhole(stream: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const parts: Uint8Array<ArrayBuffer>[] = [];
  let lengthBytes = 0;
  for await (const part of stream) {
    parts.push(part.slice());
    lengthBytes += part.length;
    if (lengthBytes > MESSAGE_BYTES_MAX) {
      throw new FailureError(
        `The message has more than ${MESSAGE_BYTES_MAX} bytes: without --whole, each line is a message.`,
      );
    }
  }
  return await new Blob(parts).bytes();
}
