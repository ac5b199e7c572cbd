/**
 * Markdown building blocks. `deno fmt` aligns and wraps their output.
 *
 * @module
 */

/** Names of settings, flags and metrics, and other words that Markdown would misread, outside code spans. */
const IDENTIFIER =
  /`[^`]*`|(?<![\w-])(--[a-z][a-z-]+|[a-z]+(?:\.[a-z]{2,})+|[A-Za-z]\w*_\w+|\w+\*|<\w+>\w*)/g;

/** Formats text as inline code. */
export function code(text: string): string {
  return `\`${text}\``;
}

/** Formats a plain-text description as a sentence, with its identifiers as inline code. */
export function sentence(text: string): string {
  if (text === "") return "";
  const marked = text.replace(IDENTIFIER, (match, name?: string) => name ? code(name) : match);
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
