/**
 * Parses the arguments of `put` in the interactive shell. The message is stored as typed, unless it
 * is one quoted string.
 *
 * @module
 */

import type { Option } from "commander";
import { UsageError } from "../common/mod.ts";
import { endOfJson, requireWord } from "./words.ts";

const QUOTED_STRING = /^(?:"(?:[^"\\]|\\.)*"|'[^']*')$/s;
/** A word of a message. An apostrophe inside a word and an unterminated quote are plain text. */
const MESSAGE_WORD = /^(?:'[^']*')?(?:"(?:[^"\\]|\\.)*"|\S)*/s;
/** Includes unknown long flags, so that a misspelled flag is reported and not appended. */
const LONG_OR_HELP_FLAG = /^(--[a-z]|-h$)/i;
/** Also matches text such as `-kill`. */
const SHORT_FLAG_WITH_VALUE = /^-[^-]./;

/**
 * Converts the text after `put` to arguments for the parser. `options` are the flags of `put`.
 *
 * @throws {UsageError} if a quote in the topic or a flag is not closed, or a help flag follows the
 * message.
 */
export function putArguments(
  line: string,
  { options, start, warn }: {
    options: readonly Option[];
    /** Index of the first character after `put`. */
    start: number;
    warn: (line: string) => void;
  },
): string[] {
  const flags: string[] = [];
  /** The message. It has several parts only if flags interrupt it. */
  const parts: { start: number; end: number }[] = [];
  let topic: string | undefined;
  let hasFlagsEnded = false;
  let hasAmbiguousFlag = false;
  let at = skipSpace(line, start);
  const takeWord = () => {
    const { end, text } = requireWord(line, at);
    at = skipSpace(line, end);
    return text;
  };
  while (at < line.length) {
    const end = endOfMessageWord(line, at);
    const word = line.slice(at, end);
    if (!hasFlagsEnded && word === "--" && parts.length === 0) {
      hasFlagsEnded = true;
      takeWord();
    } else if (!hasFlagsEnded && isFlag(word, options)) {
      if (parts.length > 0 && (word === "-h" || word === "--help")) {
        // After the help, a script would succeed without its message.
        throw new UsageError(
          `To store ${word}, put -- before the message. For help, use help put.`,
        );
      }
      if (parts.length > 0 && SHORT_FLAG_WITH_VALUE.test(word)) hasAmbiguousFlag = true;
      flags.push(takeWord());
      const isKnown = options.some(({ long }) => long === word.split("=")[0]);
      // The parser reports the unknown flag, or prints the help.
      if (LONG_OR_HELP_FLAG.test(word) && !isKnown) return flags;
      if (!takesValue(word, options)) continue;
      // The parser reports the missing value.
      if (at === line.length) return flags;
      flags.push(takeWord());
    } else if (topic === undefined) {
      topic = takeWord();
    } else {
      if (word === "--") hasFlagsEnded = true;
      const last = parts.at(-1);
      if (last !== undefined && skipSpace(line, last.end) === at) last.end = end;
      else parts.push({ start: at, end });
      at = skipSpace(line, end);
    }
  }
  if (topic === undefined) return flags;
  if (parts.length > 1 || hasAmbiguousFlag) {
    warn("Words inside the message were read as flags. To store them, put -- before the message.");
  }
  const texts = parts.map(({ start, end }) => line.slice(start, end));
  // A bare dash selects standard input, as on the command line.
  if (!hasFlagsEnded && texts.join() === "-") return [...flags, "--file=-", "--", topic];
  return [...flags, "--", topic, ...texts.map(maybeUnquote)];
}

/** Short flags can be combined, as in `-0f`, and can have their value attached, as in `-kuser1`. */
function isFlag(word: string, options: readonly Option[]): boolean {
  if (LONG_OR_HELP_FLAG.test(word)) return true;
  const option = options.find(({ short }) => short === word.slice(0, 2));
  if (option === undefined) return false;
  return option.required || word.length === 2 || isFlag(`-${word.slice(2)}`, options);
}

/** Whether the next word is the value of this flag. */
function takesValue(flag: string, options: readonly Option[]): boolean {
  const option = options.find(({ long, short }) => long === flag || short === flag.slice(0, 2));
  if (option === undefined) return false;
  if (flag === option.long || flag === option.short) return option.required;
  return !option.required && takesValue(`-${flag.slice(2)}`, options);
}

function endOfMessageWord(line: string, start: number): number {
  const at = endOfJson(line, start);
  return at + MESSAGE_WORD.exec(line.slice(at))![0].length;
}

function skipSpace(line: string, at: number): number {
  return line.length - line.slice(at).trimStart().length;
}

function maybeUnquote(text: string): string {
  return QUOTED_STRING.test(text) ? requireWord(text, 0).text : text;
}
