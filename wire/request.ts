/**
 * Zero-copy parser for text protocol requests, used by the server
 * (docs/reference/text-protocol.md).
 *
 * @module
 */

import {
  type Command,
  COMMAND_NAMES,
  COMMANDS,
  type CommandSyntax,
  startsWith,
  usageOf,
} from "./commands.ts";
import { printableJson } from "../world/printable.ts";
import { isTopicByte, partitionEnd, TOPIC_NAME_BYTES_MAX, TOPIC_NAME_RULE } from "./topic_name.ts";

/**
 * The kind of a parsed request. For `"error"`, the response is `ERR` followed by
 * {@link Request.error}.
 */
export type RequestKind = Command | "error";

const SPACE = 0x20;
const ZERO = 0x30;
/**
 * Maximum size of the settings in a `REGISTER` request. They are parsed before authorization, and a
 * full frame of settings would block the node for many seconds.
 */
export const SETTINGS_BYTES_MAX: number = 64 * 1024;
/** Maximum number of request bytes quoted in an error message. */
const QUOTED_BYTES_MAX = 40;

interface FoundCommand {
  command: Command;
  syntax: CommandSyntax;
  word: Uint8Array;
}

const COMMAND_BYTES: readonly FoundCommand[] = COMMAND_NAMES.map((command) => ({
  command,
  syntax: COMMANDS[command],
  word: new TextEncoder().encode(command),
}));

/**
 * A parsed request, as byte ranges in the input buffer. A connection reuses one instance for all
 * requests, so parsing allocates only for invalid requests.
 */
export class Request {
  kind: RequestKind = "error";
  /**
   * `bytes[topicStart, topicEnd)` is the topic name, or a partition name such as `logs/3`. The
   * range is empty for errors and for commands without a topic.
   */
  topicStart = 0;
  topicEnd = 0;
  /**
   * For a partition name: the partition number, and the end of the topic name. Otherwise −1 and
   * `topicEnd`.
   */
  index = -1;
  nameEnd = 0;
  /**
   * `bytes[payloadStart, payloadEnd)` is the `PUT` payload, the `REGISTER` settings, or the `AUTH`
   * credentials.
   */
  payloadStart = 0;
  payloadEnd = 0;
  /** The error message for the client, if `kind` is `"error"`. */
  error = "";
}

/**
 * Parses the frame content `bytes[start, end)` into `into`, and returns its kind. The content is
 * untrusted. If it is not a valid request, the kind is `"error"` and `into.error` has a message for
 * the client.
 *
 * @example
 * ```ts
 * import { strictEqual } from "node:assert/strict";
 * import { parseRequest, Request } from "./mod.ts";
 *
 * const bytes = new TextEncoder().encode("PUT logs hello world");
 * const request = new Request();
 * strictEqual(parseRequest(bytes, 0, bytes.length, request), "PUT");
 * const payload = bytes.subarray(request.payloadStart, request.payloadEnd);
 * strictEqual(new TextDecoder().decode(payload), "hello world");
 * ```
 */
export function parseRequest(
  bytes: Uint8Array,
  start: number,
  end: number,
  into: Request,
): RequestKind {
  into.topicStart = start;
  into.topicEnd = start;
  into.payloadStart = start;
  into.payloadEnd = start;
  into.error = "";
  const found = commandAt(bytes, start, end);
  if (found === null) return fail(into, unknownCommandMessage(bytes, start, end));
  const { command, syntax } = found;
  const commandEnd = start + command.length;
  if (syntax.hasTopic) return parseTopic(bytes, commandEnd, end, found, into);
  if (syntax.rest === undefined) {
    if (skipWhiteSpace(bytes, commandEnd, end) !== end) {
      return fail(into, `${command} takes no argument: send ${command} alone`);
    }
    into.kind = command;
    return command;
  }
  if (commandEnd + 1 >= end || bytes[commandEnd] !== SPACE) {
    return fail(into, `AUTH requires a password: ${usageOf(command)}`);
  }
  into.payloadStart = commandEnd + 1;
  into.payloadEnd = end;
  into.kind = command;
  return command;
}

