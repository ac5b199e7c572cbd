/**
 * The last recorded run of each nightly part. `tests/nightly_results.json` holds the records, and
 * the testing page shows them in a generated table.
 *
 * @module
 */

import { table } from "../../bench/peers/report.ts";
import { PARTS } from "./nightly.ts";
import type { Judgment } from "./outcome.ts";
import { ROOT } from "./step.ts";

const RECORDS = "tests/nightly_results.json";
const PAGE = "docs/internals/testing.md";
/** Captures the comment before the table on the page. */
const TABLE = /(<!-- Results: .* -->\n\n)(?:\|.*\n)+/;

/** The files that recording changes. They don't affect what is tested. */
export const RECORD_FILES: readonly string[] = [RECORDS, PAGE];

/** One run of a part. */
export interface PartRecord extends Judgment {
  /** The abbreviated hash. It ends with `-dirty` if the working tree had changes. */
  readonly commit: string;
  /** The day of the run in UTC, such as `2027-01-31`. */
  readonly date: string;
  readonly seed: number;
  readonly seconds: number;
}

/** The records, by the name of the part. */
export type Records = Readonly<Record<string, PartRecord>>;

/** Returns the committed records. */
export function readRecords(): Records {
  return JSON.parse(Deno.readTextFileSync(ROOT + RECORDS));
}

/** Replaces the records of these parts, drops those of deleted parts, and updates the page. */
export function writeRecords(changed: Records): void {
  const all = { ...readRecords(), ...changed };
  const records = Object.fromEntries(
    Object.keys(PARTS).filter((name) => name in all).map((name) => [name, all[name]!]),
  );
  Deno.writeTextFileSync(ROOT + RECORDS, `${JSON.stringify(records, null, 2)}\n`);
  Deno.writeTextFileSync(ROOT + PAGE, pageWith(records));
}

/** Returns the text of the testing page, with a table of these records. */
export function pageWith(records: Records): string {
  const page = Deno.readTextFileSync(ROOT + PAGE);
  if (!TABLE.test(page)) throw new Error(`${PAGE} has no table of results`);
  const rows = Object.keys(PARTS).map((name) => [
    `\`${name}\``,
    ...name in records ? cellsOf(records[name]!) : ["never recorded", "", "", "", "", ""],
  ]);
  const text = table([["Part", "Outcome", "Minutes", "Commit", "Date", "Seed", "Notes"], ...rows]);
  return page.replace(TABLE, (_, comment) => `${comment}${text}\n`);
}

function cellsOf({ commit, date, notes, outcome, seconds, seed }: PartRecord): string[] {
  const note = notes.join("; ").replaceAll(/[|\s]+/g, " ");
  return [outcome, (seconds / 60).toFixed(1), commit, date, `${seed}`, note];
}
