/**
 * The published results. `deno task benchmarks compare --record` stores them in `results.json`, and
 * generates the README's chart and table, and the table of the performance page.
 * `deno task readme:speed` generates them again without measuring.
 * `deno task benchmarks compare-original --record` writes its own sections of both pages.
 *
 * @module
 */

import { VERSION } from "../cli/common/version.ts";
import { runProgram } from "../tests/processes.ts";
import { rounded } from "./peers/comparison.ts";
import { table } from "./peers/report.ts";
import { VALUES } from "./peers/rows/everyday.ts";
import type { Results } from "./peers/turns.ts";
import { renderReadmeChart } from "./readme_chart.ts";
import {
  type Recorded,
  SERVERS,
  spreadOf,
  type Turns,
  type Workload,
  WORKLOADS,
} from "./workloads.ts";

const RESULTS_FILE = new URL("./results.json", import.meta.url);
const CHART_FILE = new URL("../docs/images/throughput.svg", import.meta.url);
const PAGE_FILE = new URL("../docs/concepts/performance.md", import.meta.url);
const README_FILE = new URL("../README.md", import.meta.url);

const COLUMNS = [
  { title: "Messages/s", name: VALUES.rate, hasRange: true },
  { title: "p50, ms", name: VALUES.overallP50 },
  { title: "p99, ms", name: VALUES.overallP99, hasRange: true },
  { title: "CPU, µs", name: VALUES.cpu },
  { title: "Memory, MiB", name: VALUES.memory },
  { title: "Disk writes", name: VALUES.written },
  { title: "Full GCs/s", name: VALUES.collections },
  { title: "JIT, %", name: VALUES.compiler },
];

/**
 * Returns the published workloads of these rows. It omits a workload unless all {@link SERVERS} ran
 * it.
 */
export function workloadsOf(rows: ReadonlyMap<string, Results>, conditions: string): Recorded[] {
  return WORKLOADS.flatMap(({ row }) => {
    const all = rows.get(row)?.servers;
    if (!all || !SERVERS.every(({ id }) => all.has(id))) return [];
    const turnsOf = (id: string): Turns =>
      Object.fromEntries(
        [...all.get(id)!.samples].map(([name, turns]) => [
          name,
          turns.map((value) => +value.toPrecision(3)),
        ]),
      );
    return {
      row,
      conditions: `Kafka ${all.get("kafka")!.version}, ${conditions}`,
      servers: Object.fromEntries(SERVERS.map(({ id }) => [id, turnsOf(id)])),
    };
  });
}

/** Returns the contents of `results.json`. */
export function readRecorded(): Recorded[] {
  return JSON.parse(Deno.readTextFileSync(RESULTS_FILE));
}

/** Joins each of the {@link WORKLOADS} with its first result. */
function described(results: readonly Recorded[]): Workload[] {
  return WORKLOADS.flatMap((workload) => {
    const result = results.find(({ row }) => row === workload.row);
    return result ? { ...workload, ...result } : [];
  });
}

/** Formats a Markdown table with one line per workload and server. */
export function workloadsTable(results: readonly Recorded[]): string {
  const cells = (turns: Turns) =>
    COLUMNS.map(({ hasRange, name }) => {
      if (!(name in turns)) return "";
      const { max, min, value } = spreadOf(turns, name);
      return rounded(value) + (hasRange ? ` (${rounded(min)}–${rounded(max)})` : "");
    });
  return table([
    ["Workload", "Server", ...COLUMNS.map(({ title }) => title)],
    ...described(results).flatMap(({ servers, title }) =>
      SERVERS.map(({ id, label }, i) => [i === 0 ? title : "", label, ...cells(servers[id]!)])
    ),
  ]);
}

/**
 * Formats the README's table. It is generated, so that it keeps the rows in which Walrus is worse.
 */
function valuesTable(workloads: readonly Workload[]): string {
  const cell = ({ metric, servers }: Workload, id: string) => {
    const valueOf = (name: string) => rounded(spreadOf(servers[id]!, name).value);
    const isRate = metric.better === "higher";
    const text = isRate
      ? `${valueOf(metric.name)}/s`
      : `${valueOf(VALUES.overallP50)} / ${valueOf(metric.name)} ms`;
    if (id === "walrus") return text;
    const ours = spreadOf(servers.walrus!, metric.name).value;
    const theirs = spreadOf(servers[id]!, metric.name).value;
    return `${text} (${rounded(Number((isRate ? ours / theirs : theirs / ours).toPrecision(2)))}×)`;
  };
  return table([
    ["Workload", ...SERVERS.map(({ label }) => label)],
    ...workloads.map((one) => [one.result, ...SERVERS.map(({ id }) => cell(one, id))]),
  ]);
}

/** Returns the file's text, with new content in the section that `benchmark` records. */
function withSection(
  file: URL,
  { benchmark, content }: { benchmark: string; content: string },
): [URL, string] {
  const start = `<!-- Results: .* ${benchmark} --record.* -->\n`;
  const section = new RegExp(`(?<=${start})[^]*?(?=<!-- End of results -->)`);
  return [file, Deno.readTextFileSync(file).replace(section, `\n${content}\n\n`)];
}

/** Formats a Markdown list whose long lines the formatter does not wrap. */
function listOf(notes: readonly string[]): string {
  return ["<!-- deno-fmt-ignore -->", ...notes.map((note) => `- ${note}`)].join("\n");
}

/** Returns this version, its commit, the date and the number of cores. */
export async function describeBuild(): Promise<string> {
  const commit = (await runProgram("git", ["rev-parse", "--short=8", "HEAD"])).trim();
  const day = new Date().toISOString().slice(0, 10);
  return `Walrus ${VERSION} (${commit}), ${day}, ${navigator.hardwareConcurrency} cores`;
}

/**
 * Returns the text of each generated file. The `measured` workloads replace their recorded results.
 */
export function publishedFiles(measured: readonly Recorded[] = []): Map<URL, string> {
  const all = described([...measured, ...readRecorded()]);
  const recorded = all.map(({ conditions, row, servers }) => ({ row, conditions, servers }));
  const notes = [...new Set(all.map(({ conditions }) => `${conditions}.`))];
  const page = `${workloadsTable(all)}\n\n${listOf(notes)}`;
  return new Map([
    [RESULTS_FILE, `${JSON.stringify(recorded, null, 2)}\n`],
    [CHART_FILE, renderReadmeChart(all, notes)],
    withSection(PAGE_FILE, { benchmark: "compare", content: page }),
    withSection(README_FILE, { benchmark: "compare", content: valuesTable(all) }),
  ]);
}

/** Writes the {@link publishedFiles}. */
export function publish(measured: readonly Recorded[] = []): void {
  for (const [file, text] of publishedFiles(measured)) Deno.writeTextFileSync(file, text);
}

/** Writes a benchmark's tables to the performance page, and its `headline` to the README. */
export function publishTables(
  benchmark: string,
  { conditions, headline, tables }: {
    tables: readonly string[];
    conditions: string;
    headline?: string;
  },
): void {
  const content = [...tables, listOf([`${conditions}.`])].join("\n\n");
  Deno.writeTextFileSync(...withSection(PAGE_FILE, { benchmark, content }));
  if (headline === undefined) return;
  Deno.writeTextFileSync(...withSection(README_FILE, { benchmark, content: headline }));
}

if (import.meta.main) publish();
