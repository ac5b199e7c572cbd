/**
 * Helpers for all comparisons: the order in which servers run, and the formatting of per-round
 * values.
 *
 * @module
 */

import { print } from "../../world/real/mod.ts";
import { median } from "./wire/median.ts";

/** The values of all rounds, keyed by measurement name. */
export type Samples = Map<string, number[]>;

/** Returns the order for a round. The first server changes with each round. */
export function inTurn<T>(items: readonly T[], round: number): readonly T[] {
  return round % 2 === 0 ? items : items.toReversed();
}

/** Runs each measurement once per round. Returns the values of each measurement, by round. */
export async function measureInTurns(
  measurements: readonly (() => Promise<number>)[],
  rounds: number,
): Promise<number[][]> {
  const turns = measurements.map((measure) => ({ measure, values: [] as number[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { measure, values } of inTurn(turns, round)) values.push(await measure());
  }
  return turns.map(({ values }) => values);
}

/** Formats a value with three significant digits. */
export function rounded(value: number): string {
  return value.toLocaleString("en", { maximumSignificantDigits: 3 });
}

/** Formats the median, followed by the minimum and maximum in parentheses. */
export function summary(all: readonly number[]): string {
  const range = ` (${rounded(Math.min(...all))}–${rounded(Math.max(...all))})`;
  return rounded(median(all)) + (all.length > 1 ? range : "");
}

/** Returns the ratio for each round, or `undefined` if either value was not measured. */
export function divide(above?: readonly number[], below?: readonly number[]): number[] | undefined {
  // Equal values have the ratio 1, even if both are infinite.
  return below && above?.map((value, i) => value === below[i] ? 1 : value / below[i]!);
}

/** Prints a line with the {@link summary}. */
export function show(name: string, all: readonly number[]): void {
  print(`${name.padEnd(76)} ${summary(all)}`);
}
