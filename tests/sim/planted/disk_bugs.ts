/**
 * Planted bugs (`planted/bugs.ts`) for disk I/O and disk space.
 *
 * @module
 */

import type { PlantedBug } from "./bugs.ts";

const RESERVE = "storage/writing/reserve.ts";
const JOURNAL_COPY_TEST = "storage/writing/journal_copy_test.ts";

/** The fault of 0.5.0, in which the library overwrote an acknowledged entry. */
const SHARED_SPACE = {
  rule: "the reserve withholds no space that an undo takes back",
  edits: [{ file: RESERVE, from: "placer.revocableRanges()", to: "[]" }],
};

/** The planted bugs of this file, by name. */
export const PLANTED_DISK_BUGS: Readonly<Record<string, PlantedBug>> = {
  fileNotSynced: {
    rule: "a commit syncs every file that contains its records",
    edits: [{
      file: "storage/writing/group_commit.ts",
      from: "return this.#store.disk.commit(writes, this.#filesToSync.map((file) => file.disk!));",
      to: `const files = this.#filesToSync.map((file) => file.disk!);
    return this.#store.disk.commit(writes, files.slice(files.length > 1 ? 1 : 0));`,
    }],
    scenario: "blackouts",
  },
  // About one seed in 150 detects it.
  reserveSharesSpace: { ...SHARED_SPACE, scenario: "reserve", seedsMax: 1500 },
  reserveSharesSpaceInLibrary: {
    ...SHARED_SPACE,
    scenario: null,
    // The library holds new appends while it frees space, so its fuzzer rarely finds this schedule.
    needsAssertion: true,
    test: { file: "storage/writing/reserve_test.ts", filter: "an undo takes back" },
  },
  journalSpaceNotWithheld: {
    rule: "free space that stands in for the reserve is withheld, and not only counted",
    edits: [{
      file: RESERVE,
      from: "if (!this.#options!.growsWithStore) return this.#hasSpaceInFiles();",
      to: "if (newBytes >= 0) return this.#hasSpaceInFiles();",
    }],
    scenario: null,
    test: { file: JOURNAL_COPY_TEST, filter: "withholds" },
  },
  journalCopyNotSplit: {
    rule: "a new journal epoch copies its records into several gaps",
    edits: [{
      file: "storage/writing/checkpoint_manager.ts",
      from: "if (!isNoSpace(error) || !this.#mayFitInGaps(data)) throw error;",
      to: "if (error) throw error;",
    }],
    scenario: null,
    test: { file: JOURNAL_COPY_TEST, filter: "several gaps" },
  },
};