function parseTopic(
  bytes: Uint8Array,
  commandEnd: number,
  end: number,
  found: FoundCommand,
  into: Request,
): RequestKind {
  const { command, syntax } = found;
  const topicStart = commandEnd + 1;
  let topicEnd = topicStart;
  while (topicEnd < end && isTopicByte(bytes[topicEnd]!)) topicEnd++;
  const length = topicEnd - topicStart;
  if (length <= 0) {
    const rest = bytes.subarray(Math.min(topicStart, end), end);
    return fail(into, noTopicMessage(command, rest));
  }
  if (length > TOPIC_NAME_BYTES_MAX) {
    return fail(into, `topic name of ${length} bytes is too long: ${TOPIC_NAME_RULE}`);
  }
  const nameEnd = topicEnd;
  into.nameEnd = nameEnd;
  if (!syntax.isWholeTopic) topicEnd = partitionEnd(bytes, topicEnd, end);
  into.index = topicEnd === nameEnd ? -1 : parseDigits(bytes, nameEnd + 1, topicEnd);
  into.topicStart = topicStart;
  into.topicEnd = topicEnd;
  into.payloadStart = end;
  into.payloadEnd = end;
  const restEnd = syntax.rest === "bytes" ? end : trimEnd(bytes, topicEnd, end);
  if (topicEnd === restEnd) {
    if (syntax.missing === undefined) {
      into.kind = command;
      return command;
    }
    const hint = "an empty payload still needs the space after the topic";
    return fail(into, `missing ${syntax.missing}: ${usageOf(command)} (${hint})`);
  }
  if (bytes[topicEnd] !== SPACE || syntax.rest === undefined) {
    return fail(
      into,
      afterTopicMessage(found, bytes.subarray(topicStart, end), topicEnd - topicStart),
    );
  }
  into.payloadStart = topicEnd + 1;
  into.payloadEnd = restEnd;
  const restBytes = restEnd - into.payloadStart;
  if (syntax.rest === "bytes" || restBytes <= SETTINGS_BYTES_MAX) {
    into.kind = command;
    return command;
  }
  const limit = `the limit of ${SETTINGS_BYTES_MAX} bytes`;
  return fail(into, `arguments of ${restBytes} bytes exceed ${limit}: ${usageOf(command)}`);
}

function parseDigits(digits: Uint8Array, start: number, end: number): number {
  let number = 0;
  for (let at = start; at < end; at++) number = 10 * number + digits[at]! - ZERO;
  return number;
}

function trimEnd(bytes: Uint8Array, start: number, end: number): number {
  while (end > start && isWhiteSpace(bytes[end - 1]!)) end--;
  return end;
}

/**
 * Matches the command at the start of the content. It must be followed by whitespace or the end of
 * the content.
 */
function commandAt(bytes: Uint8Array, start: number, end: number): FoundCommand | null {
  for (const found of COMMAND_BYTES) {
    if (!startsWith(bytes, start, end, found.word)) continue;
    const wordEnd = start + found.word.length;
    if (wordEnd === end || isWhiteSpace(bytes[wordEnd]!)) return found;
  }
  return null;
}

function skipWhiteSpace(bytes: Uint8Array, start: number, end: number): number {
  while (start < end && isWhiteSpace(bytes[start]!)) start++;
  return start;
}

function isWhiteSpace(byte: number): boolean {
  return byte === SPACE || byte === 0x0a || byte === 0x0d || byte === 0x09;
}

function fail(into: Request, message: string): "error" {
  into.error = message;
  into.kind = "error";
  return "error";
}

function unknownCommandMessage(bytes: Uint8Array, start: number, end: number): string {
  if (start === end) return `empty request: send one of ${COMMAND_NAMES.join(", ")}`;
  let wordEnd = start;
  while (wordEnd < end && !isWhiteSpace(bytes[wordEnd]!)) wordEnd++;
  const word = bytes.subarray(start, wordEnd);
  const upperCased = decodePrefix(word).toUpperCase();
  const intendedCommand = COMMAND_NAMES.find((command) => command === upperCased);
  if (intendedCommand !== undefined) {
    const usage = usageOf(intendedCommand);
    return `unknown command ${quote(word)}: commands are upper-case, send ${usage}`;
  }
  return `unknown command ${quote(word)}: send one of ${COMMAND_NAMES.join(", ")}`;
}

function noTopicMessage(command: Command, rest: Uint8Array): string {
  if (skipWhiteSpace(rest, 0, rest.length) === rest.length) {
    return `missing topic: ${usageOf(command)}`;
  }
  return `invalid topic name ${quote(rest)}: ${TOPIC_NAME_RULE}, preceded by one space`;
}

function afterTopicMessage(
  { command, syntax }: FoundCommand,
  rest: Uint8Array,
  topicLength: number,
): string {
  if (isWhiteSpace(rest[topicLength]!) && syntax.rest !== "bytes") {
    return `${command} takes only a topic: ${usageOf(command)}`;
  }
  const spaceAt = rest.indexOf(SPACE);
  const name = spaceAt < 0 ? rest : rest.subarray(0, spaceAt);
  return `invalid topic name ${quote(name)}: ${TOPIC_NAME_RULE}`;
}

function decodePrefix(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes.subarray(0, QUOTED_BYTES_MAX));
}

/**
 * Quotes a prefix of `bytes`, and escapes characters that are unsafe in a terminal or a log line.
 */
function quote(bytes: Uint8Array): string {
  const quoted = printableJson(decodePrefix(bytes));
  return bytes.length > QUOTED_BYTES_MAX ? `${quoted}…` : quoted;
}
