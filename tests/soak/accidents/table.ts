/**
 * Compares the cost of each accident on two releases.
 *
 * @module
 */

import { table } from "../../../bench/peers/report.ts";
import { eventsOf, type Timeline } from "../day/timeline.ts";

/**
 * A client's backoff and the time of an election vary between runs. So does the number of affected
 * partitions.
 */
const NOISE = { factor: 1.5, pauseMs: 3000, warnings: 5 } as const;
/**
 * Pauses that chance can cause on any release. franz-go refreshes its metadata when a connection
 * breaks, and then waits 5 s. The first response may precede the detection of the failure.
 */
const CHANCE_PAUSES_MS: Readonly<Record<string, number>> = { "franz-go": 6000 };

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
  readonly before: Cost;
  readonly now: Cost;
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

/** Returns the names of the values that are worse beyond noise. */
export function regressionsOf({ before, now }: Comparison): string[] {
  const limitMs = NOISE.factor * longestOf(before).pauseMs + NOISE.pauseMs;
  const worse = Object.entries(now.pausesMs)
    .filter(([client, ms]) => ms > Math.max(limitMs, CHANCE_PAUSES_MS[client] ?? 0))
    .map(([client]) => `pause of ${client}`);
  if (now.warnings > NOISE.factor * before.warnings + NOISE.warnings) worse.push("warnings");
  if (now.steps.length > before.steps.length) worse.push("steps");
  return worse;
}

/** Formats a Markdown table. Each cell has the last release, then the working tree. */
export function tableOf(rows: readonly Comparison[]): string {
  const columns: Record<string, (cost: Cost) => string> = {
    "Longest pause, s": (cost) => (longestOf(cost).pauseMs / 1000).toFixed(1),
    "Its client": (cost) => longestOf(cost).client,
    "Warnings": ({ warnings }) => `${warnings}`,
    "Operator's steps": ({ steps }) => steps.join(", ") || "none",
  };
  return table([
    ["Accident", ...Object.keys(columns), "Worse"],
    ...rows.map((row) => [
      row.accident,
      ...Object.values(columns).map((cell) => `${cell(row.before)} → ${cell(row.now)}`),
      regressionsOf(row).join(", "),
    ]),
  ]);
}
