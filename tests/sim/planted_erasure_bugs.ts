/**
 * Planted bugs (`planted_bugs.ts`) that erase too much or too little. A directed test detects each.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const ERASER = "storage/writing/eraser.ts";
const DATA_FILES = "storage/layout/data_files.ts";
const TAIL_ERASURE = "server/features/backup/tail_erasure.ts";
const SWEEP = "server/features/backup/sweep.ts";

/** Returns a factory for bugs that the tests in one file detect. `filter` is a substring of the test's name. */
function foundIn(file: string) {
  return (rule: string, filter: string, ...edits: Edit[]): PlantedBug => (
    { rule, edits, scenario: null, test: { file, filter }, seedsMax: 1 }
  );
}

const storeBug = foundIn("storage/writing/eraser_test.ts");
const tailBug = foundIn("server/features/backup/tail_erasure_test.ts");
const clusterBug = foundIn("tests/sim/erasure_test.ts");

/** The planted bugs of this file, by name. */
export const PLANTED_ERASURE_BUGS: Readonly<Record<string, PlantedBug>> = {
  zeroesOnNewFrames: storeBug(
    "E1: erasure selects ranges between two commit cycles",
    "no concurrent appends",
    {
      file: ERASER,
      from: "[...unused().within(at, end)]",
      to: "[step]",
    },
  ),
  punchOnNewFrames: storeBug(
    "E1: a range isn't allocated while it is punched",
    "no concurrent appends",
    {
      file: ERASER,
      from: "        isPunched = await disk.punchHole(location);",
      to: `source.release(range.start, range.start + range.length);
      isPunched = await disk.punchHole(location);
      source.remove(range.start, range.start + range.length);`,
    },
  ),
  neededJournalErased: storeBug(
    "E2: the journal of the older checkpoint is retained",
    "older checkpoint",
    {
      file: "storage/writing/checkpoint_manager.ts",
      from: "const { extent, bytes } = this.#olderStart;",
      to: "const { extent, bytes } = this.#newerStart;",
    },
  ),
  uncommittedCutErased: storeBug(
    "E3: a truncation is durable before its tail is erased",
    "not durable",
    {
      file: ERASER,
      from: " && !this.#truncatedLogs.has(log);",
      to: ";",
    },
  ),
  holeUsedAfterRestart: storeBug("E4: a hole is allocated before it is used", "allocates a hole", {
    file: DATA_FILES,
    from: "file.disk?.isSparse ? this.#unitsIn(span) : null;",
    to: "null as Span | null;",
  }),
  staleRestForgotten: storeBug("E5: stale ranges survive a restart", "reused extent", {
    file: "storage/layout/checkpoint.ts",
    from: ".bool(extent.hasStaleTail)",
    to: ".bool(false)",
  }),
  erasedJournalRewritten: storeBug("E5: the journal never rewrites erased data", "with holes", {
    file: ERASER,
    from: "    journal.markErased({ file, start, length });\n",
    to: "",
  }),
  unlistedCopyTrusted: tailBug(
    "E6: an original is retained until its copy is listed",
    "lists the copy",
    {
      file: TAIL_ERASURE,
      from: "  if (!listed.some((object) => object.name === copy)) return false;\n",
      to: "",
    },
  ),
  copyNotReadBack: tailBug(
    "E6: an original is retained until its copy is read back",
    "is corrupt",
    {
      file: TAIL_ERASURE,
      from: "  for (const run of runsOf(copied)) await readBlocks(deps, copy, run);\n",
      to: "",
    },
  ),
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
