/**
 * The names of a store's files.
 *
 * | name | contents | if missing or corrupt |
 * | ---- | -------- | --------------------- |
 * | `LOCK` | empty; locked by the process that uses the directory | recreated |
 * | `checkpoint-a`, `-b` | the index (checkpoint.ts) | one file: the other is used; both files: the open fails |
 * | `cold-00000001-a`, `-b` | the index of sealed logs (cold_record.ts) | one file: it is rebuilt from the other; |
 * |  |  | the same record in both files: its log is dropped, or the open fails (cold/found_cold_logs.ts) |
 * | `commit-a`, `-b` | the ends of the logs (commit_record.ts) | recreated; after a crash, the ends are unproven |
 * | `data-00000001` … | extents (data_files.ts) | missing: the open fails; corrupt: affected reads fail |
 * | `intake-a`, `-b` | the library's newest unsynced entries (intake_file.ts); removed on close | these entries are lost |
 * | `reserve` | reserved space for a full disk (writing/reserve.ts) | recreated |
 *
 * @module
 */

import { CHECKPOINT_NAMES } from "./checkpoint.ts";
import { coldFileGeneration } from "./cold_record.ts";
import { COMMIT_RECORD_NAMES } from "./commit_record.ts";
import { dataFileNumber } from "./data_files.ts";
import { INTAKE_NAMES } from "./intake_file.ts";

/** The file that holds the reserved space. */
export const RESERVE_FILE = "reserve";

/**
 * The files beside its store in which a node keeps its identity, in the order in which it writes
 * them (server/cluster/membership/identity.ts).
 */
export const IDENTITY_FILES: readonly string[] = ["node.copy", "node.json"];

/**
 * Returns whether a store may have created a file with this name. Other programs may use the same
 * names.
 */
export function isStoreFile(name: string): boolean {
  return [...CHECKPOINT_NAMES, ...COMMIT_RECORD_NAMES, ...INTAKE_NAMES, RESERVE_FILE].includes(
    name,
  ) ||
    dataFileNumber(name) !== null || coldFileGeneration(name) !== null;
}
