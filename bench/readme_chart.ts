/**
 * `deno task chart`: draws the README's chart, `docs/images/throughput.svg`. The results below come from
 * `deno task benchmarks compare`. `docs/concepts/performance.md` lists them with their conditions: update both together.
 *
 * @module
 */

/** Each workload, with Walrus's throughput divided by Kafka's. There is one ratio per benchmark run. */
const RESULTS: readonly (readonly [workload: string, ratios: readonly number[]])[] = [
  ["Transactions of one message", [3.8]],
  ["Share consumers, 500 per poll", [2.84]],
  ["Share consumers, 10 per poll", [1.68]],
  ["Consumer", [1.11, 1.12, 1.3]],
  ["Producer, 64 KiB batches", [0.9, 0.96, 1.21, 1.34]],
  ["Consumer, read_committed", [0.86]],
  ["Transactions of 100 ms", [0.51, 1.03]],
  ["Producer, one message per batch", [0.65, 0.74]],
  ["Idempotent producer, repeated value", [0.5]],
];
const TITLE = "Throughput of Walrus relative to Kafka 4.4.0";
const CONDITIONS = [
  "Java clients and one node share two cores. Walrus fsyncs before it acknowledges; Kafka does not.",
  "One dot per benchmark run, log scale. Measured from 2026-12-20 to 2026-12-26, up to commit 86b579e1.",
];

/** The file that the task writes. */
export const CHART_FILE = new URL("../docs/images/throughput.svg", import.meta.url);

const WIDTH_PX = 760;
const ROW_PX = 26;
const TOP_PX = 62;
const BOTTOM_PX = TOP_PX + RESULTS.length * ROW_PX;
const TICKS = [0.5, 1, 2, 4];
const COLORS = { faster: "#0b6780", slower: "#b4500f", text: "#1f2328", note: "#59636e" };

/** Returns the x coordinate of a ratio. The scale is logarithmic, so that 0.5 and 2 are equally far from 1. */
function xOf(ratio: number): number {
  return Math.round(400 + 115 * Math.log2(ratio));
}

function text(content: string, attributes: string): string {
  return `<text ${attributes}>${content}</text>`;
}

function tick(ratio: number): string {
  const x = xOf(ratio);
  const stroke = ratio === 1 ? COLORS.text : "#d8dee4";
  return `<path d="M${x} ${TOP_PX}V${BOTTOM_PX}" stroke="${stroke}"/>` +
    text(`${ratio}×`, `x="${x}" y="${BOTTOM_PX + 16}" text-anchor="middle"`);
}

function row([workload, ratios]: typeof RESULTS[number], index: number): string {
  const y = TOP_PX + (index + 0.5) * ROW_PX;
  const [min, max] = [Math.min(...ratios), Math.max(...ratios)];
  const range = [...new Set([min, max])].map((ratio) => ratio.toFixed(2)).join("–");
  const dots = ratios.map((ratio) => {
    const fill = ratio < 1 ? COLORS.slower : COLORS.faster;
    return `<circle cx="${xOf(ratio)}" cy="${y}" r="5" fill="${fill}"/>`;
  });
  return [
    text(workload, `x="16" y="${y + 4}"`),
    `<path d="M${xOf(min)} ${y}H${xOf(max)}" stroke="#afb8c1" stroke-width="2"/>`,
    ...dots,
    text(`${range}×`, `x="${WIDTH_PX - 16}" y="${y + 4}" text-anchor="end"`),
  ].join("");
}

/** Returns the chart as an SVG document. */
export function renderReadmeChart(): string {
  const size = `width="${WIDTH_PX}" height="${BOTTOM_PX + 68}"`;
  const font = `font-family="Helvetica,Arial,sans-serif" font-size="13" fill="${COLORS.text}"`;
  const legendY = `y="${TOP_PX - 8}"`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} ${font}>`,
    `<rect ${size} rx="6" fill="#fff"/>`,
    text(TITLE, `x="16" y="28" font-size="16" font-weight="bold"`),
    text(
      "Kafka is faster",
      `x="${xOf(1) - 10}" ${legendY} text-anchor="end" fill="${COLORS.slower}"`,
    ),
    text("Walrus is faster", `x="${xOf(1) + 10}" ${legendY} fill="${COLORS.faster}"`),
    ...TICKS.map(tick),
    ...RESULTS.map(row),
    ...CONDITIONS.map((line, i) =>
      text(line, `x="16" y="${BOTTOM_PX + 40 + 16 * i}" font-size="12" fill="${COLORS.note}"`)
    ),
    "</svg>\n",
  ].join("\n");
}

if (import.meta.main) await Deno.writeTextFile(CHART_FILE, renderReadmeChart());
