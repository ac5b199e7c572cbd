/**
 * Parses the lines of `put --json`. `client/common/json_line_writer.ts` defines their format.
 *
 * @module
 */

import type { Message } from "../../client/mod.ts";
import type { DecodedParts } from "../../server/protocols/http/api.ts";
import { errorMessage, repeatedNameIn } from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";

/** A message value, with any other fields that are available. */
export type PrintedMessage = Pick<Message, "value"> & Partial<Message> & {
  decoded?: DecodedParts | undefined;
};

/** The message of a line. */
export interface LineMessage {
  /** The key, the value, and then the name and value of each header. */
  readonly fields: (Uint8Array | null)[];
  readonly timestampMs: number | undefined;
  readonly partition: number | undefined;
  /** The number of partitions of the topic that the line was exported from. */
  readonly partitionCount?: number | undefined;
  /** Whether the line looks like one of an export, although it may have no partition count. */
  readonly isExported?: boolean;
}

/** Maximum length of a value when it is quoted in an error. */
const EXCERPT_LENGTH_MAX = 60;
const MESSAGE_FIELDS: readonly string[] = [
  "text",
  "base64",
  "key",
  "key_base64",
  "headers",
  "timestamp_ms",
  "partition",
  "partition_count",
  "offset",
  "decoded",
];
const HEADER_FIELDS: readonly string[] = ["name", "text", "base64"];

/** Parses a line. @throws {FailureError} with the field and its value, if it is not understood. */
export function parseJsonLine(text: string): LineMessage {
  const line = objectOf(parseLine(text, JSON.parse), { name: "the line", known: MESSAGE_FIELDS });
  const repeated = repeatedNameIn(text);
  if (repeated !== null) {
    throw new FailureError(`the line repeats the field ${excerptOf(repeated)}: keep one value`);
  }
  const value = bytesOf(line, "text", "base64");
  if (value === undefined) throw new FailureError('the field "text" or "base64" is missing');
  const fields = [bytesOf(line, "key", "key_base64") ?? null, value];
  const headers = line.headers ?? [];
  if (!Array.isArray(headers)) throw fieldError("headers", headers, "an array");
  for (const each of headers) {
    const header = objectOf(each, { name: "a header", known: HEADER_FIELDS });
    const headerValue = bytesOf(header, "text", "base64");
    if (headerValue === undefined) throw fieldError("headers", each, '"text" or "base64"');
    fields.push(textBytes("name", header.name), headerValue);
  }
  return {
    fields,
    isExported: integerOf(line, "offset", 0) !== undefined || "timestamp_ms" in line,
    timestampMs: integerOf(line, "timestamp_ms", -1),
    partition: integerOf(line, "partition", 0),
    partitionCount: integerOf(line, "partition_count", 1),
  };
}

/** Calls `parse`. @throws {FailureError} with the position, if the text is not JSON. */
export function parseLine(text: string, parse: (text: string) => unknown): unknown {
  try {
    return parse(text);
  } catch (error) {
    throw new FailureError(`${excerptOf(text)} is not JSON: ${errorMessage(error)}`);
  }
}

/** Returns the error for a field that has the wrong value. */
export function fieldError(name: string, value: unknown, expected: string): FailureError {
  const found = value === undefined ? "is missing" : `has the value ${excerptOf(value)}`;
  return new FailureError(`the field "${name}" ${found}: expected ${expected}`);
}

/** Encodes a string. @throws {FailureError} if UTF-8 can't represent the value. */
export function textBytes(name: string, value: unknown): Uint8Array {
  if (typeof value !== "string") throw fieldError(name, value, "a string");
  if (!value.isWellFormed()) throw fieldError(name, value, "text without a lone surrogate");
  return Buffer.from(value);
}

function objectOf(
  value: unknown,
  { known, name }: { name: string; known: readonly string[] },
): Record<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new FailureError(`${name} is ${excerptOf(value)}: expected an object`);
  }
  const object = value as Record<string, unknown>;
  for (const field in object) {
    if (known.includes(field)) continue;
    throw new FailureError(
      `${name} has the unknown field ${excerptOf(field)}, with the value ` +
        `${excerptOf(object[field])}: expected ${known.join(", ")}. ` +
        "To store each line as it is, omit --json",
    );
  }
  return object;
}

/** Decodes a text or Base64 field. Returns `undefined` if neither is present. */
function bytesOf(
  object: Record<string, unknown>,
  textName: string,
  base64Name: string,
): Uint8Array | null | undefined {
  const text = object[textName];
  const base64 = object[base64Name];
  if (base64 === undefined) {
    return text === undefined || text === null ? text : textBytes(textName, text);
  }
  if (text !== undefined) throw fieldError(textName, text, `only one of it and "${base64Name}"`);
  try {
    return Uint8Array.fromBase64(base64 as string);
  } catch {
    throw fieldError(base64Name, base64, "Base64");
  }
}

function integerOf(object: Record<string, unknown>, name: string, min: number): number | undefined {
  const value = object[name] ?? undefined;
  if (value === undefined || (Number.isSafeInteger(value) && value as number >= min)) {
    return value as number | undefined;
  }
  throw fieldError(name, value, `an integer of at least ${min}`);
}

function excerptOf(value: unknown): string {
  const json = JSON.stringify(
    typeof value === "string" ? value.slice(0, EXCERPT_LENGTH_MAX) : value,
  );
  return json.length > EXCERPT_LENGTH_MAX ? `${json.slice(0, EXCERPT_LENGTH_MAX)}…` : json;
}
