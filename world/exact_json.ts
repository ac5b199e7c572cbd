/**
 * JSON whose numbers stay as they were written. `JSON.parse` rounds ids of 64 bits and long amounts, and forgets how many
 * decimals a price has.
 *
 * @module
 */

/**
 * A number that JavaScript would write in another way, such as `1.10`, `1e400` or an id of 64 bits. Other texts are parsed
 * without a function for each value, which takes several times as long.
 */
const ODD_NUMBER =
  /(?:^|[:,[\s])-?(?:\d[\d.]{15,}|\d+\.\d*0|[\d.]+[eE][+-]?\d+|(?<=-)0)(?=[\s,\]}]|$)/;
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

type Reviver = (name: string, value: unknown) => unknown;

/** A number in JSON, as it was written. It has no fields, and is a number again when it's written. */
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
 * Parses JSON. Numbers that would change become an {@link ExactNumber}, except in old browsers. `JSON.stringify` writes them
 * as they were.
 *
 * @throws {SyntaxError}
 */
export function parseExactJson(text: string): unknown {
  if (!ODD_NUMBER.test(text)) return JSON.parse(text);
  const exactly = (_name: string, value: unknown, context?: { source?: string }) => {
    const source = typeof value === "number" ? context?.source : undefined;
    return source === undefined || source === `${value}` ? value : new ExactNumber(source);
  };
  return JSON.parse(text, exactly as Reviver);
}

/** A number by its digits, so that none of them is lost. */
export interface Decimal {
  readonly sign: number;
  /** Place of the first digit that isn't 0, from the point to the left. */
  readonly place: number;
  /** The digits from there on, without zeros at the end. */
  readonly digits: string;
}

/** Reads a number as JSON has it; `null` if the text is none. */
export function decimalFrom(text: string): Decimal | null {
  const [, minus, whole, fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return null;
  const all = whole + fraction;
  let start = 0, end = all.length;
  while (start < end && all[start] === "0") start++;
  while (end > start && all[end - 1] === "0") end--;
  if (start === end) return { sign: 0, place: 0, digits: "" };
  const place = Number(exponent) + whole.length - start;
  return { sign: minus === "-" ? -1 : 1, place, digits: all.slice(start, end) };
}

/** Returns a number below 0 if `a` is less than `b`, 0 if they are equal, otherwise one above 0. */
export function compareDecimals(a: Decimal, b: Decimal): number {
  if (a.sign !== b.sign) return a.sign - b.sign;
  const larger = a.place - b.place || (a.digits < b.digits ? -1 : Number(a.digits > b.digits));
  return a.sign * larger;
}
