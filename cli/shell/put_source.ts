/**
 * The input of `put`: command-line arguments, a file, or standard input.
 *
 * @module
 */

import type { Bytes, NewMessage, WalrusClient } from "../../client/mod.ts";
import { readLines } from "../../world/mod.ts";
import { FailureError, systemReason, UsageError } from "../common/mod.ts";
import { messageOfJson } from "./message_format.ts";
import { encodeAll, type SchemaFlags } from "./schemas.ts";

/** Flags of `put`. */
export interface PutFlags extends SchemaFlags {
  file?: string;
  null?: boolean;
  json?: boolean;
  whole?: boolean;
  /** Key for all messages. */
  key?: string;
  /** Headers for all messages. */
  header?: readonly { name: string; value: string }[];
}

/** A single message, or a stream of messages. */
export type PutSource =
  | { kind: "one"; message: Bytes | NewMessage }
  | { kind: "many"; messages: AsyncIterable<Bytes | NewMessage>; unit: string };

/** Selects standard input when used as the message or the file name. */
const STANDARD_INPUT = "-";
/**
 * Deno replaces invalid UTF-8 in arguments with this character. In files, the character is allowed.
 */
const REPLACEMENT_CHARACTER = "\ufffd";
/** Larger input is rejected before it is fully buffered. Nodes accept at most 16 MiB. */
const MESSAGE_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Returns a function that opens the source.
 * @throws {UsageError} if the arguments and flags conflict.
 */
export function sourceOf(
  words: readonly string[],
  flags: PutFlags,
  { standardInput }: { standardInput: (() => AsyncIterable<Uint8Array>) | null },
): () => Promise<PutSource> {
  const isDash = standardInput !== null && words.length === 1 && words[0] === STANDARD_INPUT;
  const isStream = flags.file !== undefined || isDash;
  if (words.length > 0 && flags.file !== undefined) {
    throw new UsageError("Specify either a message or --file <path>, not both.");
  }
  if (words.length === 0 && !isStream) {
    const stdinHint = standardInput === null ? "" : ", or - to read standard input";
    throw new UsageError(`Missing message. Specify a message or --file <path>${stdinHint}.`);
  }
  if (!isStream) {
    if (flags.null || flags.json || flags.whole) {
      throw new UsageError("--null, --json and --whole require - or --file <path> as the source.");
    }
    const text = words.join(" ");
    if (text.includes(REPLACEMENT_CHARACTER)) {
      throw new UsageError(
        "The message is not valid UTF-8, so it can't be passed as an argument. Save it to a file and use " +
          `${standardInput === null ? "" : "- or "}--file <path>, with --whole.`,
      );
    }
    const message = new TextEncoder().encode(text);
    return () => Promise.resolve({ kind: "one", message });
  }
  const path = flags.file ?? STANDARD_INPUT;
  if (path === STANDARD_INPUT && standardInput === null) {
    throw new UsageError(
      "The interactive shell can't read messages from standard input: use --file <path>.",
    );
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

async function* messagesOfJson(lines: AsyncIterable<Uint8Array>): AsyncGenerator<NewMessage> {
  for await (const line of lines) {
    const text = new TextDecoder().decode(line);
    if (text.trim() !== "") yield messageOfJson(text); // Many files end with an empty line.
  }
}

/** Applies the key and headers from the flags. They override those of the message. */
export function withFlags(
  message: Bytes | NewMessage,
  { key, header }: Pick<PutFlags, "key" | "header">,
): Bytes | NewMessage {
  if (key === undefined && header === undefined) return message;
  return {
    ...fieldsOf(message),
    ...key !== undefined && { key },
    ...header && { headers: header },
  };
}

function fieldsOf(message: Bytes | NewMessage): NewMessage {
  return typeof message !== "string" && "value" in message ? message : { value: message };
}

/** Returns the source with the flags applied, and encoded with their schemas. */
export async function withSchemas(
  source: PutSource,
  options: { client: WalrusClient; topic: string; flags: PutFlags },
): Promise<PutSource> {
  async function* all() {
    for await (const message of source.kind === "one" ? [source.message] : source.messages) {
      yield fieldsOf(withFlags(message, options.flags));
    }
  }
  const messages = encodeAll(all(), options);
  return source.kind === "one"
    ? { kind: "one", message: (await messages.next()).value }
    : { ...source, messages };
}

/** Opens a file for reading. @throws {FailureError} */
export async function openFile(path: string): Promise<AsyncIterable<Uint8Array>> {
  try {
    const { isDirectory } = await Deno.stat(path);
    if (!isDirectory) return (await Deno.open(path)).readable;
  } catch (error) {
    throw new FailureError(`Can't read ${path}: ${systemReason(error)}.`, { cause: error });
  }
  throw new FailureError(`${path} is a directory: specify a file.`);
}

async function readWhole(stream: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  let lengthBytes = 0;
  for await (const chunk of stream) {
    chunks.push(chunk.slice());
    lengthBytes += chunk.length;
    if (lengthBytes > MESSAGE_BYTES_MAX) {
      throw new FailureError(
        `The message exceeds ${MESSAGE_BYTES_MAX} bytes: omit --whole to send each line as a message.`,
      );
    }
  }
  return await new Blob(chunks).bytes();
}
