/**
 * Turns what a row has measured into a table of Markdown, and says which goals are reached.
 *
 * @module
 */

import { divide, type Samples, summary } from "./comparison.ts";
import type { Goal, Ratio, Row } from "./row.ts";
import type { Results } from "./turns.ts";
import { median } from "./wire/median.ts";

/** The servers that are versions of Walrus: this one, and that of `--other`. */
const VERSIONS: readonly string[] = ["walrus", "other"];

/** A row's values and ratios, by their names and then by the server. */
type Lines = Map<string, Samples>;

/** The table of a row, with a column for each server, and how noisy the machine was. */
export function rowReport(row: Row, results: Results): string {
  const { leftOut, noise, servers } = results;
  const names = [...servers.keys()], lines = linesOf(row, results);
  const head = [...servers].map(([name, { version }]) => version ? `${name} (${version})` : name);
  const body = [...lines].map(([what, values]) => [
    what,
    ...names.map((name) => cell(values.get(name))),
    cell(divide(values.get("walrus"), values.get("other"))),
    row.goals?.[what] ? verdict(values.get("walrus"), row.goals[what]) : "",
  ]);
  return [
    table([["", ...head, "walrus ÷ other", "goal"], ...body]),
    "",
    `Noise: ${[...noise].map(([what, all]) => `${what}: ${summary(all)}`).join("; ")}.`,
    ...[...leftOut].map(([name, reason]) => `${name} was left out: ${reason}.`),
  ].join("\n");
}

/** One table with the goals of all these rows. */
export function goalsReport(all: readonly (readonly [string, Row, Results])[]): string {
  const body = all.flatMap(([name, row, results]) => {
    const lines = linesOf(row, results);
    return Object.entries(row.goals ?? {}).map(([what, goal]) => {
      const [walrus, other] = VERSIONS.map((version) => lines.get(what)?.get(version));
      return [name, what, cell(other), cell(walrus), verdict(walrus, goal)];
    });
  });
  return table([["row", "what", "other", "walrus", "goal"], ...body]);
}

function linesOf(row: Row, { servers }: Results): Lines {
  const lines: Lines = new Map();
  const note = (what: string, server: string, all: number[] | undefined) => {
    if (all) lines.set(what, (lines.get(what) ?? new Map()).set(server, all));
  };
  for (const [server, { samples }] of servers) {
    for (const [what, all] of samples) note(what, server, all);
  }
  const peers = [...servers.keys()].filter((name) => !VERSIONS.includes(name));
  const ratios: [string, Ratio][] = [
    ...peers.flatMap((at) =>
      (row.compared ?? []).map((of): [string, Ratio] => [`${of} ÷ ${at}`, { of, by: of, at }])
    ),
    ...Object.entries(row.ratios ?? {}),
  ];
  for (const [what, { at, by, of }] of ratios) {
    for (const server of at === undefined ? servers.keys() : VERSIONS) {
      if (server === at && of === by) continue;
      note(what, server, divide(lines.get(of)?.get(server), lines.get(by)?.get(at ?? server)));
    }
  }
  return lines;
}

/** The median decides. The count of rounds tells how sure that is. */
function verdict(all: readonly number[] | undefined, [sign, bound]: Goal): string {
  const goal = `${sign} ${bound.toLocaleString("en")}`;
  if (all === undefined) return `${goal}: not measured`;
  const holds = (value: number) => sign === "≥" ? value >= bound : value <= bound;
  const rounds = `${all.filter(holds).length} of ${all.length} rounds reach it`;
  return `${goal}: ${holds(median(all)) ? "reached" : "MISSED"}, ${rounds}`;
}

function cell(all: readonly number[] | undefined): string {
  return all ? summary(all) : "";
}

/** Columns that have only a head are left out. */
function table([head, ...body]: readonly (readonly string[])[]): string {
  const columns = [...head!.keys()].filter((i) => body.some((cells) => cells[i] !== ""));
  const widths = head!.map((text, i) => Math.max(text.length, ...body.map((c) => c[i]!.length)));
  return [head!, widths.map((width) => "-".repeat(width)), ...body]
    .map((cells) => `| ${columns.map((i) => cells[i]!.padEnd(widths[i]!)).join(" | ")} |`)
    .join("\n");
}
