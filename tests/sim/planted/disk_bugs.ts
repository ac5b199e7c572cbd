/**
 * Planted bugs (`planted/bugs.ts`) for disk I/O.
 *
 * @module
 */

import type { PlantedBug } from "./bugs.ts";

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
};
