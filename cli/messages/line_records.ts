/**
 * Converts the lines of `put`'s input to messages, as its flags say.
 *
 * @module
 */

import { ExactNumber, indexOfBytes, parseExactJson, valuesAt } from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";
import type { PutFlags } from "../shell/put_command.ts";
import { fieldError, type LineMessage, parseJsonLine, parseLine, textBytes } from "./json_lines.ts";

const DECODER = new TextDecoder("utf-8", { fatal: true });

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

function ownFieldsParserOf({ json, key, keyField, keySeparator }: PutFlags): LineParser {
  if (json) return (line) => isBlank(line) ? null : parseJsonLine(textOf(line));
  if (keyField !== undefined) {
    const path = keyField.replace(/^\./, "").split(".");
    return (line) => {
      if (isBlank(line)) return null;
      const found = valuesAt(parseLine(textOf(line), parseExactJson), path);
      const [value] = found.length > 1 ? [found] : found;
      if ((value ?? null) === null && key !== undefined) return messageOf(null, line);
      const isNumber = typeof value === "number" || value instanceof ExactNumber;
      if (!isNumber && typeof value !== "string") {
        throw fieldError(keyField, value, "a string or a number. --key sets a default");
      }
      return messageOf(textBytes(keyField, `${value}`), line);
    };
  }
  if (keySeparator === undefined) return (line) => messageOf(null, line);
  return (line) => {
    const at = indexOfBytes(line, keySeparator);
    if (at >= 0) return messageOf(line.subarray(0, at), line.subarray(at + keySeparator.length));
    if (key !== undefined) return messageOf(null, line);
    if (line.length === 0) return null;
    const separator = JSON.stringify(`${Buffer.from(keySeparator)}`);
    throw new FailureError(`the key separator ${separator} is missing. --key sets a default`);
  };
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
