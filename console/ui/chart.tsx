/**
 * Time series charts.
 *
 * @module
 */

import "./chart.css";
import type { JSX } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { Sample } from "../api/mod.ts";
import { useListener } from "./hooks.ts";

const HEIGHT_PX = 130;
/** Allowed intervals between labels on the time axis, in seconds. */
const TIME_STEPS = [60, 120, 300, 600, 1800, 3600];
/** Longest interval that a line bridges. Old samples are about 30 seconds apart. */
const GAP_MS_MAX = 50_000;
const timeText = uPlot.fmtDate("{HH}:{mm}");

/** One line of a chart. */
export interface Line {
  readonly label: string;
  readonly samples: readonly Sample[];
  /** Name of a CSS custom property. */
  readonly colour: string;
  /** Whether the source is down, so that its last sample is not its current value. */
  readonly isDown?: boolean;
}

/** A line chart whose series share one time axis. */
export function Chart(
  { format, label, lines }: {
    label: string;
    lines: readonly Line[];
    format: (value: number) => string;
  },
): JSX.Element {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const isDark = useDark();
  const names = lines.map(({ label }) => label).join();
  const data = dataOf(lines);
  useEffect(() => {
    const element = container.current!;
    const style = getComputedStyle(element);
    const colour = (name: string) => style.getPropertyValue(name);
    const axis = {
      stroke: colour("--quiet"),
      font: `11px ${colour("--sans")}`,
      grid: { stroke: colour("--line"), width: 1 },
      ticks: { show: false },
    };
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT_PX,
        // The right padding fits half of the last time label.
        padding: [8, 18, 0, 0],
        legend: { show: false },
        cursor: { y: false, points: { size: 6 } },
        scales: {
          y: { range: (_, __, max) => [0, Math.max(max * 1.15, 1)] },
        },
        axes: [
          {
            ...axis,
            grid: { show: false },
            // In its first minute a chart has one label, which may lie beyond its last sample.
            values: ({ scales }, times) =>
              times.map((time) => time > scales["x"]!.max! ? "" : timeText(new Date(time * 1000))),
            incrs: TIME_STEPS,
            space: 60,
            size: 24,
          },
          {
            ...axis,
            values: ({ data }, values) => data[0].length < 2 ? [] : ticksOf(values, format),
            size: 58,
            space: 34,
          },
        ],
        series: [
          {},
          ...lines.map((line) => ({
            label: line.label,
            stroke: colour(line.colour),
            width: 1.5,
            points: { show: false },
            ...(lines.length === 1 && { fill: `${colour(line.colour)}1c` }),
          })),
        ],
      },
      data,
      element,
    );
    plot.current = chart;
    const observer = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: HEIGHT_PX })
    );
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [isDark, names]);
  useEffect(() => plot.current?.setData(data));
  return (
    <figure class="chart">
      <figcaption>
        <strong>{label}</strong>
        {lines.map(({ colour, isDown, label, samples }) => (
          <span key={label} class="legend">
            {lines.length > 1 && <i style={{ background: `var(${colour})` }} />}
            {lines.length > 1 && label}{" "}
            <b>{isDown ? "down" : samples.length > 0 && format(samples.at(-1)!.value)}</b>
          </span>
        ))}
      </figcaption>
      <div ref={container} aria-hidden="true" />
      {data[0].length < 2 && <p class="quiet">Collecting data …</p>}
    </figure>
  );
}

/**
 * Formats axis labels. If rounding makes two labels equal (0.5 B and 1 B), only the higher one is
 * shown.
 */
function ticksOf(values: readonly number[], format: (value: number) => string): string[] {
  const texts = values.map(format);
  return texts.map((text, i) => text === texts[i + 1] ? "" : text);
}

/**
 * Aligns all series on the same timestamps. uPlot draws a line across `undefined`, which stands for
 * a missed sample. It interrupts the line at `null`, which marks an outage.
 */
function dataOf(lines: readonly Line[]): uPlot.AlignedData {
  const series = lines.map(({ samples }) => {
    const byTime: Map<number, number | null> = new Map();
    for (const [index, { atMs, value }] of samples.entries()) {
      byTime.set(atMs, value);
      if ((samples[index + 1]?.atMs ?? atMs) - atMs > GAP_MS_MAX) byTime.set(atMs + 1, null);
    }
    return byTime;
  });
  const times = [...new Set(series.flatMap((byTime) => [...byTime.keys()]))].sort((a, b) => a - b);
  const values = series.map((byTime) => times.map((time) => byTime.get(time)));
  return [times.map((time) => time / 1000), ...values];
}

function useDark(): boolean {
  const query = useMemo(() => matchMedia("(prefers-color-scheme: dark)"), []);
  const [isDark, setDark] = useState(query.matches);
  useListener(query, "change", () => setDark(query.matches));
  return isDark;
}

/** A small chart without axes, for a table row. */
export function Sparkline({ samples }: { samples: readonly Sample[] }): JSX.Element {
  if (samples.length < 2) return <svg class="sparkline" aria-hidden="true" />;
  const max = Math.max(...samples.map(({ value }) => value), 1);
  const [first, last] = [samples[0]!.atMs, samples.at(-1)!.atMs];
  const points = samples.map(({ atMs, value }) => {
    const x = 100 * (atMs - first) / Math.max(last - first, 1);
    return `${x.toFixed(1)},${(19 - 18 * value / max).toFixed(1)}`;
  });
  return (
    <svg class="sparkline" viewBox="0 0 100 20" preserveAspectRatio="none" aria-hidden="true">
      <polyline points={points.join(" ")} />
    </svg>
  );
}
