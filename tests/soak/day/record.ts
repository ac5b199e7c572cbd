/**
 * Writes `kafka_outcomes.jsonl`, with each client's outcome at each stop and leader move of Kafka.
 *
 * 1. `deno run -A tests/soak/day/main.ts --kafka --minutes 8` prints the directory of its run.
 * 2. `deno run -A tests/soak/day/record.ts DIRECTORY…`
 *
 * @module
 */

import assert from "node:assert/strict";
import { readTimeline, type Timeline } from "./timeline.ts";
import { EFFECTS, type Outcome, outcomeOf, splitByWindow } from "./windows.ts";

const PATH = `${import.meta.dirname}/kafka_outcomes.jsonl`;

/** One measure of a client, with a value for each disruption. */
export interface Row {
  readonly client: string;
  readonly cause: "stop" | "move";
  readonly measure: keyof Outcome;
  readonly values: readonly number[];
}

/** Returns the recorded rows. A row of only zeros is omitted. */
export function readRecording(): Row[] {
  return Deno.readTextFileSync(PATH).trim().split("\n").map((line) => JSON.parse(line));
}

function* rowsOf(timeline: Timeline): Generator<Row> {
  const { windows } = splitByWindow(timeline);
  for (const client of new Set(windows.map(({ client }) => client).sort())) {
    const periods = windows.filter((each) => each.client === client);
    for (const [cause, own] of Map.groupBy(periods, ({ cause }) => cause)) {
      const outcomes = own.map(outcomeOf);
      for (const measure of ["delayMs", ...EFFECTS] as const) {
        const values = outcomes.map((outcome) => outcome[measure] ?? 0);
        if (values.some(Boolean)) yield { client, cause, measure, values };
      }
    }
  }
}

if (import.meta.main) {
  assert.ok(Deno.args.length > 0, "Pass the directories of runs with --kafka");
  const rows = Deno.args.flatMap((folder) => [...rowsOf(readTimeline(folder))]);
  Deno.writeTextFileSync(PATH, rows.map((row) => `${JSON.stringify(row)}\n`).join(""));
}
