/**
 * The planted bugs (`planted_bugs.ts`) of erasure: it erases too much, or too little. A directed test finds each.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const ERASER = "storage/writing/eraser.ts";
const DATA_FILES = "storage/layout/data_files.ts";
const TAIL_ERASURE = "server/features/backup/tail_erasure.ts";
const SWEEP = "server/features/backup/sweep.ts";

/** Makes the bugs that tests of one file find. `filter`: a part of the test's name. */
function foundIn(file: string) {
  return (rule: string, filter: string, ...edits: Edit[]): PlantedBug => (
    { rule, edits, scenario: null, test: { file, filter }, seedsMax: 1 }
  );
}

const storeBug = foundIn("storage/writing/eraser_test.ts");
const tailBug = foundIn("server/features/backup/tail_erasure_test.ts");
const clusterBug = foundIn("tests/sim/erasure_test.ts");

/** By name. */
export const PLANTED_ERASURE_BUGS: Readonly<Record<string, PlantedBug>> = {
  zeroesOnNewFrames: storeBug("E1: erasure decides between two cycles", "appended meanwhile", {
    file: ERASER,
    from: "[...unused().within(at, end)]",
    to: "[step]",
  }),
  punchOnNewFrames: storeBug("E1: no log gets a range while it is punched", "appended meanwhile", {
    file: ERASER,
    from: "        isPunched = await disk.punchHole(place);",
    to: `source.give(range.start, range.start + range.length);
      isPunched = await disk.punchHole(place);
      source.claim(range.start, range.start + range.length);`,
  }),
  neededJournalErased: storeBug("E2: the older checkpoint keeps its journal", "older checkpoint", {
    file: "storage/writing/checkpoint_manager.ts",
    from: "const { extent, bytes } = this.#olderStart;",
    to: "const { extent, bytes } = this.#newerStart;",
  }),
  uncommittedCutErased: storeBug("E3: a cut is durable before its tail is erased", "not durable", {
    file: ERASER,
    from: " && !this.#truncatedLogs.has(log);",
    to: ";",
  }),
  holeUsedAfterRestart: storeBug("E4: a hole is allocated before it is used", "allocates a hole", {
    file: DATA_FILES,
    from: "file.disk?.isSparse ? this.#unitsIn(span) : null;",
    to: "null as Span | null;",
  }),
  staleRestForgotten: storeBug("E5: a restart forgets no stale range", "reused extent", {
    file: "storage/layout/checkpoint.ts",
    from: ".bool(extent.hasStaleTail ?? false)",
    to: ".bool(false)",
  }),
  erasedJournalRewritten: storeBug("E5: the journal writes nothing erased again", "with holes", {
    file: ERASER,
    from: "    journal.markErased({ file, start, length });\n",
    to: "",
  }),
  unlistedCopyTrusted: tailBug("E6: an original stays until its copy is listed", "lists the copy", {
    file: TAIL_ERASURE,
    from: "  if (!listed.some((object) => object.name === copy)) return false;\n",
    to: "",
  }),
  copyNotReadBack: tailBug("E6: an original stays until its copy is read back", "is corrupt", {
    file: TAIL_ERASURE,
    from: "  for (const run of runsOf(copied)) await readBlocks(parts, copy, run);\n",
    to: "",
  }),
  sharedObjectKept: clusterBug(
    "E7: a shared object loses the pieces that are gone",
    "deleted topic",
    {
      file: SWEEP,
      from: "oldest === null || await this.#reduceTails(oldest);",
      to: "true;",
    },
  ),
  unreadableTailIgnored: clusterBug("a sweep reports an object that it can't erase", "can't read", {
    file: SWEEP,
    from: "if (unreadable.length === 0) return isDone;",
    to: "if (unreadable.length >= 0) return isDone;",
  }),
  erasureNotRun: clusterBug("a node erases its deleted messages", "deleted topic", {
    file: "server/cluster/repair/erasure.ts",
    from: "store.erase(() => job.progressed());",
    to: "store;",
  }),
  hiddenSegmentStaysOpen: clusterBug(
    "a quiet segment whose entries are trimmed is deleted",
    "trimmed",
    {
      file: "server/replication/leader/segments.ts",
      from: "return checks >= DELETED_CHECKS_MIN;",
      to: "return false;",
    },
  ),
};
