/**
 * Formats the planted bugs for `deno task sim --list-bugs`.
 *
 * @module
 */

import type { PlantedBug } from "./bugs.ts";

/**
 * Returns the bug's name and rule, the files that it edits, and the test or scenario that detects
 * it.
 */
export function describePlantedBug(name: string, bug: PlantedBug): string {
  const files = new Set(bug.edits.map(({ file }) => file));
  return [
    `${name}: ${bug.rule}`,
    `  edits: ${[...files].join(", ")}`,
    `  detected by: ${detectorOf(bug)}`,
  ].join("\n");
}

function detectorOf({ scenario, situation, test }: PlantedBug): string {
  if (test !== undefined) return `${test.file} --filter "${test.filter}"`;
  if (scenario === null) return "random scenarios";
  return situation === undefined ? `scenario ${scenario}` : `scenario ${scenario} (${situation})`;
}
