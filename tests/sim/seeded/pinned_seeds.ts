/**
 * Checks that a scenario reaches the events that its test needs, whatever the effort and the first
 * seed.
 *
 * @module
 */

import assert from "node:assert/strict";
import { addTotals } from "./parallel_seeds.ts";
import type { SeedProcess } from "./seed_process.ts";
import type { ScenarioName } from "./simulation.ts";

/** The seeds of one test. */
export interface PinnedRun {
  readonly scenario: ScenarioName;
  readonly seeds: readonly number[];
  /** A seed that reaches each event, by the name of the event's counter. */
  readonly pins: Readonly<Record<string, number>>;
}

/** Runs the seeds and the pinned seeds, each once. Returns the totals of their counters. */
export async function assertSeedsPass(
  process: SeedProcess,
  { pins, scenario, seeds }: PinnedRun,
): Promise<Record<string, number>> {
  const totals: Record<string, number> = {};
  const missed: string[] = [];
  for (const seed of new Set([...Object.values(pins), ...seeds])) {
    const result = await process.mustPass({ seed, scenario });
    const counts: Record<string, number> = {};
    addTotals(counts, result);
    addTotals(totals, result);
    missed.push(...Object.keys(pins).filter((event) => pins[event] === seed && !counts[event]));
  }
  const lines = missed.map((event) => `Seed ${pins[event]} no longer reaches "${event}".`);
  const search = `deno task sim --scenario ${scenario} --seeds 1..200 --find "${missed.join(",")}"`;
  assert.ok(missed.length === 0, [...lines, `To find new pins, run: ${search}`].join("\n"));
  return totals;
}
