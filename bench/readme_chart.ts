/**
 * Draws the README's chart from the recorded results. `published.ts` writes it.
 *
 * @module
 */

import { rounded } from "./peers/comparison.ts";
import { VALUES } from "./peers/rows/everyday.ts";

/** The medians of one workload, keyed by the names in {@link VALUES}. */
export interface Workload {
  readonly label: string;
  readonly walrus: Readonly<Record<string, number>>;
  readonly kafka: Readonly<Record<string, number>>;
}

const PANELS = [
  [VALUES.rate, "Messages per second", "higher"],
  [VALUES.p99, "End-to-end p99, ms", "lower"],
  [VALUES.cpu, "CPU per message, µs", "lower"],
  [VALUES.memory, "Memory per node, MiB", "lower"],
] as const;
const SERVERS = ["walrus", "kafka"] as const;
const COLORS = { walrus: "#0b6780", kafka: "#d9984f", text: "#1f2328", note: "#59636e" };
const NOTE = `font-size="12" fill="${COLORS.note}"`;
const LABELS_PX = 206;
const PANEL_PX = 172;
const BAR_PX_MAX = 96;
const WIDTH_PX = LABELS_PX + PANELS.length * PANEL_PX + 8;
const ROW_PX = 42;
const TOP_PX = 88;

function text(content: string, attributes: string): string {
  return `<text ${attributes}>${content}</text>`;
}

/** Each pair of bars has its own scale from 0. A common scale would hide the differences between small values. */
function panel(workloads: readonly Workload[], index: number): string[] {
  const [name, title, better] = PANELS[index]!, x = LABELS_PX + index * PANEL_PX;
  const bars = workloads.flatMap((workload, row) =>
    SERVERS.map((server, i) => {
      const value = workload[server][name]!, y = TOP_PX + row * ROW_PX + 15 * i;
      const width = Math.ceil(
        BAR_PX_MAX * value / Math.max(workload.walrus[name]!, workload.kafka[name]!),
      );
      return `<rect x="${x}" y="${y}" width="${width}" height="13" fill="${COLORS[server]}"/>` +
        text(rounded(value), `x="${x + width + 4}" y="${y + 11}" font-size="12"`);
    })
  );
  return [
    text(title, `x="${x}" y="${TOP_PX - 28}" font-weight="bold"`),
    text(`${better} is better`, `x="${x}" y="${TOP_PX - 12}" ${NOTE}`),
    ...bars,
  ];
}

/** Returns the chart as an SVG document. @param notes The lines below the chart. */
export function renderReadmeChart(
  workloads: readonly Workload[],
  notes: readonly string[],
): string {
  const notesY = TOP_PX + workloads.length * ROW_PX + 12;
  const size = `width="${WIDTH_PX}" height="${notesY + 16 * notes.length}"`;
  const font = `font-family="Helvetica,Arial,sans-serif" font-size="13" fill="${COLORS.text}"`;
  const legend = (label: string, i: number) => {
    const x = LABELS_PX + 2 * i * PANEL_PX;
    return `<rect x="${x}" y="17" width="13" height="13" fill="${COLORS[SERVERS[i]!]}"/>` +
      text(label, `x="${x + 19}" y="28"`);
  };
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} ${font}>`,
    `<rect ${size} rx="6" fill="#fff"/>`,
    text("Walrus and Kafka", `x="16" y="29" font-size="16" font-weight="bold"`),
    ...["Walrus: acknowledges after an fsync", "Kafka: acknowledges without an fsync"].map(legend),
    ...workloads.map(({ label }, row) => text(label, `x="16" y="${TOP_PX + row * ROW_PX + 18}"`)),
    ...PANELS.flatMap((_, index) => panel(workloads, index)),
    ...notes.map((line, i) => text(line, `x="16" y="${notesY + 16 * i}" ${NOTE}`)),
    "</svg>\n",
  ].join("\n");
}
