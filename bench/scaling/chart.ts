/**
 * Plots measurements as one line per series, with a logarithmic x axis and a y axis that starts at zero.
 *
 * @module
 */

/** Renders a Vega-Lite specification. It runs in a separate process, so only this benchmark downloads the library. */
const RENDERER = "npm:vega-lite@6.5.0/vl2svg";

/** One measured point. */
export interface Point {
  x: number;
  y: number;
  series: string;
}

/** The titles of the chart and its axes. */
export interface ChartTexts {
  title: string;
  x: string;
  y: string;
}

const WIDTH_PX = 480;
const HEIGHT_PX = 260;

/** Returns an SVG document. */
export async function renderChart(points: readonly Point[], texts: ChartTexts): Promise<string> {
  const spec = {
    title: texts.title,
    width: WIDTH_PX,
    height: HEIGHT_PX,
    background: "white",
    data: { values: [...points] },
    mark: { type: "line", point: true },
    encoding: {
      x: { field: "x", type: "quantitative", scale: { type: "log" }, title: texts.x },
      y: { field: "y", type: "quantitative", scale: { zero: true }, title: texts.y },
      color: { field: "series", type: "nominal", title: null },
    },
  };
  const renderer = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "-q", "--no-lock", "--no-config", RENDERER],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const input = new Response(JSON.stringify(spec)).body!.pipeTo(renderer.stdin);
  const [{ success, stdout }] = await Promise.all([renderer.output(), input]);
  if (!success) {
    throw new Error(`${RENDERER} failed to render "${texts.title}"; see its error above`);
  }
  return new TextDecoder().decode(stdout);
}
