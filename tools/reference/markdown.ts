/**
 * Markdown building blocks. `deno fmt` aligns and wraps their output.
 *
 * @module
 */

/** Text that is formatted as inline code. Markdown would misread some of it as emphasis or HTML. */
const IDENTIFIERS = [
  /walrus cli [a-z-]+(?: (?:delete|list|remove))?/,
  /--[a-z][a-z-]+/,
  /[\w.:]*<[\w ]+>(?:\.<\w+>|\w+)?/, // dlq.<topic>.<queue>
  /[a-z]+(?:\.[a-z]{2,})+(?:=\w+)?/, // group.protocol=consumer
  /[A-Za-z]\w*_\w+(?::\w+)?/, // read_committed
  /\w+\*/,
];
/** Matches an existing code span, or captures an identifier. */
const IDENTIFIER = new RegExp(
  `\`[^\`]*\`|(?<![\\w-])(${IDENTIFIERS.map(({ source }) => source).join("|")})`,
  "g",
);

/** Formats text as inline code. */
export function code(text: string): string {
  return `\`${text}\``;
}

/** Formats the identifiers in plain text as inline code. */
export function withCode(text: string): string {
  return text.replace(IDENTIFIER, (match, name?: string) => name ? code(name) : match);
}

/** Formats a plain-text description as a sentence. */
export function sentence(text: string): string {
  if (text === "") return "";
  const marked = withCode(text);
  return marked[0]!.toUpperCase() + marked.slice(1) + (marked.endsWith(".") ? "" : ".");
}

/** Formats a table. Returns an empty string if there are no rows. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return "";
  return [head, head.map(() => "-"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");
}

/** Joins the non-empty blocks with blank lines. */
export function blocks(...parts: readonly string[]): string {
  return parts.filter((part) => part !== "").join("\n\n");
}
