/**
 * The published results. `deno task benchmarks compare --record` stores them in `results.json`, and generates the
 * README's chart and the table of the performance page. `deno task chart` generates both again without measuring.
 *
 * @module
 */

import { rounded } from "./peers/comparison.ts";
import { table } from "./peers/report.ts";
import { VALUES } from "./peers/rows/everyday.ts";
import type { Results } from "./peers/turns.ts";
import { median } from "./peers/wire/median.ts";
import { renderReadmeChart, type Workload } from "./readme_chart.ts";

/** An entry of `results.json`. */
export interface Recorded extends Workload {
  readonly conditions: string;
}

const RESULTS_FILE = new URL("./results.json", import.meta.url);
const CHART_FILE = new URL("../docs/images/throughput.svg", import.meta.url);
const PAGE_FILE = new URL("../docs/concepts/performance.md", import.meta.url);
const PAGE_TABLE = /(?<=<!-- Results: .* -->\n)[^]*(?=<!-- End of results -->)/;

const WORKLOADS = [
  { label: "12 partitions", row: "everyday", server: "walrus" },
  { label: "12 partitions, no io_uring", row: "everyday", server: "no-io-uring" },
  { label: "12 partitions, TLS", row: "tls", server: "walrus" },
  { label: "100 partitions", row: "everyday-100", server: "walrus" },
  { label: "100 partitions, three nodes", row: "three-nodes", server: "walrus" },
  { label: "100 partitions, fixed rate", row: "fixed-rate", server: "walrus" },
] as const;
const COLUMNS = {
  "Messages/s": VALUES.rate,
  "p99, ms": VALUES.p99,
  "CPU, µs": VALUES.cpu,
  "Memory, MiB": VALUES.memory,
  "Disk writes": VALUES.written,
  "Full GCs/s": VALUES.collections,
  "JIT, %": VALUES.compiler,
};
const CLIENTS =
  "Java clients with default settings share the host: keyed messages of 1,000 bytes, and a consumer group on the tail.";

/** Returns the published workloads of these rows. It omits a workload unless both servers ran it. */
export function workloadsOf(rows: ReadonlyMap<string, Results>, conditions: string): Recorded[] {
  return WORKLOADS.flatMap(({ label, row, server }) => {
    const [walrus, kafka] = [server, "kafka"].map((name) => rows.get(row)?.servers.get(name));
    if (!walrus || !kafka) return [];
    const medians = ({ samples }: typeof walrus) =>
      Object.fromEntries([...samples].map(([name, all]) => [name, +median(all).toPrecision(3)]));
    return {
      label,
      conditions: `Kafka ${kafka.version}, ${conditions}`,
      walrus: medians(walrus),
      kafka: medians(kafka),
    };
  });
}

/** Formats a Markdown table with one line per workload and server. */
export function workloadsTable(workloads: readonly Workload[]): string {
  const cells = (values: Workload["walrus"]) =>
    Object.values(COLUMNS).map((name) => name in values ? rounded(values[name]!) : "");
  return table([
    ["Workload", "Server", ...Object.keys(COLUMNS)],
    ...workloads.flatMap(({ kafka, label, walrus }) => [
      [label, "Walrus", ...cells(walrus)],
      ["", "Kafka", ...cells(kafka)],
    ]),
  ]);
}

/** Returns the text of each generated file. The `measured` workloads replace their recorded results. */
export function publishedFiles(measured: readonly Recorded[] = []): Map<URL, string> {
  const known: Recorded[] = [...measured, ...JSON.parse(Deno.readTextFileSync(RESULTS_FILE))];
  const all = WORKLOADS.flatMap(({ label }) => known.find((one) => one.label === label) ?? []);
  const notes = [...new Set(all.map(({ conditions }) => conditions))];
  // The formatter would wrap a long line.
  const list = ["<!-- deno-fmt-ignore -->", ...notes.map((note) => `- ${note}`)].join("\n");
  const section = `\n${workloadsTable(all)}\n\n${list}\n\n`;
  return new Map([
    [RESULTS_FILE, `${JSON.stringify(all, null, 2)}\n`],
    [CHART_FILE, renderReadmeChart(all, [CLIENTS, ...notes])],
    [PAGE_FILE, Deno.readTextFileSync(PAGE_FILE).replace(PAGE_TABLE, section)],
  ]);
}

/** Writes the {@link publishedFiles}. */
export function publish(measured: readonly Recorded[] = []): void {
  for (const [file, text] of publishedFiles(measured)) Deno.writeTextFileSync(file, text);
}

if (import.meta.main) publish();
