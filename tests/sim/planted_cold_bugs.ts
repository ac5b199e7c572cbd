/**
 * Planted bugs (`planted_bugs.ts`) for large log stores: the cold list, file descriptors, and reserved space. A
 * directed test detects each.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const COLD_LOGS = "storage/cold/cold_logs.ts";
const RESERVE = "storage/writing/reserve.ts";

/** Returns a factory for bugs that the tests in one file detect. `filter` is a substring of the test's name. */
function foundIn(file: string) {
  return (rule: string, filter: string, ...edits: Edit[]): PlantedBug => (
    { rule, edits, scenario: null, test: { file, filter }, seedsMax: 1 }
  );
}

const coldBug = foundIn("storage/cold/cold_logs_test.ts");
const reserveBug = foundIn("storage/writing/reserve_test.ts");
const diskBug = foundIn("storage/disk/descriptor_pool_test.ts");

/** The planted bugs of this file, by name. */
export const PLANTED_COLD_BUGS: Readonly<Record<string, PlantedBug>> = {
  coldRecordNotDurable: coldBug(
    "CL1: a cold record is durable before its checkpoint",
    "is durable",
    {
      file: "storage/cold/cold_list.ts",
      from: "for (const file of this.files) await disk.allocate(",
      to: "for (const file of this.files) void disk.allocate(",
    },
  ),
  coldRestReusedEarly: coldBug(
    "CL2: space is free only when neither checkpoint references it",
    "releases the end",
    {
      file: COLD_LOGS,
      from: "this.#retire(() => files.release(rest));",
      to: "files.release(rest);",
    },
  ),
  oldColdListDeletedEarly: coldBug(
    "CL2: the cold list of the older checkpoint is retained",
    "half is dead",
    {
      file: COLD_LOGS,
      from: "const CHECKPOINTS = 2;",
      to: "const CHECKPOINTS = 1;",
    },
  ),
  coldSpaceLooksFree: coldBug(
    "CL3: startup drops a log only if its cold record is permanently lost",
    "may be transient",
    {
      file: "storage/cold/found_cold_logs.ts",
      from: "(this.#isFullyRead ? DROPPED_LOGS_MAX : 0)",
      to: "(this.#isFullyRead ? DROPPED_LOGS_MAX : 64)",
    },
  ),
  lostSpaceOfOthers: coldBug(
    "CL3: only space that no cold log owns counts as lost",
    "is freed and erased",
    {
      file: "storage/cold/lost_space.ts",
      from: "space.intersection(file.cold)",
      to: "space.intersection(space)",
    },
  ),
  deletedColdLogStays: coldBug(
    "CL4: deleting a log clears its cold bit immediately",
    "is being deleted",
    {
      file: COLD_LOGS,
      from: "this.#setLive(log.cold!, false);",
      to: "",
    },
  ),
  coldCopyNotRepaired: coldBug("CL3: the cold list has two copies", "is repaired", {
    file: COLD_LOGS,
    from: "this.#list.damaged.size > 0",
    to: "this.#list.damaged.size < 0",
  }),
  changedLogBecomesCold: coldBug(
    "CL4: a cold record matches the state of its log",
    "record is written",
    {
      file: COLD_LOGS,
      from: "log.changes === changes && ",
      to: "changes >= 0 && ",
    },
  ),
  coldDamageForgotten: coldBug(
    "CL4: corruption loads a cold log into memory",
    "Corruption in a cold log",
    {
      file: "storage/reading/log_reader.ts",
      from: "if (log.cold !== null) this.#store.makeWarm(log);",
      to: "",
    },
  ),
  coldAfterMark: coldBug(
    "CL4: a cold record matches the state of its log at the checkpoint mark",
    "after the checkpoint mark",
    {
      file: COLD_LOGS,
      from: "if (!this.#store.mark.isUnchanged(log)) return false;",
      to: "",
    },
  ),
  staleLogBecomesCold: coldBug("CL5: a log becomes cold only without stale ranges", "is erased", {
    file: COLD_LOGS,
    from: "return !file.overlapsStale(",
    to: "return length > 0 || !file.overlapsStale(",
  }),
  unsyncedFileClosed: diskBug(
    "CL6: a file keeps its descriptors until it is synced",
    "file calls",
    {
      file: "storage/disk/descriptor_pool.ts",
      from: " || file.syncedChanges !== file.changes",
      to: "",
    },
  ),
  reserveIgnoresCheckpoint: reserveBug(
    "CL7: the reserved space fits a checkpoint",
    "with the checkpoint",
    {
      file: RESERVE,
      from: "let stateBytes = this.#checkpointBytes;",
      to: "let stateBytes = 0;",
    },
  ),
  coldListTakesReserve: reserveBug(
    "CL7: the cold list never uses freed reserved space",
    "does not use a released",
    {
      file: COLD_LOGS,
      from: "await this.#reserve.requireReservedSpace();",
      to: "",
    },
  ),
  reserveIgnoresSnapshot: reserveBug(
    "CL7: the reserved space fits a snapshot",
    "with the critical",
    {
      file: RESERVE,
      from: "stateBytes += log.payloadBytes;",
      to: "stateBytes += 0 * log.payloadBytes;",
    },
  ),
};
