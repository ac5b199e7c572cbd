/**
 * JSON parsing that preserves numbers exactly. `JSON.parse` rounds 64-bit ids and high-precision
 * amounts, and drops trailing zeros.
 *
 * @module
 */

/**
 * Matches a number that would not round-trip, such as `1.10`, `1e400` or a 64-bit id. Input without
 * one is parsed without a reviver, which is several times faster.
 */
const INEXACT_NUMBER =
  /(?:^|[:,[\s])-?(?:\d[\d.]{15,}|\d+\.\d*0|[\d.]+[eE][+-]?\d+|(?<=-)0)(?=[\s,\]}]|$)/;
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

type Reviver = (name: string, value: unknown) => unknown;

/** A JSON number in its original notation. It has no public fields, and serializes as a number. */
export class ExactNumber {
  readonly #text: string;

  constructor(text: string) {
    this.#text = text;
  }

  toString(): string {
    return this.#text;
  }

  toJSON(): unknown {
    return (JSON as JSON & { rawJSON: (text: string) => unknown }).rawJSON(this.#text);
  }
}

/**
 * Parses JSON. Numbers that would not round-trip become an {@link ExactNumber}, except in old
 * browsers. `JSON.stringify` restores their original notation.
 *
 * @throws {SyntaxError}
 */
export function parseExactJson(text: string): unknown {
  if (!INEXACT_NUMBER.test(text)) return JSON.parse(text);
  const reviver = (_name: string, value: unknown, context?: { source?: string }) => {
    const source = typeof value === "number" ? context?.source : undefined;
    return source === undefined || source === `${value}` ? value : new ExactNumber(source);
  };
  return JSON.parse(text, reviver as Reviver);
}

/** An arbitrary-precision decimal number. */
export interface Decimal {
  readonly sign: number;
  /** The decimal exponent: the value is `sign` × 0.`digits` × 10^`place`. */
  readonly place: number;
  /** The significant digits, without leading or trailing zeros. */
  readonly digits: string;
}

/** Parses a JSON number. Returns `null` if the string is not one. */
export function decimalFrom(text: string): Decimal | null {
  const [, minus, integerDigits, fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (integerDigits === undefined) return null;
  const allDigits = integerDigits + fraction;
  let start = 0;
  let end = allDigits.length;
  while (start < end && allDigits[start] === "0") start++;
  while (end > start && allDigits[end - 1] === "0") end--;
  if (start === end) return { sign: 0, place: 0, digits: "" };
  const place = Number(exponent) + integerDigits.length - start;
  return { sign: minus === "-" ? -1 : 1, place, digits: allDigits.slice(start, end) };
}

/** Returns a negative number if `a` < `b`, 0 if they are equal, and a positive number otherwise. */
export function compareDecimals(a: Decimal, b: Decimal): number {
  if (a.sign !== b.sign) return a.sign - b.sign;
  const larger = a.place - b.place || (a.digits < b.digits ? -1 : Number(a.digits > b.digits));
  return a.sign * larger;
}

/** Returns the index of the string's closing quote, or the length of the input if there is none. */
export function endOfString(json: string, start: number): number {
  for (let at = start;;) {
    at = json.indexOf('"', at + 1);
    if (at < 0) return json.length;
    let slashes = 0;
    while (json[at - 1 - slashes] === "\\") slashes++;
    if (slashes % 2 === 0) return at;
  }
}

/**
 * Returns a name that occurs twice in one object of valid JSON, or `null`. `JSON.parse()` would
 * drop its first value.
 *
 * @param opaque The name of fields whose content isn't examined.
 */
export function repeatedNameIn(json: string, opaque?: string): string | null {
  /** The names in each open object or array, or `null` if they aren't examined. */
  const open: (Set<string> | null)[] = [];
  for (let at = 0, start = 0, end = 0, name = ""; at < json.length; at++) {
    const character = json[at];
    if (character === '"') {
      start = at;
      end = endOfString(json, at);
      at = end;
    } else if (character === "}" || character === "]") {
      open.pop();
      name = "";
    } else if (character === "{" || character === "[") {
      open.push(name === opaque || open.at(-1) === null ? null : new Set());
    } else if (character === ":" && open.at(-1)) {
      name = json.slice(start + 1, end);
      if (name.includes("\\")) name = JSON.parse(`"${name}"`);
      if (open.at(-1)!.has(name)) return name;
      open.at(-1)!.add(name);
    }
  }
  return null;
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPENING_BRACKET = 0x5b;
const OPENING_BRACE = 0x7b;

/** Whether the JSON has more than `valuesMax` values. Counts commas, arrays and objects. */
export function hasMoreValues(json: string, valuesMax: number): boolean {
  let values = 0;
  for (let at = 0; at < json.length; at++) {
    const character = json.charCodeAt(at);
    if (character === QUOTE) at = endOfString(json, at);
    else if (character === COMMA || character === OPENING_BRACKET || character === OPENING_BRACE) {
      if (++values > valuesMax) return true;
    }
  }
  return false;
}
