/**
 * Measures and formats the cost of each accident. No cost fails the run.
 *
 * @module
 */

import { table } from "../../../bench/peers/report.ts";
import { eventsOf, type Timeline } from "../day/timeline.ts";

/** What an accident has cost on one release. */
export interface Cost {
  /** Each client's longest time from a send to its delivery, except in a bulk load. */
  readonly pausesMs: Readonly<Record<string, number>>;
  /** The warnings and errors in the nodes' logs. */
  readonly warnings: number;
  readonly steps: readonly string[];
}

/** One row of the table. */
export interface Comparison {
  readonly accident: string;
  /** One for each release, the oldest first. */
  readonly costs: readonly Cost[];
}

/** Returns the pauses and the warnings since a time. */
export function costSince(timeline: Timeline, startMs: number): Omit<Cost, "steps"> {
  const recent = timeline.filter(({ timeMs }) => timeMs >= startMs);
  const pausesMs: Record<string, number> = {};
  for (const { client, sentMs, timeMs } of eventsOf(recent, "delivery")) {
    pausesMs[client] = Math.max(pausesMs[client] ?? 0, timeMs - sentMs);
  }
  const warnings = eventsOf(recent, "finding").filter(({ kind }) => kind.startsWith("node "));
  return { pausesMs, warnings: warnings.length };
}

function longestOf({ pausesMs }: Cost): { client: string; pauseMs: number } {
  const [client, pauseMs] = Object.entries(pausesMs).reduce((a, b) => b[1] > a[1] ? b : a);
  return { client, pauseMs };
}

/** Formats a Markdown table. Each cell has the values of all releases. */
export function tableOf(rows: readonly Comparison[]): string {
  const columns: Record<string, (cost: Cost) => string> = {
    "Longest pause, s": (cost) => (longestOf(cost).pauseMs / 1000).toFixed(1),
    "Its client": (cost) => longestOf(cost).client,
    "Warnings": ({ warnings }) => `${warnings}`,
    "Operator's steps": ({ steps }) => steps.join(", ") || "none",
  };
  return table([
    ["Accident", ...Object.keys(columns)],
    ...rows.map((row) => [
      row.accident,
      ...Object.values(columns).map((cell) => row.costs.map(cell).join(" → ")),
    ]),
  ]);
}
