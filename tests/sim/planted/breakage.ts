/**
 * Recognizes a stale edit. It breaks the program, so its failure says nothing about the checkers.
 *
 * @module
 */

/** Logs often have an error's message without its class. */
const BREAKAGES = [
  /\b(Reference|Syntax|Type)Error\b/,
  /\bis not (defined|a function|a constructor|iterable)\b|before initialization/,
  /Cannot (read|set) properties of/,
  /Module not found|does not provide an export|source code could not be parsed/,
];

/** Returns the first line of a failure that shows a broken program, or `null`. */
export function breakageIn(failure: string): string | null {
  return failure.split("\n").find((line) => BREAKAGES.some((each) => each.test(line))) ?? null;
}
