/**
 * Parses the fenced blocks of a document. The info string says what a test does with the block:
 *
 * | info string | what happens |
 * | ----------- | ------------ |
 * | `sh` | runs in the same shell as the blocks above; every command must succeed |
 * | `sh not-run: REASON` | does not run |
 * | `sh run-by: PATH` | does not run here, since that file runs the same `deno` command |
 * | `sh systemd: NAME` | does not run here; `tests/release/systemd_test.ts` runs it by its name |
 * | `sh engine: NAME` | does not run here; a test in `tests/engines/` runs it by its name |
 * | `sh terminal: TEXT` | runs in another terminal, which must show TEXT |
 * | `sh ctrl-c` | like `sh`, after Ctrl-C in all other terminals |
 * | `sh prompt` | its first line runs; the others are the input after `walrus> `, and the responses |
 * | `text output` | must be what the block above has printed to stdout |
 * | `LANGUAGE file: NAME` | is written to a file; a preceding `ignore` is for `deno test --doc` |
 * | any other | is ignored |
 *
 * @module
 */

/** What a test does with a block. */
export type BlockKind =
  | "run"
  | "not-run"
  | "run-by"
  | "systemd"
  | "engine"
  | "terminal"
  | "ctrl-c"
  | "prompt"
  | "output"
  | "file"
  | "other";

/** One fenced block. */
export interface DocBlock {
  kind: BlockKind;
  language: string;
  /** The text after the colon in the info string. Empty if there is none. */
  detail: string;
  text: string;
  /** The line number of its first line, from 1. */
  line: number;
  /** The path of its page, for error messages. */
  page?: string;
}

const FENCE = /^( *)```([^\n`]*)\n([\s\S]*?)^\1```$/gm;
const NEEDS_DETAIL: ReadonlySet<BlockKind> = new Set([
  "not-run",
  "run-by",
  "systemd",
  "engine",
  "terminal",
  "file",
]);

/**
 * All blocks, in order.
 * @throws {Error} for an unknown info string, since that block would be ignored.
 */
export function blocksOf(markdown: string): DocBlock[] {
  return [...markdown.matchAll(FENCE)].map((match) => {
    const [, indent, info = "", body = ""] = match;
    const line = markdown.slice(0, match.index).split("\n").length + 1;
    const text = body.replaceAll(new RegExp(`^${indent}`, "gm"), "");
    return { ...kindOf(info.trim(), line), text, line };
  });
}

function kindOf(info: string, line: number): Pick<DocBlock, "kind" | "language" | "detail"> {
  const [language = "", ...words] = info.split(/ +/);
  const rest = words.join(" ").replace(/^ignore\b ?/, "");
  const [, name = "", detail = ""] = /^([a-z-]+)(?:: (.+))?$/.exec(rest) ?? [];
  const kind = kindNamed(language, rest === "" ? "" : name);
  if (kind === null || (rest !== "" && NEEDS_DETAIL.has(kind) !== (detail !== ""))) {
    throw new Error(`Line ${line - 1}: unknown info string "${info}".`);
  }
  return { kind, language, detail };
}

function kindNamed(language: string, name: string): BlockKind | null {
  if (language === "sh") {
    if (name === "") return "run";
    const kinds: readonly string[] = [
      "not-run",
      "run-by",
      "systemd",
      "engine",
      "terminal",
      "ctrl-c",
      "prompt",
    ];
    return kinds.includes(name) ? name as BlockKind : null;
  }
  if (name === "") return "other";
  if (name === "output") return language === "text" ? "output" : null;
  return name === "file" ? "file" : null;
}
