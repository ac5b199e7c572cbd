/**
 * Formats a row's measurements as a Markdown table, and reports which goals are met.
 *
 * @module
 */

import { divide, type Samples, summary } from "./comparison.ts";
import type { Goal, Ratio, Row } from "./row.ts";
import type { Results } from "./turns.ts";
import { median } from "./wire/median.ts";

/** The servers that are versions of Walrus: this one, and the one from `--other`. */
const VERSIONS: readonly string[] = ["walrus", "other"];

/** A row's values and ratios, keyed by name and then by server. */
type Lines = Map<string, Samples>;

/** Formats a row's table, with one column per server, followed by the host's noise. */
export function rowReport(row: Row, results: Results): string {
  const { skipped, noise, servers } = results;
  const names = [...servers.keys()];
  const lines = linesOf(row, results);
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
    ...[...skipped].map(([name, reason]) => `${name} was skipped: ${reason}.`),
  ].join("\n");
}

/** Formats one table with the goals of all rows. */
export function goalsReport(all: readonly (readonly [string, Row, Results])[]): string {
  const body = all.flatMap(([name, row, results]) => {
    const lines = linesOf(row, results);
    return Object.entries(row.goals ?? {}).map(([what, goal]) => {
      const [walrus, other] = VERSIONS.map((version) => lines.get(what)?.get(version));
      return [name, what, cell(other), cell(walrus), verdict(walrus, goal)];
    });
  });
  return table([["row", "value", "other", "walrus", "goal"], ...body]);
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

/** The median determines the verdict. The number of passing rounds indicates the confidence. */
function verdict(all: readonly number[] | undefined, [sign, bound]: Goal): string {
  const goal = `${sign} ${bound.toLocaleString("en")}`;
  if (all === undefined) return `${goal}: not measured`;
  const holds = (value: number) => sign === "≥" ? value >= bound : value <= bound;
  const rounds = `${all.filter(holds).length} of ${all.length} rounds pass`;
  return `${goal}: ${holds(median(all)) ? "met" : "MISSED"}, ${rounds}`;
}

function cell(all: readonly number[] | undefined): string {
  return all ? summary(all) : "";
}

/** Formats a Markdown table. Omits columns that have only a header. */
export function table([head, ...body]: readonly (readonly string[])[]): string {
  const columns = [...head!.keys()].filter((i) => body.some((cells) => cells[i] !== ""));
  const widths = head!.map((text, i) => Math.max(text.length, ...body.map((c) => c[i]!.length)));
  return [head!, widths.map((width) => "-".repeat(width)), ...body]
    .map((cells) => `| ${columns.map((i) => cells[i]!.padEnd(widths[i]!)).join(" | ")} |`)
    .join("\n");
}
