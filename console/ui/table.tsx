/**
 * A table that is defined by its columns.
 *
 * @module
 */

import type { ComponentChildren, JSX } from "preact";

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
