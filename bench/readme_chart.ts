/**
 * Draws the README's chart from the recorded results. `published.ts` writes it.
 *
 * @module
 */

import { rounded } from "./peers/comparison.ts";
import { VALUES } from "./peers/rows/everyday.ts";
import { type Metric, SERVERS, spreadOf, type Workload } from "./workloads.ts";

const CPU: Metric = { name: VALUES.cpu, title: "CPU per message, µs", better: "lower" };
const MEMORY: Metric = { name: VALUES.memory, title: "Memory, MiB", better: "lower" };
const LEGEND = [
  "Walrus acknowledges after an fsync, and Kafka by default does not. Java clients, messages of 1,000 bytes.",
  "Bars show the median turn, or the p99 of all messages. Lines show the range of the turns. One node, unless stated.",
];
/** The chart has its own background, because the page's theme can differ from the browser's. */
const STYLE = `<style>
text { font: 14px Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-size: 17px; font-weight: bold } .metric { font-size: 13px; font-weight: bold }
.note { font-size: 13px; font-weight: normal; fill: #59636e }
.frame { fill: #fff; stroke: #d1d9e0 } .range { fill: none; stroke: #1f2328 }
.walrus { fill: #2aa1c0 } .kafka { fill: #e0a050 } .kafka-sync { fill: #aab2bb }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc } .note { fill: #a5adb7 }
  .frame { fill: #0d1117; stroke: #3d444d } .range { stroke: #f0f6fc }
  .walrus { fill: #1f93b2 } .kafka { fill: #b97a2c } .kafka-sync { fill: #656c76 }
}
</style>`;
/** GitHub shows a README at about this width. */
const WIDTH_PX = 830;
const MARGIN_PX = 16;
const LABELS_PX = 140;
const WORKLOAD_PX = 144;
const BARS_TOP_PX = 64;
const SERVER_PX = 24;
const NOTE_PX = 18;

function text(content: string, { x, y, style }: { x: number; y: number; style?: string }): string {
  return `<text x="${x}" y="${y}"${style ? ` class="${style}"` : ""}>${content}</text>`;
}

/** Draws one bar per server. Each panel has its own linear scale from 0. */
function panel(
  { metric: main, servers }: Workload,
  { metric, x, widthPx }: { metric: Metric; x: number; widthPx: number },
): string[] {
  const spreads = SERVERS.map(({ id }) => ({ id, ...spreadOf(servers[id]!, metric.name) }));
  const scale = Math.max(...spreads.map(({ max }) => max));
  const px = (value: number) => Math.ceil(widthPx * value / scale);
  const hint = metric === main ? ` <tspan class="note">(${metric.better} is better)</tspan>` : "";
  return [
    text(metric.title + hint, { x, y: BARS_TOP_PX - 9, style: "metric" }),
    ...spreads.flatMap(({ id, max, min, value }, i) => {
      const y = BARS_TOP_PX + i * SERVER_PX;
      return [
        `<rect x="${x}" y="${y}" width="${px(value)}" height="18" class="${id}"/>`,
        `<path d="M${x + px(min)} ${y + 5}v8m0 -4H${x + px(max)}m0 -4v8" class="range"/>`,
        text(rounded(value), { x: x + px(max) + 6, y: y + 14 }),
      ];
    }),
  ];
}

function section(workload: Workload, index: number): string[] {
  const { metric, servers, shape, title } = workload;
  const seconds = SERVERS.map(({ id }) => servers[id]![VALUES.seconds]!);
  const turnSeconds = Math.floor(Math.min(...seconds.flat()));
  const turns = `${seconds[0]!.length} turns of at least ${turnSeconds} s`;
  return [
    `<g transform="translate(0 ${index * WORKLOAD_PX})">`,
    text(title, { x: MARGIN_PX, y: 29, style: "title" }),
    text(`${shape}; ${turns}`, { x: LABELS_PX, y: 29, style: "note" }),
    ...SERVERS.map(({ label }, i) =>
      text(label, { x: MARGIN_PX, y: BARS_TOP_PX + i * SERVER_PX + 14 })
    ),
    ...panel(workload, { metric, x: LABELS_PX, widthPx: 240 }),
    ...panel(workload, { metric: CPU, x: 476, widthPx: 110 }),
    ...panel(workload, { metric: MEMORY, x: 660, widthPx: 110 }),
    `<path d="M 0 ${WORKLOAD_PX}H${WIDTH_PX}" class="frame"/>`,
    "</g>",
  ];
}

/** Returns the chart as an SVG document. @param notes The lines below the legend. */
export function renderReadmeChart(
  workloads: readonly Workload[],
  notes: readonly string[],
): string {
  const lines = [...LEGEND, ...notes];
  const linesY = workloads.length * WORKLOAD_PX + 24;
  const heightPx = linesY + NOTE_PX * lines.length;
  const size = `width="${WIDTH_PX}" height="${heightPx}"`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} viewBox="0 0 ${WIDTH_PX} ${heightPx}">`,
    STYLE,
    `<rect ${size} rx="6" class="frame"/>`,
    ...workloads.flatMap(section),
    ...lines.map((line, i) => text(line, { x: MARGIN_PX, y: linesY + NOTE_PX * i, style: "note" })),
    "</svg>\n",
  ].join("\n");
}
