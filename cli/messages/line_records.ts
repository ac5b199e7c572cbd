/**
 * Converts the lines of `put`'s input to messages, as its flags say.
 *
 * @module
 */

import {
  ExactNumber,
  indexOfBytes,
  parseExactJson,
  parseIsoTime,
  parseJsonPath,
  valuesAt,
} from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";
import { fieldError, type LineMessage, parseJsonLine, parseLine, textBytes } from "./json_lines.ts";
import type { PutFlags } from "../shell/message_flags.ts";

const DECODER = new TextDecoder("utf-8", { fatal: true });
/** A number outside the years 1973 to 5138 is probably in seconds or in microseconds. */
const EPOCH_MS = { min: 1e11, max: 1e14 } as const;

/**
 * Returns the message of a line, or `null` for a blank line where the flags expect a structure. The
 * message may contain views of the line.
 *
 * @throws {FailureError} if the line is not understood.
 */
export type LineParser = (line: Uint8Array) => LineMessage | null;

/** Creates the parser for the flags of `put`. */
export function lineParserOf(flags: PutFlags): LineParser {
  const { header = [], repartition, tombstone } = flags;
  const defaultKey = flags.key === undefined ? null : Buffer.from(flags.key);
  const headers = header.flatMap(({ name, value }) => [Buffer.from(name), Buffer.from(value)]);
  const parse = ownFieldsParserOf(flags);
  return (line) => {
    const message = parse(line);
    if (message === null) return null;
    const { fields } = message;
    fields[0] ??= defaultKey;
    if (tombstone && fields[1]?.length === 0) fields[1] = null;
    if (headers.length > 0) fields.push(...headers);
    return repartition ? { ...message, partition: undefined } : message;
  };
}

function ownFieldsParserOf(flags: PutFlags): LineParser {
  const { json, key, keyField, keySeparator, timestampField } = flags;
  if (json) return (line) => isBlank(line) ? null : parseJsonLine(textOf(line));
  if (keyField !== undefined || timestampField !== undefined) {
    const keyIn = fieldReader(keyField);
    const timeIn = fieldReader(timestampField);
    return (line) => {
      if (isBlank(line)) return null;
      const object = parseLine(textOf(line), parseExactJson);
      const value = keyIn(object);
      const isKeyless = keyField === undefined || ((value ?? null) === null && key !== undefined);
      return {
        fields: [isKeyless ? null : keyOf(keyField, value), line],
        timestampMs: timestampField === undefined
          ? undefined
          : timeOf(timestampField, timeIn(object)),
        partition: undefined,
      };
    };
  }
  if (keySeparator === undefined) return (line) => messageOf(null, line);
  return (line) => {
    const at = indexOfBytes(line, keySeparator);
    if (at >= 0) return messageOf(line.subarray(0, at), line.subarray(at + keySeparator.length));
    if (line.length === 0) return null;
    if (key !== undefined) return messageOf(null, line);
    const separator = JSON.stringify(`${Buffer.from(keySeparator)}`);
    throw new FailureError(`the key separator ${separator} is missing. --key sets a default`);
  };
}

/** Returns a function that finds the value at a path, or all values if there are several. */
function fieldReader(text: string | undefined): (json: unknown) => unknown {
  if (text === undefined) return () => undefined;
  const path = parseJsonPath(text)!;
  return (json) => {
    const found = valuesAt(json, path);
    return found.length > 1 ? found : found[0];
  };
}

function keyOf(name: string, value: unknown): Uint8Array {
  const isNumber = typeof value === "number" || value instanceof ExactNumber;
  if (isNumber || typeof value === "string") return textBytes(name, `${value}`);
  throw fieldError(name, value, "a string or a number. --key sets a default");
}

function timeOf(name: string, value: unknown): number {
  const number = typeof value === "number" || value instanceof ExactNumber
    ? Number(`${value}`)
    : NaN;
  if (number >= EPOCH_MS.min && number < EPOCH_MS.max) return Math.floor(number);
  const timeMs = typeof value === "string" ? parseIsoTime(value, "none") : NaN;
  if (timeMs >= 0) return timeMs;
  const expected = "a time with a zone, such as 2027-01-31T08:00:00Z, or milliseconds since 1970";
  throw fieldError(name, value, expected);
}

function messageOf(key: Uint8Array | null, value: Uint8Array): LineMessage {
  return { fields: [key, value], timestampMs: undefined, partition: undefined };
}

function isBlank(line: Uint8Array): boolean {
  return line.every((byte) => byte === 0x20 || byte === 0x09 || byte === 0x0d);
}

function textOf(line: Uint8Array): string {
  try {
    return DECODER.decode(line);
  } catch {
    throw new FailureError("the JSON is not valid UTF-8: convert the input, or use Base64");
  }
}
