/**
 * Planted bugs (`planted/bugs.ts`) for segment manifests, and for incrementally encoded snapshots.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

/**
 * Returns a factory for bugs that the tests in one file detect. `filter` is a substring of the
 * test's name.
 */
function bugIn(file: string): (rule: string, filter: string, edit: Edit) => PlantedBug {
  return (rule, filter, edit) => (
    { rule, edits: [edit], scenario: "briefBucket", test: { file, filter }, seedsMax: 1 }
  );
}

const nodeBug = bugIn("tests/sim/bucket/folds_test.ts");

/** The planted bugs of this file, by name. */
export const PLANTED_FOLD_BUGS: Readonly<Record<string, PlantedBug>> = {
  manifestNotReadBack: nodeBug("F1: a manifest is read back before its fold", "F1:", {
    file: "server/features/backup/folding.ts",
    from: "await readManifest(this.#context, { name, sha256 });",
    to: "",
  }),
  lostManifestSwept: nodeBug("F2: a missing manifest causes no deletion", "manifest is lost", {
    file: "server/features/backup/folded_logs.ts",
    from: "if (listed === null) return null;",
    to: "if (listed === null) return true;",
  }),
  manifestSweptEarly: nodeBug("F3: a manifest is retained for its restore points", "F3:", {
    file: "server/features/backup/sweep.ts",
    from: "isManifestObsolete(oldest, id)",
    to: "isManifestObsolete(this.#context.metadata.state, id)",
  }),
  foldedAbortsForgotten: nodeBug("F5: a range records its aborted transactions", "F5:", {
    file: "server/features/backup/manifest.ts",
    from: "writer.u64((segment.abortedFrom ?? -1) + 1);",
    to: "writer.u64(0);",
  }),
  rangeMovedWithoutSegments: nodeBug("F6: a range moves with all its objects", "F6:", {
    file: "server/features/backup/tiers.ts",
    from: "(this.#copiedBefore.get(name) ?? 0)",
    to: "Infinity",
  }),
};
