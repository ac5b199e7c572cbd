/**
 * Parses the arguments of `put` in the interactive shell. Flags count only before the message
 * begins. The message is the rest of the line as typed, without quotes that only enclose it.
 *
 * @module
 */

import type { Option } from "commander";
import { UsageError } from "../common/mod.ts";
import { requireWord } from "./words.ts";

/** Includes unknown long flags, so that a misspelled flag is reported and not stored. */
const LONG_OR_HELP_FLAG = /^(--[a-z]|-h$)/i;

/**
 * Converts the text after `put` to arguments for the parser. `options` are the flags of `put`, and
 * `start` is the index of the first character after `put`.
 *
 * @throws {UsageError} if a quote in the topic or a flag is not closed, or a word is ambiguous.
 */
export function putArguments(
  line: string,
  { options, start }: { options: readonly Option[]; start: number },
): string[] {
  const flags: string[] = [];
  let topic: string | undefined;
  let hasFlagsEnded = false;
  let rest = line.slice(start).trim();
  const takeWord = () => {
    const { end, text } = requireWord(rest, 0);
    rest = rest.slice(end).trimStart();
    return text;
  };
  while (rest !== "") {
    const [word] = /^\S*/.exec(rest)!;
    const option = options.find(({ long, short }) => word === long || word === short);
    if (!hasFlagsEnded && word === "--") {
      hasFlagsEnded = true;
      takeWord();
    } else if (!hasFlagsEnded && (option !== undefined || LONG_OR_HELP_FLAG.test(word))) {
      flags.push(takeWord());
      // The parser reports an unknown flag or a missing value, or prints the help.
      if (!options.some(({ long }) => long === (option?.long ?? word.split("=")[0]))) return flags;
      if (option?.required && rest === "") return flags;
      if (option?.required) flags.push(takeWord());
    } else if (!hasFlagsEnded && options.some(({ short }) => short === word.slice(0, 2))) {
      const excerpt = word.slice(0, 20);
      throw new UsageError(
        `${excerpt} may be a flag or text: put a space after a flag, or -- before the message.`,
      );
    } else if (topic === undefined) topic = takeWord();
    else break;
  }
  if (topic === undefined) return flags;
  // A bare dash selects standard input, as on the command line.
  if (!hasFlagsEnded && rest === "-") return [...flags, "--file=-", "--", topic];
  return [...flags, "--", topic, ...rest === "" ? [] : [withoutOuterQuotes(rest)]];
}

/** `"a b"` has outer quotes, but `"a" and "b"` doesn't. */
function withoutOuterQuotes(text: string): string {
  const isQuoted = /^["']/.test(text) && text.indexOf(text[0]!, 1) === text.length - 1;
  return isQuoted ? text.slice(1, -1) : text;
}
