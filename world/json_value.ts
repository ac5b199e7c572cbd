/**
 * Converts an application's values to and from JSON, for the client and the library. A value passes
 * through exactly, or the call throws.
 *
 * @module
 */

/** The smallest unsafe integer, 2^53, has this many digits. */
const UNSAFE_DIGITS_MIN = 16;
/** An escape, a quote or a number. Unlike a pattern for whole strings, it never backtracks. */
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g;
const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** A byte order mark is not part of a JSON document. */
const JSON_DECODER = new TextDecoder("utf-8", { fatal: true });

/**
 * Returns whether the value is a plain object, an array, a finite number, a bigint or a boolean.
 */
export function isJson(value: unknown): boolean {
  return isPlain(value) || Array.isArray(value) || Number.isFinite(value) ||
    typeof value === "boolean" || typeof value === "bigint";
}

/** ⛔ Excludes promises, maps and buffers, whose JSON is `{}`. */
export function isPlain(value: unknown): value is object {
  return typeof value === "object" && Object.prototype.toString.call(value) === "[object Object]";
}

/**
 * Like `JSON.stringify`, but writes a `bigint` as digits. It writes a `number` beyond ±(2^53 − 1)
 * with an exponent, so that {@link decodeJson} returns a `number` for it.
 * @throws {TypeError} with the path of a part that JSON would drop or change, or for a cycle.
 */
export function encodeJson(value: unknown): string {
  const walk = { hasLargeNumber: false, path: [] };
  const problem = problemOf(value, walk);
  if (problem === null) {
    return walk.hasLargeNumber ? withLargeNumbers(value)! : JSON.stringify(value);
  }
  const path = walk.path.map((key) => typeof key === "number" ? `[${key}]` : `.${key}`);
  const place = path.slice(0, 20).join("");
  throw new TypeError(
    `value${place} is ${problem}, which JSON can't represent: convert it first.`,
  );
}

/** A deeper value is taken for a cycle. The runtime's own recursion ends at a similar depth. */
const DEPTH_MAX = 2000;

/**
 * Returns what JSON can't represent, and leaves its path in `walk`. Returns `null` if all is well.
 */
function problemOf(
  value: unknown,
  walk: { hasLargeNumber: boolean; path: (string | number)[] },
): string | null {
  if (typeof value === "string" || typeof value === "boolean" || value === null) return null;
  if (typeof value === "number") {
    walk.hasLargeNumber ||= isUnsafeNumber(value);
    return Number.isFinite(value) ? null : `${value}`;
  }
  // A `Buffer` has a `toJSON`, whose result is another kind of value.
  if (ArrayBuffer.isView(value)) return `an instance of ${value.constructor.name}`;
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? "an invalid Date" : null;
  const shown = shownValue(value);
  if (typeof shown === "bigint") {
    walk.hasLargeNumber = true;
    return null;
  }
  if (typeof shown !== "object" || shown === null) {
    if (shown !== value) return problemOf(shown, walk);
    return value === undefined ? "undefined" : `a ${typeof value}`;
  }
  const { path } = walk;
  if (path.length > DEPTH_MAX) return "circular or nested too deeply";
  const isArray = Array.isArray(shown);
  const keys = isArray ? null : Object.keys(shown);
  // An instance of a class without public fields would become `{}`.
  if (keys !== null && (!isPlain(shown) || (keys.length === 0 && isInstance(shown)))) {
    return `an instance of ${(shown as object).constructor?.name}`;
  }
  for (let index = 0; index < (keys ?? shown as unknown[]).length; index++) {
    const key = keys === null ? index : keys[index]!;
    const part = (shown as Record<string | number, unknown>)[key];
    if (typeof part === "string" || (part === undefined && !isArray)) continue;
    path.push(key);
    const problem = problemOf(part, walk);
    if (problem !== null) return problem;
    path.pop();
  }
  return null;
}

/** Also works for objects from another realm, such as a test runner's. */
function isInstance(object: object): boolean {
  const prototype = Object.getPrototypeOf(object);
  return prototype !== null && Object.getPrototypeOf(prototype) !== null;
}

function isUnsafeNumber(value: number): boolean {
  return Math.abs(value) > Number.MAX_SAFE_INTEGER;
}

function shownValue(value: unknown): unknown {
  const { toJSON } = (value ?? {}) as { toJSON?: unknown };
  return typeof toJSON === "function" ? toJSON.call(value) : value;
}

function withLargeNumbers(value: unknown): string | undefined {
  const shown = shownValue(value);
  if (typeof shown === "bigint") return `${shown}`;
  if (typeof shown === "number" && isUnsafeNumber(shown)) return shown.toExponential();
  if (Array.isArray(shown)) return `[${shown.map(withLargeNumbers)}]`;
  const { isRawJSON } = JSON as { isRawJSON?: (value: unknown) => boolean };
  if (!isPlain(shown) || isRawJSON?.(shown)) return JSON.stringify(shown);
  const members = Object.entries(shown).filter(([, part]) => part !== undefined)
    .map(([key, part]) => `${JSON.stringify(key)}:${withLargeNumbers(part)}`);
  return `{${members}}`;
}

/** Decodes UTF-8, and keeps a byte order mark. @throws {TypeError} if the bytes are invalid. */
export function decodeText(bytes: Uint8Array): string {
  return DECODER.decode(bytes);
}

/**
 * Like `JSON.parse`, but returns a `bigint` for an integer beyond ±(2^53 − 1).
 *
 * Node.js 20 doesn't give a reviver the text of a number. So a document with such integers is
 * parsed a second time, with each of them in quotes. Where the first result has a number and the
 * second a string, that string has the exact digits.
 *
 * @throws {TypeError} if the bytes are not UTF-8.
 * @throws {SyntaxError} if the text is not JSON.
 */
export function decodeJson(bytes: Uint8Array): unknown {
  const text = JSON_DECODER.decode(bytes);
  const value = JSON.parse(text);
  if (!hasLongDigits(bytes)) return value;
  let isInString = false;
  const quoted = text.replace(TOKEN, (token) => {
    if (token === '"') isInString = !isInString;
    const isUnsafe = !isInString && token.length >= UNSAFE_DIGITS_MIN && /^-?\d+$/.test(token) &&
      !Number.isSafeInteger(Number(token));
    return isUnsafe ? `"${token}"` : token;
  });
  return quoted.length === text.length ? value : merged(value, JSON.parse(quoted));
}

/** Whether the bytes have a run of digits that is as long as an unsafe integer. */
function hasLongDigits(bytes: Uint8Array): boolean {
  const isDigit = (at: number) =>
    at >= 0 && at < bytes.length && bytes[at]! >= 48 && bytes[at]! <= 57;
  // Such a run covers one of these positions.
  for (let at = UNSAFE_DIGITS_MIN - 1; at < bytes.length; at += UNSAFE_DIGITS_MIN) {
    if (!isDigit(at)) continue;
    let start = at;
    let end = at + 1;
    while (isDigit(start - 1)) start--;
    while (end - start < UNSAFE_DIGITS_MIN && isDigit(end)) end++;
    if (end - start >= UNSAFE_DIGITS_MIN) return true;
  }
  return false;
}

function merged(value: unknown, exact: unknown): unknown {
  if (typeof value === "number") return typeof exact === "string" ? BigInt(exact) : value;
  if (typeof value !== "object" || value === null) return value;
  const [object, other] = [value, exact] as Record<string, unknown>[];
  for (const key of Object.keys(value)) object![key] = merged(object![key], other![key]);
  return value;
}
