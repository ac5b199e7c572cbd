/**
 * What all comparisons share: the order of turns, and how the values of their rounds are shown.
 *
 * @module
 */

import { print } from "../../world/real/mod.ts";
import { median } from "./wire/median.ts";

/** The values of all rounds, by what they are of. */
export type Samples = Map<string, number[]>;

/** Who comes first changes from round to round. */
export function inTurn<T>(items: readonly T[], round: number): readonly T[] {
  return round % 2 === 0 ? items : items.toReversed();
}

/** The median, and in brackets the lowest and the highest. */
export function summary(all: readonly number[]): string {
  const text = (value: number) => value.toLocaleString("en", { maximumSignificantDigits: 3 });
  const range = ` (${text(Math.min(...all))}–${text(Math.max(...all))})`;
  return text(median(all)) + (all.length > 1 ? range : "");
}

/** The ratio in each round. `undefined`: one of the two wasn't measured. */
export function divide(above?: readonly number[], below?: readonly number[]): number[] | undefined {
  // Two that are equal may both be infinite.
  return below && above?.map((value, i) => value === below[i] ? 1 : value / below[i]!);
}

/** Prints a line with the {@link summary}. */
export function show(name: string, all: readonly number[]): void {
  print(`${name.padEnd(76)} ${summary(all)}`);
}

/** Shows the ratio of two values, round by round. */
export function showRatio(samples: Samples, [above, below]: readonly [string, string]): void {
  const ratios = divide(samples.get(above), samples.get(below));
  if (ratios) show(`${above} ÷ ${below}`, ratios);
}
