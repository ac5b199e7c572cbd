/**
 * Builds the commands that errors, reports and the console suggest.
 *
 * ⛔ An administrator pastes such a command into a shell, and any user may have chosen a name in it.
 * The command must act on exactly that name, and do nothing else. Each of these would misread it:
 *
 * | Reader            | Name                | Remedy                                   |
 * | ----------------- | ------------------- | ---------------------------------------- |
 * | the shell         | `$(reboot)`, `a b`  | quotes                                   |
 * | our option parser | `--addr=http://…`   | `--` before the positional arguments     |
 * | a terminal        | one with Ctrl-U     | none: the text only describes the step   |
 * | a browser         | one with two spaces | the same, because it would copy only one |
 * | JSON              | `a'$(reboot)'`      | the same, because its escapes end quotes |
 *
 * The lint rule `no-name-in-command` rejects a command that is built in any other way.
 *
 * @module
 */

/** A positional argument, or options by their flag. A flag with `true` has no value. */
export type CommandArgument = string | number | Readonly<Record<string, string | number | true>>;

/** Matches an empty word, invisible characters, and all white space but a single plain space. */
const UNSAFE_TO_PASTE = /^$|\p{C}|[^\S ]| {2}/u;
/**
 * Matches what JSON escapes, in a name or in its quoting. The CLI's commands appear in HTTP errors.
 */
const CHANGED_BY_JSON = /['"\\]/;

/**
 * Returns a command line for a POSIX shell or fish. If an argument can't be pasted safely, it
 * returns a description of the command instead, which fits in the same place of a sentence.
 *
 * @param command The program and its subcommands. It must be a constant, and so must the flags.
 * @param args Any values.
 *
 * @example
 * ```ts
 * import assert from "node:assert/strict";
 *
 * const reset = (group: string) =>
 *   suggestCommand("walrus cli groups reset", [group, "orders/0", { "--to": 8 }]);
 * assert.equal(reset("a$b"), "walrus cli groups reset 'a$b' orders/0 --to 8");
 * assert.equal(reset("-b"), "walrus cli groups reset --to 8 -- -b orders/0");
 * assert.match(reset("a\tb"), /^the groups reset command \(not shown/);
 * ```
 */
export function suggestCommand(command: string, args: readonly CommandArgument[]): string {
  const values = args.flatMap((each) => isOptions(each) ? Object.values(each) : each);
  const positionals = args.filter((each) => !isOptions(each));
  const isChanged = command.startsWith("walrus cli") && CHANGED_BY_JSON.test(positionals.join());
  if (isChanged || values.some((value) => UNSAFE_TO_PASTE.test(`${value}`))) {
    const name = command.replace(/^walrus (cli )?/, "");
    return `the ${name} command (not shown, because a name in it is unsafe to paste)`;
  }
  const words = positionals.some((each) => `${each}`.startsWith("-"))
    ? [...args.filter(isOptions).flatMap(wordsOf), "--", ...positionals.flatMap(wordsOf)]
    : args.flatMap(wordsOf);
  return [command, ...words].join(" ");
}

/**
 * Returns a name for the text before a suggested command, with `%20` for a space. ⛔ A name with
 * spaces, or with characters that look like them, could imitate that command.
 */
export function asOneWord(name: string): string {
  return name.replace(/[\s\p{Default_Ignorable_Code_Point}\u2800]/gu, encodeURIComponent);
}

function isOptions(
  argument: CommandArgument,
): argument is Exclude<CommandArgument, string | number> {
  return typeof argument === "object";
}

function wordsOf(argument: CommandArgument): string[] {
  if (!isOptions(argument)) return [quote(`${argument}`)];
  return Object.entries(argument).map(([flag, value]) => {
    if (value === true) return flag;
    // As a word of its own, such a value would be taken for another option.
    const separator = flag.startsWith("--") && `${value}`.startsWith("-") ? "=" : " ";
    return flag + separator + quote(`${value}`);
  });
}

/** Fish treats `\\` and `\'` as escapes even in single quotes, so those backslashes go outside. */
function quote(word: string): string {
  if (/^[\w./-][\w.:/@=,+-]*$/.test(word)) return word;
  return `'${word.replace(/'|\\(?=['\\]|$)/g, "'\\$&'")}'`;
}
