/**
 * Planted bugs (`planted_bugs.ts`) for segment manifests, and for incrementally encoded snapshots.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const FOLDS = "server/metadata/folds.ts";
const STATE = "server/metadata/state.ts";

/** Returns a factory for bugs that the tests in one file detect. `filter` is a substring of the test's name. */
function bugIn(file: string): (rule: string, filter: string, edit: Edit) => PlantedBug {
  return (rule, filter, edit) => (
    { rule, edits: [edit], scenario: "briefBucket", test: { file, filter }, seedsMax: 1 }
  );
}

const stateBug = bugIn("server/metadata/folds_test.ts");
const nodeBug = bugIn("tests/sim/bucket/folds_test.ts");

/** The planted bugs of this file, by name. */
export const PLANTED_FOLD_BUGS: Readonly<Record<string, PlantedBug>> = {
  manifestNotReadBack: nodeBug("F1: a manifest is read back before its fold", "F1:", {
    file: "server/features/backup/folding.ts",
    from: "await readManifest(this.#context, { name, sha256 });",
    to: "",
  }),
  changedSegmentFolded: stateBug("F1: a fold identifies each of its segments", "F1:", {
    file: FOLDS,
    from: "if (old.length === 0 || !areSame)",
    to: "if (old.length === 0)",
  }),
  foldedCountsAsGone: stateBug("F2: a folded segment is not obsolete", "trimPartition retains", {
    file: STATE,
    from: "return foldedRangeOf(partition, segment) === undefined;",
    to: "return true;",
  }),
  rangeTrimmedWhole: stateBug(
    "F2: a trim from before the fold keeps the later segments",
    "trimPartition retains",
    {
      file: STATE,
      from: "foldedRangeOf(partition, bounded)?.number ?? bounded;",
      to: "bounded;",
    },
  ),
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
  lateFoldAccepted: stateBug("F3: an obsolete manifest is never referenced again", "F3:", {
    file: FOLDS,
    from: "if (sequence !== (partition.foldCount ?? 0) + 1) return changed(partition);",
    to: "",
  }),
  listsFolded: stateBug("F4: segments that the next leader reads are not folded", "F4:", {
    file: FOLDS,
    from: "lastNumberOf(segment) < (listsFrom ?? Infinity)",
    to: "true",
  }),
  producersTrimmedWithRange: stateBug(
    "F4: such segments are not trimmed with a range",
    "trimFolded shortens",
    {
      file: FOLDS,
      from: "range !== partition.segments[0]",
      to: "false",
    },
  ),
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
  snapshotOfTwoStates: stateBug("an incremental snapshot is consistent", "encodeInSteps", {
    file: "server/metadata/machine.ts",
    from: "for (const capture of this.#captures) capture.onCommand(command);",
    to: "",
  }),
};
