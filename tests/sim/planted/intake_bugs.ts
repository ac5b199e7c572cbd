/**
 * Planted bugs (`planted/bugs.ts`) for the library's intake.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const FORMAT = "storage/layout/intake_file.ts";
const INTAKE = "storage/library/intake.ts";

const SIMULATION = { file: "tests/sim/storage/intake_simulation_test.ts", filter: "The intake" };
const EXAMPLES = { file: "storage/library/intake_test.ts", filter: "The intake" };

function tested(rule: string, edit: Edit, test = SIMULATION): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test };
}

/** The planted bugs of this file, by name. */
export const PLANTED_INTAKE_BUGS: Readonly<Record<string, PlantedBug>> = {
  intakeGapReplayed: tested("recovery drops the entries after a gap", {
    file: FORMAT,
    from: "if (firstOffset !== endOffset) return false;",
    to: "if (firstOffset < endOffset) return false;",
  }, EXAMPLES),
  staleIntakeReplayed: tested("recovery ignores the intake of another state", {
    file: FORMAT,
    from: "idOf(bytes) === id",
    to: "idOf(bytes) >= 0",
  }),
  intakeUnsorted: tested("recovery takes the older file first", {
    file: FORMAT,
    from: "a.firstOffset - b.firstOffset",
    to: "0",
  }, EXAMPLES),
  intakePositionLost: tested("recovery restores read positions", {
    file: INTAKE,
    from: "if (log.readOffset > 0)",
    to: "if (log.readOffset < 0)",
  }),
  intakeReusedEarly: tested("a file is reused only after the store has written its entries", {
    file: INTAKE,
    from: 'await this.#handedOver;\n    if (this.#state.name !== "recycling") return;',
    to: 'if (this.#state.name !== "recycling") return;',
  }, EXAMPLES),
  blockedIntakeUnsynced: tested("sync() covers the entries of a blocked intake", {
    file: INTAKE,
    from: "await disk.sync(this.#files);",
    to: "",
  }, EXAMPLES),
};
