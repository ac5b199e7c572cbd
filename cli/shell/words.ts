/**
 * Splits an input line of the interactive shell into words.
 *
 * @module
 */

import { UsageError } from "../common/mod.ts";

const ESCAPES: Record<string, string> = { n: "\n", r: "\r", t: "\t", "0": "\0" };

/**
 * Splits at whitespace, except within `"…"` and `'…'`. Double quotes support the escapes `\n`,
 * `\r`, `\t`, `\0`, `\"` and `\\`. A JSON object or array at the start of a word is preserved
 * verbatim.
 *
 * @throws {UsageError} if a quote is not closed.
 */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  let at = 0;
  while (true) {
    while (at < line.length && /\s/.test(line[at]!)) at++;
    if (at === line.length) return words;
    const word = requireWord(line, at);
    words.push(word.text);
    at = word.end;
  }
}

/** Reads the word at `start`. @throws {UsageError} if a quote is not closed. */
export function requireWord(line: string, start: number): { text: string; end: number } {
  let at = endOfJson(line, start);
  let text = line.slice(start, at);
  let quote: string | null = null;
  for (; at < line.length; at++) {
    const unit = line[at]!;
    if (quote === null && /\s/.test(unit)) break;
    if (unit === quote) quote = null;
    else if (quote === null && (unit === '"' || unit === "'")) quote = unit;
    else if (quote === '"' && unit === "\\" && at + 1 < line.length) {
      const escaped = line[++at]!;
      text += ESCAPES[escaped] ?? escaped;
    } else text += unit;
  }
  if (quote !== null) throw new UsageError(`Unterminated quote at column ${start + 1}.`);
  return { text, end: at };
}

/**
 * Returns the index after the bracket that matches the one at `start`, or `start` if there is no
 * such pair.
 */
function endOfJson(line: string, start: number): number {
  if (line[start] !== "{" && line[start] !== "[") return start;
  let depth = 0;
  for (const { 0: token, index } of line.slice(start).matchAll(/"(?:[^"\\]|\\.)*"|[{}[\]]/g)) {
    if (token === "{" || token === "[") depth++;
    if ((token === "}" || token === "]") && --depth === 0) return start + index + 1;
  }
  return start;
}
