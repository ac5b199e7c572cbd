/**
 * Formats tables. A table that is wider than the terminal loses no text: long cells wrap, and the
 * remaining columns continue in another block below.
 *
 * @module
 */

import { printableText } from "../../world/mod.ts";

const GAP = "  ";
/** Minimum width of a wrapped column. With less space, the column starts a new block. */
const WRAPPED_CHARS_MIN = 24;

/** Options of {@link alignedTable}. */
export interface TableOptions {
  /** Width of the terminal. Default: unlimited, so each row is one line. */
  columns?: number | undefined;
  /** Headings of the right-aligned columns. */
  right?: readonly string[];
  /** Number of leading columns that identify a row. Each block repeats them. Default: 1. */
  keyCount?: number;
  /** Styles a line of the row with this index. */
  style?: (line: string, row: number) => string;
}

interface Column {
  index: number;
  width: number;
}

/** Returns the lines of a table. Control characters in cells are escaped. */
export function alignedTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  { columns = Infinity, keyCount = 1, right = [], style = (line) => line }: TableOptions = {},
): string[] {
  const all = [head, ...rows.map((row) => row.map(printableText))];
  const natural = head.map((_, index) => ({
    index,
    width: maxLength(all.map((row) => row[index]!)),
  }));
  const pad = (text: string, { index, width }: Column) =>
    right.includes(head[index]!) ? text.padStart(width) : text.padEnd(width);
  const linesOf = (row: readonly string[], block: readonly Column[]) => {
    const cells = block.map(({ index, width }) => wrap(row[index]!, width));
    return Array.from(
      { length: maxLength(cells) },
      (_, line) => block.map((column, i) => pad(cells[i]![line] ?? "", column)).join(GAP).trimEnd(),
    );
  };
  return blocksOf(natural, { columns, keyCount }).flatMap((block) => [
    "",
    ...linesOf(head, block),
    ...all.slice(1).flatMap((row, i) => linesOf(row, block).map((line) => style(line, i))),
  ]).slice(1);
}

/** Divides the columns into blocks that fit the terminal. */
function blocksOf(
  all: Column[],
  { columns, keyCount }: { columns: number; keyCount: number },
): Column[][] {
  const spaceAfter = (block: readonly Column[]) =>
    block.reduce((space, { width }) => space - width - GAP.length, columns);
  if (spaceAfter(all) + GAP.length >= 0) return [all];
  const narrow = ({ index, width }: Column, widthMax: number) => ({
    index,
    width: Math.max(1, Math.min(width, widthMax)),
  });
  // The keys use at most two thirds of the width.
  const keys = all.slice(0, keyCount).map((key) =>
    narrow(key, Math.floor(columns * 2 / 3 / keyCount))
  );
  const blocks = [[...keys]];
  for (const column of all.slice(keyCount)) {
    let block = blocks.at(-1)!;
    const fits = spaceAfter(block) >= Math.min(column.width, WRAPPED_CHARS_MIN);
    if (!fits && block.length > keyCount) {
      block = [...keys];
      blocks.push(block);
    }
    block.push(narrow(column, spaceAfter(block)));
  }
  return blocks;
}

/**
 * Breaks text at spaces, or inside a word that is longer than `width`. ⛔ Text with a suggested
 * command stays on one line. A shell would take each part for a command of its own.
 */
function wrap(text: string, width: number): string[] {
  if (text.length <= width || text.includes("walrus cli ")) return [text];
  return text.match(new RegExp(`[^ ].{0,${width - 1}}(?= |$)|[^ ]{${width}}`, "gsu")) ?? [""];
}

/**
 * Returns the greatest length. `Math.max(...)` would exceed the argument limit if there are many
 * rows.
 */
export function maxLength(items: readonly { length: number }[]): number {
  return items.reduce((longest, { length }) => Math.max(longest, length), 0);
}
