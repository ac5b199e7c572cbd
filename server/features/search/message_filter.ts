/**
 * Message filters: substring search, and conditions on the key, the headers and the fields of JSON
 * values.
 *
 * @module
 */

import { LinearSearch } from "../../common/mod.ts";
import {
  characterStart,
  compareDecimals,
  decimalFrom,
  ExactNumber,
  foldCase,
  hasMoreValues,
  parseExactJson,
  parseJsonPath,
  valuesAt,
} from "../../../world/mod.ts";
import type { Message } from "../../records/mod.ts";
import { literalMatcher } from "./bytes_literal.ts";
import type { Decoded } from "../../schemas/mod.ts";

/** A message. Searches and field conditions apply to its decoded JSON instead of its bytes. */
export type FilteredMessage = Message & { decoded?: Decoded };

/** Whether a message matches. `untested`: its JSON is too large for a condition. */
export type Verdict = boolean | "untested";

/** Tests a message. Each step of the generator takes bounded time. */
export type MessageFilter = (message: FilteredMessage) => Generator<void, Verdict, void>;

/** A condition such as `user.id=42`. Other languages' `<>`, `=~`, `=>1` and `===` are errors. */
export const CONDITION = /^([^=!<>]+)(?!<>|=~|=[<>] *-?\d|[=!]==)(==?|!=|<=|>=|<|>)(.*)$/s;
/** An escape of JSON, or the start of one that a chunk's end has cut. */
const ESCAPE = /\\(?:u[\da-fA-F]{4}|["\\/bfnrt]|(u[\da-fA-F]{0,3}$|$))/g;
/**
 * Maximum number of values in filtered JSON. Larger documents are untested. Parsing 16 MB of
 * values can block the event loop for seconds and trigger a failover.
 */
const VALUES_MAX = 100_000;
/**
 * Maximum size of filtered JSON, in bytes, because parsing is a single step. Larger documents are
 * untested.
 */
const JSON_BYTES_MAX = 4 * 1024 * 1024;
/** Bytes searched per step. */
const STEP_BYTES = 64 * 1024;
/** Fixed cost of searching one header, in bytes. */
const HEADER_BYTES = 64;
const DECODER = new TextDecoder();
/** Preserves a byte order mark, because a chunk may start in the middle of the text. */
const CHUNK_DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** Lower-case characters that folding can change: combining marks, Hangul's letters, ı, ß or ς. */
const CHANGES_IN_FOLDING = /[\p{M}\u1100-\u11ff\u0131\p{Changes_When_Casefolded}]/u;
/** Lower-case characters that fold to ASCII: ß, ı, ſ, the dot of İ, and ligatures such as ﬁ. */
const FOLDS_TO_ASCII = /[\xdf\u0131\u017f\u0307\ufb00-\ufb06]/;

/**
 * A pattern, and tests for the texts that need a slow step before the comparison. For example,
 * unescaping `\"` or composing `ü` can't change whether a text contains `order-17`.
 */
interface TextSearch {
  readonly pattern: LinearSearch;
  readonly needsFolding: RegExp;
  readonly needsUnescaping: RegExp;
}

/** The filter parameters of a request. */
export interface FilterQuery {
  /** A case-insensitive substring of the key, the value or a header value, or binary data. */
  readonly search?: string | undefined;
  /** The entire key (bytes_literal.ts). */
  readonly key?: string | undefined;
  /** Conditions of the form `name` or `name=value`. All must match. */
  readonly header?: readonly string[] | undefined;
  /** Conditions in the form of {@link CONDITION}. All must match. */
  readonly field?: readonly string[] | undefined;
}

/** Builds the filter. Returns `null` if the query has no filter. */
export function filterOf(
  { field = [], header = [], key, search }: FilterQuery,
): MessageFilter | null {
  const conditions = field.map(parseCondition);
  const tests = header.map(parseHeaderCondition);
  if (key !== undefined) {
    const isKey = literalMatcher(key);
    const asJson: unknown[] = [key, JSON.stringify(key)];
    tests.push((message) => isKey(message.key) || asJson.includes(message.decoded?.key?.json));
  }
  const matchesText = search ? textSearchOf(search) : null;
  if (conditions.length === 0 && tests.length === 0 && matchesText === null) return null;
  return function* (message) {
    for (const test of tests) {
      if (!test(message)) return false;
      yield;
    }
    if (matchesText !== null && !(yield* matchesText(message))) return false;
    if (conditions.length === 0) return true;
    const { decoded, value } = message;
    const isTooLong = decoded?.value?.json === undefined && (value?.length ?? 0) > JSON_BYTES_MAX;
    const text = decoded?.value?.json ??
      DECODER.decode(value?.subarray(0, isTooLong ? STEP_BYTES : undefined));
    // This rejects most other values without the cost of an exception.
    if (!/^\s*[[{]/.test(text)) return false;
    // Each value takes at least one character.
    if (isTooLong || (text.length > VALUES_MAX && hasMoreValues(text, VALUES_MAX))) {
      return "untested";
    }
    const json = parseJson(text);
    for (const condition of conditions) {
      yield;
      if (!condition(json)) return false;
    }
    return true;
  };
}

/**
 * Also matches binary data that the text denotes, so that users find a number by typing what the
 * console shows.
 */
function textSearchOf(text: string): MessageFilter {
  const term = foldCase(text);
  const search: TextSearch = {
    pattern: new LinearSearch(term),
    needsFolding: /\P{ASCII}/u.test(term) ? CHANGES_IN_FOLDING : FOLDS_TO_ASCII,
    needsUnescaping: /["\\/\p{Cc}]/u.test(term) ? /\\/ : /\\u/,
  };
  const isLiteral = literalMatcher(text);
  return function* ({ decoded, headers, key, value }) {
    if (isLiteral(key) || isLiteral(value)) return true;
    if (
      (yield* contains(decoded?.key?.json ?? key, search)) ||
      (yield* contains(decoded?.value?.json ?? value, search))
    ) return true;
    let stepBytes = 0;
    for (const { value } of headers) {
      if (isLiteral(value) || (yield* contains(value, search))) return true;
      stepBytes += HEADER_BYTES + (value?.length ?? 0);
      if (stepBytes < STEP_BYTES) continue;
      stepBytes = 0;
      yield;
    }
    return false;
  };
}

function parseHeaderCondition(text: string): (message: FilteredMessage) => boolean {
  const [wanted, operand] = text.split(/=(.*)/s);
  const isValue = operand === undefined ? () => true : literalMatcher(operand);
  return ({ headers }) => headers.some(({ name, value }) => name === wanted && isValue(value));
}

/** Searches text or UTF-8 bytes for a case-folded string, as stored and without JSON's escapes. */
function* contains(
  content: Uint8Array | string | null,
  { needsFolding, needsUnescaping, pattern: search }: TextSearch,
): Generator<void, boolean, void> {
  if (content === null) return false;
  const whole = typeof content === "string" && content.length > STEP_BYTES
    ? new TextEncoder().encode(content)
    : content;
  for (let start = 0, stored = 0, shown = 0, cut = "";; yield) {
    const end = typeof whole === "string" ? Infinity : characterStart(whole, start + STEP_BYTES);
    const text = typeof whole === "string"
      ? whole
      : CHUNK_DECODER.decode(whole.subarray(start, end));
    const differs = shown !== stored || cut !== "" || end < whole.length ||
      needsUnescaping.test(text);
    stored = search.scan(folded(text, needsFolding), stored);
    if (differs) {
      const escaped = cut + text;
      cut = "";
      const plain = escaped.replace(ESCAPE, (escape, rest?: string) => {
        if (rest === undefined) return JSON.parse(`"${escape}"`);
        cut = escape;
        return "";
      });
      shown = search.scan(folded(plain, needsFolding), shown);
    } else shown = stored;
    if (stored === search.length || shown === search.length) return true;
    if (end >= whole.length) return false;
    start = end;
  }
}

/** Like `foldCase()`, but skips the slow steps for text that doesn't need them. */
function folded(text: string, needsFolding: RegExp): string {
  const lower = text.toLowerCase();
  return needsFolding.test(lower) ? foldCase(lower) : lower;
}

/** Whether the text is one condition. An operand that looks like a second one needs quotes. */
export function isCondition(text: string): boolean {
  const [, path, , operand = ""] = CONDITION.exec(text) ?? [];
  if (path === undefined || parseJsonPath(path) === null) return false;
  const [, quote, inner = ""] = /^(["'])(.*)\1$/s.exec(operand.trim()) ?? [];
  // Only the quote that opens the operand can close it.
  const isQuoted = quote !== undefined &&
    !new RegExp(`${quote} +(and|or|&&|\\|\\|) `, "i").test(inner);
  return isQuoted || !/( (and|or) |&&|\|\|) *\S+ *(!=|[=<>])/i.test(operand);
}

function parseCondition(text: string): (json: unknown) => boolean {
  const [, path = "", operator = "", written = ""] = CONDITION.exec(text)!;
  const operand = written.trim().replace(/^(["'])(.*)\1$/s, "$2");
  const keys = parseJsonPath(path)!;
  const number = decimalFrom(operand);
  /**
   * Compares numbers with numbers, also those in strings, and other strings (such as times) with
   * strings. Returns `null` for other types.
   */
  const compare = (value: unknown): number | null => {
    const isNumber = typeof value === "number" || value instanceof ExactNumber;
    if (!isNumber && typeof value !== "string") return null;
    if (!isNumber && number === null) return value < operand ? -1 : Number(value > operand);
    const own = decimalFrom(`${value}`);
    return own && number && compareDecimals(own, number);
  };
  // Strings are equal only as text, because "1.10" may be a version.
  const isEqual = (value: unknown) =>
    (typeof value !== "string" && compare(value) === 0) || textOf(value) === operand;
  const isInOrder = (value: unknown) => {
    const order = compare(value);
    if (order === null) return false;
    if (order === 0) return operator.endsWith("=");
    return operator.startsWith("<") === order < 0;
  };
  return (json) => {
    const values = valuesAt(json, keys, { includesElements: true });
    if (operator === "!=") return values.length > 0 && !values.some(isEqual);
    return values.some(operator.startsWith("=") ? isEqual : isInOrder);
  };
}

function textOf(value: unknown): string | undefined {
  if (typeof value !== "object" || value instanceof ExactNumber) return value?.toString();
  try {
    return JSON.stringify(value);
  } catch {
    // The value is nested too deeply. One such message must not make searches of the topic fail.
    return undefined;
  }
}

function parseJson(text: string): unknown {
  try {
    return parseExactJson(text);
  } catch {
    return undefined;
  }
}
