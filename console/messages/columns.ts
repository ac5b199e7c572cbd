/**
 * The columns that a user adds to the message list: JSON fields and headers.
 *
 * @module
 */

import { ExactNumber } from "../../world/exact_json.ts";
import { parseJsonPath, valuesAt } from "../../world/json_path.ts";
import type { Bytes, Message } from "../api/mod.ts";
import { decode, type Format, shown } from "./decoding.ts";
import { objectOf } from "./values.ts";

/** Distinguishes a header's column from a field's. */
export const HEADER_PREFIX = "header:";
/** Number of messages in which names are collected. */
const SAMPLE_MESSAGES = 200;
/** Number of elements per array in which names are collected. */
const SAMPLE_ELEMENTS = 10;
/** Maximum number of suggested field or header names. */
const NAMES_MAX = 200;

/** How the list shows its messages. Changing it doesn't restart a search. */
export interface Display {
  /** Field paths, and header names with {@link HEADER_PREFIX}. */
  readonly columns: readonly string[];
  /** `null` detects the format of each message. */
  readonly keyAs: Format | null;
  readonly valueAs: Format | null;
}

/** Returns a message's text in each column. By default, a binary header is shortened. */
export function cellsOf(
  message: Message,
  columns: readonly string[],
  headerText: (value: Bytes) => string = (value) => decode(value).text,
): string[] {
  const json = columns.length === 0 ? undefined : jsonOf(message);
  return columns.map((column) => {
    const values = column.startsWith(HEADER_PREFIX)
      ? message.headers.filter(({ name }) => HEADER_PREFIX + name === column).map(({ value }) =>
        headerText(value ?? "")
      )
      : valuesAt(json, parseJsonPath(column) ?? [column]);
    return values.map((value) => typeof value === "string" ? value : JSON.stringify(value)).join(
      ", ",
    );
  });
}

/**
 * Whether a path can contain this field name. Paths are separated by dots, and followed by an
 * operator.
 */
export function isPathName(name: string): boolean {
  return /^[^=!<>]+$/.test(name) && parseJsonPath(`${name}.0`)?.join(".") === `${name}.0`;
}

/** Returns a condition on a JSON field. The value is quoted if a part of it looks like syntax. */
export function conditionOf(path: string, operator: string, value: string): string {
  if (!/^[<>~=!\s"']|\s$|[=<>]/.test(value)) return path + operator + value;
  const quote = /" +(and|or|&&|\|\|) /i.test(value) ? "'" : '"';
  return path + operator + quote + value + quote;
}

/** Collects the field paths and header names of the latest messages. */
export function namesIn(messages: readonly Message[]): { fields: string[]; headers: string[] } {
  const fields = new Set<string>();
  const sample = messages.slice(-SAMPLE_MESSAGES);
  const visit = (value: unknown, path: readonly string[]) => {
    if (fields.size >= NAMES_MAX) return;
    if (Array.isArray(value)) {
      for (const element of value.slice(0, SAMPLE_ELEMENTS)) visit(element, path);
    } else if (typeof value === "object" && value !== null && !(value instanceof ExactNumber)) {
      for (const [name, member] of Object.entries(value)) {
        if (isPathName(name)) visit(member, [...path, name]);
      }
    } else if (path.length > 0) fields.add(path.join("."));
  };
  for (const message of sample) visit(jsonOf(message), []);
  const headers = new Set(sample.flatMap(({ headers }) => headers.map(({ name }) => name)));
  return { fields: [...fields], headers: [...headers].slice(0, NAMES_MAX) };
}

function jsonOf(message: Message): object | undefined {
  const value = shown(message, "value");
  return objectOf(value && decode(value).text);
}
