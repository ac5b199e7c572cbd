/**
 * Planted bugs (`planted/bugs.ts`) that erase too much or too little. A directed test detects each.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const SWEEP = "server/features/backup/sweep.ts";

/**
 * Returns a factory for bugs that the tests in one file detect. `filter` is a substring of the
 * test's name.
 */
function foundIn(file: string) {
  return (rule: string, filter: string, ...edits: Edit[]): PlantedBug => (
    { rule, edits, scenario: null, test: { file, filter }, seedsMax: 1 }
  );
}

const clusterBug = foundIn("tests/sim/operations/erasure_test.ts");

/** The planted bugs of this file, by name. */
export const PLANTED_ERASURE_BUGS: Readonly<Record<string, PlantedBug>> = {
  sharedObjectKept: clusterBug(
    "E7: obsolete chunks are removed from a shared object",
    "deleted topic",
    {
      file: SWEEP,
      from: "oldest === null || await this.#reduceTails(oldest);",
      to: "true;",
    },
  ),
  unreadableTailIgnored: clusterBug(
    "a sweep reports an object that it fails to erase",
    "unreadable tail object",
    {
      file: SWEEP,
      from: "if (unreadable.length === 0) return isDone;",
      to: "if (unreadable.length >= 0) return isDone;",
    },
  ),
  erasureNotRun: clusterBug("a node erases its deleted messages", "deleted topic", {
    file: "server/cluster/repair/erasure.ts",
    from: "store.erase(() => job.progressed());",
    to: "store;",
  }),
  hiddenSegmentStaysOpen: clusterBug(
    "an idle segment whose messages are trimmed is deleted",
    "trimmed",
    {
      file: "server/replication/leader/segments.ts",
      from: "return checks >= DELETED_CHECKS_MIN;",
      to: "return false;",
    },
  ),
};
