/**
 * Filters for messages: by a text, and by fields of a value that is JSON.
 *
 * @module
 */

import { LinearSearch } from "../../common/mod.ts";
import { compareDecimals, decimalFrom, ExactNumber, parseExactJson } from "../../../world/mod.ts";
import type { Message } from "../../records/mod.ts";
import { hasMoreValues } from "./json_limit.ts";

/** Finds out whether a message is wanted, in steps of bounded time. */
export type MessageFilter = (message: Message) => Generator<void, boolean, void>;

/** A condition such as `user.id=42`. */
export const CONDITION = /^([^=!<>]+)(=|!=|<=|>=|<|>)(.*)$/s;
/**
 * ⛔ JSON with more values fits no condition. To parse 16 MB of them can take seconds, in which the node does nothing else, and
 * others take over from it.
 */
const VALUES_MAX = 100_000;
/** Longer JSON fits no condition either, in bytes: parsing is one step. */
const JSON_BYTES_MAX = 4 * 1024 * 1024;
/** Bytes that one step searches for a text. */
const STEP_BYTES = 64 * 1024;
const DECODER = new TextDecoder();
/** Keeps a byte order mark: a chunk may begin in the middle of a text. */
const CHUNK_DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** What a client asks for. */
export interface FilterQuery {
  /** A text in the key or value, in capitals or not. */
  readonly filter?: string | undefined;
  /** Texts like {@link CONDITION}, all of which must hold. */
  readonly field?: readonly string[] | undefined;
}

/** Returns `null` if all messages are wanted. */
export function filterOf({ field = [], filter }: FilterQuery): MessageFilter | null {
  const conditions = field.map(parseCondition);
  const search = filter ? new LinearSearch(folded(filter)) : null;
  if (conditions.length === 0 && search === null) return null;
  return function* ({ key, value }) {
    if (search !== null && !(yield* contains(key, search)) && !(yield* contains(value, search))) {
      return false;
    }
    if (conditions.length === 0) return true;
    const isParsed = value !== null && value.length <= JSON_BYTES_MAX;
    const json = isParsed ? parseJson(DECODER.decode(value)) : undefined;
    for (const holds of conditions) {
      yield;
      if (!holds(json)) return false;
    }
    return true;
  };
}

/** Searches UTF-8 for a folded text. */
function* contains(bytes: Uint8Array | null, search: LinearSearch): Generator<void, boolean, void> {
  if (bytes === null) return false;
  for (let start = 0, matched = 0;; yield) {
    const end = characterStartAt(bytes, start + STEP_BYTES);
    matched = search.scan(folded(CHUNK_DECODER.decode(bytes.subarray(start, end))), matched);
    if (matched === search.length) return true;
    if (end >= bytes.length) return false;
    start = end;
  }
}

/** Moves a place back to the first byte of its character, which has at most three more. */
function characterStartAt(utf8: Uint8Array, place: number): number {
  let start = place;
  while (start < utf8.length && start > place - 3 && (utf8[start]! & 0xc0) === 0x80) start--;
  return start;
}

/** Lower case. Sigma has two such forms, and the choice depends on the next letter, which may be in the next chunk. */
function folded(text: string): string {
  return text.toLowerCase().replaceAll("ς", "σ");
}

function parseCondition(text: string): (json: unknown) => boolean {
  const [, path = "", operator = "", wanted = ""] = CONDITION.exec(text)!;
  const keys = path.trim().split(".");
  const number = decimalFrom(wanted.trim());
  /** Numbers are compared with numbers, texts (such as times) with texts. `null`: they can't be compared. */
  const compare = (value: unknown): number | null => {
    const isNumber = typeof value === "number" || value instanceof ExactNumber;
    if (isNumber) return number && compareDecimals(decimalFrom(`${value}`)!, number);
    if (typeof value !== "string" || number !== null) return null;
    return value < wanted ? -1 : Number(value > wanted);
  };
  return (json) => {
    const value = keys.reduce<unknown>(memberOf, json);
    const isEqual = () => compare(value) === 0 || textOf(value) === wanted;
    if (operator === "=") return isEqual();
    if (operator === "!=") return value !== undefined && !isEqual();
    const order = compare(value);
    if (order === null) return false;
    if (order === 0) return operator.endsWith("=");
    return operator.startsWith("<") === order < 0;
  };
}

function memberOf(value: unknown, key: string): unknown {
  if (typeof value !== "object" || value === null || !Object.hasOwn(value, key)) return undefined;
  return (value as Record<string, unknown>)[key];
}

function textOf(value: unknown): string | undefined {
  if (typeof value !== "object" || value instanceof ExactNumber) return value?.toString();
  try {
    return JSON.stringify(value);
  } catch {
    // ⛔ It is nested too deeply. Whoever wrote it mustn't keep others from searching the topic.
    return undefined;
  }
}

function parseJson(text: string): unknown {
  // Most values that are no JSON are recognized without an exception.
  if (!/^\s*[[{"\d\-tfn]/.test(text)) return undefined;
  // Each value has a character at least.
  if (text.length > VALUES_MAX && hasMoreValues(text, VALUES_MAX)) return undefined;
  try {
    return parseExactJson(text);
  } catch {
    return undefined;
  }
}
