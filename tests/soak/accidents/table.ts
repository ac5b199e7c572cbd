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

/** What an accident has cost on one release. */
export interface Cost {
  /** The longest time from a send to its delivery, except in a bulk load. */
  readonly pauseMs: number;
  /** The client with that pause. Their retry backoffs differ by seconds. */
  readonly client: string;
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

/** Returns the pause and the warnings since a time. */
export function costSince(timeline: Timeline, startMs: number): Omit<Cost, "steps"> {
  const recent = timeline.filter(({ timeMs }) => timeMs >= startMs);
  const longest = eventsOf(recent, "delivery")
    .map(({ client, sentMs, timeMs }) => ({ client, pauseMs: timeMs - sentMs }))
    .reduce((a, b) => b.pauseMs > a.pauseMs ? b : a);
  const warnings = eventsOf(recent, "finding").filter(({ kind }) => kind.startsWith("node "));
  return { ...longest, warnings: warnings.length };
}

/** Returns the names of the values that are worse beyond noise. */
export function regressionsOf({ before, now }: Comparison): string[] {
  const worse = (["pauseMs", "warnings"] as const)
    .filter((name) => now[name] > NOISE.factor * before[name] + NOISE[name]);
  return now.steps.length > before.steps.length ? [...worse, "steps"] : worse;
}

/** Formats a Markdown table. Each cell has the last release, then the working tree. */
export function tableOf(rows: readonly Comparison[]): string {
  const columns: Record<string, (cost: Cost) => string> = {
    "Longest pause, s": ({ pauseMs }) => (pauseMs / 1000).toFixed(1),
    "Its client": ({ client }) => client,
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
