/**
 * A table that is defined by its columns.
 *
 * @module
 */

import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { count } from "./format.ts";

/** Number of rows that a {@link LongTable} shows at first, and adds with each click. */
const FIRST_ROWS = 25;
const MORE_ROWS = 200;

/** A table column. `kind` selects the style of its cells: `number`, `quiet` or `mono`. */
export type Column<Row> = readonly [
  head: string,
  cell: (row: Row) => ComponentChildren,
  kind?: "number" | "quiet" | "mono",
];

/** Renders all rows. For long lists, use `VirtualTable`. */
export function Table<Row>(
  { columns, kind, rows }: {
    /** CSS class of the table. */
    kind?: string;
    columns: readonly Column<Row>[];
    rows: readonly Row[];
  },
): JSX.Element {
  return (
    <table class={kind}>
      <thead>
        <tr>
          {columns.map(([head, _, kind]) => (
            <th key={head} class={kind === "number" ? kind : undefined}>{head}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={index}>
            {columns.map(([head, cell, kind]) => <td key={head} class={kind}>{cell(row)}</td>)}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/**
 * A table that renders its first rows, and more on request. Unlike `VirtualTable`, it can share a
 * page.
 */
export function LongTable<Row>({ rows, ...props }: Parameters<typeof Table<Row>>[0]): JSX.Element {
  const [shown, setShown] = useState(FIRST_ROWS);
  return (
    <div>
      <Table {...props} rows={rows.slice(0, shown)} />
      {rows.length > shown && (
        <button
          type="button"
          class="plain"
          onClick={() => setShown(shown + MORE_ROWS)}
        >
          Show more ({count(rows.length - shown)} left)
        </button>
      )}
    </div>
  );
}
