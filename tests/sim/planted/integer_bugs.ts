/**
 * Planted bugs (`planted/bugs.ts`) for integer overflow, and for the read-back verification of
 * replacement data.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

function bug(rule: string, test: NonNullable<PlantedBug["test"]>, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: null, seedsMax: 1, test };
}

const cluster = (filter: string) => ({ file: "tests/sim/protocols/large_numbers_test.ts", filter });

/** The planted bugs of this file, by name. */
export const PLANTED_INTEGER_BUGS: Readonly<Record<string, PlantedBug>> = {
  importedLogTooLong: bug("an imported log has at most 2^31 offsets", cluster("An import splits"), {
    file: "server/broker/topic_imports.ts",
    from: "while (offset + count > logStart + LOG_OFFSETS_MAX) {",
    to: "while (logStart < 0) {",
  }),
};
